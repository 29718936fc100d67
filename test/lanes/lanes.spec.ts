import { execFile } from 'node:child_process';
import { readdir, readFile } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, it } from '@jest/globals';
import { LANES, SLOW_SPECS } from './lanes.mjs';
import { countsOf, failuresOf, NOT_RUN, summaryOf } from './results.mjs';

const ROOT = join(import.meta.dirname, '../..');
const GENERATED = /^(\..*|node_modules|dist|reports)$/;

async function specsBelow(directory: string): Promise<string[]> {
  const specs: string[] = [];
  for (const entry of await readdir(directory, { withFileTypes: true })) {
    const path = join(directory, entry.name);
    if (entry.isDirectory() && !GENERATED.test(entry.name)) specs.push(...(await specsBelow(path)));
    else if (/\.(spec|test)\.[cm]?[jt]s$/.test(entry.name)) specs.push(path);
  }
  return specs;
}

/** Asks Jest itself, so that the check cannot disagree with a real run. */
async function specsOfLane(name: string): Promise<string[]> {
  const jest = ['node_modules/jest/bin/jest.js', '--listTests', `--selectProjects=${name}`];
  const { stdout } = await promisify(execFile)(process.execPath, jest, { cwd: ROOT });
  return stdout.split('\n');
}

describe('the test lanes', () => {
  it('run every spec of the repository exactly once', async () => {
    const listed = (await Promise.all(Object.keys(LANES).map(specsOfLane))).flat();
    const specs = await specsBelow(ROOT);
    expect(specs).toContain(import.meta.filename);
    const misplaced = specs
      .map((spec) => ({ spec: relative(ROOT, spec), lanes: listed.filter((path) => path === spec).length }))
      .filter(({ lanes }) => lanes !== 1);
    expect(misplaced).toEqual([]);
    expect(SLOW_SPECS.filter((spec) => !specs.includes(join(ROOT, spec)))).toEqual([]);
  });

  it('each have an npm script', async () => {
    const { scripts } = JSON.parse(await readFile(join(ROOT, 'package.json'), 'utf8'));
    for (const name of [...Object.keys(LANES), 'all'])
      expect(scripts[name === 'quick' ? 'test' : `test:${name}`]).toBe(`node test/lanes/run.mjs ${name}`);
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
