import { errorMessage } from '../../../foundation/core/index.js';
import { CdcError, CONNECTOR_CLASS, DEBEZIUM_VERSION, openStream } from '../cdc/index.js';
import type { CdcContext } from './cdc.context.js';
import type { Setup } from './cdc.setup.js';
import { failed, passed, requiring, warning, type Check } from './check.js';
import { databaseChecks } from './database.checks.js';
import { clusterChecks, type KafkaFacts } from './kafka.checks.js';
import { outboxChecks } from './outbox.checks.js';

/** Released versions of mmmq were tested with it, so it gets no warning. */
const EARLIER_DEBEZIUM_VERSION = '3.7.1.Final';

/** Connect 3.7 added stopped connectors, and 3.8 partial updates. */
const OLDEST_CONNECT = [3, 8] as const;

/** Checks everything that a cutover needs. An unreachable server is one unmet precondition among the others. */
export async function checkPreconditions(context: CdcContext, setup: Setup, facts: KafkaFacts): Promise<Check[]> {
  const topics = setup.routes.map(({ topic }) => topic);
  return [
    ...(await outboxChecks(context.database, setup)),
    ...(await captureChecks(context, setup, topics)),
    ...(await clusterChecks(context, setup.routes, facts)),
  ];
}

/** What any connector needs, including a shadow. */
export async function captureChecks(
  context: CdcContext,
  setup: Setup,
  topics: readonly string[],
  isShadow = false,
): Promise<Check[]> {
  const database = await databaseChecks(context.database, setup, isShadow);
  const kafka = await kafkaChecks(context, topics);
  // Debezium's validation would repeat an unmet database precondition in other words.
  const validates = database.every(({ result }) => result !== 'unmet');
  return [...database, ...kafka.checks, ...(await connectChecks(context, setup, kafka.clusterId, validates))];
}

async function kafkaChecks(
  { topics: reader }: CdcContext,
  topics: readonly string[],
): Promise<{ checks: Check[]; clusterId?: string | undefined }> {
  try {
    const clusterId = await reader.clusterId();
    const missing: string[] = [];
    for (const topic of new Set(topics)) if ((await reader.partitionCount(topic)) === undefined) missing.push(topic);
    const checks = missing.map((topic) =>
      failed('topics', `topic ${topic} does not exist`, `kafka-topics.sh --create --topic ${topic}`),
    );
    return { clusterId, checks: checks.length > 0 ? checks : [passed('topics', [...new Set(topics)].join(', '))] };
  } catch (error) {
    const remedy = 'correct --kafka or --kafka-config; the principal needs Describe and Read on the topics';
    return { checks: [failed('topics', errorMessage(error), remedy)] };
  }
}

async function connectChecks(
  context: CdcContext,
  setup: Setup,
  clusterId: string | undefined,
  validates: boolean,
): Promise<Check[]> {
  const { connect, database } = context;
  try {
    const worker = await connect.request<{ version?: string; kafka_cluster_id?: string }>('GET', '/');
    const [major = 0, minor = 0] = (worker.version ?? '').split('.').map((part) => Number.parseInt(part, 10));
    const [oldestMajor, oldestMinor] = OLDEST_CONNECT;
    const checks = [
      requiring(major > oldestMajor || (major === oldestMajor && minor >= oldestMinor), 'connect', {
        message: `${connect.url} runs Kafka Connect ${worker.version ?? 'of an unknown version'}`,
        remedy: `use Kafka Connect ${OLDEST_CONNECT.join('.')} or later`,
      }),
    ];
    if (clusterId !== undefined && worker.kafka_cluster_id !== clusterId)
      checks.push(
        failed(
          'connect',
          `Connect uses Kafka cluster ${worker.kafka_cluster_id}, but the topics were checked in ${clusterId}`,
          "point --kafka and Connect's bootstrap.servers at the cluster that the relay publishes to",
        ),
      );
    if ((await openStream(database)) === undefined && (await connect.config(setup.connector)) !== undefined)
      checks.push(failed('connect', `connector ${setup.connector} already exists`, 'choose another --name'));
    const plugin = await pluginCheck(context);
    if (plugin.result === 'unmet' || !validates) return [...checks, plugin];
    return [...checks, plugin, ...(await validation(context, setup))];
  } catch (error) {
    if (!(error instanceof CdcError)) throw error;
    return [failed('connect', error.message, 'start Kafka Connect, or correct --connect')];
  }
}

async function pluginCheck({ connect }: CdcContext): Promise<Check> {
  const plugins = await connect.request<{ class: string; version?: string }[]>('GET', '/connector-plugins');
  const plugin = plugins.find((each) => each.class === CONNECTOR_CLASS);
  const remedy = `put io.debezium:debezium-connector-postgres:${DEBEZIUM_VERSION} under every worker's plugin.path`;
  if (plugin === undefined) return failed('plug-in', "Connect lacks Debezium's PostgreSQL connector", remedy);
  if (plugin.version?.startsWith('3.6.') === true)
    return warning(
      'plug-in',
      `Debezium ${plugin.version} may skip rows of a transaction open across a restart`,
      remedy,
    );
  return plugin.version === DEBEZIUM_VERSION || plugin.version === EARLIER_DEBEZIUM_VERSION
    ? passed('plug-in', `Debezium ${plugin.version}`)
    : warning('plug-in', `Debezium ${plugin.version} is untested`, `${remedy}, or compare with a shadow run`);
}

/** The worker also connects to the database, which proves its address and password from there. */
async function validation({ connect }: CdcContext, { connector, config }: Setup): Promise<Check[]> {
  const { configs } = await connect.request<{ configs: { value: { name: string; errors: string[] } | null }[] }>(
    'PUT',
    `/connector-plugins/${CONNECTOR_CLASS}/config/validate`,
    { ...config, name: connector },
  );
  const errors = configs.flatMap(({ value }) => value?.errors.map((error) => `${value.name}: ${error}`) ?? []);
  if (errors.length === 0) return [passed('settings', 'the worker accepts them and reaches the database')];
  const remedy = 'correct --connector-database or --set; the worker must allow producer overrides';
  return errors.map((error) => failed('settings', error, remedy));
}
