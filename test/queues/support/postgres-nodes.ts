import { afterEach } from '@jest/globals';
import type { PostgresOptions } from '../../../src/engines/postgres/index.js';
import { PostgresQueueLog } from '../../../src/engines/postgres/queues/index.js';
import { postgresOptions } from '../../support/postgres-engine.js';
import { TestStore } from './store-fixture.js';

/** A store on PostgreSQL, as one process has it. */
export type Node = TestStore & { readonly log: PostgresQueueLog; readonly problems: readonly string[] };

/** Opens nodes, and closes them after each test. Call at the top of a spec. */
export function postgresNodes(): (url: string, schema: string, more?: Partial<PostgresOptions>) => Promise<Node> {
  const opened: TestStore[] = [];
  afterEach(() => Promise.all(opened.splice(0).map((node) => node.close())));
  return async (url, schema, more) => {
    const problems: string[] = [];
    // The lane's shared server runs without fsync, which a node rightly reports.
    const note = (line: string): void => void (line.includes('has fsync off') || problems.push(line));
    const options = postgresOptions(url, schema, { timeoutMs: 30_000, ...more });
    const node = await TestStore.open(await PostgresQueueLog.open(options, { log: note, warn: note, error: note }));
    opened.push(node);
    return Object.assign(node, { problems }) as Node;
  };
}

/** Keeps the nodes that are opened inside from following the log by themselves. */
export async function withoutFollowing<Result>(open: () => Promise<Result>): Promise<Result> {
  const { follow } = PostgresQueueLog.prototype;
  PostgresQueueLog.prototype.follow = () => undefined;
  try {
    return await open();
  } finally {
    PostgresQueueLog.prototype.follow = follow;
  }
}

export function withPort(url: string, port: number): string {
  return Object.assign(new URL(url), { port }).href;
}
