import { InvalidArgumentError, type Command } from 'commander';
import type { Surroundings } from '../admin/index.js';
import { databaseCommand, positiveInteger } from '../outbox-database.js';
import { CdcHandlers, type CdcOptions } from './cdc.handlers.js';
import { DEFAULT_TIMEOUT_MS, withSession } from './cdc.session.js';

type OptionGroup = (command: Command) => Command;

const connect: OptionGroup = (command) =>
  command.option('--connect <url>', "Kafka Connect's REST API (default: KAFKA_CONNECT_URL, or the cutover's URL)");
export const kafka: OptionGroup = (command) =>
  command
    .option('--kafka <servers>', 'host:port of Kafka brokers, separated by commas (default: KAFKA_BROKERS)')
    .option('--kafka-config <file>', "JSON file with KafkaModule's connection options (default: MMMQ_KAFKA_CONFIG)");
const connector: OptionGroup = (command) =>
  command
    .option('--connector-database <url>', "the database as Connect's role reaches it (default: CONNECTOR_DATABASE_URL)")
    .option('--set <key=value>', 'additional connector setting; repeatable', setting)
    .option('--name <name>', "prefix of the connector, slot, publication and topics (default: from the outbox's id)");
const waiting: OptionGroup = (command) =>
  command.option('--timeout-ms <ms>', 'limit on each wait', positiveInteger, DEFAULT_TIMEOUT_MS);
const audited: OptionGroup = (command) =>
  command
    .requiredOption('--operator <id>', 'operator id for the audit record', text)
    .option('--approval <reference>', 'approval reference for the audit record', text);
const dryRun: OptionGroup = (command) => command.option('--dry-run', 'show the plan and change nothing', false);
const acls: OptionGroup = (command) =>
  command.option('--principals <relay connector...>', 'Kafka principals whose Write ACL is checked, such as User:shop');
const internal: OptionGroup = (command) =>
  command.option('--connect-topics <config,offset,status>', "Connect's internal topics, to check them", threeTopics);
const stepwise: OptionGroup = (command) =>
  acls(dryRun(command))
    .option('--until <step>', 'stop after this step')
    .option('--acl-statement <text>', 'for the audit record: how the Write ACL was moved', text);
const json: OptionGroup = (command) => command.option('--json', 'print the result as one JSON document', false);

/** Adds `outbox cdc` and its subcommands. Their code is loaded only when one of them runs. */
export function addCdcCommands(outbox: Command, surroundings: Surroundings): void {
  const cdc = outbox.command('cdc').description('publish through Debezium instead of the relay, and return');
  const add = (name: keyof CdcHandlers, description: string, ...groups: OptionGroup[]): Command => {
    const command = databaseCommand(cdc, name, description);
    for (const group of groups) group(command);
    return command.action(async () => {
      const options = command.opts<CdcOptions>();
      const outcome = await withSession(surroundings, options, (context, tools) =>
        new CdcHandlers(surroundings, options, context, tools)[name](command.args),
      );
      surroundings.setExitCode(outcome);
    });
  };
  const changing = [connect, kafka, waiting, audited];

  add('config', 'print the server settings, role, publication, topics and connector settings', connector, json);
  add(
    'check',
    'check every precondition of a cutover; changes nothing',
    connect,
    kafka,
    connector,
    acls,
    internal,
    json,
  );
  add('shadow', "compare a temporary connector's records with the relay's", ...changing, connector, json)
    .option('--events <count>', 'number of events to compare', positiveInteger, 1000)
    .option('--duration-ms <ms>', 'how long to wait for that many events', positiveInteger, 60_000)
    .option('--clean-up', 'only remove the connector and slot of a killed run', false);
  add(
    'cutover',
    'move publication from the relay to a connector; resumable',
    ...changing,
    connector,
    internal,
    stepwise,
  );
  add('status', 'report on the connector, the slot, the stored offset and any gap', connect, json);
  add(
    'verify',
    'find the CDC events in their topics, which detects loss and allows retention',
    connect,
    kafka,
    waiting,
    json,
  );
  add('route', 'let the connector publish another binding', ...changing)
    .argument('<destination>', 'logical destination')
    .argument('<revision>', 'binding revision')
    .argument('<topic>', 'Kafka topic');
  add('rollback', 'return publication to the relay; resumable', ...changing, stepwise).option(
    '--abandon-connector',
    'do not wait for the connector; what it has not published needs a backfill',
    false,
  );
  add('backfill', 'give the relay the CDC events that are not in their topics', ...changing, dryRun, json)
    .requiredOption('--reason <text>', 'explanation for the audit record', text)
    .requiredOption('--change <reference>', 'incident or change reference', text)
    .option('--max-age-ms <ms>', 'how long the relay retries each event', positiveInteger, 86_400_000);
}

function threeTopics(list: string): string[] {
  if (!/^[\w.-]+(,[\w.-]+){2}$/.test(list))
    throw new InvalidArgumentError('must be three topics, separated by commas.');
  return list.split(',');
}

function setting(pair: string, before: Record<string, string> | undefined): Record<string, string> {
  const [, key, value] = /^([\w.-]+)=(.*)$/s.exec(pair) ?? [];
  if (key === undefined || value === undefined) throw new InvalidArgumentError('must be key=value.');
  return { ...before, [key]: value };
}

function text(value: string): string {
  if (value.trim() === '' || value.length > 1000) throw new InvalidArgumentError('must be 1 to 1000 characters.');
  return value;
}
