import { existsSync, readFileSync } from 'node:fs';
import { afterEach, describe, expect, it } from '@jest/globals';
import request from 'supertest';
import { parse } from 'yaml';
import { MAX_LABELLED_TOPICS, TopicLabels } from '../../src/broker/operations/metrics/topic-labels.js';
import { OperationsModule } from '../../src/index.js';
import { brokerApplication } from '../support/broker-application.js';
import { brokerProcesses } from '../support/broker-process.js';
import { MemoryEngine } from '../support/memory-engine.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { ack, answer, choose, TestConsumer } from '../support/test-consumer.js';
import { until } from '../support/until.js';

const inRepository = (path: string) => new URL(`../../${path}`, import.meta.url);
const read = (path: string) => readFileSync(inRepository(path), 'utf8');
const ALERTS = parse(read('deploy/prometheus/alerts.yaml')).groups[0].rules;
const PANELS = JSON.parse(read('deploy/grafana/dashboard.json')).panels;
const HOSTILE = '<img src=x>\u001b[2J\u009b31m\nforged line';

const brokers = brokerProcesses();
const newDirectory = temporaryDirectories();
let consumer, app;
afterEach(async () => {
  await consumer?.stop();
  await app?.close();
  consumer = app = undefined;
});

/** A broker with a delivered message, a dead letter, a stuck topic and two failed publishes. */
async function busyBroker(format = 'text') {
  const reject = (_message, response) =>
    answer(response, 200, JSON.stringify({ acknowledgement: 'NACK', retry: false, reason: HOSTILE }));
  const fail = (_message, response) => answer(response, 500, HOSTILE);
  consumer = await TestConsumer.start(choose(({ topic }) => ({ rejected: reject, 'order.stuck': fail })[topic] ?? ack));
  const config = `mmmq:
  admin: { port: 0 }
  log: { format: ${format} }
  metrics: { topics: [order.*] }
  dispatchers: [{ name: d, host: '${consumer.url}', patterns: ['**'], backoff: { initial-ms: 60000 } }]`;
  const broker = await brokers.start({ cwd: await newDirectory(), config });
  for (const topic of ['fine', 'rejected', 'order.stuck', 'order.stuck'])
    await broker.publish({ topic, content: HOSTILE, key: '<b>' });
  await broker.publish('{');
  await broker.publish('{}', { 'content-type': 'text/plain' });
  const url = await broker.adminUrl();
  const scrape = async () => (await request(url).get('/metrics').expect(200)).text;
  await until(async () => {
    const text = await scrape();
    return ['"delivered"} 1', '"dead_lettered"} 1', '"failed"} 1', '"415"} 1'].every((part) => text.includes(part));
  });
  // A scrape reads the gauges before the counters, so only the next one is certain to have current gauges.
  return { broker, text: await scrape() };
}

describe('GET /metrics on the admin port', () => {
  it('reports traffic and lag, with every series that the alerts, dashboard and docs name', async () => {
    const { text } = await busyBroker();
    expect(text.split('\n')).toEqual(
      expect.arrayContaining([
        'mmmq_published_total 2',
        'mmmq_published_total{topic="order.stuck"} 2',
        'mmmq_publish_refused_total{status="400"} 1',
        'mmmq_publish_seconds_count 6',
        'mmmq_sync_seconds_count 5',
        'mmmq_delivery_seconds_count{dispatcher="d"} 3',
        'mmmq_lag_messages{dispatcher="d"} 0',
        'mmmq_lag_messages{dispatcher="d",topic="order.stuck"} 2',
        'mmmq_stuck_topics{dispatcher="d"} 1',
        'mmmq_dead_letters_open{dispatcher="d"} 1',
        'mmmq_topics 4',
        'mmmq_nodes 1',
        'mmmq_node_topics{dispatcher="d"} 3',
        'mmmq_node_role{role="jobs"} 1',
      ]),
    );
    expect(text).not.toMatch(/<|forged|"fine"/);

    const queries = [...ALERTS, ...PANELS.flatMap(({ targets }) => targets)].map(({ expr }) => expr);
    for (const query of queries.filter((each) => !each.startsWith('up{'))) {
      const grouped = [...query.matchAll(/by \(([^)]+)\)/g)].flatMap(([, names]) => names.split(', '));
      const selected = [...query.matchAll(/(\w+)[=!]~?=?"([^"]+)"/g)];
      const needed = [
        ...grouped.map((label) => `${label}="`),
        ...selected.flatMap(([, label, values]) =>
          values.split('|').map((value) => `${label}="${value.startsWith('$') ? '' : `${value}"`}`),
        ),
      ].filter((part) => !/^(instance|job)=/.test(part));
      for (const name of query.match(/\b(?:mmmq|process)_\w+/g)) {
        const series = text.match(new RegExp(`^${name}[ {].*`, 'gm'))?.join();
        expect({ query, missing: series && needed.filter((part) => !series.includes(part)) }).toEqual({
          query,
          missing: [],
        });
      }
    }
    const documented = read('docs/reference/metrics.md').match(/(?<=^\| `)mmmq_\w+/gm);
    expect(text.match(/(?<=^# TYPE )mmmq_\w+/gm).sort()).toEqual(documented.sort());
  });

  it('is queried so that a gauge of the whole broker counts once, however many nodes report it', async () => {
    const gauges = [...read('docs/reference/metrics.md').matchAll(/^\| `(mmmq_\w+)` \| gauge/gm)]
      .map(([, name]) => name)
      .filter((name) => !/^mmmq_(node_|storage_problems|queue_workers)/.test(name));
    const unguarded = new RegExp(`(?<!(?:max(?: by \\([^)]+\\) )?|predict_linear)\\()\\b(?:${gauges.join('|')})\\b`);
    const queries = [...ALERTS, ...PANELS.flatMap(({ targets }) => targets)].map(({ expr }) => expr);
    expect(['sum(mmmq_topics)', ...queries].filter((query) => unguarded.test(query))).toEqual(['sum(mmmq_topics)']);
  });

  it('has a page for every alert', () => {
    const pages = ALERTS.map(({ annotations }) => annotations.runbook.split('#')[0]);
    expect(pages.filter((page) => !existsSync(inRepository(page)))).toEqual([]);
  });

  it('gives a limited number of topics their own series', () => {
    const labels = new TopicLabels(['**']);
    for (let n = 0; n < MAX_LABELLED_TOPICS; n += 1) labels.of(`t${n}`);
    expect([labels.of('t0'), labels.of('another')]).toEqual(['t0', '']);
  });
});

describe('GET /metrics of OperationsModule', () => {
  it('is protected, and counts each request once', async () => {
    const guard = { canActivate: (context) => 'x-user' in context.switchToHttp().getRequest().headers };
    ({ app } = await brokerApplication({
      engine: new MemoryEngine(),
      metadata: { imports: [OperationsModule.forRoot({ guards: [guard] })] },
    }));
    await request(app.getHttpServer()).post('/messages').send({ topic: 'a', content: 1 }).expect(200);
    await request(app.getHttpServer()).get('/metrics').expect(403);
    const { text } = await request(app.getHttpServer()).get('/metrics').set('x-user', 'ops').expect(200);
    expect(text).toMatch(/^mmmq_published_total 1$[^]*^mmmq_publish_seconds_count 1$/m);
  });
});

describe('the log', () => {
  it.each(['text', 'json'])(
    "has no control characters from a message or a consumer's response, as %s",
    async (format) => {
      const { broker } = await busyBroker(format);
      await broker.end();
      expect(broker.output + broker.errors).toContain('no valid response');
      expect(broker.output + broker.errors).not.toMatch(/[^\P{Cc}\n]|^forged/mu);
    },
  );

  it('is one JSON object per line, from startup to the stop', async () => {
    const { broker } = await busyBroker('json');
    await broker.end();
    const entries = (broker.output + broker.errors)
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line));
    const entry = (level, context, start) => ({
      time: expect.stringMatching(/Z$/),
      level,
      context,
      message: expect.stringContaining(start),
    });
    expect(entries).toEqual(
      expect.arrayContaining([
        entry('info', 'Broker', 'mmmq is ready on'),
        entry('warn', 'Dispatcher', 'no valid response'),
        entry('error', 'Dispatcher', 'dead letter at dlq.d'),
        entry('info', 'Broker', 'mmmq stops on SIGTERM'),
      ]),
    );
  });

  it('reports a failed startup as JSON', async () => {
    const broker = await brokers.spawn({
      cwd: await newDirectory(),
      env: { MMMQ_LOG_FORMAT: 'json', SERVER_PORT: 'x' },
    });
    await broker.ended();
    expect(JSON.parse(broker.errors)).toMatchObject({
      level: 'fatal',
      message: expect.stringContaining('SERVER_PORT'),
    });
  });
});
