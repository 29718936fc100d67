import { describe, expect, it } from '@jest/globals';
import { kafkaSettings, type KafkaDestination, type KafkaOptions } from './index.js';

const DESTINATION: KafkaDestination = {
  logicalDestinationId: 'orders',
  bindingRevision: 'orders-r1',
  topic: 'order.events',
  maximumEnvelopeBytes: 65_536,
  partitions: 12,
};
const SECURE: KafkaOptions = {
  clusterId: 'MkU3OEVBNTcwNTJENDM2Qk',
  bootstrapServers: ['kafka-1.example:9093', '[2001:db8::1]:9093'],
  securityProfile: 'kafka-sasl-ssl-scram-sha-512-v1',
  credentials: {
    username: 'env:KAFKA_USER',
    password: 'file:/run/secrets/kafka-password',
    ca: 'file:/run/secrets/ca.pem',
  },
  destinations: [DESTINATION],
};
const LOCAL: KafkaOptions = {
  clusterId: 'c',
  bootstrapServers: ['127.0.0.1:9092'],
  securityProfile: 'local-plaintext-v1',
  destinations: [DESTINATION],
};
const LITERAL = 'hunter2-is-a-literal';

const destination = (more: object): KafkaOptions => ({
  ...SECURE,
  destinations: [{ ...DESTINATION, ...more } as never],
});
const producer = (options: object): KafkaOptions => ({ ...SECURE, producer: options });

describe('Kafka options', () => {
  it('have consistent defaults that fit in the relay lease [K130]', () => {
    const settings = kafkaSettings(SECURE, {});
    expect(settings).toMatchObject({
      activation: 'ACTIVE',
      clientId: 'mmmq',
      connectTimeoutMs: 5000,
      producerProfile: 'acknowledged-idempotent-v1',
      bootstrapServers: [
        { host: 'kafka-1.example', port: 9093 },
        { host: '2001:db8::1', port: 9093 },
      ],
      producer: {
        maxBlockMs: 5000,
        deliveryTimeoutMs: 42_000,
        requestTimeoutMs: 32_000,
        replicaTimeoutMs: 31_000,
        lingerMs: 0,
        batchMaxBytes: 131_072,
        maxRequestBytes: 4_194_304,
        bufferMaxBytes: 33_554_432,
        maxInFlightRequests: 5,
      },
      publish: { admissionTimeoutMs: 1000, maximumAdmitted: 256, attemptBudgetMs: 50_000, settleReserveMs: 2000 },
      destinations: [
        { minimumReplicationFactor: 3, minimumInSyncReplicas: 2, maximumRecordBytes: 69_632, required: true },
      ],
      attestation: { intervalMs: 30_000, failureThreshold: 3, successThreshold: 2, freshnessMs: 120_000 },
      secretRefreshMs: 60_000,
      secretMaxAgeMs: 86_400_000,
    });
    expect(settings.publish.attemptBudgetMs + 1000 + 5000 + 2000).toBeLessThan(60_000);
  });

  it('raise the batch limit per topic to fit its largest record', () => {
    const larger = { ...DESTINATION, bindingRevision: 'orders-r2', maximumRecordBytes: 900_000 };
    const bills = { ...DESTINATION, logicalDestinationId: 'bills', topic: 'bill.events' };
    const { destinations } = kafkaSettings({ ...SECURE, destinations: [DESTINATION, larger, bills] }, {});
    expect(destinations.map(({ batchMaxBytes }) => batchMaxBytes)).toEqual([900_512, 900_512, 131_072]);
    const [small] = kafkaSettings(producer({ batchMaxBytes: 1024 }), {}).destinations;
    expect(small?.batchMaxBytes).toBe(70_144);
  });

  it('have a digest that depends only on the options', () => {
    const { digest } = kafkaSettings(SECURE, {});
    expect(kafkaSettings({ ...SECURE, producer: {} }, { SOMETHING: 'else' }).digest).toBe(digest);
    expect(kafkaSettings(producer({ lingerMs: 1 }), {}).digest).not.toBe(digest);
    expect(digest).toMatch(/^[0-9a-f]{64}$/);
  });

  it.each<[KafkaOptions, string]>([
    [{ ...SECURE, acks: 0 } as never, 'the option acks of Kafka: is unknown; expected one of activation,'],
    [{ ...SECURE, activation: 'DISABLED' } as never, 'must be one of ACTIVE, QUALIFICATION_ONLY'],
    [{ ...SECURE, clusterId: '' }, 'clusterId'],
    [{ ...SECURE, clusterId: undefined } as never, 'clusterId'],
    [{ ...SECURE, bootstrapServers: [] }, 'must be an array of at least one broker'],
    [{ ...SECURE, bootstrapServers: ['kafka:99999'] }, 'bootstrapServers[0]'],
    [{ ...SECURE, bootstrapServers: ['kafka://kafka:9092'] }, 'must be host:port'],
    [
      { ...SECURE, securityProfile: 'mtls-v1' } as never,
      '"mtls-v1": must be one of kafka-sasl-ssl-scram-sha-512-v1, local-plaintext-v1',
    ],
    [{ ...SECURE, producerProfile: 'acks-1' } as never, 'must be one of acknowledged-idempotent-v1'],
    [{ ...SECURE, credentials: undefined }, 'is required with securityProfile kafka-sasl-ssl-scram-sha-512-v1'],
    [{ ...LOCAL, credentials: SECURE.credentials }, 'must not be set with securityProfile local-plaintext-v1'],
    [{ ...LOCAL, bootstrapServers: ['kafka:9092'] }, 'or set allowPlaintext: true on a trusted network'],
    [{ ...SECURE, producer: { compression: 'brotli' } } as never, 'must be one of none, gzip, snappy, lz4, zstd'],
    [{ ...SECURE, connectTimeoutMs: 5001 }, 'must not exceed producer.maxBlockMs (5000)'],
    [{ ...SECURE, acceptedClientVersion: '^2.0.0' }, 'must be an exact version'],
    [
      { ...SECURE, secretMaxAgeMs: 119_999 },
      'secretMaxAgeMs of Kafka "119999": must be an integer from 120000 to 2592000000',
    ],
    [
      { ...SECURE, attestation: { intervalMs: 5000, freshnessMs: 5000 } },
      'must be greater than attestation.intervalMs (5000)',
    ],
    [{ ...SECURE, provisioning: null } as never, 'the option provisioning of Kafka: must be an object'],
    [
      { ...SECURE, provisioning: { file: 'file:/p.json' } } as never,
      'provisioning.publicKey of Kafka: must be a reference',
    ],
    [
      { ...SECURE, provisioning: { file: 'env:P', publicKey: 'env:KEY' } } as never,
      'provisioning.file of Kafka: must be a file:/absolute/path reference',
    ],
    [producer({ retries: 3 }), 'producer.retries'],
    [producer({ enableIdempotence: false }), 'producer.enableIdempotence'],
    [producer({ maxInFlightRequests: 6 }), 'must be an integer from 1 to 5'],
    [producer({ deliveryTimeoutMs: Infinity }), 'producer.deliveryTimeoutMs'],
    [producer({ deliveryTimeoutMs: 32_000, lingerMs: 1 }), 'must be at least requestTimeoutMs + lingerMs (32001)'],
    [
      producer({ attemptBudgetMs: 49_999 }),
      'must be at least admissionTimeoutMs + maxBlockMs + deliveryTimeoutMs + 2000 (50000)',
    ],
    [producer({ maxRequestBytes: 131_072 }), 'must be at least 135168: the largest batch plus 4096 bytes of overhead'],
    [
      { ...destination({ maximumRecordBytes: 200_000 }), producer: { maxRequestBytes: 204_607 } },
      'must be at least 204608',
    ],
    [producer({ bufferMaxBytes: 1_048_576 * 2 }), 'must be at least maxRequestBytes (4194304)'],
    [{ ...SECURE, destinations: [] }, 'must be a non-empty array'],
    [destination({ partitions: undefined }), 'destinations[0].partitions'],
    [destination({ partitions: 0 }), 'destinations[0].partitions'],
    [destination({ topic: '' }), 'destinations[0].topic'],
    [destination({ topic: 'orders.${tenant}' }), 'without placeholders'],
    [destination({ topic: '__consumer_offsets' }), 'or a leading "__"'],
    [destination({ topic: '..' }), 'destinations[0].topic'],
    [destination({ minimumRetentionBytes: -1 }), 'destinations[0].minimumRetentionBytes'],
    [destination({ compact: true }), 'destinations[0].compact'],
    [destination({ required: 'no' }), 'destinations[0].required'],
    [destination({ maximumEnvelopeBytes: 1_048_577 }), 'destinations[0].maximumEnvelopeBytes'],
    [destination({ minimumInSyncReplicas: 4 }), 'must not exceed minimumReplicationFactor (3)'],
    [
      destination({ maximumRecordBytes: 69_631 }),
      'must be at least maximumEnvelopeBytes + 4096 for key and headers (69632)',
    ],
    [{ ...SECURE, destinations: [DESTINATION, DESTINATION] }, 'must be unique for orders'],
    [
      { ...SECURE, destinations: [DESTINATION, { ...DESTINATION, logicalDestinationId: 'bills' }] },
      'must not be shared: orders already uses it',
    ],
    [
      { ...SECURE, destinations: [DESTINATION, { ...DESTINATION, bindingRevision: 'orders-r2', partitions: 24 }] },
      'must be 12',
    ],
  ])('are rejected with the violated rule: %# [K30]', (options, message) => {
    expect(() => kafkaSettings(options, {})).toThrow(message);
  });

  it('allow several revisions of a destination, on the same or different topics', () => {
    const other = { ...DESTINATION, bindingRevision: 'orders-r2', maximumEnvelopeBytes: 1000 };
    const moved = { ...DESTINATION, bindingRevision: 'orders-r3', topic: 'order.events.v2', partitions: 24 };
    expect(kafkaSettings({ ...SECURE, destinations: [DESTINATION, other, moved] }, {}).destinations).toHaveLength(3);
  });

  it.each(['username', 'password', 'ca'] as const)('reject a literal secret without printing it: %s [K78]', (name) => {
    const credentials = { ...SECURE.credentials, [name]: LITERAL } as never;
    const error = thrownBy(() => kafkaSettings({ ...SECURE, credentials }, {}));
    expect(error.message).toContain(
      `credentials.${name} of Kafka: must be a reference (env:NAME or file:/absolute/path)`,
    );
    expect(JSON.stringify([error, error.message, error.stack])).not.toContain(LITERAL);
  });

  it('never print a secret passed in the wrong option', () => {
    const error = thrownBy(() => kafkaSettings({ ...SECURE, bootstrapServers: [`user:${LITERAL}@kafka:9092`] }, {}));
    expect(JSON.stringify([error, error.message])).not.toContain(LITERAL);
  });

  it('allow QUALIFICATION_ONLY outside production only, and a named client version anywhere [K105]', () => {
    const options: KafkaOptions = { ...SECURE, activation: 'QUALIFICATION_ONLY' };
    expect(kafkaSettings(options, { NODE_ENV: 'test' }).activation).toBe('QUALIFICATION_ONLY');
    expect(() => kafkaSettings(options, { NODE_ENV: 'production' })).toThrow('must be ACTIVE with NODE_ENV=production');
    const accepting = { ...SECURE, acceptedClientVersion: '1.36.0' };
    expect(kafkaSettings(accepting, { NODE_ENV: 'test' }).acceptedClientVersion).toBe('1.36.0');
    const inProduction = kafkaSettings({ ...accepting, provisioning: 'UNVERIFIED' }, { NODE_ENV: 'production' });
    expect(inProduction.acceptedClientVersion).toBe('1.36.0');
  });

  it('require provisioning evidence or an explicit UNVERIFIED in production [K100]', () => {
    expect(kafkaSettings(SECURE, {}).provisioning).toBeUndefined();
    expect(() => kafkaSettings(SECURE, { NODE_ENV: 'production' })).toThrow(
      'provisioning of Kafka: is required with NODE_ENV=production',
    );
    expect(
      kafkaSettings({ ...SECURE, provisioning: 'UNVERIFIED' }, { NODE_ENV: 'production' }).provisioning,
    ).toBeUndefined();
    const signed = { file: 'file:/etc/p.json', publicKey: 'file:/etc/p.pem' } as const;
    expect(kafkaSettings({ ...SECURE, provisioning: signed }, { NODE_ENV: 'production' }).provisioning).toEqual(signed);
  });

  it.each([LOCAL, { ...LOCAL, bootstrapServers: ['kafka:9092'], allowPlaintext: true }])(
    'allow plaintext in development and always reject it in production: %# [K77]',
    (options) => {
      expect(kafkaSettings(options, { NODE_ENV: 'development' }).credentials).toBeUndefined();
      expect(() => kafkaSettings(options, { NODE_ENV: 'production' })).toThrow(
        'must not be used with NODE_ENV=production',
      );
    },
  );

  it('are rejected if the process disables certificate verification', () => {
    expect(() => kafkaSettings(SECURE, { NODE_TLS_REJECT_UNAUTHORIZED: '0' })).toThrow('NODE_TLS_REJECT_UNAUTHORIZED');
    const anonymous: KafkaOptions = { ...SECURE, securityProfile: 'kafka-tls-server-auth-v1', credentials: undefined };
    expect(() => kafkaSettings(anonymous, { NODE_TLS_REJECT_UNAUTHORIZED: '0' })).toThrow('NODE_TLS_REJECT');
    expect(kafkaSettings(SECURE, { NODE_TLS_REJECT_UNAUTHORIZED: '1' }).securityProfile).toBe(
      'kafka-sasl-ssl-scram-sha-512-v1',
    );
  });
});

function thrownBy(act: () => unknown): Error {
  try {
    act();
  } catch (error) {
    return error as Error;
  }
  throw new Error('nothing was thrown');
}
