import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect } from '@jest/globals';
import { nodeProcesses, type NodeProcessOptions } from '../../support/node-process.js';
import { RawHttp } from '../../support/raw-http.js';

export type Operations = Readonly<Record<string, () => Promise<void>>>;

/** The operations in one batch, bulk or set of concurrent calls, as in operations.program.mjs. */
const MANY = 64;
const REPEATS = 20;
const MESSAGE = '{"topic":"order.created","content":{}}';

/** The arguments to Node that load a file of this folder before the program. */
export function preload(name: 'no-timers' | 'router'): string[] {
  return ['--import', pathToFileURL(join(import.meta.dirname, `${name}.preload.mjs`)).href];
}

/** Starts programs of this folder, and kills them after each test. Call at the top of a spec. */
export function programs(): (
  name: 'embedded' | 'operations',
  settings: object,
  options: NodeProcessOptions,
) => Promise<string> {
  const start = nodeProcesses();
  return async (name, settings, options) => {
    const script = join(import.meta.dirname, `${name}.program.mjs`);
    const program = start(script, { ...options, arguments: [JSON.stringify(settings)] });
    return (await program.printed(/ready on (\S+)/))[1] ?? '';
  };
}

/**
 * Returns how much each operation adds to a total. The average is rounded down, which drops work that is done once or
 * rarely, such as opening a connection or preallocating a file. One more for each operation always changes the result.
 */
export async function costsOf(
  operations: Operations,
  total: () => number | Promise<number>,
): Promise<Record<string, number>> {
  const costs: Record<string, number> = {};
  for (const [name, perform] of Object.entries(operations)) {
    // The first one creates the topic or queue.
    await perform();
    const before = await total();
    for (let done = 0; done < REPEATS; done += 1) await perform();
    costs[name] = Math.floor(((await total()) - before) / REPEATS);
  }
  return costs;
}

/** The named operations of the operations.program.mjs at the URL. */
export function operationsAt(url: string, names: readonly string[]): Operations {
  const perform = async (name: string): Promise<void> => {
    const response = await fetch(`${url}/${name}`);
    expect([response.status, await response.text()]).toEqual([200, '']);
  };
  return Object.fromEntries(names.map((name) => [name, () => perform(name)]));
}

/** Concurrent publishes are pipelined in one write, so that they arrive together on a busy machine too. */
export function publishesTo(url: string): Operations {
  const post = async (path: string, body: string, count: number): Promise<void> => {
    const http = await RawHttp.to(Number(new URL(url).port));
    const head = `POST ${path} HTTP/1.1\r\nhost: x\r\ncontent-type: application/json\r\ncontent-length: ${body.length}`;
    try {
      http.send(`${head}\r\n\r\n${body}`.repeat(count));
      for (let received = 0; received < count; received += 1) expect((await http.answer())?.status).toBe(200);
    } finally {
      http.socket.destroy();
    }
  };
  return {
    publish: () => post('/messages', MESSAGE, 1),
    concurrentPublishes: () => post('/messages', MESSAGE, MANY),
    batch: () => post('/messages/batch', `[${Array(MANY).fill(MESSAGE).join(',')}]`, 1),
  };
}
