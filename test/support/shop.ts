import { resolve } from 'node:path';
import { nodeProcesses } from './node-process.js';

const SHOP = resolve('test/support/shop.program.mjs');
const EVENTS_SHOP = resolve('test/support/events-shop.program.mjs');
const CLI = resolve('dist/cli/main.js');

/** Starts an application and the built command line. Call at the top of a spec. */
export function shops() {
  const start = nodeProcesses();
  const cli = (words: string[], env = {}, program = CLI) =>
    start(program, { cwd: process.cwd(), arguments: words, env });
  const ready = async (path: string, options: object, env = {}) => {
    const program = start(path, { cwd: process.cwd(), arguments: [JSON.stringify(options)], env });
    await program.printed(/^ready$/m);
    return program;
  };
  return {
    shop: (options: object, env = {}) => ready(SHOP, options, env),
    eventsShop: (options: object) => ready(EVENTS_SHOP, options),
    follow: cli,
    run: async (words: string[], env = {}) => {
      const program = cli(words, env);
      const { code } = await program.ended();
      return { code, output: program.output, errors: program.errors };
    },
    openConsole: async (words: string[], path = CLI) => {
      const program = cli(['console', ...words], {}, path);
      const [link, url = '', token = ''] = await program.printed(/(http:\S+)\/console\/#token=(\S+)(?=\n)/);
      const call = async (route: string, body?: object) => {
        const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
        const init = body === undefined ? {} : { method: 'POST', body: JSON.stringify(body) };
        const response = await fetch(`${url}/admin/v1/${route}`, { headers, ...init });
        return { status: response.status, ...((await response.json()) as object) } as Record<string, unknown>;
      };
      return { program, link, url, token, call };
    },
  };
}
