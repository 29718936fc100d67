import { generateKeyPairSync } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, describe, expect, it } from '@jest/globals';
import { DescribedTopics, describedTopic } from '../../../test/support/described-topics.js';
import { ManualClock } from '../../../test/support/manual-clock.js';
import {
  KEYS,
  provisionedTopic,
  provisioningDocument,
  SignedProvisioning,
} from '../../../test/support/signed-provisioning.js';
import { temporaryDirectories } from '../../../test/support/temporary-directory.js';
import { until } from '../../../test/support/until.js';
import { KafkaRequestError } from '../protocol/index.js';
import { kafkaSettings, type KafkaDestination, type KafkaOptions } from '../settings/index.js';
import { KafkaTopologyError, TopologyWatcher } from './index.js';
import type { ProvisioningDocument } from './provisioning.document.js';
import { isSigned } from './provisioning.signature.js';
import { ProvisioningWatch } from './provisioning.watch.js';

const newDirectory = temporaryDirectories();
const INVALID = 'PROVISIONING_CONTENT: a valid document, an error:';
const HOUR_MS = 3_600_000;
const NOW_MS = new ManualClock().now();
const ORDERS: KafkaDestination = {
  logicalDestinationId: 'orders',
  bindingRevision: 'r1',
  topic: 'order.events',
  maximumEnvelopeBytes: 10_000,
  partitions: 2,
};
const BILLS: KafkaDestination = { ...ORDERS, logicalDestinationId: 'bills', topic: 'bill.events', required: false };
const DOCUMENT = provisioningDocument(NOW_MS, [provisionedTopic('order.events')]);
const orders = (more: Parameters<typeof describedTopic>[1] = {}) =>
  describedTopic('order.events', { topicId: '00000000-0000-0000-0000-000000000000', ...more });

const opened: TopologyWatcher[] = [];
afterEach(() => {
  for (const watcher of opened.splice(0)) watcher.close();
});

async function watched(
  keys: ConstructorParameters<typeof SignedProvisioning>[1] = KEYS.EC,
  options: Partial<KafkaOptions> = {},
) {
  const evidence = new SignedProvisioning(await newDirectory(), keys);
  await evidence.write(DOCUMENT);
  const topics = new DescribedTopics(orders());
  const clock = new ManualClock();
  const expiring: string[] = [];
  const settings = kafkaSettings(
    {
      clusterId: 'cluster-1',
      bootstrapServers: ['127.0.0.1:9092'],
      securityProfile: 'local-plaintext-v1',
      destinations: [ORDERS],
      provisioning: evidence.options,
      ...options,
    },
    {},
  );
  const watcher = new TopologyWatcher({
    protocol: () => topics.protocol,
    settings,
    clock,
    env: {},
    onChange: () => undefined,
    onExpiring: (expiresAt) => expiring.push(expiresAt),
  });
  opened.push(watcher);
  /** Returns 'started', or the violated rules with their expected and observed values. */
  const start = async (): Promise<string> => {
    try {
      await watcher.start();
      return 'started';
    } catch (error) {
      const { refused } = error as KafkaTopologyError;
      const drifts = refused.flatMap(({ verdict }) => (verdict.kind === 'ATTESTED' ? [] : verdict.drifts));
      return drifts.map(({ rule, expected, observed }) => `${rule}: ${expected}, ${observed}`).join('; ');
    }
  };
  return { evidence, topics, settings, clock, expiring, watcher, start };
}

describe('provisioning evidence', () => {
  it.each([
    ['RSA', 'binary'],
    ['RSA', 'base64'],
    ['EC', 'binary'],
    ['EC', 'base64'],
    ['Ed25519', 'binary'],
    ['Ed25519', 'base64'],
  ] as const)('is accepted with an %s signature in %s format [K94]', async (kind, encoding) => {
    const { evidence, start, watcher } = await watched(KEYS[kind]);
    await evidence.write(DOCUMENT, encoding);
    expect(await start()).toBe('started');
    expect(watcher.isReady).toBe(true);
  });

  it.each<[string, (evidence: SignedProvisioning) => Promise<void>, string]>([
    [
      'is missing',
      ({ directory }) => rm(join(directory, 'provisioning.json')),
      'PROVISIONING_MISSING: the evidence, its signature and the public key, ' +
        'the provisioning.file cannot be read: ENOENT',
    ],
    [
      'has no signature file',
      ({ directory }) => rm(join(directory, 'provisioning.json.sig')),
      'PROVISIONING_MISSING: the evidence, its signature and the public key, ' +
        'the signature of provisioning.file cannot be read: ENOENT',
    ],
    [
      'has no public key',
      ({ directory }) => rm(join(directory, 'provisioning.pem')),
      'PROVISIONING_MISSING: the evidence, its signature and the public key, ' +
        'the provisioning.publicKey cannot be read: ENOENT',
    ],
    ['is too large', (evidence) => evidence.write(' '.repeat(1_048_577)), 'must be at most 1048576 bytes'],
    [
      'was changed after signing',
      (evidence) => evidence.put('provisioning.json', JSON.stringify(DOCUMENT)),
      'PROVISIONING_SIGNATURE: a signature of the file that matches provisioning.publicKey, a different signature',
    ],
    [
      'is signed with another key',
      (evidence) => evidence.put('provisioning.pem', KEYS.RSA.publicKey.export({ type: 'spki', format: 'pem' })),
      'PROVISIONING_SIGNATURE: a signature of the file',
    ],
    [
      'has plain text as its signature',
      (evidence) => evidence.put('provisioning.json.sig', 'signed by me'),
      'PROVISIONING_SIGNATURE: a signature of the file',
    ],
    [
      'has an empty signature',
      (evidence) => evidence.put('provisioning.json.sig', ''),
      'PROVISIONING_SIGNATURE: a signature of the file',
    ],
    [
      'has a private key as its public key',
      (evidence) => evidence.put('provisioning.pem', KEYS.EC.privateKey.export({ type: 'pkcs8', format: 'pem' })),
      'PROVISIONING_SIGNATURE: an RSA, EC or Ed25519 public key in provisioning.publicKey, none',
    ],
    [
      'has a key type that cannot sign',
      (evidence) =>
        evidence.put(
          'provisioning.pem',
          generateKeyPairSync('x25519').publicKey.export({ type: 'spki', format: 'pem' }),
        ),
      'PROVISIONING_SIGNATURE: an RSA, EC or Ed25519 public key in provisioning.publicKey, none',
    ],
  ])('fails startup if it %s [K92]', async (_what, change, expected) => {
    const { evidence, start } = await watched();
    await change(evidence);
    expect(await start()).toContain(expected);
  });

  const { topics: _topics, ...withoutTopics } = DOCUMENT;
  const [topic] = DOCUMENT.topics as [ProvisioningDocument['topics'][0]];
  const brokers = (more: object): object => ({ ...DOCUMENT, brokers: { ...DOCUMENT.brokers, ...more } });
  const probes = (more: object): object => ({
    ...DOCUMENT,
    rights: { ...DOCUMENT.rights, probes: { ...DOCUMENT.rights.probes, ...more } },
  });
  const topicWith = (more: object): object => ({ ...DOCUMENT, topics: [{ ...topic, ...more }] });
  const settingsWith = (more: object): object => topicWith({ settings: { ...topic.settings, ...more } });

  it.each<[unknown, string]>([
    ['no JSON', 'PROVISIONING_CONTENT: JSON in UTF-8, something else'],
    ['null', `${INVALID} the document must be an object with version, environment`],
    [withoutTopics, `${INVALID} topics must be an array, got nothing`],
    [{ ...DOCUMENT, note: 1 }, `${INVALID} note is unknown; expected one of version, environment, clusterId`],
    [{ ...DOCUMENT, version: 2 }, `${INVALID} version must be 1, got 2`],
    [
      `{"version":${'['.repeat(500_000)}${']'.repeat(500_000)}}`,
      `${INVALID} version must be 1, got an object or array`,
    ],
    [{ ...DOCUMENT, issuer: '' }, `${INVALID} issuer must be a single line of 1 to 200 characters, got ""`],
    [
      { ...DOCUMENT, expiresAt: 'never' },
      `${INVALID} expiresAt must be a timestamp such as 2026-07-28T05:10:30Z, got "never"`,
    ],
    [{ ...DOCUMENT, expiresAt: '2026-13-01T00:00:00Z' }, `${INVALID} expiresAt must be a timestamp`],
    [
      { ...DOCUMENT, rights: {} },
      `${INVALID} rights.policySha256 must be a SHA-256 of 64 lower-case hexadecimal digits, got nothing`,
    ],
    [probes({ create: undefined }), `${INVALID} rights.probes.create must be "allowed" or "denied", got nothing`],
    [
      brokers({ 'replica.lag.time.max.ms': true }),
      `${INVALID} brokers.replica.lag.time.max.ms must be an integer, got true`,
    ],
    [topicWith({ partitions: '2' }), `${INVALID} topics[0].partitions must be a positive integer, got "2"`],
    [
      settingsWith({ 'segment.ms': 1 }),
      `${INVALID} topics[0].settings.segment.ms is unknown; expected one of cleanup.policy, retention.ms`,
    ],
    [{ ...DOCUMENT, topics: [topic, topic] }, `${INVALID} topics[1].topic must be unique`],

    [
      { ...DOCUMENT, expiresAt: '2023-11-14T22:13:20Z' },
      'PROVISIONING_EXPIRED: currently valid evidence, evidence that expired at 2023-11-14T22:13:20Z',
    ],
    [
      { ...DOCUMENT, generatedAt: '2023-11-14T22:14:21Z' },
      'PROVISIONING_EXPIRED: currently valid evidence, evidence valid from 2023-11-14T22:14:21Z',
    ],
    [{ ...DOCUMENT, clusterId: 'cluster-2' }, 'PROVISIONING_CLUSTER: cluster-1, cluster-2'],
    [brokers({ 'auto.create.topics.enable': 'true' }), 'PROVISIONING_POLICY: auto.create.topics.enable=false, true'],
    [
      brokers({ 'unclean.leader.election.enable': true }),
      'PROVISIONING_POLICY: unclean.leader.election.enable=false, true',
    ],
    [
      brokers({ 'replica.lag.time.max.ms': 32_000 }),
      'PROVISIONING_POLICY: replica.lag.time.max.ms below producer.requestTimeoutMs (32000), 32000',
    ],
    [
      brokers({ 'socket.request.max.bytes': 4_194_303 }),
      'PROVISIONING_POLICY: socket.request.max.bytes of at least producer.maxRequestBytes (4194304), 4194303',
    ],
    [probes({ write: 'denied' }), 'PROVISIONING_POLICY: write to be allowed, denied'],
    [
      probes({ create: 'allowed', writeElsewhere: 'allowed' }),
      'writeElsewhere to be denied, allowed; PROVISIONING_POLICY: create to be denied',
    ],

    [{ ...DOCUMENT, topics: [] }, 'PROVISIONING_MISMATCH: the topic in the evidence, none'],
    [
      topicWith({ topicId: 'BAAAAAAAAAAAAAAAAAAAAA' }),
      'PROVISIONING_MISMATCH: topicId=BAAAAAAAAAAAAAAAAAAAAA as signed, AAAAAAAAAAAAAAAAAAAAAA',
    ],
    [topicWith({ partitions: 3 }), 'PROVISIONING_MISMATCH: partitions=3 as signed, 2'],
    [topicWith({ replicationFactor: 4 }), 'PROVISIONING_MISMATCH: replicationFactor=4 as signed, 3'],
    [settingsWith({ 'cleanup.policy': 'compact' }), 'PROVISIONING_MISMATCH: cleanup.policy=compact as signed, delete'],
    [settingsWith({ 'retention.ms': 1 }), 'PROVISIONING_MISMATCH: retention.ms=1 as signed, 604800000'],
    [settingsWith({ 'retention.bytes': 1 }), 'PROVISIONING_MISMATCH: retention.bytes=1 as signed, -1'],
    [settingsWith({ 'max.message.bytes': '1' }), 'PROVISIONING_MISMATCH: max.message.bytes=1 as signed, 1048588'],
    [settingsWith({ 'min.insync.replicas': 1 }), 'PROVISIONING_MISMATCH: min.insync.replicas=1 as signed, 2'],
    [
      settingsWith({ 'unclean.leader.election.enable': true }),
      'PROVISIONING_MISMATCH: unclean.leader.election.enable=true as signed, false',
    ],
  ])('fails startup with the rule that its content violates: %# [K93]', async (document, expected) => {
    const { evidence, start } = await watched();
    await evidence.write(document);
    expect(await start()).toContain(expected);
  });

  it('tolerates small clock skew and extra replicas during a reassignment', async () => {
    const { evidence, topics, start } = await watched();
    topics.topics = [orders({ replicas: 4 })];
    await evidence.write({ ...DOCUMENT, generatedAt: new Date(NOW_MS + 60_000).toISOString() });
    expect(await start()).toBe('started');
  });

  it('accepts the largest int64 as a numeric retention.ms', async () => {
    const { evidence, topics, start } = await watched();
    topics.topics = [orders({ config: { retentionMs: Number('9223372036854775807') } })];
    await evidence.write(
      JSON.stringify(DOCUMENT).replace('"retention.ms":604800000', '"retention.ms":9223372036854775807'),
    );
    expect(await start()).toBe('started');
  });

  it('is reread if it was renewed between two file reads', async () => {
    const { evidence, settings, clock } = await watched();
    const keys = [KEYS.RSA, KEYS.EC].map(({ publicKey }) =>
      publicKey.export({ type: 'spki', format: 'pem' }).toString(),
    );
    const env = {
      get KEY() {
        return keys.shift();
      },
    };
    const watch = new ProvisioningWatch({
      options: { ...evidence.options, publicKey: 'env:KEY' },
      settings,
      clock,
      env,
    });
    expect(await watch.check()).toEqual({ document: DOCUMENT, drifts: [] });
  });

  it('rejects a long blank signature quickly', async () => {
    const { evidence, start } = await watched();
    await evidence.put('provisioning.json.sig', `${' '.repeat(16_383)}!`);
    expect(await start()).toContain('PROVISIONING_SIGNATURE');

    // The whole process would also count the startup and the garbage collector's threads.
    const { publicKey } = generateKeyPairSync('ed25519');
    const { user } = process.threadCpuUsage();
    expect(isSigned(Buffer.alloc(0), Buffer.from(`${' '.repeat(200_000)}!`), publicKey)).toBe(false);
    expect(process.threadCpuUsage().user - user).toBeLessThan(2_000_000);
  });

  it('fails startup if invalid, even while the brokers are unavailable', async () => {
    const { evidence, topics, start } = await watched();
    topics.metadataError = new KafkaRequestError('no', 'UNREACHABLE', false, undefined);
    await evidence.put('provisioning.json.sig', '');
    expect(await start()).toMatch(/^PROVISIONING_SIGNATURE: .*; UNREACHABLE: /);
  });

  it('blocks only the destination whose topic it contradicts', async () => {
    const { evidence, topics, watcher, start } = await watched(KEYS.EC, { destinations: [ORDERS, BILLS] });
    topics.topics = [orders(), describedTopic('bill.events', { topicId: '0'.repeat(32) })];
    await evidence.write({ ...DOCUMENT, topics: [topic, { ...topic, topic: 'bill.events', partitions: 3 }] });
    expect(await start()).toBe('started');
    expect(watcher.of('orders', 'r1')?.isReady).toBe(true);
    expect(watcher.of('bills', 'r1')).toMatchObject({
      isReady: false,
      verdict: { drifts: [{ rule: 'PROVISIONING_MISMATCH' }] },
    });
  });

  it('warns once before it expires at runtime, and is renewed without a restart [K99]', async () => {
    const { evidence, clock, expiring, watcher, start } = await watched(KEYS.EC, {
      attestation: { intervalMs: HOUR_MS },
    });
    const check = async (): Promise<void> => {
      await until(() => clock.waiting === 1);
      const before = clock.asked.length;
      clock.advance(clock.asked.at(-1) ?? 0);
      await until(() => clock.asked.length > before);
    };
    await start();
    while (clock.now() < NOW_MS + 18 * HOUR_MS) await check();
    expect(expiring).toEqual([]);
    while (clock.now() < NOW_MS + 22 * HOUR_MS) await check();
    expect(expiring).toEqual([DOCUMENT.expiresAt]);
    expect(watcher.isReady).toBe(true);

    await until(async () => {
      await check();
      return !watcher.isReady;
    });
    expect(watcher.of('orders', 'r1')?.verdict).toMatchObject({
      kind: 'REFUSED',
      drifts: [{ rule: 'PROVISIONING_EXPIRED' }],
    });
    expect(clock.now()).toBeGreaterThanOrEqual(Date.parse(DOCUMENT.expiresAt));

    await evidence.write(provisioningDocument(clock.now(), DOCUMENT.topics));
    await check();
    await check();
    expect(watcher.isReady).toBe(true);
  });

  it('is checked at its expiry, regardless of the interval', async () => {
    const { evidence, clock, watcher, start } = await watched(KEYS.EC, { attestation: { intervalMs: HOUR_MS } });
    await evidence.write({ ...DOCUMENT, expiresAt: new Date(NOW_MS + 90_000).toISOString() });
    await start();
    await until(() => clock.waiting === 1);
    expect(clock.asked).toEqual([90_000]);
    clock.advance(90_000);
    await until(() => watcher.of('orders', 'r1')?.verdict?.kind === 'REFUSED');
    await until(() => clock.asked.length === 2);
    expect(clock.asked.at(-1)).toBeGreaterThan(0);
  });

  it('marks items as verified only if it covers them and is valid [K101]', async () => {
    const { evidence, watcher, start } = await watched();
    await start();
    const signed = {
      source: 'provisioning',
      issuer: 'pipelines/kafka#41',
      generatedAt: DOCUMENT.generatedAt,
      expiresAt: DOCUMENT.expiresAt,
    };
    const unseen = (): unknown =>
      (watcher.describe()['sources'] as { source: string }[]).filter(({ source }) => source === 'provisioning');
    expect(unseen()).toEqual([
      { item: expect.stringContaining('auto.create.topics.enable'), ...signed, isVerified: true },
      { item: expect.stringContaining('Write permission'), ...signed, isVerified: true },
      { item: expect.stringContaining('are denied'), ...signed, isVerified: true },
      { item: expect.stringContaining('quotas'), ...signed, isVerified: false },
    ]);
    expect(watcher.describe()).toMatchObject({
      provisioning: { environment: 'production', policySha256: 'b'.repeat(64), releaseAssertionSha256: 'a'.repeat(64) },
    });

    await evidence.write({ ...DOCUMENT, clusterId: 'cluster-2' });
    await watcher.check();
    expect(unseen()).toEqual(Array(4).fill(expect.objectContaining({ ...signed, isVerified: false })));
    await evidence.put('provisioning.json.sig', '');
    await watcher.check();
    expect(unseen()).toEqual(
      Array(4).fill(expect.objectContaining({ issuer: null, expiresAt: null, isVerified: false })),
    );
    expect(watcher.describe()).toMatchObject({ provisioning: null });
  });
});
