import { describe, expect, it } from '@jest/globals';
import { context, trace } from '@opentelemetry/api';
import { Reader, readRecordsBatch } from '@platformatic/kafka';
import {
  after,
  responseLost,
  respondWithError,
  requestLost,
  unreachable,
  type ProduceScript,
} from '../../../test/kafka/support/model-cluster.js';
import {
  OPTIONS,
  publicationOf,
  PublisherCluster,
  publishers,
  describeOutcome,
  SECURE_OPTIONS,
} from '../../../test/kafka/support/publisher-fixture.js';
import { Gate } from '../../../test/support/gate.js';
import { ManualClock } from '../../../test/support/manual-clock.js';
import { recordSpans, TRACE_ID } from '../../../test/support/recorded-spans.js';
import {
  provisionedTopic,
  provisioningDocument,
  SignedProvisioning,
} from '../../../test/support/signed-provisioning.js';
import { temporaryDirectories } from '../../../test/support/temporary-directory.js';
import { until } from '../../../test/support/until.js';
import { EVIDENCE } from '../cards/index.js';
import type { KafkaDestination } from '../settings/index.js';

const open = publishers();
const newDirectory = temporaryDirectories();
const [DESTINATION] = OPTIONS.destinations as [KafkaDestination];
const ATTESTATION_INTERVAL_MS = 100;
const HOUR_MS = 3_600_000;

const TOPIC_POLICY = 'REJECTED TOPIC_POLICY_MISMATCH at BROKER_ACK, STOP_PROVIDER';

describe('KafkaPublisher', () => {
  it('sends the exact envelope under its partition key, with only identity and trace headers [K50]', async () => {
    const cluster = new PublisherCluster();
    const { publisher } = await open(cluster);
    const traceparent = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01';
    const outcome = await publisher.publish(publicationOf('e-1', { traceparent, tracestate: 'x=y' }));
    expect(outcome).toMatchObject({
      kind: 'ACKNOWLEDGED',
      receipt: {
        providerId: 'kafka',
        logicalDestinationId: 'orders',
        providerRecordReference: 't-0@0',
        ackObservedAt: expect.any(Date),
      },
    });
    const { records } = readRecordsBatch(Reader.from(Buffer.from(cluster.requests[0]?.batch ?? [])));
    expect(records.map(({ key, value }) => [String(key), String(value)])).toEqual([
      ['ab'.repeat(32), '{"eventId":"e-1","amount":1.0}'],
    ]);
    expect(records[0]?.headers.map(([name, value]) => [String(name), String(value)])).toEqual([
      ['id', 'e-1'],
      ['contract-id', 'order.created'],
      ['payload-version', '1'],
      ['traceparent', traceparent],
      ['tracestate', 'x=y'],
    ]);
  });

  it.each<[string, ProduceScript, string]>([
    ['a lowered size limit', respondWithError(10), TOPIC_POLICY],
    ['a segment smaller than the batch', respondWithError(18), TOPIC_POLICY],
    ['a timestamp limit', respondWithError(32), TOPIC_POLICY],
    ['a validation rule of the topic', respondWithError(87), TOPIC_POLICY],
    ['a missing permission', respondWithError(29), 'REJECTED UNAUTHORIZED at BROKER_ACK, STOP_PROVIDER'],
    ['a response for another topic', (append) => ({ ...append(), topic: 'other' }), 'ACKNOWLEDGED_MISMATCH other-0@0'],
    ['a response for an unknown partition', (append) => ({ ...append(), partition: 7 }), 'ACKNOWLEDGED_MISMATCH t-7@0'],
  ])('reports the outcome for %s', async (_name, script, expected) => {
    const cluster = new PublisherCluster();
    const { publisher } = await open(cluster);
    cluster.scripts.push(script);
    expect(describeOutcome(await publisher.publish(publicationOf('e-1')))).toBe(expected);
  });

  it.each([
    ['stops the publisher for a required destination', true, 'STOP_PROVIDER', 'ACTIVE_NOT_READY'],
    ['delays only the records of an optional destination', false, 'RETRY_WITHIN_BUDGET', 'ACTIVE_READY'],
  ])('without Write permission, %s and tries again later', async (_what, required, disposition, readiness) => {
    const cluster = new PublisherCluster({ t: [1], other: [1] });
    const other = { ...DESTINATION, logicalDestinationId: 'bills', topic: 'other', required };
    const clock = new ManualClock();
    const { publisher, log } = await open(cluster, { destinations: [DESTINATION, other] }, { clock });
    let isAllowed = false;
    cluster.behave = (append, request) =>
      request.topic === 'other' && !isAllowed ? respondWithError(29)(append, request) : append();
    const bill = publicationOf('bill', { logicalDestinationId: 'bills' });
    const requests = (): number => cluster.requests.filter(({ topic }) => topic === 'other').length;

    expect(describeOutcome(await publisher.publish(bill))).toBe(`REJECTED UNAUTHORIZED at BROKER_ACK, ${disposition}`);
    expect(publisher.readiness).toBe(readiness);
    expect(log.at(-1)).toContain('bills: AUTHORIZATION, expected Write permission');
    expect(describeOutcome(await publisher.publish(bill))).toBe(`REJECTED UNAUTHORIZED at METADATA, ${disposition}`);
    expect(describeOutcome(await publisher.publish(publicationOf('order')))).toBe('ACKNOWLEDGED t-0@0');
    expect(requests()).toBe(1);
    clock.advance(ATTESTATION_INTERVAL_MS);
    expect(describeOutcome(await publisher.publish(bill))).toBe(`REJECTED UNAUTHORIZED at BROKER_ACK, ${disposition}`);
    isAllowed = true;
    clock.advance(ATTESTATION_INTERVAL_MS);
    expect(describeOutcome(await publisher.publish(bill))).toBe('ACKNOWLEDGED other-0@0');
    expect(publisher.readiness).toBe('ACTIVE_READY');
    expect(cluster.opened).toHaveLength(1);
  });

  it('reports INDETERMINATE if all responses are lost and REJECTED if no broker is reached', async () => {
    const cluster = new PublisherCluster();
    const { publisher } = await open(cluster, { producer: { ...OPTIONS.producer, deliveryTimeoutMs: 1000 } });
    cluster.behave = responseLost;
    expect(describeOutcome(await publisher.publish(publicationOf('in')))).toMatch(
      /^INDETERMINATE \w+ at DEADLINE, RETRY_WITHIN_BUDGET$/,
    );
    cluster.behave = unreachable;
    expect(describeOutcome(await publisher.publish(publicationOf('out')))).toMatch(
      /^REJECTED BROKER_UNAVAILABLE at \w+, RETRY_WITHIN_BUDGET$/,
    );
    expect(cluster.valuesOf('t').filter((value) => value.includes('"out"'))).toEqual([]);
  });

  it('stops permanently after a misrouted record, without logging an error [K29]', async () => {
    const cluster = new PublisherCluster();
    const { publisher, log } = await open(cluster);
    cluster.scripts.push((append) => ({ ...append(), topic: 'other' }));
    await publisher.publish(publicationOf('e-1'));
    expect(publisher.readiness).toBe('ACTIVE_NOT_READY');
    expect(describeOutcome(await publisher.publish(publicationOf('e-2')))).toBe(
      'REJECTED TOPIC_POLICY_MISMATCH at PROVIDER, STOP_PROVIDER',
    );
    // The caller that stores the outcome logs the error.
    expect(log.filter((line) => line.startsWith('error'))).toEqual([]);
  });

  it.each<[string, Parameters<typeof publicationOf>[1], string]>([
    [
      'an unknown binding revision [K87]',
      { destinationBindingRevision: 'b0' },
      'REJECTED DESTINATION_MISSING at METADATA, RETRY_WITHIN_BUDGET',
    ],
    [
      'an oversized envelope [K35]',
      { envelope: Buffer.alloc(1001) },
      'REJECTED RECORD_TOO_LARGE at LOCAL_ADMISSION, NO_RETRY',
    ],
    [
      'an invalid partition key',
      { partitionKey: 'AB'.repeat(32) },
      'REJECTED INVALID_PAYLOAD at SERIALIZATION, NO_RETRY',
    ],
    [
      'an id too long for a header [K36]',
      { eventId: 'x'.repeat(513) },
      'REJECTED INVALID_PAYLOAD at SERIALIZATION, NO_RETRY',
    ],
  ])('sends nothing for %s', async (_name, more, expected) => {
    const cluster = new PublisherCluster();
    const { publisher } = await open(cluster);
    expect(describeOutcome(await publisher.publish(publicationOf('e-1', more)))).toBe(expected);
    expect(cluster.requests).toEqual([]);
  });

  it('omits an invalid trace context [K51]', async () => {
    const cluster = new PublisherCluster();
    const { publisher } = await open(cluster);
    await publisher.publish(publicationOf('e-1', { traceparent: '00-zz' }));
    const { records } = readRecordsBatch(Reader.from(Buffer.from(cluster.requests[0]?.batch ?? [])));
    expect(records[0]?.headers.map(([name]) => String(name))).toEqual(['id', 'contract-id', 'payload-version']);
  });

  it('keeps late acknowledgements for the journal, up to lateCapacity [K46]', async () => {
    const cluster = new PublisherCluster();
    const gate = new Gate();
    const { publisher } = await open(cluster, {
      lateCapacity: 1,
      producer: { ...OPTIONS.producer, deliveryTimeoutMs: 1000, requestTimeoutMs: 1000 },
    });
    cluster.scripts.push(after(gate.opened));
    const outcomes = await Promise.all(['a', 'b'].map((id) => publisher.publish(publicationOf(id))));
    expect(outcomes.map(describeOutcome)).toEqual(
      Array(2).fill('INDETERMINATE DEADLINE_EXCEEDED at DEADLINE, RETRY_WITHIN_BUDGET'),
    );
    gate.open();
    await until(() => publisher.late.droppedCount === 1);
    expect(publisher.late.pollBounded(9)).toMatchObject([
      {
        eventId: 'a',
        publicationAttemptId: 'attempt-of-a',
        deliveryGeneration: 1,
        receipt: { providerRecordReference: 't-0@0' },
      },
    ]);
  });

  it('limits concurrent publishes and rejects one that times out waiting for a permit', async () => {
    const cluster = new PublisherCluster();
    const gate = new Gate();
    const { publisher } = await open(cluster, { producer: { ...OPTIONS.producer, maximumAdmitted: 2 } });
    cluster.scripts.push(after(gate.opened));
    const first = [publisher.publish(publicationOf('a')), publisher.publish(publicationOf('b'))];
    expect(describeOutcome(await publisher.publish(publicationOf('c')))).toBe(
      'REJECTED BUFFER_EXHAUSTED at LOCAL_ADMISSION, RETRY_WITHIN_BUDGET',
    );
    gate.open();
    expect((await Promise.all(first)).map(({ kind }) => kind)).toEqual(['ACKNOWLEDGED', 'ACKNOWLEDGED']);
    expect(cluster.valuesOf('t')).toHaveLength(2);
  });

  it('pauses while the secrets are unreadable beyond secretMaxAgeMs, then resumes [K73]', async () => {
    const clock = new ManualClock();
    const env: Record<string, string> = { KAFKA_USER: 'producer', KAFKA_PASSWORD: 'one' };
    const rare = {
      ...SECURE_OPTIONS,
      attestation: { intervalMs: 3_600_000 },
      secretRefreshMs: 1000,
      secretMaxAgeMs: 3000,
    };
    const { publisher, log } = await open(new PublisherCluster(), rare, { env, clock });
    delete env['KAFKA_PASSWORD'];
    const errors = (): string[] => log.filter((line) => line.startsWith('error'));
    await until(() => {
      clock.advance(1000);
      return errors().length > 0;
    });
    expect(errors()[0]).toContain('for longer than secretMaxAgeMs; publishing is paused until they work');
    expect(publisher.load.secretsAgeMs).toBeGreaterThan(3000);
    expect(publisher.readiness).toBe('ACTIVE_NOT_READY');
    expect(describeOutcome(await publisher.publish(publicationOf('e-1')))).toBe(
      'REJECTED AUTHENTICATION_FAILED at LOCAL_ADMISSION, STOP_PROVIDER',
    );
    env['KAFKA_PASSWORD'] = 'one';
    await until(() => {
      clock.advance(1000);
      return publisher.readiness === 'ACTIVE_READY';
    });
    expect(describeOutcome(await publisher.publish(publicationOf('e-1')))).toBe('ACKNOWLEDGED t-0@0');
  });

  it('warns before the provisioning evidence expires, pauses, and resumes after renewal [K98]', async () => {
    const clock = new ManualClock();
    const evidence = new SignedProvisioning(await newDirectory());
    // The model cluster uses the topic name as its id.
    const topic = '0'.repeat(32);
    const renew = (): Promise<void> =>
      evidence.write(provisioningDocument(clock.now(), [provisionedTopic(topic, { partitions: 1 })], 'model'));
    await renew();
    const options = { destinations: [{ ...DESTINATION, topic }], provisioning: evidence.options, producer: {} };
    const { publisher, log } = await open(new PublisherCluster({ [topic]: [1] }), options, { clock });
    const logged = (text: string): Promise<void> =>
      until(() => {
        clock.advance(ATTESTATION_INTERVAL_MS);
        return log.at(-1)?.includes(text) === true;
      });

    clock.advance(20 * HOUR_MS);
    await logged('the Kafka provisioning evidence expires on');
    clock.advance(3 * HOUR_MS);
    await logged('PROVISIONING_EXPIRED');
    expect(describeOutcome(await publisher.publish(publicationOf('e-1')))).toBe(
      'REJECTED TOPIC_POLICY_MISMATCH at METADATA, STOP_PROVIDER',
    );
    await renew();
    await logged('Kafka is ready');
    expect(describeOutcome(await publisher.publish(publicationOf('e-1')))).toBe(`ACKNOWLEDGED ${topic}-0@0`);
  });

  it('creates a child span of the publish for sent records only [K52]', async () => {
    const spans = recordSpans();
    const { publisher } = await open(new PublisherCluster());
    const publishTrace = { traceparent: `00-${TRACE_ID}-${'c'.repeat(16)}-01` };
    await publisher.publish(publicationOf('e-1', { publishTrace, traceparent: `00-${TRACE_ID}-${'b'.repeat(16)}-01` }));
    await publisher.publish(publicationOf('large', { envelope: Buffer.alloc(1001) }));
    const attributes = {
      'messaging.system': 'kafka',
      'messaging.destination.name': 'orders',
      'mmmq.contract': 'order.created',
    };
    expect(spans).toEqual([
      {
        name: 'send orders',
        parent: 'c'.repeat(16),
        attributes: { ...attributes, 'mmmq.outcome': 'ACKNOWLEDGED' },
        isEnded: true,
      },
    ]);
    context.disable();
    trace.disable();
  });

  it('is not ready while the brokers are unavailable, and recovers', async () => {
    const cluster = new PublisherCluster();
    let isDown = true;
    cluster.onMetadata = () => {
      if (isDown) throw new Error('away');
    };
    const { publisher, log } = await open(cluster);
    expect(publisher.readiness).toBe('ACTIVE_NOT_READY');
    expect(describeOutcome(await publisher.publish(publicationOf('e-1')))).toBe(
      'REJECTED BROKER_UNAVAILABLE at METADATA, RETRY_WITHIN_BUDGET',
    );
    isDown = false;
    await until(() => publisher.readiness === 'ACTIVE_READY');
    expect(describeOutcome(await publisher.publish(publicationOf('e-1')))).toBe('ACKNOWLEDGED t-0@0');
    expect(log.map((line) => line.slice(0, 40))).toEqual([
      'warn: Kafka is unreachable; checks conti',
      'log: Kafka is ready: all topics match th',
    ]);
  });

  it('fails to start if a topic is missing, and closes its connections', async () => {
    const cluster = new PublisherCluster({});
    await expect(open(cluster)).rejects.toMatchObject({ code: 'MMMQ_KAFKA_TOPOLOGY' });
    expect(cluster.opened.map(({ isClosed }) => isClosed)).toEqual([true]);
  });

  it('delays only the events of an optional destination whose topic is missing [K132]', async () => {
    const cluster = new PublisherCluster();
    const optional = { ...DESTINATION, logicalDestinationId: 'extra', topic: 'extra', required: false };
    const { publisher } = await open(cluster, { destinations: [DESTINATION, optional] });
    expect(publisher.readiness).toBe('ACTIVE_READY');
    const outcome = await publisher.publish(publicationOf('e-1', { logicalDestinationId: 'extra' }));
    expect(describeOutcome(outcome)).toBe('REJECTED DESTINATION_MISSING at METADATA, RETRY_WITHIN_BUDGET');
    expect(outcome).toMatchObject({ failure: { retryAfterMs: 100 } });
    expect(describeOutcome(await publisher.publish(publicationOf('e-2')))).toBe('ACKNOWLEDGED t-0@0');
  });

  it('rejects bindings that do not match its destinations [K86]', async () => {
    const { publisher } = await open(new PublisherCluster());
    const binding = { logicalDestinationId: 'orders', bindingRevision: 'b1', topic: 't', maximumEnvelopeBytes: 1000 };
    publisher.checkBindings([binding, { ...binding, maximumEnvelopeBytes: 10 }]);
    expect(() => publisher.checkBindings([{ ...binding, bindingRevision: 'b2' }])).toThrow(
      /must also be listed in the destinations option/,
    );
    expect(() => publisher.checkBindings([{ ...binding, topic: 'other' }])).toThrow(/must be t/);
    expect(() => publisher.checkBindings([{ ...binding, maximumEnvelopeBytes: 1001 }])).toThrow(/must not exceed 1000/);
  });

  it('rejects publishes after close and reports in-flight ones as retryable INDETERMINATE', async () => {
    const cluster = new PublisherCluster();
    const { publisher } = await open(cluster);
    cluster.behave = requestLost;
    const inFlight = publisher.publish(publicationOf('e-1'));
    await until(() => cluster.requests.length > 0);
    await publisher.close();
    expect(describeOutcome(await inFlight)).toBe('INDETERMINATE CLIENT_CLOSED at SHUTDOWN, RETRY_WITHIN_BUDGET');
    expect(publisher.readiness).toBe('CLOSED');
    expect(describeOutcome(await publisher.publish(publicationOf('e-2')))).toBe(
      'REJECTED CLIENT_CLOSED at SHUTDOWN, RETRY_WITHIN_BUDGET',
    );
    expect(cluster.opened.map(({ isClosed }) => isClosed)).toEqual([true]);
  });

  it('describes its state and evidence without hosts, topics or secrets [K80]', async () => {
    const { publisher } = await open(new PublisherCluster());
    expect(publisher.describe()).toMatchObject({ lastAcknowledgedAt: null });
    await publisher.publish(publicationOf('e-1'));
    const described = publisher.describe();
    expect(described).toMatchObject({
      lastAcknowledgedAt: expect.stringMatching(/^\d{4}-\d\d-\d\dT.*Z$/),
      runtimeState: 'ACTIVE_READY',
      evidence: {
        status: 'PASS',
        fingerprint: expect.stringMatching(/^[0-9a-f]{64}$/),
        tupleId: 'kafka-local.v1',
        environment: 'local',
        cards: expect.arrayContaining([{ cardId: 'kafka-acknowledged-idempotent.v1', maturity: 'release-eligible' }]),
      },
      effective: { acks: 'all', compression: 'none' },
      nonGuarantees: expect.arrayContaining([expect.stringMatching(/^exactly-once/)]),
      runbooks: expect.arrayContaining(['producer-unavailable-or-unauthorized']),
    });
    expect(JSON.stringify(described)).not.toMatch(/127\.0\.0\.1|"topic":/);
  });

  it('keeps the identity of the qualification apart from that of the deployment [K140]', async () => {
    const first = (await open(new PublisherCluster())).publisher.describe();
    const second = (await open(new PublisherCluster(), { bootstrapServers: ['127.0.0.1:9099'] })).publisher.describe();
    const record = EVIDENCE.records.find(({ clientVersion }) => clientVersion === first.evidence.clientVersion);
    const { kafkaVersion, nodeVersion, commit, qualifiedAt } = record;
    expect(first.evidence.qualificationEnvironmentIdentity).toEqual({ kafkaVersion, nodeVersion, commit, qualifiedAt });
    expect(second.evidence).toEqual(first.evidence);
    expect(second.bootstrapSha256).not.toBe(first.bootstrapSha256);
    // The evidence passes here too, and does not replace the check of the cluster.
    await expect(open(new PublisherCluster(), { clusterId: 'another' })).rejects.toMatchObject({
      code: 'MMMQ_KAFKA_TOPOLOGY',
    });
  });

  it('accepts events with QUALIFICATION_ONLY, but never becomes ACTIVE_READY', async () => {
    const { publisher } = await open(new PublisherCluster(), { activation: 'QUALIFICATION_ONLY' });
    expect(publisher.readiness).toBe('QUALIFICATION_READY');
    expect(describeOutcome(await publisher.publish(publicationOf('e-1')))).toBe('ACKNOWLEDGED t-0@0');
    expect(publisher.describe()).toMatchObject({
      runtimeState: 'QUALIFICATION_READY',
      evidence: { status: 'NOT_COMPARED', fingerprint: null, qualificationEnvironmentIdentity: null },
    });
  });
});
