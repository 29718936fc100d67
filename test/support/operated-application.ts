import { afterAll, afterEach, beforeAll } from '@jest/globals';
import type { INestApplication, ModuleMetadata } from '@nestjs/common';
import { Test } from '@nestjs/testing';
import { type SearchRequest, type SearchStep, searchSteps } from '../../src/foundation/admin-api/index.js';
import { MmmqModule, type MmmqOptions } from '../../src/index.js';
import { serveGuest } from '../../src/server/guest/index.js';
import { SILENT } from './broker-application.js';
import { PostgresServer } from './postgres-server.js';
import { ScriptedCommand } from './scripted-shell.js';
import { temporaryDirectories } from './temporary-directory.js';

export const STORES = ['a directory', 'PostgreSQL'] as const;

interface Closable {
  close(): Promise<void>;
}

/** An application with `MmmqModule` and its console, or `mmmq console`, in this process. */
export class OperatedApplication<App extends Closable = INestApplication> {
  private closing: Promise<void> | undefined;

  constructor(
    readonly app: App,
    readonly url: string,
    private readonly headers: Record<string, string> = {},
  ) {}

  /** With a body it is a POST. Fails unless it succeeds. */
  async call(route: string, body?: object) {
    const headers = { ...this.headers, 'content-type': 'application/json' };
    const post = { method: 'POST', body: JSON.stringify(body) };
    const response = await fetch(`${this.url}/admin/v1/${route}`, { headers, ...(body && post) });
    const text = await response.text();
    if (!response.ok) throw new Error(`${response.status} ${text}`);
    return text === '' ? undefined : JSON.parse(text);
  }

  async find(request: SearchRequest): Promise<SearchStep> {
    let last: SearchStep | undefined;
    for await (const step of searchSteps(request, (body) => this.call('search', body))) last = step;
    return last as SearchStep;
  }

  close(): Promise<void> {
    return (this.closing ??= this.app.close());
  }
}

/** Call it at the top of a spec. @returns a function that creates an empty store */
export function operatedStores() {
  const newDirectory = temporaryDirectories();
  const running: Closable[] = [];
  let server: PostgresServer;
  beforeAll(async () => void (server = await PostgresServer.start()));
  afterEach(async () => {
    for (const application of running.splice(0).toReversed()) await application.close();
  });
  afterAll(() => server.stop());

  return async (kind: (typeof STORES)[number]) => {
    const isDirectory = kind === 'a directory';
    const place = await (isDirectory ? newDirectory() : server.createDatabase());
    const store = isDirectory ? { dir: place, reserveBytes: 0 } : { postgres: { url: place } };
    return {
      place,
      async start(options: MmmqOptions, { imports = [], providers = [] }: ModuleMetadata = {}) {
        const guards = [{ canActivate: () => true }];
        const mmmq = MmmqModule.forRoot({ store, jobs: true, memoryInTests: false, console: { guards }, ...options });
        const module = await Test.createTestingModule({ imports: [mmmq, ...imports], providers })
          .setLogger(SILENT)
          .compile();
        const app = module.createNestApplication({ logger: SILENT, forceCloseConnections: true });
        await app.listen(0, '127.0.0.1');
        const application = new OperatedApplication(app, `${await app.getUrl()}/mmmq`);
        running.push(application);
        return application;
      },
      /** A node without listeners. One process can have only one application on a directory, so there it is a guest. */
      async startOther(): Promise<OperatedApplication<Closable>> {
        if (!isDirectory) return this.start({ jobs: false });
        const silent = { note: () => undefined, onAction: () => undefined, suggest: (text: string) => text };
        const guest = await serveGuest({ location: { dir: place }, purpose: 'admin', port: 0, ...silent });
        const node = new OperatedApplication(guest, guest.url, { authorization: `Bearer ${guest.link.token}` });
        running.push(node);
        return node;
      },
      /** Runs a command on the store itself. */
      mmmq: (...words: string[]) =>
        new ScriptedCommand([...words, isDirectory ? '--dir' : '--database', place], { env: {} }).end,
    };
  };
}
