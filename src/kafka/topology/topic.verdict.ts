import type { TopicConfig } from '../protocol/index.js';
import type { DestinationSettings } from '../settings/index.js';

/** Result of attesting a destination. */
export const VerdictKind = {
  ATTESTED: 'ATTESTED',
  /** Not a misconfiguration: a broker is unavailable or a partition has no leader. The check is retried. */
  TRANSIENT: 'TRANSIENT',
  /** An operator must change the topic, the permissions or the options. */
  REFUSED: 'REFUSED',
} as const;
export type VerdictKind = (typeof VerdictKind)[keyof typeof VerdictKind];

/** The rule that a topic or the cluster violates. A fixed list, so it can be a metric label. */
export const DriftRule = {
  CLUSTER_ID: 'CLUSTER_ID',
  BROKER_VERSION: 'BROKER_VERSION',
  /** No OAuth token could be obtained for now. */
  TOKEN: 'TOKEN',
  AUTHENTICATION: 'AUTHENTICATION',
  TLS: 'TLS',
  AUTHORIZATION: 'AUTHORIZATION',
  UNREACHABLE: 'UNREACHABLE',
  TOPIC_MISSING: 'TOPIC_MISSING',
  PARTITIONS: 'PARTITIONS',
  REPLICATION_FACTOR: 'REPLICATION_FACTOR',
  MIN_IN_SYNC_REPLICAS: 'MIN_IN_SYNC_REPLICAS',
  IN_SYNC: 'IN_SYNC',
  LEADER: 'LEADER',
  CLEANUP_POLICY: 'CLEANUP_POLICY',
  RETENTION: 'RETENTION',
  RETENTION_BYTES: 'RETENTION_BYTES',
  COMPACTION_LAG: 'COMPACTION_LAG',
  DELETE_RETENTION: 'DELETE_RETENTION',
  MAX_MESSAGE_BYTES: 'MAX_MESSAGE_BYTES',
  UNCLEAN_LEADER_ELECTION: 'UNCLEAN_LEADER_ELECTION',
  /** The provisioning evidence, its signature or the key cannot be read. */
  PROVISIONING_MISSING: 'PROVISIONING_MISSING',
  PROVISIONING_SIGNATURE: 'PROVISIONING_SIGNATURE',
  /** The document is signed, but a field is missing, unknown or invalid. */
  PROVISIONING_CONTENT: 'PROVISIONING_CONTENT',
  PROVISIONING_EXPIRED: 'PROVISIONING_EXPIRED',
  PROVISIONING_CLUSTER: 'PROVISIONING_CLUSTER',
  /** The document reports unacceptable broker settings or permissions. */
  PROVISIONING_POLICY: 'PROVISIONING_POLICY',
  /** The document does not match the observed topic. */
  PROVISIONING_MISMATCH: 'PROVISIONING_MISMATCH',
} as const;
export type DriftRule = (typeof DriftRule)[keyof typeof DriftRule];

/** `expected` and `observed` are human-readable: `at least 2`, `1`. */
export interface Drift {
  readonly rule: DriftRule;
  readonly expected: string;
  readonly observed: string;
}

/** The remedy, as a suffix for a message, if the two values alone suggest a wrong one. Otherwise empty. */
export function remedyOf({ rule, expected, observed }: Drift): string {
  if (rule !== DriftRule.CLEANUP_POLICY || expected !== 'delete' || !observed.includes('compact')) return '';
  return (
    ' (the destination has no compaction: if its contract has that option, copy it to the destination in ' +
    'KafkaModule; otherwise use a topic with cleanup.policy=delete)'
  );
}

/** Observed state of a topic. */
export interface TopicObservation extends TopicConfig {
  readonly topicId: string;
  readonly partitions: number;
  /** Minimum over all partitions. */
  readonly replicationFactor: number;
  /** In-sync replicas, minimum over all partitions. */
  readonly inSync: number;
}

export type TopicVerdict =
  | { readonly kind: 'ATTESTED'; readonly observation: TopicObservation }
  | { readonly kind: 'TRANSIENT' | 'REFUSED'; readonly drifts: readonly Drift[] };

export interface DestinationVerdict {
  readonly destination: DestinationSettings;
  readonly verdict: TopicVerdict;
}
