import { execFile } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, it } from '@jest/globals';
import { slashed } from '../support/posix.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { GATE_LANES, LANES, SLOW_SPECS } from './lanes.mjs';
import { countsOf, evidenceOutcome, failuresOf, NOT_RUN, summaryOf } from './results.mjs';
import { changedPaths, lanesFor, runsSpec, select } from './selection.mjs';

const ROOT = join(import.meta.dirname, '../..');
const NAMES = Object.keys(LANES);
/** Generated folders, and the sample applications, whose tests the package lane runs after it has installed them. */
const WITHOUT_SPECS = /^(\..*|node_modules|dist|reports|nest-new)$/;

async function specsBelow(directory: string): Promise<string[]> {
  const specs: string[] = [];
  for (const entry of await readdir(directory, { withFileTypes: true })) {
    const path = join(directory, entry.name);
    if (entry.isDirectory() && !WITHOUT_SPECS.test(entry.name)) specs.push(...(await specsBelow(path)));
    else if (/\.(spec|test)\.[cm]?[jt]s$/.test(entry.name)) specs.push(path);
  }
  return specs;
}

/** Asks Jest itself, so that the check cannot disagree with a real run. One process, because Jest starts slowly. */
async function specsByLane(): Promise<string[][]> {
  const program = `const { runCLI } = require('jest');
    (async () => {
      for (const name of process.argv.slice(1))
        await runCLI({ listTests: true, json: true, selectProjects: [name] }, [process.cwd()]);
    })();`;
  const { stdout } = await promisify(execFile)(process.execPath, ['-e', program, ...NAMES], { cwd: ROOT });
  return stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as string[]);
}

/** The files that the given ones import, directly or through other test code. */
function importsOf(files: readonly string[]): string[] {
  const found = new Set(files);
  for (const file of found) {
    if (!file.startsWith('test/') || !existsSync(join(ROOT, file))) continue;
    for (const [, path = ''] of readFileSync(join(ROOT, file), 'utf8').matchAll(/ from '(\.[^']*)';/g))
      found.add(slashed(join(dirname(file), path)).replace(/\.js$/, '.ts'));
  }
  return [...found].filter((file) => !file.endsWith('.spec.ts'));
}

describe('the test lanes', () => {
  it('run every spec of the repository exactly once', async () => {
    const byLane = await specsByLane();
    const listed = byLane.flat();
    const specs = await specsBelow(ROOT);
    expect(specs).toContain(import.meta.filename);
    const misplaced = specs
      .map((spec) => ({ spec: slashed(relative(ROOT, spec)), lanes: listed.filter((path) => path === spec).length }))
      .filter(({ lanes }) => lanes !== 1);
    expect(misplaced).toEqual([]);
    expect(SLOW_SPECS.filter((spec) => !specs.includes(join(ROOT, spec)))).toEqual([]);
    // The selection matches paths itself, and must agree with Jest.
    for (const [index, lane] of Object.values(LANES).entries()) {
      const own = specs.filter((spec) => runsSpec({ ...lane, engine: undefined }, slashed(relative(ROOT, spec))));
      expect(own.toSorted()).toEqual(byLane[index]?.toSorted());
    }
  });

  it('each have an npm script', async () => {
    const { scripts } = JSON.parse(await readFile(join(ROOT, 'package.json'), 'utf8'));
    for (const name of [...NAMES, 'gate', 'changed', 'all'])
      expect(scripts[name === 'quick' ? 'test' : `test:${name}`]).toBe(`node test/lanes/run.mjs ${name}`);
  });
});

describe('the gate', () => {
  it('has the whole quick lane', () => {
    expect(select(['gate'], ROOT).runs[0]).toEqual({ name: 'quick', jestArguments: [] });
  });

  it('leaves out only the platforms lane', () => {
    expect(select(['gate'], ROOT).runs.map(({ name }) => name)).toEqual(NAMES.filter((name) => name !== 'platforms'));
  });

  it.each(GATE_LANES.filter((name) => name !== 'quick'))('has specs of the %s lane, which all exist', (name) => {
    const { gate } = LANES[name];
    expect(gate).not.toHaveLength(0);
    expect(gate.filter((spec) => !existsSync(join(ROOT, spec)) || !runsSpec(LANES[name], spec))).toEqual([]);
    expect(select(['gate', name, '-i'], ROOT).runs).toEqual([
      { name, jestArguments: ['--runTestsByPath', ...gate, '-i'] },
    ]);
  });

  it('is not the full tier, and neither is a filtered run', () => {
    const commands = [['all'], [NAMES.join()], ['gate'], ['all', 'outbox'], ['quick,kafka']];
    expect(commands.map((words) => select(words, ROOT).isEveryTest)).toEqual([true, true, false, false, false]);
  });

  it.each([
    [['gate', 'kafak'], 'unknown lane "kafak"'],
    [['gate', 'platforms'], 'the platforms lane is outside the gate'],
    [['changed'], 'name the commit to compare with'],
    [['changed', 'no-such-branch'], 'cannot compare with "no-such-branch"'],
  ])('rejects the command line %j', (words, message) => {
    expect(() => select(words, ROOT)).toThrow(message);
  });
});

describe('the lanes for a change', () => {
  const newDirectory = temporaryDirectories();

  it.each([
    [[], ['quick']],
    [['docs/internals/delays.md'], ['quick']],
    [['src/console/main.tsx'], ['quick', 'console', 'package']],
    [
      ['src/console/main.tsx', 'src/engines/postgres/lease.ts'],
      ['quick', 'console', 'postgres', 'package'],
    ],
    [['src/core/topic.spec.ts'], ['quick']],
    [['test/e2e/delivery.spec.ts'], ['quick', 'e2e', 'postgres', 'kafka']],
    [['src/core/topic.ts'], NAMES],
    [['src/a-new-folder/index.ts'], NAMES],
    [['package.json'], NAMES],
  ])('to %j are %j', (paths, lanes) => {
    expect(lanesFor(paths)).toEqual(lanes);
  });

  it.each(NAMES)('include the %s lane if its specs import a changed file', async (name) => {
    const specs = (await specsBelow(ROOT)).map((spec) => slashed(relative(ROOT, spec)));
    const imported = importsOf(specs.filter((spec) => runsSpec(LANES[name], spec)));
    expect(imported).not.toHaveLength(0);
    expect(imported.filter((file) => !lanesFor([file]).includes(name))).toEqual([]);
    expect(LANES[name].covers.filter((path) => !existsSync(join(ROOT, path)))).toEqual([]);
  });

  it('count committed, moved, edited and new files, but not later commits of the base', async () => {
    const root = await newDirectory();
    const identity = ['-c', 'user.name=test', '-c', 'user.email=test@example.com', '-c', 'commit.gpgsign=false'];
    const git = (...words: string[]) => promisify(execFile)('git', [...identity, ...words], { cwd: root });
    const commit = async (...files: string[]) => {
      for (const file of files) await writeFile(join(root, file), file);
      await git('add', '.');
      await git('commit', '-m', 'files');
    };
    await git('init', '-b', 'base');
    await commit('moved', 'edited', 'untouched');
    await git('branch', 'work');
    await commit('later');
    await git('checkout', 'work');
    await mkdir(join(root, 'folder'));
    await git('mv', 'moved', 'folder');
    await commit('committed');
    await writeFile(join(root, 'edited'), 'other');
    await writeFile(join(root, 'new é'), '');
    expect(changedPaths('base', root)).toEqual(['committed', 'edited', 'folder/moved', 'moved', 'new é']);
  });
});

describe('the summary of a run', () => {
  const results = {
    numPassedTests: 5,
    numFailedTests: 0,
    numRuntimeErrorTestSuites: 0,
    numPendingTests: 1,
    numTodoTests: 0,
  };

  it('counts a spec that did not load, and a failed run without a failed test', () => {
    expect(countsOf(results, 0)).toEqual({ passed: 5, failed: 0, skipped: 1 });
    expect(countsOf({ ...results, numFailedTests: 2, numRuntimeErrorTestSuites: 1 }, 1).failed).toBe(3);
    expect(countsOf(results, 1).failed).toBe(1);
  });

  it('names each failed test with its reason, and a spec that did not load', () => {
    const stack = '\n    at until (test/until.ts:1:1)\n    at test (test/a.spec.ts:7:1)';
    const assertionResults = [
      { status: 'passed', fullName: 'a log opens', failureMessages: [] },
      { status: 'failed', fullName: 'a log closes', failureMessages: [`\u001b[31mReceived: 6\u001b[39m\n${stack}`] },
    ];
    const testResults = [
      { name: '/repo/test/a.spec.ts', status: 'failed', message: '', assertionResults },
      { name: '/repo/test/b.spec.ts', status: 'failed', message: 'Cannot find module', assertionResults: [] },
      { name: '/repo/test/c.spec.ts', status: 'passed', message: '', assertionResults: [] },
    ];
    const failures = failuresOf({ testResults }, '/repo');
    expect(
      summaryOf([{ name: 'quick', seconds: 3, ...NOT_RUN, failures }])
        .split('\n')
        .slice(0, -2),
    ).toEqual([
      'failed: quick test/a.spec.ts: a log closes',
      'failed:   Received: 6',
      'failed:       at test (test/a.spec.ts:7:1)',
      'failed: quick test/b.spec.ts',
      'failed:   Cannot find module',
    ]);
  });

  it('fails with the tagged tests that did not pass', () => {
    expect(evidenceOutcome([])).toMatchObject({ passed: 1, failed: 0 });
    const lines = summaryOf([evidenceOutcome(['K1 was skipped'])]).split('\n');
    expect(lines).toContain('failed:   K1 was skipped');
    expect(lines.at(-1)).toBe('0 passed, 1 failed, 0 skipped');
  });

  it('names what a lane is missing, and ends with the total', () => {
    const summary = summaryOf([
      { name: 'quick', seconds: 3, ...countsOf(results, 0) },
      { name: 'kafka', seconds: 0, ...NOT_RUN, problem: 'install Java' },
    ]);
    expect(summary.split('\n').slice(1)).toEqual([
      expect.stringMatching(/^kafka .* did not run: install Java$/),
      '5 passed, 1 failed, 1 skipped',
    ]);
  });
});
