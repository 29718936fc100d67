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

export function addMigrateCommand(program: Command, { fileSystem, terminal, shell, setExitCode }: Surroundings): void {
  program
    .command('migrate')
    .description('copy the data directory of a stopped broker to another engine; run it again to resume')
    .argument('<dir>', 'the data directory')
    .option('-c, --config <file>', 'the settings file of the new nodes (default: config/mmmq.yaml, if it exists)')
    .option(
      '--database [url]',
      'copy to this PostgreSQL URL, whatever the settings say (without a value: DATABASE_URL)',
    )
    .option(...SCHEMA_OPTION)
    .option('--undo', 'let a broker start on a moved directory again; nothing is copied back', false)
    .option('--json', 'print the report as one JSON document', false)
    .action(async (dir: string, options: MigrateOptions) => {
      const { undo, json } = options;
      // The other commands do not load Nest.
      const { configuredTarget, migrate, undoMigration } = await import('../broker/migration/index.js');
      const rootDir = resolve(dir);
      if (undo) {
        const wasMoved = await undoMigration(fileSystem, rootDir);
        const line = wasMoved ? `A broker can start on ${rootDir} again.` : `${rootDir} is not marked as moved.`;
        await terminal.print(json ? formatJson({ source: rootDir, wasMoved }, 2) : formatLines([line]));
        return;
      }
      const warn = (message: string): void => terminal.note(`mmmq: ${message}`);
      const report = await migrate({
        fileSystem,
        rootDir,
        newTarget: await configuredTarget(process.cwd(), variablesOf(options, shell), warn),
        progress: terminal.progress === NO_PROGRESS ? progressInLines(terminal) : terminal.progress,
        warn,
      });
      await terminal.print(json ? formatJson(report, 2) : formatLines([...linesOf(report), ...jobLinesOf(report)]));
      const isDamaged = (report.moved?.corrupt ?? 0) > 0 || report.jobDamage !== undefined;
      setExitCode(isDamaged ? ExitCode.FINDINGS : ExitCode.OK);
    });
}

/** Each flag sets a variable, so it outranks the settings file. */
function variablesOf(options: MigrateOptions, shell: Shell): Shell['env'] {
  const { config, database, schema } = options;
  if (database === undefined && schema !== undefined) throw new CommandError('--schema applies only with --database');
  return {
    ...shell.env,
    ...(config !== undefined && { MMMQ_CONFIG_FILE: config }),
    ...(database !== undefined && {
      MMMQ_BROKER_ENGINE: 'postgres',
      MMMQ_BROKER_POSTGRES_URL: postgresOf(options, shell).url,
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

function jobLinesOf({ source, jobs, queues, jobDamage }: MigrationReport): string[] {
  if (jobs === undefined) return [];
  return [
    jobs === 'copied'
      ? 'The jobs were moved too. Replace { dir } in their connections with { postgres: { url, schema } }.'
      : `This engine cannot hold job queues. Keep ${source}: connections with { dir } go on using the jobs in it.`,
    ...(queues === undefined ? [] : [censusLine(queues)]),
    ...(jobDamage === undefined ? [] : jobLines(jobDamage)),
  ];
}

function linesOf({ source, target, moved }: MigrationReport): string[] {
  if (moved === undefined) return [`${source} has already been moved to ${target}.`];
  const { topics, internalLogs, entries, resumed, corrupt, checkpoints, controlEntries } = moved;
  const logs = `${pluralize(topics, 'topic')} and ${pluralize(internalLogs, 'internal log')}`;
  return [
    `Moved ${source} to ${target}, and verified the copy:`,
    `  ${pluralize(entries, 'message')} in ${logs}`,
    ...(resumed > 0 ? [`  ${resumed} of them were copied by an earlier run`] : []),
    ...(corrupt > 0 ? [`  ${corrupt} of them were corrupt; they keep their offsets, and dispatchers skip them`] : []),
    `  ${pluralize(checkpoints, 'checkpoint')} and ${pluralize(controlEntries, 'control record')}`,
    'Start the nodes with the same settings. No broker starts on the directory now; --undo reverses that.',
  ];
}
