import { createHash } from 'node:crypto';
import { describe, expect, it } from '@jest/globals';
import { brokerApplication } from '../support/broker-application.js';
import { LimitedFileSystem } from '../support/limited-file-system.js';
import { ScriptedCommand } from '../support/scripted-shell.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { OperationsModule } from '../../src/index.js';

const MIB = 1024 * 1024;
const TOKEN = 'mmmq_root';
const tokens = [
  { name: 'root', scopes: ['admin', 'publish:**'], sha256: createHash('sha256').update(TOKEN).digest('hex') },
];
const newDirectory = temporaryDirectories();

describe('mmmq status on a nearly full disk', () => {
  it('names the delayed messages while they take more space than the topics', async () => {
    const rootDir = await newDirectory();
    const { app, url } = await brokerApplication({
      broker: { storage: { rootDir, reserveBytes: 0 } },
      fileSystem: new LimitedFileSystem(rootDir, 32 * MIB),
      metadata: {
        imports: [
          OperationsModule.forRoot({ path: '/mmmq', auth: { tokens }, admin: { allowedHosts: ['127.0.0.1'] } }),
        ],
      },
    });
    const env = { MMMQ_URL: url, MMMQ_ADMIN_URL: `${url}/mmmq/`, MMMQ_TOKEN: TOKEN };
    const run = (args: string, input: string[] = []) => new ScriptedCommand(args.split(' '), { env, input }).end;
    const publish = async (count: number, more: string): Promise<void> => {
      for (let n = 0; n < count; n += 1)
        expect(await run(`publish a --text${more}`, ['x'.repeat(0.75 * MIB)])).toMatchObject({ code: 0 });
    };
    try {
      expect((await run('status')).output).toMatch(/nearly full.* Add space\.?$/m);
      await publish(2, ' --delay 1h');
      const { code, output } = await run('status');
      expect(code).toBe(1);
      expect(output).toMatch(/nearly full.* The delayed messages take 1 MiB, and the topics 0 MiB\n.*cancel delayed/);
      expect(output).toMatch(/^Journals +1.5 MiB of delayed messages$/m);
      await publish(3, '');
      expect((await run('status')).output).toMatch(/nearly full.* Add space, purge a topic/);
    } finally {
      await app.close();
    }
  });
});
