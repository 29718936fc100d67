import { serveCalls } from '../../harness/called-program.js';
import { closedLoops, loadCalls, type Load } from '../../harness/load.js';
import { programInput } from '../../harness/program.js';
import { Tally } from '../../harness/tally.js';
import type { Client, ClientName, ConnectTo, Endpoint } from './client.js';
import { DeliveryLoop } from './delivery-loop.js';
import type { GeneratorInput } from './generator.js';
import { cpuMsOfTree } from './process-tree.js';

/* Puts one peer under load and measures it from the client side. Loads only the client library that it needs. */

const CLIENTS: Readonly<Record<ClientName, () => Promise<{ readonly connectTo: ConnectTo }>>> = {
  broker: () => import('../clients/broker.client.js'),
  keyed: () => import('../clients/keyed.client.js'),
  local: () => import('../clients/local.client.js'),
  producer: () => import('../clients/producer.client.js'),
  'redis-streams': () => import('../clients/redis-streams.client.js'),
  nats: () => import('../clients/nats.client.js'),
  rabbitmq: () => import('../clients/rabbitmq.client.js'),
  postgresql: () => import('../clients/postgresql.client.js'),
  'pg-boss': () => import('../clients/pg-boss.client.js'),
  bullmq: () => import('../clients/bullmq.client.js'),
  'kafka-producer': () => import('../clients/kafka-producer.client.js'),
  kafka: () => import('../clients/kafka.client.js'),
};

function publishes(client: Client, tally: Tally, { kind, concurrency, batchSize }: GeneratorInput): Load['run'] {
  let next = 0;
  return closedLoops(tally, concurrency, () =>
    kind === 'single' ? client.publish(next++) : client.publishMany(Array.from({ length: batchSize }, () => next++)),
  );
}

async function deliveries(client: Client, tally: Tally, input: GeneratorInput): Promise<Load['run']> {
  if (client.consume === undefined) throw new Error(`the client for ${input.endpoint.client} does not consume`);
  const loop = new DeliveryLoop(client, tally, input);
  await client.consume((numbers) => loop.committed(numbers));
  return () => loop.run();
}

function cpuMsOf({ pid, otherPids = [] }: Endpoint): number | undefined {
  const own = cpuMsOfTree(pid);
  return own === undefined ? undefined : otherPids.reduce((sum, other) => sum + (cpuMsOfTree(other) ?? 0), own);
}

const input = programInput<GeneratorInput>();
const { connectTo } = await CLIENTS[input.endpoint.client]();
const client = await connectTo(input.endpoint, input.concurrency);
const isDelivery = input.kind === 'deliver';
const tally = new Tally({
  inFlight: isDelivery ? input.outstanding : input.concurrency,
  serverCpuMs: () => cpuMsOf(input.endpoint),
});
const run = isDelivery ? await deliveries(client, tally, input) : publishes(client, tally, input);
serveCalls(loadCalls(tally, { run, end: () => client.remove() }));
