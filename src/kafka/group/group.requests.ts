import {
  readPartitions,
  writePartitions,
  type BrokerAddress,
  type KafkaRequest,
  type TopicPartition,
  type WireReader,
  type WireWriter,
} from '../protocol/index.js';

// The classic group protocol, without static membership. Every response starts with a throttle time.

export interface Coded {
  readonly errorCode: number;
}

export interface MemberIdentity {
  readonly groupId: string;
  readonly generationId: number;
  readonly memberId: string;
}

export interface JoinedMember {
  readonly memberId: string;
  readonly metadata: Buffer;
}

export interface CommittedOffset extends TopicPartition {
  /** The next offset to read. */
  readonly offset: number;
  /** The leader epoch of the record before `offset`, or -1 if it is unknown. */
  readonly leaderEpoch?: number | undefined;
  /** At most 4,096 characters with Kafka's default settings. */
  readonly metadata?: string | undefined;
}

export interface GroupDescription {
  /** Empty, PreparingRebalance, CompletingRebalance, Stable, or Dead for a group that does not exist. */
  readonly state: string;
  readonly protocolType: string;
  /** The metadata and assignments are empty unless the group is stable. */
  readonly members: readonly (JoinedMember & { clientId: string; clientHost: string; assignment: Buffer })[];
}

export interface JoinSettings {
  readonly groupId: string;
  /** `consumer` for a group that Kafka's tools can describe. */
  readonly protocolType: string;
  /** The assignor's name. All members must use the same. */
  readonly protocolName: string;
  readonly sessionTimeoutMs: number;
  /** How long the group waits for this member to finish its revocation and rejoin. */
  readonly rebalanceTimeoutMs: number;
}

export interface Joined extends Coded {
  readonly generationId: number;
  readonly protocolName: string;
  readonly leaderId: string;
  readonly memberId: string;
  /** Empty except for the leader. */
  readonly members: readonly JoinedMember[];
}

function request<T>(
  name: string,
  key: number,
  version: number,
  write: (body: WireWriter) => WireWriter,
  read: (body: WireReader) => T,
): KafkaRequest<T> {
  return { name, key, version, write, read: (body) => read(body.skip(4)) };
}

function writeIdentity(body: WireWriter, { groupId, generationId, memberId }: MemberIdentity): WireWriter {
  return body.string(groupId).int32(generationId).string(memberId);
}

function readCode(body: WireReader): Coded {
  return { errorCode: body.int16() };
}

/** @param keyType 0 if the key is a group, 1 if it is a transactional id */
export function findCoordinatorRequest(key: string, keyType: 0 | 1 = 0): KafkaRequest<Coded & BrokerAddress> {
  return request(
    'FindCoordinator',
    10,
    2,
    (body) => body.string(key).int8(keyType),
    (body) => {
      const errorCode = body.int16();
      // The error message and the node id.
      body.string();
      body.skip(4);
      return { errorCode, host: body.string(), port: body.int32() };
    },
  );
}

export function joinGroupRequest(settings: JoinSettings, memberId: string, metadata: Buffer): KafkaRequest<Joined> {
  const { groupId, sessionTimeoutMs, rebalanceTimeoutMs, protocolType, protocolName } = settings;
  return request(
    'JoinGroup',
    11,
    4,
    (body) =>
      body
        .string(groupId)
        .int32(sessionTimeoutMs)
        .int32(rebalanceTimeoutMs)
        .string(memberId)
        .string(protocolType)
        .array([protocolName], (name) => body.string(name).bytes(metadata)),
    (body) => ({
      errorCode: body.int16(),
      generationId: body.int32(),
      protocolName: body.string(),
      leaderId: body.string(),
      memberId: body.string(),
      members: body.array(() => ({ memberId: body.string(), metadata: body.bytes() })),
    }),
  );
}

export function syncGroupRequest(
  identity: MemberIdentity,
  assignments: ReadonlyMap<string, Buffer>,
): KafkaRequest<Coded & { readonly assignment: Buffer }> {
  return request(
    'SyncGroup',
    14,
    2,
    (body) => writeIdentity(body, identity).array([...assignments], ([id, bytes]) => body.string(id).bytes(bytes)),
    (body) => ({ errorCode: body.int16(), assignment: body.bytes() }),
  );
}

export function heartbeatRequest(identity: MemberIdentity): KafkaRequest<Coded> {
  return request('Heartbeat', 12, 2, (body) => writeIdentity(body, identity), readCode);
}

export function leaveGroupRequest(groupId: string, memberId: string): KafkaRequest<Coded> {
  return request('LeaveGroup', 13, 2, (body) => body.string(groupId).string(memberId), readCode);
}

export function offsetCommitRequest(
  identity: MemberIdentity,
  offsets: readonly CommittedOffset[],
): KafkaRequest<readonly (TopicPartition & Coded)[]> {
  return request(
    'OffsetCommit',
    8,
    6,
    (body) =>
      writePartitions(writeIdentity(body, identity), offsets, ({ offset, leaderEpoch = -1, metadata = '' }) =>
        body.int64(offset).int32(leaderEpoch).string(metadata),
      ),
    (body) => readPartitions(body, () => readCode(body)),
  );
}

/** @param partitions undefined for all that have an offset */
export function offsetFetchRequest(
  groupId: string,
  partitions: readonly TopicPartition[] | undefined,
): KafkaRequest<Coded & { readonly offsets: readonly (CommittedOffset & Coded)[] }> {
  return request(
    'OffsetFetch',
    9,
    5,
    (body) => (partitions ? writePartitions(body.string(groupId), partitions) : body.string(groupId).int32(-1)),
    (body) => ({
      offsets: readPartitions(body, () => ({
        offset: body.int64(),
        leaderEpoch: body.int32(),
        metadata: body.string(),
        errorCode: body.int16(),
      })),
      errorCode: body.int16(),
    }),
  );
}

export function describeGroupRequest(groupId: string): KafkaRequest<Coded & GroupDescription> {
  return request(
    'DescribeGroups',
    15,
    2,
    (body) => body.int32(1).string(groupId),
    (body) => {
      // After the length of an array of one.
      const errorCode = body.skip(4).int16();
      const [, state = '', protocolType = ''] = [body.string(), body.string(), body.string(), body.string()];
      const members = body.array(() => ({
        memberId: body.string(),
        clientId: body.string(),
        clientHost: body.string(),
        metadata: body.bytes(),
        assignment: body.bytes(),
      }));
      return { errorCode, state, protocolType, members };
    },
  );
}
