import {
  KafkaRequestError,
  KafkaRequestFailure,
  type ClusterMetadata,
  type KafkaProtocol,
  type KafkaTransport,
} from '../protocol/index.js';
import type { DestinationSettings, KafkaSettings } from '../settings/index.js';
import { compactionConfig } from './compaction.config.js';
import { compareTopic, drift } from './topic.comparison.js';
import { DriftRule, type DestinationVerdict, type TopicVerdict } from './topic.verdict.js';

/** Kafka error codes. */
const UNKNOWN_TOPIC = 3;
const LEADER_NOT_AVAILABLE = 5;
const INVALID_TOPIC = 17;
const AUTHORIZATION: ReadonlySet<number | undefined> = new Set([29, 30, 31]);
const SASL_AUTHENTICATION = 58;

/**
 * Checks that the topics match the destinations, using only describe permissions. Creates, writes and alters nothing.
 * Never rejects because of a broker or network failure.
 */
export async function attestDestinations(
  protocol: KafkaProtocol,
  { clusterId, destinations }: Pick<KafkaSettings, 'clusterId' | 'destinations'>,
): Promise<readonly DestinationVerdict[]> {
  const forAll = (verdict: TopicVerdict): readonly DestinationVerdict[] =>
    destinations.map((destination) => ({ destination, verdict }));
  const topics = [...new Set(destinations.map(({ topic }) => topic))];
  let cluster: ClusterMetadata;
  try {
    cluster = await protocol.metadata(topics);
  } catch (error) {
    return forAll(classifyError(error, 'a topic metadata response', 'Describe'));
  }
  if (cluster.clusterId !== clusterId) return forAll(refused(DriftRule.CLUSTER_ID, clusterId, cluster.clusterId));
  return Promise.all(
    destinations.map(async (destination) => ({ destination, verdict: await attest(protocol, cluster, destination) })),
  );
}

async function attest(
  protocol: KafkaProtocol,
  cluster: ClusterMetadata,
  destination: DestinationSettings,
): Promise<TopicVerdict> {
  const metadata = cluster.topics.get(destination.topic);
  const errorCode = metadata?.errorCode ?? UNKNOWN_TOPIC;
  if (metadata === undefined || errorCode !== 0) return classifyCode(errorCode);
  if (metadata.partitions.length === 0)
    return { kind: 'TRANSIENT', drifts: [drift(DriftRule.PARTITIONS, destination.partitions, 0)] };
  try {
    const config = await protocol.topicConfig(destination.topic);
    // Only the stand-ins of tests are not a transport.
    const compacted = destination.compaction && (await compactionConfig(protocol as KafkaTransport, destination.topic));
    return compareTopic(destination, metadata, config, compacted);
  } catch (error) {
    return classifyError(error, 'a topic config response', 'DescribeConfigs');
  }
}

function classifyCode(errorCode: number): TopicVerdict {
  if (errorCode === UNKNOWN_TOPIC || errorCode === INVALID_TOPIC)
    return refused(DriftRule.TOPIC_MISSING, 'an existing topic', `error ${errorCode}`);
  if (AUTHORIZATION.has(errorCode))
    return refused(DriftRule.AUTHORIZATION, 'Describe permission on the topic', `error ${errorCode}`);
  const rule = errorCode === LEADER_NOT_AVAILABLE ? DriftRule.LEADER : DriftRule.UNREACHABLE;
  return { kind: 'TRANSIENT', drifts: [drift(rule, 'topic metadata', `error ${errorCode}`)] };
}

/** Classifies a failed request. Reports only the kind of failure or a message known to be safe, so no secret leaks. */
function classifyError(error: unknown, expected: string, permission: string): TopicVerdict {
  const { failure, errorCode, message = '' } = error instanceof KafkaRequestError ? error : {};
  if (failure === KafkaRequestFailure.UNSUPPORTED_BROKER)
    return refused(DriftRule.BROKER_VERSION, 'Kafka 3.3 or later', message);
  if (failure === KafkaRequestFailure.TOKEN_REFUSED)
    return refused(
      DriftRule.AUTHENTICATION,
      'a clientId, clientSecret and scope that the token endpoint accepts',
      message,
    );
  if (failure === KafkaRequestFailure.TOKEN_UNAVAILABLE)
    return { kind: 'TRANSIENT', drifts: [drift(DriftRule.TOKEN, 'an OAuth access token', message)] };
  if (failure === KafkaRequestFailure.TLS_FAILED)
    return refused(
      DriftRule.TLS,
      'valid broker certificates that match the host names and a CA in credentials.ca, and a client certificate ' +
        'that the brokers accept if they require one',
      failure,
    );
  if (failure === KafkaRequestFailure.AUTHENTICATION_FAILED || errorCode === SASL_AUTHENTICATION)
    return refused(
      DriftRule.AUTHENTICATION,
      'credentials and a SASL mechanism that the brokers accept',
      KafkaRequestFailure.AUTHENTICATION_FAILED,
    );
  if (errorCode !== undefined && AUTHORIZATION.has(errorCode))
    return refused(DriftRule.AUTHORIZATION, `${permission} permission on the topic`, `error ${errorCode}`);
  const observed = errorCode === undefined ? (failure ?? 'a client failure') : `error ${errorCode}`;
  return { kind: 'TRANSIENT', drifts: [drift(DriftRule.UNREACHABLE, expected, observed)] };
}

function refused(rule: DriftRule, expected: string, observed: string): TopicVerdict {
  return { kind: 'REFUSED', drifts: [drift(rule, expected, observed)] };
}
