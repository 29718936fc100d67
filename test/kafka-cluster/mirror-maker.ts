import { once } from 'node:events';
import { cp, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { fetchMirrorMaker } from './jar-installation.js';
import type { KafkaCluster } from './kafka-cluster.js';

/**
 * Starts MirrorMaker 2, which copies topics and group offsets under their own names. It ends with the standby.
 * @returns a function that kills it
 */
export async function startMirrorMaker(source: KafkaCluster, standby: KafkaCluster): Promise<() => Promise<void>> {
  const jars = join(standby.directory, 'mirror');
  await cp(await fetchMirrorMaker(), jars, { recursive: true });
  const single = ['', 'checkpoints.topic.', 'heartbeats.topic.', 'offset-syncs.topic.'];
  const stores = ['offset.storage.', 'status.storage.', 'config.storage.'];
  const properties = [
    'clusters=a,b',
    `a.bootstrap.servers=${source.bootstrapServers.join()}`,
    `b.bootstrap.servers=${standby.bootstrapServers.join()}`,
    'a->b.enabled=true',
    'replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy',
    'sync.group.offsets.enabled=true',
    'emit.heartbeats.enabled=false',
    'sync.topic.acls.enabled=false',
    'plugin.discovery=service_load',
    'offset.storage.partitions=1',
    'status.storage.partitions=1',
    ...['sync.group.offsets', 'emit.checkpoints', 'refresh.groups'].map((name) => `${name}.interval.seconds=1`),
    ...[...single, ...stores].map((prefix) => `${prefix}replication.factor=1`),
  ];
  const file = join(standby.directory, 'mirror.properties');
  await writeFile(file, properties.join('\n'));
  const name = `${basename(standby.directory)}-mirror`;
  const options = { name, memoryMb: 256, classes: `${jars}/*` };
  const child = standby.spawnJava('org.apache.kafka.connect.mirror.MirrorMaker', options, [file]);
  for (const stream of [child.stdout, child.stderr]) stream?.resume();
  const ended = once(child, 'exit');
  return async () => {
    standby.installation.signal(name, child, 'SIGKILL');
    await ended;
  };
}
