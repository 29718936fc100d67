import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, it } from '@jest/globals';
import { readDurations, withResults } from './durations.mjs';
import { LANES, variablesFor } from './lanes.mjs';
import { CHEAP_CPU_SECONDS, OUTSIDE_GATE } from './outside-gate.mjs';
import { evidenceOutcome, jestOutcomes, laneOutcome, NOT_RUN, summaryOf } from './results.mjs';
import { isInPart, runsSpec, select, specsIn } from './selection.mjs';

const ROOT = join(import.meta.dirname, '../..');
const NAMES = Object.keys(LANES);
const SPECS: string[] = specsIn(ROOT);
const SENTENCE = /^(\S+ ){3,}\S+\.$/;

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

describe('the test lanes', () => {
  it('run every spec of the repository exactly once', async () => {
    const byLane = await specsByLane();
    const listed = byLane.flat();
    expect(SPECS).toContain('test/lanes/lanes.spec.ts');
    const countOf = (spec: string) => listed.filter((path) => path === join(ROOT, spec)).length;
    expect(SPECS.map((spec) => ({ spec, lanes: countOf(spec) })).filter(({ lanes }) => lanes !== 1)).toEqual([]);
    // The selection matches paths itself, and must agree with Jest.
    for (const [index, lane] of Object.values(LANES).entries()) {
      const own = SPECS.filter((spec) => runsSpec({ ...lane, engine: undefined }, spec));
      expect(own.map((spec) => join(ROOT, spec)).toSorted()).toEqual(byLane[index]?.toSorted());
    }
  });

  it('pass extra certificates only to the specs that use the registry', () => {
    const variables = { PATH: 'bin', NODE_EXTRA_CA_CERTS: 'proxy.pem' };
    expect(variablesFor('test/package/nest-majors.spec.ts', variables)).toEqual(variables);
    expect(variablesFor('test/e2e/process.spec.ts', variables)).toEqual({ PATH: 'bin' });
  });

  it('each have an npm script', async () => {
    const { scripts } = JSON.parse(await readFile(join(ROOT, 'package.json'), 'utf8'));
    for (const name of [...NAMES, 'gate', 'rest', 'all'])
      expect(scripts[name === 'quick' ? 'test' : `test:${name}`]).toBe(`node test/lanes/run.mjs ${name}`);
  });
});

describe('the gate', () => {
  it('has the whole quick lane, and a part of each other lane but platforms', () => {
    expect(OUTSIDE_GATE).not.toHaveProperty('quick');
    expect(select(['gate'], ROOT).lanes).toEqual(NAMES.filter((name) => name !== 'platforms'));
  });

  it.each(NAMES)('has a new spec of the %s lane', (name) => {
    const folders = new Set(SPECS.filter((spec) => runsSpec(LANES[name], spec)).map((spec) => dirname(spec)));
    expect([...folders].filter((folder) => !isInPart('gate', name, `${folder}/a-new.spec.ts`))).toEqual([]);
  });

  it.each(Object.entries(OUTSIDE_GATE))(
    'leaves out only existing specs of the %s lane, with a reason',
    (name, groups) => {
      const named: string[] = groups.flatMap(({ specs }) => specs);
      expect(named.filter((spec) => !SPECS.includes(spec) || !runsSpec(LANES[name], spec))).toEqual([]);
      expect(named.filter((spec, index) => named.indexOf(spec) !== index)).toEqual([]);
      expect(groups.filter(({ reason = '', specs }) => !SENTENCE.test(reason) || specs.length === 0)).toEqual([]);
      expect(SPECS.filter((spec) => !isInPart('gate', name, spec)).toSorted()).toEqual(named.toSorted());
      expect(SPECS.filter((spec) => isInPart('rest', name, spec)).toSorted()).toEqual(named.toSorted());
    },
  );

  it.each(Object.entries(OUTSIDE_GATE))('has every cheap spec of the %s lane, by its recorded cost', (name, groups) => {
    const durations = readDurations()[name];
    const cpuSecondsOf = (spec: string) => durations[spec]?.[1];
    expect(groups.flatMap(({ specs }) => specs).filter((spec) => !Number.isFinite(cpuSecondsOf(spec)))).toEqual([]);
    const runnable = groups.flatMap(({ specs, needsOtherPrograms }) => (needsOtherPrograms ? [] : specs));
    expect(runnable.filter((spec) => cpuSecondsOf(spec) <= CHEAP_CPU_SECONDS)).toEqual([]);
  });

  it.each(['examples/demo', 'package/tutorial', 'package/broker-tutorial', 'package/nest-add'])(
    'has %s, which a new user tries first',
    (name) => {
      expect(SPECS.filter((spec) => isInPart('gate', 'package', spec))).toContain(`test/${name}.spec.ts`);
    },
  );

  it.each(['gate', 'rest'])('selects the part "%s" of some lanes', (part) => {
    const selection = select([part, 'kafka,postgres', '-i'], ROOT);
    expect(selection).toEqual({ lanes: ['kafka', 'postgres'], part, jestArguments: ['-i'], isEveryTest: false });
  });

  it('is not the full tier, and neither is a filtered run', () => {
    const commands = [['all'], [NAMES.join()], ['gate'], ['all', 'outbox'], ['quick,kafka']];
    expect(commands.map((words) => select(words, ROOT).isEveryTest)).toEqual([true, true, false, false, false]);
  });

  it('keeps earlier results only in the full tier and its shards', () => {
    const commands = [['all'], ['all', '--shard=1/4'], ['all', '-t', 'a test'], ['quick'], ['gate']];
    expect(commands.filter((words) => select(words, ROOT).canContinue)).toEqual(commands.slice(0, 2));
  });

  it.each([
    [['gate', 'kafak'], 'unknown lane "kafak"'],
    [['gate', 'platforms'], 'the whole platforms lane is outside the gate'],
    [['rest', 'quick'], 'the whole quick lane is inside the gate'],
  ])('rejects the command line %j', (words, message) => {
    expect(() => select(words, ROOT)).toThrow(message);
  });
});

describe('the recorded durations', () => {
  it('name only existing specs', () => {
    expect(
      Object.values(readDurations())
        .flatMap(Object.keys)
        .filter((spec) => !SPECS.includes(spec)),
    ).toEqual([]);
  });

  it('take the longest passing run of a spec, and drop one that has become short', () => {
    const results = [
      { spec: 'repeated', status: 'passed', seconds: 30.4, cpuSeconds: 7.6 },
      { spec: 'repeated', status: 'passed', seconds: 12, cpuSeconds: 3 },
      { spec: 'failed', status: 'failed', seconds: 180 },
      { spec: 'faster', status: 'passed', seconds: 2 },
    ];
    const before = { repeated: [90, 1], failed: [20, 2], faster: [40, 3], other: [50, 4] };
    expect(withResults('e2e', before, results)).toEqual({ repeated: [30, 8], failed: [20, 2], other: [50, 4] });
  });
});

describe('the summary of a run', () => {
  const specWith = (status: string, ...tests: string[]) => ({
    spec: 'test/a.spec.ts',
    status,
    seconds: 1.5,
    message: '',
    assertionResults: tests.map((each) => ({ status: each, fullName: 'a test', failureMessages: [] })),
  });
  const passing = laneOutcome('quick', [specWith('passed', 'passed', 'pending'), specWith('passed', 'passed', 'todo')]);
  const failing = laneOutcome('e2e', [specWith('failed', 'failed', 'failed', 'passed'), specWith('failed')]);

  it('counts each test, and a spec that did not load', () => {
    expect(passing).toMatchObject({ seconds: 3, passed: 2, failed: 0, skipped: 2 });
    expect(failing).toMatchObject({ passed: 1, failed: 3, skipped: 0 });
  });

  it.each([
    [0, { exitCode: 0, hasFinished: true }, passing],
    [0, { exitCode: 1, hasFinished: true }, failing],
    [1, { exitCode: 1, hasFinished: true }, passing],
    [1, { exitCode: 0, hasFinished: false }, passing],
    [1, { exitCode: null, signal: 'SIGKILL', hasFinished: false }, failing],
  ])('adds %i failures for a Jest that ends with %j', (count, ending, lane) => {
    expect(jestOutcomes(ending, [lane])).toMatchObject(Array.from({ length: count }, () => ({ failed: 1 })));
  });

  it('names each failed test with its reason, and a spec that did not load', () => {
    const stack = '\n    at until (test/until.ts:1:1)\n    at test (test/a.spec.ts:7:1)';
    const assertionResults = [
      { status: 'passed', fullName: 'a log opens', failureMessages: [] },
      { status: 'failed', fullName: 'a log closes', failureMessages: [`\u001b[31mReceived: 6\u001b[39m\n${stack}`] },
    ];
    const testResults = [
      { spec: 'test/a.spec.ts', status: 'failed', message: '', assertionResults },
      { spec: 'test/b.spec.ts', status: 'failed', message: 'Cannot find module', assertionResults: [] },
      { spec: 'test/c.spec.ts', status: 'passed', message: '', assertionResults: [] },
    ];
    const { failures } = laneOutcome('quick', testResults);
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
    const summary = summaryOf([passing, { name: 'kafka', seconds: 0, ...NOT_RUN, problem: 'install Java' }]);
    expect(summary.split('\n').slice(1)).toEqual([
      expect.stringMatching(/^kafka .* did not run: install Java$/),
      '2 passed, 1 failed, 2 skipped',
    ]);
  });
});
