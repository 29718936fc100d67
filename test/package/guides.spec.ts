import { execFile } from 'node:child_process';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, it } from '@jest/globals';
import { freePort } from '../support/free-port.js';
import { nodeProcesses } from '../support/node-process.js';
import { untilTrue } from '../support/until.js';
import { PostgresServer } from '../support/postgres-server.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { compiledExamples, firstExample } from './guide-examples.js';
import { REPOSITORY } from './installed-package.js';

const guide = (name: string) => `docs/guides/${name}.md`;

/** Programs that keep running, and what each prints when it has done its job. */
const SERVERS: [string, RegExp][] = [
  [guide('from-bullmq'), /^job 1: mailed user 7$/m],
  [guide('from-bullmq-5'), /^digest for team$.*^digest for team$/ms],
  [guide('from-nestjs-bull'), /^welcomed user 7$/m],
  [guide('from-events-and-cron'), /^(?=.*^mailing order 7$)(?=.*^mailing the digest$)/ms],
  [guide('embedding'), /^stored order\.created at offset 0$/m],
  [guide('dispatchers'), /^order\.created attempt 1: NACK$.*^order\.created attempt 2: ACK$/ms],
  [guide('webhooks'), /^\/hooks received \{"id":7\}$/m],
  [guide('microservices'), /^received order 7 from order\.created at offset 0$/m],
  [guide('delayed-delivery'), /^reminder for cart 8$/m],
  [guide('several-processes'), /^(?=.*^mailing order 1$)(?=.*^mailing order 2$)/ms],
  [guide('schedules'), /^creating the status report$/m],
  [guide('dead-letters'), /^dead letter for order\.created at offset 0: no such customer$/m],
];
/** Programs that end by themselves. The producer finds no broker, so it spools. */
const PROGRAMS: [string, string][] = [
  ['README.md', 'mailing order 7'],
  [guide('job-groups'), 'big/jan small/jan big/feb big/mar'],
  [guide('job-timeouts'), 'the job did not finish within 500 ms (jobTimeoutMs)'],
  [guide('job-workers'), 'resized cat.png'],
  [guide('one-application'), 'billing order 7'],
  [guide('queues-to-topics'), 'welcome mail for user 7, attempt 1'],
  [guide('per-key-concurrency'), 'slow account, step 2'],
  [guide('producer'), 'spooled order.created'],
  [guide('testing'), 'sent receipt 7'],
  [guide('testing-services'), 'ack, reject'],
  [guide('typed-topics'), 'mailing order 7 to ann@example.com'],
  [guide('disk-queue'), '{"id":1} 1'],
  [guide('contracts'), 'read order 42'],
];
/** Shell scripts, and how many acknowledgements each prints. */
const SCRIPTS: [string, number][] = [
  [guide('standalone'), 1],
  [guide('publishing'), 2],
];
const COMPILED = [
  ...[...SERVERS, ...PROGRAMS].map(([page]) => page),
  guide('consumer'),
  guide('inbox'),
  guide('postgres-engine'),
  guide('web-and-workers'),
  guide('outbox'),
  guide('events-to-jobs'),
  guide('job-transactions'),
  guide('transactional'),
];
/** Its command is run by test/queues/import.spec.ts. */
const NEEDS_REDIS = guide('import-from-redis');
/** Run by the specs in test/kafka. */
const NEED_KAFKA = [
  guide('kafka-engine'),
  guide('cdc'),
  guide('claim-check'),
  guide('compaction'),
  guide('second-cluster'),
  guide('schema-registry'),
  guide('kafka'),
  guide('kafka-consumer'),
  guide('kafka-transactions'),
  guide('migrating-to-kafka'),
];

async function withFreePorts(code: string): Promise<string> {
  return code.replaceAll('8080', String(await freePort())).replaceAll('8081', String(await freePort()));
}

const newDirectory = temporaryDirectories();
const start = nodeProcesses();
const programOf = compiledExamples(COMPILED, withFreePorts);

describe('the first example of a page', () => {
  it('is run for every guide', async () => {
    const guides = (await readdir(join(REPOSITORY, 'docs/guides'))).map((name) => `docs/guides/${name}`);
    const covered = [...COMPILED, ...SCRIPTS.map(([page]) => page), NEEDS_REDIS, ...NEED_KAFKA];
    expect(guides.filter((page) => !covered.includes(page))).toEqual([]);
  });

  it.each(SERVERS)('works in %s', async (page, printed) => {
    await start(programOf(page), { cwd: await newDirectory() }).printed(printed);
  });

  it.each(PROGRAMS)('works in %s', async (page, printed) => {
    const program = start(programOf(page), { cwd: await newDirectory() });
    expect(await program.ended()).toEqual({ code: 0, signal: null });
    expect(program.output.split('\n')).toContain(printed);
  });

  it.each(SCRIPTS)('works in %s', async (page, count) => {
    const script = await withFreePorts(await firstExample(page, 'sh'));
    const env = { PATH: process.env['PATH'], TMPDIR: await newDirectory() };
    const { stdout } = await promisify(execFile)('sh', ['-c', script], { cwd: REPOSITORY, env });
    const acknowledgement = '{"acknowledgement":"ACK","topic":"order.created","offset":0}';
    expect(stdout.split('\n').filter((line) => line === acknowledgement)).toHaveLength(count);
  });

  it('works in the consumer guide', async () => {
    const consumer = start(programOf(guide('consumer')), { cwd: await newDirectory(), env: { PORT: '0' } });
    const [, url] = await consumer.printed(/consumer listening on (\S+)\n/);
    const response = await fetch(`${url}/messages`, {
      method: 'POST',
      headers: {
        'content-type': 'application/json',
        'mmmq-topic': 'order.created',
        'mmmq-offset': '0',
        'mmmq-attempt': '1',
        'mmmq-dispatcher': 'orders',
      },
      body: JSON.stringify({ topic: { name: 'order.created' }, content: { id: 1 } }),
    });
    expect(await response.json()).toEqual({ acknowledgement: 'ACK' });
    await consumer.printed(/^received order 1 from order\.created at offset 0$/m);
  });

  it('works in the inbox guide', async () => {
    const server = await PostgresServer.start();
    try {
      const env = { DATABASE_URL: await server.createDatabase() };
      const program = start(programOf(guide('inbox')), { cwd: await newDirectory(), env });
      expect(await program.printed(/^invoiced order 7$/m)).toHaveLength(1);
      await program.end('SIGKILL');
    } finally {
      await server.stop();
    }
  });

  it('works in the guide to the PostgreSQL engine', async () => {
    const server = await PostgresServer.start();
    try {
      const env = { DATABASE_URL: await server.createDatabase() };
      const program = start(programOf(guide('postgres-engine')), { cwd: await newDirectory(), env });
      await program.printed(/^mailing order 7$/m);
      await program.end();
    } finally {
      await server.stop();
    }
  });

  it('works in the guide to a web application and workers', async () => {
    const server = await PostgresServer.start();
    try {
      const options = { cwd: await newDirectory(), env: { DATABASE_URL: await server.createDatabase() } };
      const web = start(programOf(guide('web-and-workers')), options);
      const worker = start(programOf(guide('web-and-workers')), { ...options, arguments: ['worker'] });
      const [, url] = await web.printed(/^console on (\S+)\/console$/m);
      await worker.printed(/^mailing order 7$/m);
      const shown = () => fetch(`${url}/admin/v1/dispatchers/mailer`).then((response) => response.json());
      await untilTrue(async () => (await shown()).counters?.delivered === 1);
      expect(await shown()).toMatchObject({ lag: 0, settings: { timeoutMs: 120_000 } });
      await Promise.all([web.end(), worker.end()]);
    } finally {
      await server.stop();
    }
  });

  it.each(['events-to-jobs', 'job-transactions', 'transactional'])('handles a commit in the guide %s', async (name) => {
    const server = await PostgresServer.start();
    try {
      const env = { DATABASE_URL: await server.createDatabase() };
      const program = start(programOf(guide(name)), { cwd: await newDirectory(), env });
      await program.printed(/^receipt for order 7$/m);
      await program.end('SIGKILL');
      expect(program.output.match(/^receipt for .*/gm)).toEqual(['receipt for order 7']);
    } finally {
      await server.stop();
    }
  });

  it('works in the outbox guide', async () => {
    const server = await PostgresServer.start();
    try {
      const env = { DATABASE_URL: await server.createDatabase() };
      const program = start(programOf(guide('outbox')), { cwd: await newDirectory(), env });
      expect(await program.ended()).toEqual({ code: 0, signal: null });
      expect(program.output.split('\n')).toContain('published to orders');
    } finally {
      await server.stop();
    }
  });
});
