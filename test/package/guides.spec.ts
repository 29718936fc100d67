import { execFile } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { freePort } from '../support/free-port.js';
import { nodeProcesses } from '../support/node-process.js';
import { untilTrue } from '../support/until.js';
import { PostgresServer } from '../support/postgres-server.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { compiledExamples, firstExample } from './guide-examples.js';
import { REPOSITORY } from './installed-package.js';
import { run, TutorialPage } from './tutorial-page.js';

/** The folders whose pages each describe a task. */
const TASK_FOLDERS = ['docs/events', 'docs/jobs', 'docs/outbox', 'docs/kafka'];
/** A TypeScript block that starts with an import and awaits at the top level, unlike a fragment. */
const PROGRAM = /^```ts\nimport (?:(?!^```).)*?^(?:const [^\n]* = )?await /ms;

const CONSUMER = 'docs/events/listeners.md#receive-over-http';
const CONFIGURATION = 'docs/start/configuration.md';
const INBOX = 'docs/events/inbox.md';
const WEB_AND_WORKERS = 'docs/events/postgres.md#run-a-web-application-and-workers';
const OUTBOX = 'docs/outbox/outbox.md';
const FAILING = 'docs/events/when-a-handler-fails.md';
/** Programs that commit an order on PostgreSQL, and the only receipt that each prints. */
const COMMITS: [string, string][] = [
  ['docs/start/transactions.md#with-typeorm', 'receipt for order 2'],
  ['docs/reference/transaction-setups.md#nestjs-cls-with-typeorm', 'receipt for order 7'],
  ['docs/reference/transaction-setups.md#pg', 'receipt for order 7'],
];

/** Programs that keep running, and what each prints when it has done its job. */
const SERVERS: [string, RegExp][] = [
  ['README.md#install', /^mailing order 7$/m],
  ['docs/events/one-application.md', /^billing order 7$/m],
  ['docs/start/jobs.md', /^welcomed user 7 in attempt 2$/m],
  ['docs/jobs/from-older-versions.md', /^digest for team$.*^digest for team$/ms],
  ['docs/jobs/from-older-versions.md#coming-from-nestjsbull', /^welcomed user 7$/m],
  ['docs/events/from-events-and-cron.md', /^(?=.*^mailing order 7$)(?=.*^mailing the digest$)/ms],
  ['docs/start/context.md', /^receipt for order 7 of acme$/m],
  ['docs/events/embedding.md', /^stored order\.created at offset 0$/m],
  ['docs/events/webhooks.md', /^\/hooks received \{"id":7\}$/m],
  ['docs/events/microservices.md', /^received order 7 from order\.created at offset 0$/m],
  ['docs/events/delayed-delivery.md', /^reminder for cart 8$/m],
  ['docs/events/several-processes.md', /^(?=.*^mailing order 1$)(?=.*^mailing order 2$)/ms],
  ['docs/events/schedules.md', /^creating the status report$/m],
  ['docs/events/dead-letters.md', /^dead letter for order\.created at offset 0: no such customer$/m],
  ['docs/events/per-key-concurrency.md', /^slow account, step 1$.*^slow account, step 2$/ms],
  ['docs/events/typed-topics.md', /^mailing order 7 to ann@example\.com$/m],
  ['docs/jobs/events-and-jobs.md', /^receipt for order 7$/m],
  ['docs/jobs/groups.md', /^big\/jan$.*^small\/jan$.*^big\/feb$.*^big\/mar$/ms],
  ['docs/jobs/timeouts.md', /^the job did not finish within 500 ms \(jobTimeoutMs\)$/m],
  ['docs/jobs/events-and-jobs.md#from-queues-to-topics', /^welcome mail for user 7, attempt 1$/m],
];
/** Programs that end by themselves. The producer finds no broker, so it spools. */
const PROGRAMS: [string, string][] = [
  ['docs/jobs/workers.md#workers-without-nest', 'resized cat.png'],
  ['docs/jobs/from-bullmq.md#without-mmmqmodule', 'added job 1'],
  ['docs/events/producer.md', 'spooled order.created'],
  ['docs/events/testing.md', 'sent receipt 7'],
  ['docs/events/testing-broker.md', 'ack, reject'],
  ['docs/events/disk-queue.md', '{"id":1} 1'],
  ['docs/outbox/contracts.md', 'read order 42'],
];

const COMPILED = [
  ...[...SERVERS, ...PROGRAMS, ...COMMITS].map(([page]) => page),
  CONFIGURATION,
  CONSUMER,
  INBOX,
  WEB_AND_WORKERS,
  OUTBOX,
  FAILING,
];
/** Run by the specs in test/kafka. */
const NEED_KAFKA = [
  'docs/kafka/engine.md',
  'docs/outbox/claim-check.md',
  'docs/kafka/publishing.md',
  'docs/kafka/consumer.md',
  'docs/kafka/transactions.md',
  'docs/kafka/migrating.md',
  'docs/kafka/emitted-events.md',
];

async function withFreePorts(code: string): Promise<string> {
  return code.replaceAll('8080', String(await freePort())).replaceAll('8081', String(await freePort()));
}

const newDirectory = temporaryDirectories();
const start = nodeProcesses();
const programOf = compiledExamples(COMPILED, withFreePorts);

describe('the first example of a page', () => {
  it('is run for every task page that has a program', () => {
    const pages = TASK_FOLDERS.flatMap((folder) =>
      readdirSync(join(REPOSITORY, folder)).map((name) => `${folder}/${name}`),
    );
    const withProgram = pages.filter((page) => PROGRAM.test(readFileSync(join(REPOSITORY, page), 'utf8')));
    const covered = [...COMPILED, ...NEED_KAFKA].map((address) => address.split('#')[0]);
    expect(withProgram.length).toBeGreaterThan(20);
    expect(withProgram.filter((page) => !covered.includes(page))).toEqual([]);
  });

  it.each(SERVERS)('works in %s', async (page, printed) => {
    await start(programOf(page), { cwd: await newDirectory() }).printed(printed);
  });

  it.each(PROGRAMS)('works in %s', async (page, printed) => {
    const program = start(programOf(page), { cwd: await newDirectory() });
    expect(await program.ended()).toEqual({ code: 0, signal: null });
    expect(program.output.split('\n')).toContain(printed);
  });

  it('works in the guide to the standalone broker', async () => {
    const script = await withFreePorts(await firstExample('docs/events/standalone.md', 'sh'));
    const env = { PATH: process.env['PATH'], TMPDIR: await newDirectory() };
    const { stdout } = await promisify(execFile)('sh', ['-c', script], { cwd: REPOSITORY, env });
    const acknowledgement = '{"acknowledgement":"ACK","topic":"order.created","offset":0}';
    expect(stdout.split('\n').filter((line) => line === acknowledgement)).toHaveLength(1);
  });

  it('works in the guide to configuration, with a web server and a worker', async () => {
    const [cwd, STORE] = [await newDirectory(), await newDirectory()];
    const web = start(programOf(CONFIGURATION), { cwd, env: { STORE, ROLE: 'web' } });
    await web.printed(/^emitted order 7$/m);
    await web.end();
    expect(web.output).not.toContain('mailing');
    // It handles the web server's order, and its own.
    await start(programOf(CONFIGURATION), { cwd, env: { STORE } }).printed(/^mailing order 7$.*^mailing order 7$/ms);
    expect(readdirSync(cwd)).toEqual([]);
  });

  it('works in the consumer guide', async () => {
    const consumer = start(programOf(CONSUMER), { cwd: await newDirectory(), env: { PORT: '0' } });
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

  it('fails, logs, and is redriven or discarded as the page on failing handlers says', async () => {
    const page = new TutorialPage(FAILING);
    const cwd = await newDirectory();
    const cli = join(dirname(programOf(FAILING)), '../node_modules/mmmq/dist/cli/main.js');
    const mmmq = (command: string, ...more: string[]) =>
      run(cwd, process.execPath, cli, ...command.split(' '), ...page.argumentsAfter(`npx mmmq ${command}`), ...more);

    const failing = start(programOf(FAILING), { cwd });
    await untilTrue(() => failing.errors.includes('dead letter at dlq.mailer'));
    await failing.end();
    const [, logged = ''] = /^```text\n(.*?)\d+ ms\n```$/ms.exec(page.text) ?? [];
    expect(logged.split('\n')).toHaveLength(2);
    for (const line of logged.split('\n')) expect(failing.output + failing.errors).toContain(line);
    expect(failing.errors.match(/Mailer\.mail failed/g)).toHaveLength(3);

    const fixed = start(programOf(FAILING), { cwd, arguments: ['fixed'] });
    await fixed.printed(/Mailer\.mail listens/);
    expect(await mmmq('handlers')).toMatch(/Last error of mailer.*the mail server is down/);
    expect(await mmmq('dead-letters list')).toMatch(/open .* the mail server is down .*\{"id":7\}/);
    await mmmq('dead-letters redrive');
    await fixed.printed(/^mailing order 7$/m);
    await fixed.end();

    const failingAgain = start(programOf(FAILING), { cwd });
    await failingAgain.printed(/Mailer\.mail listens/);
    const isOpen = async () => /open .* the mail server is down/.test(await mmmq('dead-letters list'));
    await untilTrue(isOpen);
    // Without a terminal, nobody can confirm.
    await mmmq('dead-letters discard', '--yes');
    expect(await isOpen()).toBe(false);
  });
});

describe('the first example of a page, on PostgreSQL', () => {
  let server: PostgresServer;
  beforeAll(async () => {
    server = await PostgresServer.start();
  });
  afterAll(() => server.stop());

  it('works in the inbox guide', async () => {
    const env = { DATABASE_URL: await server.createDatabase() };
    const program = start(programOf(INBOX), { cwd: await newDirectory(), env });
    expect(await program.printed(/^invoiced order 7$/m)).toHaveLength(1);
    await program.end('SIGKILL');
  });

  it('works in the guide to a web application and workers', async () => {
    const options = { cwd: await newDirectory(), env: { DATABASE_URL: await server.createDatabase() } };
    const web = start(programOf(WEB_AND_WORKERS), options);
    const worker = start(programOf(WEB_AND_WORKERS), { ...options, arguments: ['worker'] });
    const [, url] = await web.printed(/^console on (\S+)\/console$/m);
    await worker.printed(/^mailing order 7$/m);
    const shown = () => fetch(`${url}/admin/v1/dispatchers/mailer`).then((response) => response.json());
    await untilTrue(async () => (await shown()).counters?.delivered === 1);
    expect(await shown()).toMatchObject({ lag: 0, settings: { timeoutMs: 120_000 } });
    await Promise.all([web.end(), worker.end()]);
  });

  it.each(COMMITS)('handles a commit in %s', async (page, receipt) => {
    const env = { DATABASE_URL: await server.createDatabase() };
    const program = start(programOf(page), { cwd: await newDirectory(), env });
    await program.printed(new RegExp(`^${receipt}$`, 'm'));
    await program.end('SIGKILL');
    expect(program.output.match(/^receipt for .*/gm)).toEqual([receipt]);
  });

  it('works in the outbox guide', async () => {
    const env = { DATABASE_URL: await server.createDatabase() };
    const program = start(programOf(OUTBOX), { cwd: await newDirectory(), env });
    expect(await program.ended()).toEqual({ code: 0, signal: null });
    expect(program.output.split('\n')).toContain('published to orders');
  });
});
