import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { describe, expect, it } from '@jest/globals';
import { brokerProcesses, type BrokerProcess } from '../support/broker-process.js';
import { freePort } from '../support/free-port.js';
import { temporaryDirectories } from '../support/temporary-directory.js';

const newDirectory = temporaryDirectories();
const brokers = brokerProcesses();

/**
 * Prints the scripts of the shared engines and their clients, whether they were imported or required. It must listen
 * from the start, because garbage collection removes a script that has run.
 */
const LIST_SCRIPTS = `import { Session } from 'node:inspector';
const session = new Session();
session.connect();
session.on('Debugger.scriptParsed', ({ params }) => {
  if (/dist.engines.(postgres|kafka).index|node_modules.(pg.lib.index|@platformatic.kafka)/.test(params.url))
    console.log('loaded', params.url);
});
session.post('Debugger.enable');`;

async function spawn(env: Record<string, string>): Promise<BrokerProcess> {
  const cwd = await newDirectory();
  await writeFile(join(cwd, 'list.mjs'), LIST_SCRIPTS);
  return brokers.spawn({ cwd, env, nodeArguments: ['--import', pathToFileURL(join(cwd, 'list.mjs')).href] });
}

describe('the standalone broker', () => {
  it('loads no shared engine and no client on files', async () => {
    const broker = await spawn({});
    await broker.ready();
    expect((await broker.publish({ topic: 't', content: 1 })).status).toBe(200);
    expect((await broker.end()).code).toBe(0);
    expect(broker.output).not.toMatch(/^loaded /m);
  });

  it('loads only pg for PostgreSQL, and fails with the remedy and without the password if it is down', async () => {
    const address = `127.0.0.1:${await freePort()}/shop`;
    const broker = await spawn({
      MMMQ_BROKER_ENGINE: 'postgres',
      MMMQ_BROKER_POSTGRES_URL: `postgres://shop:hunter2@${address}`,
    });
    expect((await broker.ended()).code).toBe(1);
    expect(broker.output.match(/^loaded .*/gm)).toEqual([
      expect.stringContaining('/engines/postgres/'),
      expect.stringContaining('/pg/'),
    ]);
    const printed = broker.output + broker.errors;
    expect(printed).toMatch(new RegExp(`${address} failed: .*ECONNREFUSED.*check mmmq.broker.postgres.url`));
    expect(printed).not.toContain('hunter2');
  });
});
