import type { ConnectionOptions, metadataV12 } from '@platformatic/kafka';
import { requireVersion } from './api-versions.js';
import { BrokerConnections, type Exchange } from './broker-connections.js';
import { clusterMetadata, topicConfig, TOPIC_CONFIG_KEYS } from './cluster-responses.js';
import type { Compression } from './compression.js';
import { loadKafkaClient, type KafkaClient } from './kafka-client.loader.js';
import type {
  BrokerAddress,
  ClusterMetadata,
  ProduceAnswer,
  ProducerSession,
  ProduceRequest,
  SaslCredentials,
  TopicConfig,
} from './kafka-protocol.port.js';
import { KafkaRequestError, KafkaRequestFailure } from './kafka-request.error.js';
import type { KafkaRequest, KafkaTransport, SendOptions } from './kafka-transport.port.js';
import { PRODUCE_API_KEY, readProduceAnswer, writeProduceRequest } from './produce-request.js';
import { compressBatch } from './record-batch.codec.js';
import { WireReader, WireWriter } from './wire.js';

export interface KafkaProtocolOptions {
  /** Brokers used to discover the cluster. */
  readonly bootstrapServers: readonly BrokerAddress[];
  /** Identifies this client in quotas and broker logs. At most 200 bytes. */
  readonly clientId: string;
  /** Covers TCP, TLS and SASL. */
  readonly connectTimeoutMs: number;
  /** Applies to all requests except produce, which has its own timeout. */
  readonly requestTimeoutMs: number;
  /** Node.js TLS options; plaintext if omitted. Host names and CAs are always verified. */
  readonly tls?: Pick<NonNullable<ConnectionOptions['tls']>, 'ca' | 'cert' | 'key' | 'minVersion'> | undefined;
  readonly sasl?: SaslCredentials | undefined;
  /** `none` by default. */
  readonly compression?: Compression | undefined;
}

/** DescribeConfigs resource type of a topic. */
const TOPIC_RESOURCE = 2 as const;

/** Most informative first. Selects the failure to report when brokers fail in different ways. */
const FAILURE_PRIORITY: readonly KafkaRequestFailure[] = [
  KafkaRequestFailure.AUTHENTICATION_FAILED,
  KafkaRequestFailure.TLS_FAILED,
  KafkaRequestFailure.UNSUPPORTED_BROKER,
];

/** Failures that would be the same with every broker. */
const SHARED_FAILURES: ReadonlySet<KafkaRequestFailure> = new Set([
  KafkaRequestFailure.BROKER_ERROR,
  KafkaRequestFailure.TOKEN_UNAVAILABLE,
  KafkaRequestFailure.TOKEN_REFUSED,
  KafkaRequestFailure.CLOSED,
]);

/**
 * Implements the protocol on the low-level API (connections and single requests) of `@platformatic/kafka` 1.35 and
 * 2.12.
 */
export class PlatformaticKafkaProtocol implements KafkaTransport {
  private brokers: ReadonlyMap<number, BrokerAddress> = new Map();
  /** The broker that responded last. It is tried first. */
  private lastResponder: BrokerAddress | undefined;
  private readonly connections: BrokerConnections;

  private constructor(
    private readonly client: KafkaClient,
    private readonly options: KafkaProtocolOptions,
  ) {
    const { clientId, connectTimeoutMs, tls, sasl } = options;
    this.connections = new BrokerConnections(client, {
      clientId,
      connectTimeoutMs,
      tls: tls === undefined ? undefined : { ...tls, rejectUnauthorized: true },
      sasl,
    });
  }

  /**
   * Does not connect yet.
   * @throws {MmmqError} PACKAGE_MISSING if the library is not installed
   */
  static async open(options: KafkaProtocolOptions): Promise<PlatformaticKafkaProtocol> {
    return new PlatformaticKafkaProtocol(await loadKafkaClient(), options);
  }

  async metadata(topics: readonly string[]): Promise<ClusterMetadata> {
    const { metadataV12 } = this.client;
    const result = await this.requestAny<metadataV12.MetadataResponse>((connection, callback) => {
      metadataV12.api(connection, [...topics], false, false, (error, response) => {
        // The library reports one topic's error as a failed request, but attaches the full response.
        const whole = response ?? (error as { readonly response?: typeof response } | null)?.response;
        if (whole === undefined) callback(error);
        else callback(null, whole);
      });
    });
    const metadata = clusterMetadata(result);
    this.brokers = metadata.brokers;
    return metadata;
  }

  async topicConfig(topic: string): Promise<TopicConfig> {
    const { describeConfigsV4 } = this.client;
    const resource = { resourceType: TOPIC_RESOURCE, resourceName: topic, configurationKeys: [...TOPIC_CONFIG_KEYS] };
    return topicConfig(
      topic,
      await this.requestAny((connection, callback) => {
        describeConfigsV4.api(connection, [resource], false, false, callback);
      }),
    );
  }

  async openSession(): Promise<ProducerSession> {
    const { initProducerIdV4, initProducerIdV5 } = this.client;
    const { producerId, producerEpoch } = await this.requestAny<ProducerSession>((connection, callback, versions) => {
      const { api } = versions.initProducerId === 4 ? initProducerIdV4 : initProducerIdV5;
      // The timeout is ignored without a transaction.
      api(connection, null, this.options.requestTimeoutMs, -1n, -1, callback);
    });
    return { producerId, producerEpoch };
  }

  produce(request: ProduceRequest): Promise<ProduceAnswer> {
    const leader = this.brokers.get(request.leaderId);
    if (leader === undefined)
      return Promise.reject(
        new KafkaRequestError(`unknown broker ${request.leaderId}`, KafkaRequestFailure.UNREACHABLE, false, undefined),
      );
    const { compression = 'none' } = this.options;
    const codec = this.client.compressionsAlgorithms[compression];
    const batch = compressBatch(request.batch, compression, (records) => codec.compressSync(records));
    return this.connections.request<ProduceAnswer>(
      leader,
      request.requestTimeoutMs,
      (connection, callback, versions) => {
        connection.send<ProduceAnswer>(
          PRODUCE_API_KEY,
          versions.produce,
          () => writeProduceRequest(this.client, { ...request, batch }),
          (_correlationId, _apiKey, _apiVersion, reader) => readProduceAnswer(reader),
          true,
          true,
          callback,
        );
      },
    );
  }

  send<T>(request: KafkaRequest<T>, { to, holdMs = 0, signal }: SendOptions = {}): Promise<T> {
    const { name, key, version } = request;
    const body = request.write(new WireWriter()).toBuffer();
    const exchange: Exchange<T> = (connection, callback, _versions, apis) => {
      requireVersion(apis, name, key, version);
      connection.send<T>(
        key,
        version,
        () => this.client.Writer.create().append(body),
        (_correlationId, _apiKey, _apiVersion, reader) => request.read(new WireReader(reader.buffer.buffer)),
        false,
        false,
        callback,
      );
    };
    const timeoutMs = this.options.requestTimeoutMs + holdMs;
    return to === undefined
      ? this.requestAny(exchange, timeoutMs)
      : this.connections.request(to, timeoutMs, exchange, signal);
  }

  close(): Promise<void> {
    this.connections.close();
    return Promise.resolve();
  }

  /** Tries each broker once, in turn, until one responds. */
  private async requestAny<T>(exchange: Exchange<T>, timeoutMs = this.options.requestTimeoutMs): Promise<T> {
    const errors: KafkaRequestError[] = [];
    for (const address of this.candidates()) {
      try {
        const result = await this.connections.request(address, timeoutMs, exchange);
        this.lastResponder = address;
        return result;
      } catch (error) {
        if (!(error instanceof KafkaRequestError) || SHARED_FAILURES.has(error.failure)) throw error;
        this.lastResponder = undefined;
        errors.push(error);
      }
    }
    throw this.mostInformative(errors);
  }

  /** Brokers from the latest metadata come before the bootstrap servers. */
  private candidates(): readonly BrokerAddress[] {
    const all = [
      ...(this.lastResponder === undefined ? [] : [this.lastResponder]),
      ...this.brokers.values(),
      ...this.options.bootstrapServers,
    ];
    return [...new Map(all.map((address) => [`${address.host}:${address.port}`, address])).values()];
  }

  private mostInformative(errors: readonly KafkaRequestError[]): KafkaRequestError {
    const preferred = FAILURE_PRIORITY.map((failure) => errors.find((error) => error.failure === failure)).find(
      (error) => error !== undefined,
    );
    if (preferred?.failure === KafkaRequestFailure.UNSUPPORTED_BROKER) return preferred;
    const cause = new AggregateError(errors, 'no broker responded');
    const { message, failure, wasWritten } = preferred ?? errors.at(-1) ?? { ...UNKNOWN };
    return new KafkaRequestError(`no broker responded; ${message}`, failure, wasWritten, undefined, { cause });
  }
}

const UNKNOWN = { message: 'no broker address is known', failure: KafkaRequestFailure.UNREACHABLE, wasWritten: false };
