import type { WireReader, WireWriter } from './wire.js';

export interface TopicPartition {
  readonly topic: string;
  readonly partition: number;
}

/** A map key, in the form that Kafka's tools print. */
export function partitionKey({ topic, partition }: TopicPartition): string {
  return `${topic}-${partition}`;
}

/** Writes the nesting that most requests share: topics, each with its partitions, each starting with its number. */
export function writePartitions<T extends TopicPartition>(
  body: WireWriter,
  partitions: readonly T[],
  writeRest: (partition: T) => unknown = () => undefined,
): WireWriter {
  const byTopic = new Map<string, T[]>();
  for (const one of partitions) {
    const ofTopic = byTopic.get(one.topic);
    if (ofTopic === undefined) byTopic.set(one.topic, [one]);
    else ofTopic.push(one);
  }
  return body.array([...byTopic], ([topic, ofTopic]) =>
    body.string(topic).array(ofTopic, (one) => {
      body.int32(one.partition);
      writeRest(one);
    }),
  );
}

/** Reads the same nesting from a response. */
export function readPartitions<T extends object>(body: WireReader, readRest: () => T): (TopicPartition & T)[] {
  return body
    .array(() => {
      const topic = body.string();
      return body.array(() => ({ topic, partition: body.int32(), ...readRest() }));
    })
    .flat();
}
