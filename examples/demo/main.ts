import { EventEmitter, on } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { BrokerAppModule, DISPATCHER, PATTERN } from './broker-app.module.js';
import { type Arrival, ARRIVAL, ConsumerAppModule } from './consumer-app.module.js';
import { listen } from './listen.js';
import { runJobs } from './shop-jobs.js';
import { generateTraffic } from './shop-traffic.js';

/*
 * Starts a broker, and its consumers as a second application. Publishes three messages over HTTP and prints their
 * arrival. Then runs a shop's traffic and jobs until it is stopped, so that you can explore the console and publish.
 */

const BROKER_PORT = 8080;
const CONSUMER_PORT = 8081;

const MESSAGES = [
  { topic: 'order.created', content: { id: 1, item: 'tea' } },
  { topic: 'order.paid', content: { id: 1, amount: 4.5 } },
  { topic: 'order.created', content: { id: 2, item: 'coffee' } },
];
const YOUR_MESSAGE = { topic: 'order.created', content: { id: 3, item: 'cake' } };

/** Cleanup functions, run in reverse order. */
const cleanups: (() => Promise<unknown>)[] = [];

async function demo(stop: AbortSignal): Promise<void> {
  const dataDir = await mkdtemp(join(tmpdir(), 'mmmq-demo-'));
  cleanups.push(async () => {
    await rm(dataDir, { recursive: true, force: true });
    console.log('The demo has stopped and removed its data.');
  });

  const emitter = new EventEmitter();
  const arrivals: AsyncIterator<unknown[]> = on(emitter, ARRIVAL, { signal: stop });
  const consumer = await listen('consumer', ConsumerAppModule.of(emitter), CONSUMER_PORT);
  cleanups.push(() => consumer.close());
  const broker = await listen('broker', BrokerAppModule.of(dataDir, consumer.url), BROKER_PORT);
  cleanups.push(() => broker.close());

  console.log(`
mmmq demo

  broker    ${broker.url}, with temporary data in ${dataDir}
  consumer  ${consumer.url}, gets ${PATTERN} from the dispatcher ${DISPATCHER}

ACK means that the message is on disk. The dispatcher then sends it to the consumer.
`);
  for (const message of MESSAGES) {
    const body = JSON.stringify(message);
    console.log(`  publish   ${body}`);
    console.log(`  response  ${await publish(broker.url, body, stop)}`);
    await showNext(arrivals);
    console.log();
  }
  console.log(`Publish one yourself, in another terminal:

  curl -H ${quoted('content-type: application/json')} -d ${quoted(JSON.stringify(YOUR_MESSAGE))} ${broker.url}/messages

A shop's traffic is now running, with a slow consumer, a stuck one and some dead letters. So are its BullMQ jobs:
mails that retry or fail, a flow of reports that you can cancel, and a scheduler. Explore them in the console:

  ${broker.url}/console/

Ctrl-C stops the demo and removes its data.
`);
  const jobs = runJobs(dataDir, stop);
  // The workers must close before the broker does.
  cleanups.push(() => Promise.allSettled([jobs]));
  await Promise.all([jobs, generateTraffic(broker.url, stop), showAll(arrivals)]);
}

/** cmd.exe knows only double quotes. */
function quoted(text: string): string {
  return process.platform === 'win32' ? JSON.stringify(text) : `'${text}'`;
}

async function publish(brokerUrl: string, body: string, signal: AbortSignal): Promise<string> {
  const response = await fetch(`${brokerUrl}/messages`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body,
    signal,
  });
  const text = await response.text();
  if (!response.ok) throw new Error(`the broker rejected ${body} with ${response.status} ${text}`);
  return text;
}

async function showAll(arrivals: AsyncIterator<unknown[]>): Promise<never> {
  for (;;) await showNext(arrivals);
}

async function showNext(arrivals: AsyncIterator<unknown[]>): Promise<void> {
  const { value } = await arrivals.next();
  const [{ topic, offset, content }] = value as [Arrival];
  console.log(`  arrived   ${topic} offset ${offset}: ${JSON.stringify(content)}`);
}

const stopping = new AbortController();
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => stopping.abort());
try {
  await demo(stopping.signal);
} catch (error) {
  // Stopping the demo aborts the operations in flight. That is not an error.
  if (!stopping.signal.aborted) {
    console.error(`The demo failed: ${error instanceof Error ? error.message : String(error)}`);
    process.exitCode = 1;
  }
} finally {
  stopping.abort();
  for (const close of cleanups.toReversed()) await close();
}
