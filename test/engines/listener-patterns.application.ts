import { resolve } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { expect } from '@jest/globals';
import { nodeProcesses } from '../support/node-process.js';
import { until } from '../support/until.js';

const PROGRAM = resolve('test/engines/listener-patterns.program.mjs');
const POLL_MS = 50;

/** Like `until`, with a pause between looks, because each is a request. */
export function eventually(condition: () => boolean | Promise<boolean>): Promise<void> {
  return until(async () => (await condition()) || setTimeout(POLL_MS, false)).catch((error: unknown) => {
    throw new Error(`condition not met: ${condition.toString()}`, { cause: error });
  });
}

/** Starts processes with one unnamed listener each, and kills them after the test. Call it at the top of a spec. */
export function listeningApplications() {
  const run = nodeProcesses();
  /** @param root the folder with the entry files of the package */
  return async (place: object, patterns: string[], root = resolve('dist')) => {
    const program = run(PROGRAM, { cwd: process.cwd(), arguments: [JSON.stringify({ root, place, patterns })] });
    const [, url] = await program.printed(/^ready on (\S+)\n/m);
    const call = async (route: string, body: object = {}) => {
      const [method, path] = route.split(' ');
      const sent = method === 'POST' && { body: JSON.stringify(body), headers: { 'content-type': 'application/json' } };
      const response = await fetch(`${url}/admin/v1/${path}`, { method, ...sent });
      const text = await response.text();
      return { status: response.status, body: text === '' ? undefined : JSON.parse(text) };
    };
    const get = async (path: string) => (await call(`GET ${path}`)).body;
    const heard = (): string[] => Array.from(program.output.matchAll(/^heard (.*)\n/gm), ([, text = '']) => text);
    const publish = async (topic: string, content: string): Promise<void> =>
      expect(await call('POST messages', { topic, content })).toMatchObject({ body: { topic } });
    return {
      url,
      program,
      call,
      get,
      publish,
      close: async () => expect(await program.end()).toEqual({ code: 0, signal: null }),
      /** All that its listener has accepted, once that is at least `count` texts. */
      heard: (count: number) => eventually(() => heard().length >= count).then(heard),
      untilNodes: (count: number) =>
        eventually(async () => ((await get('dispatchers/local')).nodes?.length ?? 1) === count),
      untilDrained: () => eventually(async () => (await get('overview')).lag === 0),
      /** Makes one dead letter in each topic, in this order. Their texts are `bad 0`, `bad 1` and so on. */
      reject: async (...topics: string[]) => {
        for (const [index, topic] of topics.entries()) {
          await publish(topic, `bad ${index}`);
          await eventually(async () => {
            const { deadLettersOpen, lag } = await get('overview');
            return deadLettersOpen === index + 1 && lag === 0;
          });
        }
      },
      /** @returns the path of the task */
      begin: async (kind: 'redrives' | 'replays', body: object): Promise<string> => {
        const response = await call(`POST dispatchers/local/${kind}`, body);
        expect(response).toMatchObject({ status: 202 });
        return `jobs/${response.body.id}`;
      },
      ended: async (task: string) => {
        await eventually(async () => (await get(task)).state !== 'running');
        return get(task);
      },
    };
  };
}
