import { Consumer, stringDeserializers } from '@platformatic/kafka';
import type { KafkaCluster } from '../../../test/kafka-cluster/dist/index.js';
import { sum } from '../../harness/statistics.js';
import { TOPICS } from './soak.js';

/**
 * Reads the topics with an independent client.
 * @returns the number of records that repeat an earlier one
 * @throws {Error} if an event is missing, or came before an earlier one of its aggregate
 */
export async function readBack(cluster: KafkaCluster, committed: number): Promise<number> {
  const stored = sum(await Promise.all(TOPICS.map((topic) => cluster.countRecords(topic))));
  if (stored < committed) throw new Error(`${committed} events were committed, but Kafka has only ${stored} records`);
  const options = { clientId: 'reader', groupId: 'reader', deserializers: stringDeserializers };
  const consumer = new Consumer({ ...options, ...cluster.clientOptions });
  const sequences = new Map<string, number>();
  try {
    let read = 0;
    for await (const { value } of await consumer.consume({ topics: TOPICS, mode: 'earliest', autocommit: false })) {
      const [, id = '', sequence] = /"note":"(\S+) (\d+) /.exec(value) ?? [];
      const last = sequences.get(id) ?? 0;
      if (!(Number(sequence) <= last + 1)) throw new Error(`event ${sequence} of ${id} follows event ${last}`);
      sequences.set(id, Math.max(last, Number(sequence)));
      read += 1;
      if (read === stored) break;
    }
  } finally {
    await consumer.close(true);
  }
  const distinct = sum([...sequences.values()]);
  if (distinct !== committed) throw new Error(`${committed} events were committed, but Kafka has ${distinct}`);
  return stored - distinct;
}
