import { fork, type ChildProcess } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { Logger } from '@nestjs/common';
import { BOUNDED, EVERYTHING, PART_NAMES, partRun, PARTS, type Part } from './parts.js';
import type { SweepReport } from './sweep.js';
import { WORKLOADS } from './workloads.js';

/*
 * `npm run crash` runs every workload, step, image and error, with one process per core.
 *
 *   --seed <n>         random seed (default 1)
 *   --workload <name>  run only this workload; repeatable
 *   --part <name>      run only crashes, errors or repair; repeatable
 *   --jobs <n>         number of processes
 *   --bail             stop at the first violation
 *   --bounded          run only the sample that the test suite uses
 *   --part-ms <n>      take the cases of each part in a random order, and stop it after this time
 *   --json <file>      write the result of each part
 *
 * The last line reports the number of distinct images recovered and checked. The exit code is 0 if everything ran
 * without a violation.
 */

/** The work assigned to a child process. */
interface Task extends Part {
  readonly seed: number;
  readonly isBailing: boolean;
  readonly isBounded: boolean;
  readonly limitMs: number | undefined;
}

/** The result of a part, as written by `--json`. */
export interface PartOutcome extends Part {
  /** Whether the part ran to completion. */
  readonly isComplete: boolean;
  readonly report: SweepReport;
}

/** A child's progress report. The last one also states whether the part completed. */
interface Progress {
  readonly report: SweepReport;
  readonly isComplete?: boolean;
}

/** The only argument of a child process. The child receives its tasks by IPC message. */
const PART_PROCESS = 'part-process';
const REPORT_INTERVAL_MS = 1_000;
const PRINT_INTERVAL_MS = 20_000;

async function runPart(task: Task): Promise<void> {
  Logger.overrideLogger(false);
  const { report, run } = partRun(task, task.isBounded ? BOUNDED : EVERYTHING, task.seed, task.isBailing, task.limitMs);
  const reporting = setInterval(() => process.send?.({ report } satisfies Progress), REPORT_INTERVAL_MS);
  const isComplete = await run();
  clearInterval(reporting);
  process.send?.({ report, isComplete } satisfies Progress);
}

async function runAll(): Promise<void> {
  const { values } = parseArgs({
    options: {
      seed: { type: 'string', default: '1' },
      workload: { type: 'string', multiple: true },
      part: { type: 'string', multiple: true },
      jobs: { type: 'string', default: String(availableParallelism()) },
      bail: { type: 'boolean', default: false },
      bounded: { type: 'boolean', default: false },
      'part-ms': { type: 'string' },
      json: { type: 'string' },
    },
  });
  const seed = Number(values.seed);
  const jobs = Number(values.jobs);
  const limitMs = values['part-ms'] === undefined ? undefined : Number(values['part-ms']);
  const unknown = [
    ...(values.workload ?? []).filter((name) => !WORKLOADS.some((workload) => workload.name === name)),
    ...(values.part ?? []).filter((name) => !PART_NAMES.some((part) => part === name)),
    ...(Number.isSafeInteger(seed) && jobs >= 1 ? [] : ['non-numeric or invalid --seed or --jobs']),
    ...(Number.isNaN(limitMs) ? ['non-numeric --part-ms'] : []),
  ];
  if (unknown.length > 0) {
    print(
      `unknown: ${unknown.join(', ')}`,
      `workloads: ${WORKLOADS.map(({ name }) => JSON.stringify(name)).join(', ')}`,
    );
    process.exitCode = 2;
    return;
  }
  const parts = PARTS.filter(
    ({ workload, part }) =>
      (values.workload ?? [workload]).includes(workload) && (values.part ?? [part]).includes(part),
  );
  const run = new Run(parts, jobs, { seed, isBailing: values.bail, isBounded: values.bounded, limitMs });
  process.once('SIGTERM', () => {
    run.stop();
    process.exit(143);
  });
  await run.runToCompletion();
  if (values.json !== undefined) writeFileSync(values.json, JSON.stringify(run.outcomes));
}

class Run {
  private readonly startedAtMs = performance.now();
  private readonly waiting: Part[];
  private readonly reports = new Map<Part, SweepReport>();
  private readonly completed = new Set<Part>();
  private readonly violations: string[] = [];
  private readonly children = new Set<ChildProcess>();
  private done = 0;
  private isStopping = false;

  constructor(
    private readonly parts: readonly Part[],
    private readonly jobs: number,
    private readonly options: Omit<Task, keyof Part>,
  ) {
    // Longest parts first, so no core idles at the end. With --bail, crashes run first. The first workload's errors
    // run with them, because they find most faults in the handling of errors.
    const weight = ({ workload, part }: Part): number => {
      if (part === 'repair') return 2;
      if (options.isBailing && workload === parts[0]?.workload) return 0;
      return workload.startsWith('sixty-four') || part === 'errors' ? 1 : 0;
    };
    this.waiting = [...parts].sort((a, b) => (options.isBailing ? weight(a) - weight(b) : weight(b) - weight(a)));
  }

  get outcomes(): PartOutcome[] {
    return this.parts.map((part) => ({ ...part, isComplete: this.completed.has(part), report: this.reportOf(part) }));
  }

  async runToCompletion(): Promise<void> {
    print(`${this.parts.length} parts in ${this.jobs} processes, seed ${this.options.seed}`);
    const printing = setInterval(() => this.printProgress(), PRINT_INTERVAL_MS);
    await Promise.all(Array.from({ length: this.jobs }, () => this.work()));
    clearInterval(printing);
    const { images, repeats, errors } = this.total;
    for (const violation of this.violations) print(violation);
    const isComplete = this.completed.size === this.parts.length;
    if (!isComplete) print('some parts did not complete');
    print(
      `${errors} errors; ${repeats} duplicate images skipped; seed ${this.options.seed}, ${this.seconds} s`,
      `crash: ${images} images, ${this.violations.length} violations`,
    );
    process.exitCode = this.violations.length > 0 || !isComplete || images === 0 ? 1 : 0;
  }

  /** One process runs many parts, because a short part would otherwise spend its time on loading and compiling. */
  private async work(): Promise<void> {
    let child: ChildProcess | undefined;
    for (let part = this.waiting.shift(); part !== undefined && !this.isStopping; part = this.waiting.shift()) {
      if (child?.connected !== true) child = this.newChild();
      const isComplete = await this.runIn(child, part);
      this.done += 1;
      if (isComplete) this.completed.add(part);
      const { images, violations } = this.reportOf(part);
      print(
        `${this.seconds} s: ${part.part} of ${part.workload}: ${images} images, ` +
          `${violations.length} violations${isComplete ? '' : ', incomplete'}`,
      );
      for (const violation of violations) this.violations.push(`${violation}\n  to reproduce: ${this.command(part)}`);
      if (violations.length > 0 && this.options.isBailing) this.stop();
    }
    if (child?.connected === true) child.disconnect();
  }

  private reportOf(part: Part): SweepReport {
    return this.reports.get(part) ?? { images: 0, repeats: 0, errors: 0, violations: [] };
  }

  stop(): void {
    this.isStopping = true;
    for (const child of this.children) child.kill();
  }

  private newChild(): ChildProcess {
    const child = fork(fileURLToPath(import.meta.url), [PART_PROCESS], { serialization: 'advanced' });
    this.children.add(child);
    return child.once('exit', () => this.children.delete(child));
  }

  private runIn(child: ChildProcess, part: Part): Promise<boolean> {
    return new Promise((resolve) => {
      const onClose = (): void => resolve(false);
      const onProgress = ({ report, isComplete }: Progress): void => {
        this.reports.set(part, report);
        if (isComplete === undefined) return;
        child.off('message', onProgress).off('close', onClose);
        resolve(isComplete);
      };
      child.on('message', onProgress).once('close', onClose);
      child.send({ ...part, ...this.options } satisfies Task);
    });
  }

  private printProgress(): void {
    const { images, errors } = this.total;
    print(`${this.seconds} s: ${this.done} of ${this.parts.length} parts, ${images} images, ${errors} errors`);
  }

  private get total(): { images: number; repeats: number; errors: number } {
    const sum = { images: 0, repeats: 0, errors: 0 };
    for (const { images, repeats, errors } of this.reports.values()) {
      sum.images += images;
      sum.repeats += repeats;
      sum.errors += errors;
    }
    return sum;
  }

  private get seconds(): number {
    return Math.round((performance.now() - this.startedAtMs) / 1_000);
  }

  private command({ workload, part }: Part): string {
    return (
      `npm run crash -- ${this.options.isBounded ? '--bounded ' : ''}--seed ${this.options.seed} --workload ` +
      `${JSON.stringify(workload)} --part ${part} --bail` +
      (this.options.limitMs === undefined ? '' : ' --part-ms Infinity')
    );
  }
}

function print(...lines: string[]): void {
  process.stdout.write(`${lines.join('\n')}\n`);
}

if (process.argv[2] === PART_PROCESS) {
  // The parent process has exited, or has no more tasks.
  process.once('disconnect', () => process.exit());
  process.on('message', (task: Task) => void runPart(task));
} else await runAll();
