import { execFile } from 'node:child_process';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, it } from '@jest/globals';
import { parse, stringify } from 'yaml';
import { loadSettings } from '../../src/broker/settings/standalone/index.js';
import { kafkaSettings, type KafkaOptions } from '../../src/kafka/settings/index.js';
import { attestDestinations, TopologyWatcher } from '../../src/kafka/topology/index.js';
import { DescribedTopics, describedTopic } from '../support/described-topics.js';
import { ManualClock } from '../support/manual-clock.js';
import { itOnPosix } from '../support/posix.js';
import { temporaryDirectories } from '../support/temporary-directory.js';

const run = promisify(execFile);
const ROOT = join(import.meta.dirname, '../..');
const newDirectory = temporaryDirectories();

interface SettingsFile {
  readonly mmmq: {
    readonly kafka: { readonly destinations: readonly object[] };
    readonly dispatchers?: readonly object[];
  };
}

async function pageSettings(): Promise<SettingsFile> {
  const page = await readFile(join(ROOT, 'docs/kafka/migrating.md'), 'utf8');
  return parse(/^```yaml\n(.*?)^```$/ms.exec(page)?.[1] ?? '') as SettingsFile;
}

/** The commented-out example of the settings file, uncommented. */
async function exampleSettings(): Promise<SettingsFile> {
  const file = await readFile(join(ROOT, 'config/mmmq.yaml'), 'utf8');
  const [example = ''] = /^ {2}# kafka:\n(?: {2}# .*\n)+/m.exec(file) ?? [];
  return parse(`mmmq:\n${example.replace(/^ {2}# /gm, '  ')}`) as SettingsFile;
}

/** Loads the settings as the broker does at startup. */
async function optionsOf(settings: SettingsFile): Promise<KafkaOptions> {
  const cwd = await newDirectory();
  await mkdir(join(cwd, 'config'));
  await writeFile(join(cwd, 'config/mmmq.yaml'), stringify(settings));
  return loadSettings({ cwd, env: {} }).kafka as unknown as KafkaOptions;
}

/** A cluster whose topic has the given replica counts, and Kafka's default size and time settings. */
function clusterOf(
  { clusterId }: KafkaOptions,
  replicas: number,
  minInSyncReplicas: number,
  topicId = '',
): DescribedTopics {
  const [partition] = describedTopic('any', { replicas }).partitions;
  const partitions = Array.from(
    { length: 12 },
    (_, number) => ({ ...partition, partition: number }) as NonNullable<typeof partition>,
  );
  const topics = new DescribedTopics(
    describedTopic('orders.v1', { topicId, partitions, config: { minInSyncReplicas } }),
  );
  return Object.assign(topics, { clusterId });
}

async function attestationOf(options: KafkaOptions, replicas: number, minInSyncReplicas: number): Promise<unknown> {
  const settings = kafkaSettings(options, {});
  const topics = clusterOf(options, replicas, minInSyncReplicas);
  const verdicts = await attestDestinations(topics.protocol, settings);
  return verdicts.map(({ verdict }) => (verdict.kind === 'ATTESTED' ? verdict.kind : verdict.drifts));
}

describe('the documented Kafka settings', () => {
  it.each([
    ['docs/kafka/migrating.md', pageSettings],
    ['config/mmmq.yaml', exampleSettings],
  ])("in %s accept a topic with Kafka's defaults", async (_file, read) => {
    expect(await attestationOf(await optionsOf(await read()), 3, 2)).toEqual(['ATTESTED']);
  });

  it("accept the topic that the guide's command creates, whatever the brokers' defaults", async () => {
    const page = await readFile(join(ROOT, 'docs/kafka/migrating.md'), 'utf8');
    const given = new Map([...page.matchAll(/--config ([\w.]+)=(\S+)/g)].map(([, name, value]) => [name, value]));
    expect(Object.fromEntries(given)).toEqual({
      'cleanup.policy': 'delete',
      'max.message.bytes': '1048588',
      'min.insync.replicas': '2',
      'retention.bytes': '-1',
      'retention.ms': '604800000',
      'unclean.leader.election.enable': 'false',
    });
  });

  it('accept the cluster of "npm run kafka" after the documented changes', async () => {
    const { mmmq } = await pageSettings();
    const { credentials: _credentials, ...kafka } = mmmq.kafka as SettingsFile['mmmq']['kafka'] & {
      credentials: unknown;
    };
    const oneNode = { 'minimum-replication-factor': 1, 'minimum-in-sync-replicas': 1 };
    const destinations = kafka.destinations.map((destination) => ({ ...destination, ...oneNode }));
    const local = { 'bootstrap-servers': ['127.0.0.1:9092'], 'security-profile': 'local-plaintext-v1' };
    const options = await optionsOf({ mmmq: { ...mmmq, kafka: { ...kafka, ...local, destinations } } });
    expect(await attestationOf(options, 1, 1)).toEqual(['ATTESTED']);
  });

  itOnPosix('accept a provisioning document signed as the security page describes [K95]', async () => {
    const page = await readFile(join(ROOT, 'docs/reference/kafka-options.md'), 'utf8');
    const [section = ''] = /^## Provisioning$.*/ms.exec(page) ?? [];
    const blockOf = (language: string): string =>
      new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\`$`, 'ms').exec(section)?.[1] ?? '';
    const directory = await newDirectory();
    await writeFile(join(directory, 'kafka-provisioning.json'), blockOf('json'));
    await run('sh', ['-ec', blockOf('sh')], { cwd: directory });

    const { mmmq } = await pageSettings();
    const provisioning = {
      file: `file:${directory}/kafka-provisioning.json`,
      'public-key': `file:${directory}/provisioning.pem`,
    };
    const options = await optionsOf({
      mmmq: { ...mmmq, kafka: { ...mmmq.kafka, provisioning } } as SettingsFile['mmmq'],
    });
    const { generatedAt, topics } = JSON.parse(blockOf('json')) as {
      generatedAt: string;
      topics: [{ topicId: string }];
    };
    const topicId = Buffer.from(topics[0].topicId, 'base64url').toString('hex');
    const clock = new ManualClock();
    clock.advance(Date.parse(generatedAt) - clock.now());
    const { protocol } = clusterOf(options, 3, 2, topicId);
    const watcher = new TopologyWatcher({
      protocol: () => protocol,
      settings: kafkaSettings(options, {}),
      clock,
      onChange: () => undefined,
    });
    await watcher.start();
    expect(watcher.isReady).toBe(true);
    expect(watcher.describe()).toMatchObject({ provisioning: { environment: 'production' } });
    watcher.close();
  });
});
