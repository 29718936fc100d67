import { once } from 'node:events';
import { type IncomingMessage, request as httpRequest } from 'node:http';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { setTimeout } from 'node:timers/promises';
import { expect, it } from '@jest/globals';
import request from 'supertest';
import { freePort } from '../support/free-port.js';
import { nodeProcesses } from '../support/node-process.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { until } from '../support/until.js';

const start = nodeProcesses();
const newDirectory = temporaryDirectories();
/** Each client's pause between its connection and its request. A shutdown is likely to fall into a long one. */
const PAUSES_MS = { a: 0, b: 0, c: 0, d: 150, e: 200, f: 250 };

async function post(url: string, pauseMs: number) {
  const outgoing = httpRequest(url, { method: 'POST', agent: false });
  const [[response]] = await Promise.all([
    once(outgoing, 'response') as Promise<[IncomingMessage]>,
    setTimeout(pauseMs).then(() => outgoing.end()),
  ]);
  return { status: response.statusCode, body: await json(response) };
}

it('loses no request and keeps its sign-in link while a cluster on one directory reloads', async () => {
  const PORT = String(await freePort());
  const program = join(import.meta.dirname, 'rolling-reload.program.mjs');
  const app = start(program, { cwd: await newDirectory(), env: { PORT } });
  const eventually = (condition: () => boolean): Promise<void> =>
    until(() => condition() || setTimeout(50, false)).catch((cause) => {
      throw new Error(`${app.output.replaceAll(/^handled .*\n/gm, '')}${app.errors}`, { cause });
    });
  await eventually(() => app.output.includes('started'));
  const [, token] = await app.printed(/#token=(\S+)/);
  // Each request has its own connection, so the cluster takes turns.
  const url = `http://127.0.0.1:${PORT}`;
  const signedIn = async (): Promise<number[]> => {
    const statuses: number[] = [];
    while (statuses.length < 4)
      statuses.push((await request(url).get('/admin/v1/topics').auth(token, { type: 'bearer' })).status);
    return statuses;
  };

  const [sent, failures, pids] = [[] as string[], [] as string[], new Set<number>()];
  let isSending = true;
  const traffic = Object.entries(PAUSES_MS).map(async ([name, pauseMs]) => {
    for (let count = 0; ; count += 1) {
      if (!isSending) return;
      const id = `${name}-${count}`;
      const { status, body } = await post(`${url}/orders/${id}`, pauseMs).catch((error) => ({
        status: 0,
        body: String(error),
      }));
      if (status === 201) pids.add(body.pid);
      else failures.push(`${id}: ${status} ${JSON.stringify(body)}`);
      sent.push(id);
      await setTimeout(20);
    }
  });
  try {
    await eventually(() => pids.size === 2);
    expect(await signedIn()).toEqual([200, 200, 200, 200]);
    app.kill('SIGUSR2');
    await eventually(() => app.output.includes('reloaded') && pids.size === 4);
    expect(await signedIn()).toEqual([200, 200, 200, 200]);
  } finally {
    isSending = false;
    await Promise.all(traffic);
  }

  expect([failures, app.errors]).toEqual([[], '']);
  const handled = (): string[] => app.output.match(/(?<=^handled ).+$/gm) ?? [];
  await eventually(() => handled().length >= sent.length);
  // A shutdown commits what it has handled, so nothing is repeated either.
  for (const name of Object.keys(PAUSES_MS)) {
    const isOwn = (id: string): boolean => id.startsWith(name);
    expect(handled().filter(isOwn)).toEqual(sent.filter(isOwn));
  }
}, 400_000);
