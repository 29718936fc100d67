import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe } from '@jest/globals';
import { brokerProcesses } from '../support/broker-process.js';
import { freePort } from '../support/free-port.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { faultTests } from './support/fault-run.js';

/** No add may be rejected, however slowly a busy machine restarts a process. */
const PATIENCE_MS = 300_000;
const newDirectory = temporaryDirectories();
const brokers = brokerProcesses();

describe('BullMQ on { dir }, under faults', () => {
  faultTests(async () => {
    const dir = await newDirectory();
    return {
      connection: () => ({ dir, lockWaitMs: PATIENCE_MS }),
      ownerPid: () => Number.parseInt(readFileSync(join(dir, '.mmmq.lock'), 'utf8'), 10),
      faults: {
        'kill the owner': (run) => run.kill(run.owner),
        'shut the owner down while it holds a job': (run) => run.shutDown(run.owner),
        'freeze the owner': (run) => run.freeze(run.owner.process),
        'freeze the owner and kill it': (run) => {
          const { owner } = run;
          return run.freeze(owner.process, () => run.wait().then(() => run.kill(owner)));
        },
        'kill the owner while another process is frozen': (run) => {
          const { owner } = run;
          return run.freeze(run.pick().process, () => run.kill(owner));
        },
      },
    };
  });
});

describe('BullMQ on { url }, under faults', () => {
  faultTests(async () => {
    const port = await freePort();
    const options = { cwd: await newDirectory(), env: { SERVER_PORT: String(port) } };
    let broker = await brokers.start(options);
    const restart = async (): Promise<void> => {
      await broker.end('SIGKILL');
      broker = await brokers.start(options);
    };
    return {
      port,
      connection: (through) => ({ url: `http://127.0.0.1:${through}`, retryForMs: PATIENCE_MS }),
      faults: {
        'kill the broker': restart,
        'freeze the broker while a process reconnects': (run) => run.freeze(broker, () => run.disconnect(run.pick())),
        'kill the broker while a process is cut off': (run) => run.cutOff(run.pick(), restart),
      },
    };
  });
});
