// Compiles `jobTimeoutMs` functions, an own client's reply and an own decorator under `strict`, and prints each check's
// errors as JSON.
import { join } from 'node:path';
import ts from 'typescript';

/** One on each line, by the release that they stand for. They must compile on every later version. */
const FUNCTIONS = {
  f633f18a: `
    (job) => job.opts.timeout,
    (job) => job.opts.ownLimitMs ?? 1_000,
    (job) => (job.opts.priority > 5 ? 1_000 : undefined),
    (job) => job.opts.attempts * job.opts.backoff.delay,
    (job) => job.processedOn - job.timestamp,
    (job) => (job.progress > 50 ? 1_000 : 2_000),
    ({ opts: { timeout, delay } }) => timeout + delay,
    (job: { opts: { timeout?: number } }) => job.opts.timeout,
    (job: any) => job.id.length + job.limitMs,
  `,
  '9de22889': `
    (job) => job.opts.priority ?? job.data.ms,
    (job) => limitOf(job) + limitOfOptions(job.opts),
    (job) => job.name.split('.').findIndex((part) => part === 'export'),
    (job) => job.id?.split(':').findIndex((part) => part === 'export'),
    (job) => job.opts.jobId?.split(':').findIndex((part) => part === 'export'),
    (job) => (job.opts as { timeout?: number }).timeout,
    (job) => (job as OwnJob).limitMs,
    (job: Job<{ ms: number }, void, 'resize' | 'crop'>) => job.data.ms,
    (job: OwnJob) => job.limitMs,
    limitOf,
    shared.jobTimeoutMs,
    // @ts-expect-error a job has no such property
    (job) => job.misspelled,
    // @ts-expect-error a timeout is a number
    (job) => job.name,
    // @ts-expect-error a count has no length
    (job) => job.attemptsMade.length,
  `,
};

/** An application's decorator that has its own names for retries. It stands for 0.7.0. */
const decoratorOf = (root) => `
  import * as events from '${root}/application/durable/events/event.decorators.js';

  interface Retries { backoff: 'fixed' | 'exponential'; maxAttempts: string }
  interface OwnOptions extends events.DurableOnEventOptions, Retries { from?: Date }
  interface OwnClassOptions extends events.DurableEventsHandlerOptions<Date>, Retries {}
  export const Retried = ({ backoff, maxAttempts, from, ...rest }: OwnOptions) => events.DurableOnEvent('paid', rest);
  export const RetriedClass = ({ backoff, maxAttempts, ...rest }: OwnClassOptions) =>
    events.DurableEventsHandler(Date, rest);
`;

const sourceOf = (root, functions) => `
  import type { Job, JobsOptions, WorkerOptions } from 'bullmq';
  import type { WorkerSupervision } from '${root}/jobs/bullmq/added-options.js';
  import type { ConsumerReply } from '${root}/foundation/core/consumer-client.port.js';

  declare class OwnJob extends Job { limitMs: number }
  declare function limitOf(job: Job): number;
  declare function limitOfOptions(options: JobsOptions): number;
  declare function use(options: Partial<WorkerOptions>): void;
  declare const shared: WorkerSupervision<Job>;

  const ownReply = { kind: 'failure' as const, reason: 'down', cause: new Error('refused') };
  export const reply: ConsumerReply = ownReply;

  ${functions.replace(/^ +([^/ ].*),$/gm, 'use({ jobTimeoutMs: $1 });')}
  export const call = ({ jobTimeoutMs }: WorkerOptions, job: Job) =>
    typeof jobTimeoutMs === 'function' ? jobTimeoutMs(job) : jobTimeoutMs;
`;

/** It is only in memory, and finds the project's packages from here. */
const FILE = join(import.meta.dirname, 'job-timeouts.ts');
const OPTIONS = { strict: true, module: ts.ModuleKind.NodeNext, target: ts.ScriptTarget.ES2022, types: [] };
const host = ts.createCompilerHost(OPTIONS);
const parsed = new Map();

function errorsOf({ root, releases }) {
  const functions = releases.map((commit) => FUNCTIONS[commit]).join('');
  const text = sourceOf(root, functions) + (releases.includes('9de22889') ? decoratorOf(root) : '');
  const file = ts.createSourceFile(FILE, text, {
    languageVersion: OPTIONS.target,
    impliedNodeFormat: ts.ModuleKind.ESNext,
  });
  parsed.set(FILE, file);
  const getSourceFile = (name, ...rest) => {
    if (!parsed.has(name)) parsed.set(name, host.getSourceFile(name, ...rest));
    return parsed.get(name);
  };
  const program = ts.createProgram([FILE], OPTIONS, { ...host, getSourceFile });
  return [...program.getSyntacticDiagnostics(file), ...program.getSemanticDiagnostics(file)].map((error) => {
    const { line } = file.getLineAndCharacterOfPosition(error.start);
    return `${text.split('\n')[line].trim()} ${ts.flattenDiagnosticMessageText(error.messageText, ' ')}`;
  });
}

console.log(JSON.stringify(JSON.parse(process.argv[2]).map(errorsOf)));
