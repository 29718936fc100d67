import type { Workbench } from '../../harness/workbench.js';
import { MissingError } from './installed.js';
import { startKafka } from './kafka.server.js';
import { startNats } from './nats.server.js';
import { startPostgreSql } from './postgresql.server.js';
import { startRabbitMq } from './rabbitmq.server.js';
import { startRedis } from './redis.server.js';
import { PEERS, type PeerName, type Started } from './subject.js';

/** Keyed by the peers that the server runs, which are reported if it is missing. */
const SERVERS: Readonly<Record<string, (bench: Workbench) => Promise<Started>>> = {
  'Redis Streams, BullMQ': startRedis,
  'NATS JetStream': startNats,
  RabbitMQ: startRabbitMq,
  'PostgreSQL, pg-boss 10': startPostgreSql,
  Kafka: startKafka,
};

/**
 * Starts the installed servers one at a time, as child processes with their data in workbench directories.
 * @throws {Error} if an installed server fails to start
 */
export async function startPeers(bench: Workbench, needed: readonly PeerName[]): Promise<Started> {
  const started: Started[] = [];
  for (const [name, start] of Object.entries(SERVERS)) {
    if (!needed.some((peer) => name.split(', ').includes(peer))) continue;
    console.error(`  starting: ${name}`);
    try {
      started.push(await start(bench));
    } catch (error) {
      if (!(error instanceof MissingError)) throw error;
      started.push({ subjects: [], missing: [{ name, needs: error.needs }] });
    }
  }
  const subjects = started.flatMap((one) => one.subjects);
  return {
    subjects: PEERS.flatMap((name) => subjects.filter(({ peer }) => peer === name)),
    missing: started.flatMap(({ missing }) => missing),
  };
}
