import type { ConnectorConfig } from './connect.client.js';

export const CONNECTOR_CLASS = 'io.debezium.connector.postgresql.PostgresConnector';
/** The release that the tests run against. */
export const DEBEZIUM_VERSION = '3.8.0.Final';
export const ROUTE_SETTING = 'transforms.route.regex';

const TRANSFORMS = 'org.apache.kafka.connect.transforms';
/** An event that no route matches keeps this prefix. No such topic exists, so the task fails. */
const UNROUTED = 'mmmq-unrouted';

/** What one connector reads. */
export interface Capture {
  /** Names the publication and the control topic. */
  readonly name: string;
  /** Names the connector and its slot. It is never reused, so a new connector has no stored offset. */
  readonly connector: string;
  readonly schema: string;
}

/** Receives Debezium's heartbeats and the sentinels. Consumers of the event topics see neither. */
export function controlTopicOf(name: string): string {
  return `__debezium-heartbeat.${name}`;
}

/**
 * The settings that make a connector's records equal to the relay's. Connection settings are added separately.
 * @param topics the only topics that events may go to
 */
export function productionConfig(capture: Capture, topics: readonly string[]): ConnectorConfig {
  const allowed = [...new Set(topics)].toSorted().map(literal).join('|');
  return { ...baseConfig(capture), [ROUTE_SETTING]: `${UNROUTED}\\.(${allowed})\\.t[012]`, ...replacement('$1') };
}

/** The same mapping, but every record goes to one topic. */
export function shadowConfig(capture: Capture, topic: string): ConnectorConfig {
  return { ...baseConfig(capture), [ROUTE_SETTING]: '.+', ...replacement(topic) };
}

function replacement(topic: string): ConnectorConfig {
  return { 'transforms.route.replacement': topic };
}

function baseConfig({ name, connector, schema }: Capture): ConnectorConfig {
  return {
    'connector.class': CONNECTOR_CLASS,
    'tasks.max': '1',
    'plugin.name': 'pgoutput',
    'topic.prefix': name,
    'slot.name': connector,
    'slot.drop.on.stop': 'false',
    'publication.name': name,
    'publication.autocreate.mode': 'disabled',
    'table.include.list': `${literal(schema)}\\.outbox_event`,
    'snapshot.mode': 'no_data',
    'binary.handling.mode': 'bytes',
    'skipped.operations': 't',
    'tombstones.on.delete': 'false',
    'errors.tolerance': 'none',
    'offset.mismatch.strategy': 'trust_offset',
    // The slot moves only to stored offsets, so a slot ahead of them was moved by something else.
    'lsn.flush.mode': 'connector',
    'extended.headers.enabled': 'false',
    // Without a transaction of its own, the slot retains WAL while only other tables are written.
    'heartbeat.interval.ms': '1000',
    'heartbeat.action.query': "SELECT pg_logical_emit_message(true, 'mmmq', '')",
    'message.prefix.exclude.list': '.*',
    'key.converter': 'org.apache.kafka.connect.storage.StringConverter',
    'header.converter': 'org.apache.kafka.connect.storage.SimpleHeaderConverter',
    'value.converter': 'io.debezium.converters.BinaryDataConverter',
    'value.converter.delegate.converter.type': 'org.apache.kafka.connect.json.JsonConverter',
    'value.converter.delegate.converter.type.schemas.enable': 'false',
    'producer.override.acks': 'all',
    'producer.override.enable.idempotence': 'true',
    'producer.override.max.in.flight.requests.per.connection': '5',
    ...transforms(name),
  };
}

/** Defaults that an operator may replace, because they do not change the records. */
export const TUNABLE_CONFIG: ConnectorConfig = {
  'errors.max.retries': '30',
  'poll.interval.ms': '20',
  'max.queue.size.in.bytes': '67108864',
  'producer.override.batch.size': '131072',
  'producer.override.max.request.size': '4194304',
  // With Connect's unlimited default, a missing topic blocks the task while it reports RUNNING.
  'producer.override.max.block.ms': '60000',
  'producer.override.request.timeout.ms': '30000',
  'producer.override.delivery.timeout.ms': '120000',
};

function transforms(name: string): ConnectorConfig {
  const when = (transform: string, pattern: string): ConnectorConfig => ({
    [`transforms.${transform}.predicate`]: transform,
    [`predicates.${transform}.type`]: `${TRANSFORMS}.predicates.TopicNameMatches`,
    [`predicates.${transform}.pattern`]: pattern,
  });
  const drop = (transform: string, header: string, suffix: string): ConnectorConfig => ({
    [`transforms.${transform}.type`]: `${TRANSFORMS}.DropHeaders`,
    [`transforms.${transform}.headers`]: header,
    ...when(transform, `${UNROUTED}\\..*\\.${suffix}`),
  });
  return {
    transforms: 'outbox,noParent,noState,route',
    predicates: 'outbox,noParent,noState',
    'transforms.outbox.type': 'io.debezium.transforms.outbox.EventRouter',
    'transforms.outbox.table.op.invalid.behavior': 'fatal',
    'transforms.outbox.table.field.event.id': 'event_id',
    'transforms.outbox.table.field.event.key': 'partition_key_text',
    'transforms.outbox.table.field.event.payload': 'envelope_bytes',
    'transforms.outbox.table.fields.additional.placement':
      'contract_id:header:contract-id,payload_version:header:payload-version,' +
      'traceparent:header:traceparent,tracestate:header:tracestate',
    'transforms.outbox.route.by.field': 'cdc_route',
    'transforms.outbox.route.topic.regex': '(.*)',
    'transforms.outbox.route.topic.replacement': `${UNROUTED}.$1`,
    ...when('outbox', `${name}\\..+\\.outbox_event`),
    ...drop('noParent', 'traceparent', 't0'),
    ...drop('noState', 'tracestate', 't[01]'),
    'transforms.route.type': `${TRANSFORMS}.RegexRouter`,
  };
}

/** Escapes text for a Java regular expression. Hexadecimal escapes also survive Debezium's splitting at commas. */
function literal(text: string): string {
  return text.replaceAll(/[^\w-]/gu, (character) =>
    character === '.' ? '\\.' : `\\x{${character.codePointAt(0)?.toString(16)}}`,
  );
}
