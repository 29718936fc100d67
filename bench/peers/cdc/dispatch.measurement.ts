import { randomInt, randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { Client } from 'pg';
import { OUTBOX_SCHEMA } from '../../harness/outbox.js';
import { PACKAGE_DIST } from '../../harness/package-dist.js';
import { withClient } from '../../harness/postgres.js';
import { PROGRAM_TIMEOUT_MS } from '../../harness/program.js';
import type { KafkaTopic } from '../publisher/kafka-topic.js';

type Fetch = typeof import('../../../dist/kafka/fetch/index.js');
type Protocol = typeof import('../../../dist/kafka/protocol/index.js');

const { KafkaReader } = (await import(join(PACKAGE_DIST, 'kafka/fetch/index.js'))) as Fetch;
const { PlatformaticKafkaProtocol } = (await import(join(PACKAGE_DIST, 'kafka/protocol/index.js'))) as Protocol;

/** One way from an outbox to a topic with one partition. */
export interface Dispatch {
  readonly url: string;
  readonly topic: KafkaTopic;
  /** @returns a function that stops publishing */
  start(): Promise<() => Promise<void>>;
}

export interface DispatchFigures {
  readonly perSecond: number;
  /** From sending COMMIT to a reader having the record. */
  readonly p50Ms: number;
  readonly p99Ms: number;
}

/** Random pauses up to this keep the writer out of step with any polling interval. */
const MAX_PAUSE_MS = 30;

const append = (id: string): string => `outbox_append(
  (SELECT transaction_resource_id FROM outbox_resource), 'bench', 86400000, 86400000, ${id}, 1, 'bench', 1, 'bench',
  'b1', 'bench', 'bench', NULL, NULL, encode(sha256(convert_to(${id}, 'UTF8')), 'hex'), now(), 'system', 'bench',
  NULL, NULL, NULL, 'application/json', convert_to('{"text":"' || repeat('x', 480) || '"}', 'UTF8'), repeat('0', 64),
  '-', '-', '-', '-')`;

/** Stores a backlog, lets the dispatch drain it, and then times single commits. The same reader observes both. */
export async function measureDispatch(
  { url, topic, start }: Dispatch,
  { backlog, latencyMs }: { readonly backlog: number; readonly latencyMs: number },
): Promise<DispatchFigures> {
  const transport = await PlatformaticKafkaProtocol.open({
    bootstrapServers: [{ host: '127.0.0.1', port: topic.port }],
    clientId: 'bench',
    connectTimeoutMs: 5000,
    requestTimeoutMs: 30_000,
  });
  const reader = new KafkaReader(transport);
  const partition = { topic: topic.name, partition: 0 };
  let offset = await reader.offsetOf(partition, 'latest');
  const arrivals = new Map<string, number>();
  const readUntil = async (isDone: () => boolean): Promise<void> => {
    const signal = AbortSignal.timeout(PROGRAM_TIMEOUT_MS);
    while (!isDone()) {
      const { records, nextOffset } = await reader.fetch({ ...partition, offset }, { signal });
      const nowMs = performance.now();
      offset = nextOffset;
      for (const { headers } of records) {
        const id = String(headers[0]?.[1]);
        if (!arrivals.has(id)) arrivals.set(id, nowMs);
      }
    }
  };

  const measure = async (client: Client): Promise<DispatchFigures> => {
    const prefix = await storeBacklog(client, backlog);
    const stop = await start();
    try {
      const isDrained = (): boolean => arrivals.size >= backlog && arrivals.has(`${prefix}-${backlog}`);
      await readUntil(isDrained);
      const perSecond = rateOf([...arrivals].flatMap(([id, atMs]) => (id.startsWith(prefix) ? atMs : [])));
      let commits: ReadonlyMap<string, number> | undefined;
      await Promise.all([
        commitFor(client, latencyMs).then((done) => (commits = done)),
        readUntil(() => commits !== undefined && [...commits.keys()].every((id) => arrivals.has(id))),
      ]);
      const latencies = [...(commits ?? [])].map(([id, atMs]) => (arrivals.get(id) ?? Number.NaN) - atMs);
      latencies.sort((a, b) => a - b);
      const quantile = (share: number): number => latencies[Math.floor(latencies.length * share)] ?? Number.NaN;
      return { perSecond, p50Ms: quantile(0.5), p99Ms: quantile(0.99) };
    } finally {
      await stop();
    }
  };
  try {
    return await withClient(url, measure, OUTBOX_SCHEMA);
  } finally {
    reader.close();
    await transport.close();
  }
}

/**
 * One transaction per event, because logical decoding has a cost per transaction.
 * @returns the prefix of their ids
 */
async function storeBacklog(client: Client, count: number): Promise<string> {
  const prefix = randomUUID();
  await client.query('SET synchronous_commit = off');
  await client.query(`DO $$ BEGIN
    FOR i IN 1..${count} LOOP COMMIT; PERFORM ${append(`'${prefix}-' || i`)}; END LOOP;
  END $$`);
  await client.query('RESET synchronous_commit');
  await client.query('ANALYZE outbox_event, outbox_delivery');
  return prefix;
}

/** Counts from the first fetch that returned records, so that the time to start is left out. */
function rateOf(arrivalsMs: readonly number[]): number {
  const [first = 0, last = 0] = [arrivalsMs[0], arrivalsMs.at(-1)];
  return (arrivalsMs.filter((atMs) => atMs > first).length * 1000) / (last - first);
}

/** @returns when the COMMIT of each event was sent */
async function commitFor(client: Client, durationMs: number): Promise<Map<string, number>> {
  const commits = new Map<string, number>();
  for (const untilMs = performance.now() + durationMs; performance.now() < untilMs;) {
    const id = randomUUID();
    await client.query('BEGIN');
    await client.query({ name: 'append', text: `SELECT ${append('$1::text')}`, values: [id] });
    commits.set(id, performance.now());
    await client.query('COMMIT');
    await setTimeout(randomInt(MAX_PAUSE_MS));
  }
  return commits;
}
