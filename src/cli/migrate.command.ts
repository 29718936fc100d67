import { resolve } from 'node:path';
import type { Command } from 'commander';
import type { MigrationReport } from '../broker/migration/index.js';
import { NO_PROGRESS, pluralize, type Progress } from '../engines/file/offline/index.js';
import {
  CommandError,
  type GuestTarget,
  postgresOf,
  SCHEMA_OPTION,
  type Shell,
  type Surroundings,
} from './admin/index.js';
import { ExitCode } from './exit-code.js';
import { formatJson, formatLines } from './format-lines.js';
import { censusLine, jobLines } from './job-damage.js';
import type { Terminal } from './terminal.js';

interface MigrateOptions extends GuestTarget {
  readonly config?: string;
  readonly undo: boolean;
  readonly json: boolean;
}

export function addMigrateCommand(program: Command, surroundings: Surroundings): void {
  const { fileSystem, terminal, setExitCode } = surroundings;
  program
    .command('migrate')
    .description('move the events and jobs of a stopped application to PostgreSQL or Kafka; run it again to resume')
    .argument('<dir>', 'the data directory')
    .option('-c, --config <file>', 'the settings file of the new nodes (default: config/mmmq.yaml, if it exists)')
    .option(
      '--database [url]',
      'copy to this PostgreSQL URL, whatever the settings say (without a value: DATABASE_URL)',
    )
    .option(...SCHEMA_OPTION)
    .option('--undo', 'make a moved directory usable again; nothing is copied back', false)
    .option('--json', 'print the report as one JSON document', false)
    .action(async (dir: string, options: MigrateOptions) => {
      const { undo, json } = options;
      // The other commands do not load Nest.
      const { configuredTarget, migrate, undoMigration } = await import('../broker/migration/index.js');
      const rootDir = resolve(dir);
      if (undo) {
        const wasMoved = await undoMigration(fileSystem, rootDir);
        const line = wasMoved ? `${rootDir} can be used again.` : `${rootDir} is not marked as moved.`;
        await terminal.print(json ? formatJson({ source: rootDir, wasMoved }, 2) : formatLines([line]));
        return;
      }
      const warn = (message: string): void => terminal.note(`mmmq: ${message}`);
      const report = await migrate({
        fileSystem,
        rootDir,
        newTarget: await configuredTarget(process.cwd(), await variablesOf(options, surroundings), warn),
        progress: terminal.progress === NO_PROGRESS ? progressInLines(terminal) : terminal.progress,
        warn,
      });
      await terminal.print(json ? formatJson(report, 2) : formatLines(linesOf(report)));
      const isDamaged = (report.moved?.corrupt ?? 0) > 0 || report.jobDamage !== undefined;
      setExitCode(isDamaged ? ExitCode.FINDINGS : ExitCode.OK);
    });
}

/** Each flag sets a variable, so it outranks the settings file. */
async function variablesOf(options: MigrateOptions, surroundings: Surroundings): Promise<Shell['env']> {
  const { config, database, schema } = options;
  if (database === undefined && schema !== undefined) throw new CommandError('--schema applies only with --database');
  const postgres = database === undefined ? undefined : await postgresOf(options, surroundings);
  return {
    ...surroundings.shell.env,
    ...(config !== undefined && { MMMQ_CONFIG_FILE: config }),
    ...(postgres !== undefined && {
      MMMQ_BROKER_ENGINE: 'postgres',
      MMMQ_BROKER_POSTGRES_URL: postgres.url,
    }),
    ...(schema !== undefined && { MMMQ_BROKER_POSTGRES_SCHEMA: schema }),
  };
}

/** A migration often runs as a job without a terminal, whose log should show that it advances. */
function progressInLines(terminal: Terminal): Progress {
  let [total, done, tenths] = [0, 0, 0];
  return {
    begin: (totalBytes) => void (total = totalBytes),
    add: (bytes) => {
      done += bytes;
      const reached = Math.min(10, Math.floor((10 * done) / total));
      if (reached > tenths) terminal.note(`mmmq: ${10 * reached}% copied and verified`);
      tenths = reached;
    },
    end: () => undefined,
  };
}

function linesOf(report: MigrationReport): string[] {
  const { source, target, moved } = report;
  if (moved === undefined) return [`${source} has already been moved to ${target}.`, ...nextSteps(report)];
  const { topics, messages, resumedMessages, corrupt, checkpoints } = moved;
  return [
    `Moved ${source} to ${target}:`,
    `  ${pluralize(messages, 'message')} in ${pluralize(topics, 'topic')}, compared byte by byte`,
    ...(resumedMessages > 0 ? [`  ${resumedMessages} of them were copied by an earlier run`] : []),
    ...(corrupt > 0 ? [`  ${corrupt} entries were corrupt; they keep their offsets, and are skipped`] : []),
    `  ${pluralize(checkpoints, 'checkpoint')}, and any delayed messages, retries and schedules`,
    ...jobLinesOf(report).map((line) => `  ${line.trimStart()}`),
    ...nextSteps(report),
  ];
}

function jobLinesOf({ queues, jobDamage, merged }: MigrationReport): string[] {
  const lines = [
    ...(queues === undefined ? [] : [censusLine(queues)]),
    ...(jobDamage === undefined ? [] : jobLines(jobDamage)),
  ];
  if (merged === undefined || merged.added + merged.present === 0) return lines;
  const { added, present, prefix, paused } = merged;
  return [
    ...lines,
    `The schema was in use, so ${pluralize(added, 'job')} ${added === 1 ? 'was' : 'were'} added to its queues.`,
    ...(present === 0 ? [] : [`It kept its own copy of ${pluralize(present, 'job')} that it already had.`]),
    ...(prefix === undefined
      ? []
      : [`The schema has given out the same ids, so the directory's job 1 is now ${prefix}1.`]),
    ...paused.map((queue) => `${queue} is paused, as it was in the directory.`),
  ];
}

function nextSteps({ source, flags, jobs }: MigrationReport): string[] {
  const undo = 'The directory cannot be used any more. --undo reverses that, without what is stored from now on.';
  if (flags !== undefined)
    return [
      `Start the application on this database. Commands now take --database, as in "npx mmmq status ${flags}".`,
      ...(jobs === undefined ? [] : ['Without MmmqModule, also replace { dir } in job connections with { postgres }.']),
      undo,
    ];
  return [
    ...(jobs === undefined
      ? []
      : [`This engine cannot hold job queues. Keep ${source}: connections with { dir } go on using the jobs in it.`]),
    'Start the nodes with the same settings. No broker starts on the directory now; --undo reverses that.',
  ];
}
