import type { Benchmark } from '../../harness/benchmark.js';
import type { Measurement } from '../../harness/measurement.js';
import { measureLoad } from '../generator/generator.js';
import { MESSAGE_BYTES } from '../generator/numbered-message.js';
import { startDispatchingBroker, type DispatcherSettings } from '../servers/broker.server.js';
import type { PeerName, Subject } from '../servers/subject.js';
import { compare } from './comparison.js';

const OUTSTANDING = 1_000;
const BATCH_SIZE = 100;
/**
 * `concurrency` is the maximum number of calls in flight, reached when every outstanding message awaits its publish.
 */
export const WORK = {
  kind: 'deliver',
  concurrency: OUTSTANDING / BATCH_SIZE,
  batchSize: BATCH_SIZE,
  outstanding: OUTSTANDING,
} as const;
export const TITLE = `${OUTSTANDING.toLocaleString('en')} outstanding, ${MESSAGE_BYTES} B, one topic`;
const ONE_BY_ONE = 'mmmq, single messages';
/** The settings of the broker's dispatcher. The targets apply to the first entry. */
const DISPATCHERS: Readonly<Record<string, DispatcherSettings>> = {
  [`mmmq, batches of ${BATCH_SIZE}`]: { batch: { 'max-messages': BATCH_SIZE } },
  [ONE_BY_ONE]: {},
};
const PEERS: readonly PeerName[] = ['NATS JetStream', 'RabbitMQ', 'BullMQ', 'pg-boss 10'];

export function delivery(subjects: readonly Subject[]): Benchmark {
  return {
    name: 'delivery',
    description: 'from publish to committed ACK, in order and fully synced, no other system is faster',

    async measure(bench) {
      const ours: Record<string, () => Promise<Measurement>> = {};
      for (const [name, settings] of Object.entries(DISPATCHERS)) {
        const endpoint = await startDispatchingBroker(bench, settings);
        ours[name] = () => measureLoad(bench, endpoint, WORK);
      }
      return compare(bench, {
        title: TITLE,
        work: WORK,
        ours,
        minRatios: { [ONE_BY_ONE]: 5 },
        subjects: subjects.filter(({ peer }) => PEERS.includes(peer)),
        shouldBeat: PEERS,
      });
    },
  };
}
