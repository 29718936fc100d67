import { spawn, type ChildProcess } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import ts from 'typescript';
import { mutatedFiles, type Mutant } from './mutant.js';
import type { Report } from './reporter.js';

/** This file runs from test/mutants/dist. */
export const ROOT_DIR = dirname(dirname(dirname(import.meta.dirname)));

const COPIED = /^(src|test|config|docs|package\.json|jest\.config\.mjs|tsconfig.*\.json)$/;
const SWEEP_BUILD = 'test/crash/dist';
const SWEEP_MAIN = `${SWEEP_BUILD}/test/crash/main.js`;
const SWEEP_RESULT = 'sweep.json';
/** Many mutants are caught by a wait that never ends, and each would cost the usual limit. */
const WAIT_LIMIT_MS = 45_000;
/** A single file has no package.json that could make it an ES module. */
const COMPILER_OPTIONS = {
  ...JSON.parse(readFileSync(join(ROOT_DIR, 'tsconfig.json'), 'utf8')).compilerOptions,
  module: 'esnext',
};

/** The result of a test run. */
export type Outcome =
  /** Every test passed. */
  | { readonly kind: 'green' }
  /** A guarantee was violated. */
  | { readonly kind: 'violation'; readonly what: string }
  /** The run timed out. */
  | { readonly kind: 'hung'; readonly what: string }
  /** A failure unrelated to any guarantee, such as code that does not load or an unexpected error. */
  | { readonly kind: 'broken'; readonly what: string };

/** A copy of the repository in which mutants are applied and tested. */
export class Workspace {
  private child: ChildProcess | undefined;

  constructor(private readonly dir: string) {
    mkdirSync(dir);
    for (const name of readdirSync(ROOT_DIR).filter((found) => COPIED.test(found))) {
      cpSync(join(ROOT_DIR, name), join(dir, name), { recursive: true, filter: (path) => !path.endsWith('/dist') });
    }
    cpSync(join(ROOT_DIR, SWEEP_BUILD), join(dir, SWEEP_BUILD), { recursive: true });
    // The child processes of some specs load the build, which has no mutant. Others take a release from git.
    for (const name of ['node_modules', 'dist', '.git']) symlinkSync(join(ROOT_DIR, name), join(dir, name));
  }

  /** @throws {Error} if the mutant does not apply to the code */
  assertApplies(mutant: Mutant): void {
    mutatedFiles(mutant, this.dir);
  }

  /** Runs the work with the mutant applied. */
  async with<T>(mutant: Mutant, work: () => Promise<T>): Promise<T> {
    const sources = mutatedFiles(mutant, this.dir);
    const mutated = new Map([...sources, ...this.compiledForSweep(sources)]);
    const originals = [...mutated.keys()].map((file) => [file, readFileSync(join(this.dir, file))] as const);
    for (const [file, text] of mutated) writeFileSync(join(this.dir, file), text);
    try {
      return await work();
    } finally {
      for (const [file, bytes] of originals) writeFileSync(join(this.dir, file), bytes);
    }
  }

  /**
   * Runs the crash sweep until its first violation.
   * @param workload run only this workload
   */
  async sweep(limitMs: number, workload?: string): Promise<Outcome> {
    rmSync(join(this.dir, SWEEP_RESULT), { force: true });
    const args = [
      '--bounded',
      '--bail',
      '--jobs',
      '1',
      '--json',
      SWEEP_RESULT,
      ...(workload === undefined ? [] : ['--workload', workload]),
    ];
    const ended = await this.run(limitMs, [SWEEP_MAIN, ...args]);
    return ended === 'ended' ? this.sweepOutcome() : ended;
  }

  /** Runs a spec until its first failure. */
  async spec(limitMs: number, path: string): Promise<Outcome> {
    const args = [
      '--experimental-vm-modules',
      join(ROOT_DIR, 'node_modules', 'jest', 'bin', 'jest.js'),
      '--runInBand',
      `--reporters=${join(import.meta.dirname, 'reporter.js')}`,
      `--cacheDirectory=${join(dirname(this.dir), 'cache')}`,
      '--runTestsByPath',
      path,
    ];
    const ended = await this.run(limitMs, args, outcomeOf);
    return ended === 'ended' ? { kind: 'broken', what: 'jest exited without reporting a result' } : ended;
  }

  stop(): void {
    if (this.child?.pid === undefined || this.child.exitCode !== null || this.child.signalCode !== null) return;
    // Kills the whole process group, because a child stuck in a busy loop would not notice a disconnect.
    process.kill(-this.child.pid, 'SIGKILL');
  }

  /** The sweep's JavaScript for these sources. Compiling its whole project takes longer than most mutants run. */
  private *compiledForSweep(sources: ReadonlyMap<string, string>): Iterable<[file: string, text: string]> {
    for (const [fileName, text] of sources) {
      const file = join(SWEEP_BUILD, fileName.replace(/\.ts$/, '.js'));
      if (existsSync(join(this.dir, file)))
        yield [file, ts.transpileModule(text, { fileName, compilerOptions: COMPILER_OPTIONS }).outputText];
    }
  }

  /** Resolves with 'ended' if the process exits by itself, or with the outcome that stopped it. */
  private run(
    limitMs: number,
    args: readonly string[],
    toOutcome?: (report: Report) => Outcome,
  ): Promise<Outcome | 'ended'> {
    const child = spawn(process.execPath, args, {
      cwd: this.dir,
      env: { MMMQ_TEST_WAIT_MS: String(WAIT_LIMIT_MS), ...process.env },
      detached: true,
      stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
    });
    this.child = child;
    return new Promise((resolve) => {
      let output = '';
      let outcome: Outcome | undefined;
      const end = (how: Outcome): void => {
        outcome ??= how;
        this.stop();
      };
      const limit = setTimeout(() => end({ kind: 'hung', what: `timed out after ${limitMs / 1000} s` }), limitMs);
      for (const stream of [child.stdout, child.stderr])
        stream?.setEncoding('utf8').on('data', (text: string) => (output += text));
      if (toOutcome !== undefined) child.on('message', (report: Report) => end(toOutcome(report)));
      child.on('error', (error) => end({ kind: 'broken', what: error.message }));
      child.on('close', (code) => {
        clearTimeout(limit);
        // The sweep exits with 1 on a violation, which its result file reports.
        const isBad = code !== 0 && !existsSync(join(this.dir, SWEEP_RESULT));
        resolve(outcome ?? (isBad ? { kind: 'broken', what: `exited with ${code}: ${output}` } : 'ended'));
      });
    });
  }

  private sweepOutcome(): Outcome {
    const parts = JSON.parse(readFileSync(join(this.dir, SWEEP_RESULT), 'utf8')) as readonly SweptPart[];
    const violation = parts.flatMap(({ report }) => report.violations)[0];
    // The sweep lists unexpected errors among the violations, with their stack traces.
    if (violation !== undefined) return { kind: isStack(violation) ? 'broken' : 'violation', what: violation };
    const unfinished = parts.find(({ isComplete, report }) => !isComplete || report.images === 0);
    if (unfinished === undefined) return { kind: 'green' };
    return { kind: 'broken', what: `${unfinished.part} of ${unfinished.workload} did not complete` };
  }
}

/** The fields of the sweep's result that are used here. */
interface SweptPart {
  readonly workload: string;
  readonly part: string;
  readonly isComplete: boolean;
  readonly report: { readonly images: number; readonly violations: readonly string[] };
}

function outcomeOf(report: Report): Outcome {
  switch (report.kind) {
    case 'broken':
      return { kind: 'broken', what: report.message };
    case 'finished':
      return report.passed > 0 ? { kind: 'green' } : { kind: 'broken', what: 'no test was run' };
    case 'failed':
      return { kind: report.isDetection ? 'violation' : 'broken', what: `${report.test}: ${report.message}` };
  }
}

function isStack(text: string): boolean {
  return /\n\s+at /.test(text);
}
