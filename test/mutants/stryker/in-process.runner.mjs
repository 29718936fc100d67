import { readdir } from 'node:fs/promises';
import { registerHooks } from 'node:module';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { INSTRUMENTER_CONSTANTS } from '@stryker-mutator/api/core';
import { declareClassPlugin, PluginKind } from '@stryker-mutator/api/plugin';
import { DryRunStatus, MutantRunStatus, TestStatus } from '@stryker-mutator/api/test-runner';
import { addEventHandler, getState, run } from 'jest-circus';
import { EXCLUDED_FOLDER, FOLDERS } from './folders.mjs';

/** Another spec removes this limit for the whole process, so the test would seem to kill every mutant. */
const NEEDS_OWN_PROCESS = "limits the requests that a real file's syncs put in the pool";

/**
 * Runs the specs for Stryker in a process that loads them once, using Jest's own test functions and matchers. Stryker's
 * Jest runner reloads every module for every mutant, which takes seconds while the tests take milliseconds. All mutants
 * are compiled in behind switches, so no reload is needed. Stryker starts a new process for a mutant that affects
 * module loading.
 */
class InProcessRunner {
  #loading;
  /** Tests by their Stryker name. */
  #tests = new Map();
  #names = new Map();
  #isWanted = () => true;

  capabilities() {
    return { reloadEnvironment: false };
  }

  async dryRun() {
    const switches = mutantSwitches();
    await this.#load();
    const tests = await this.#run(() => true);
    return { status: DryRunStatus.Complete, tests, mutantCoverage: switches.mutantCoverage };
  }

  async mutantRun({ activeMutant, mutantActivation, testFilter, hitLimit }) {
    const switches = mutantSwitches();
    if (mutantActivation === 'static') switches.activeMutant = activeMutant.id;
    await this.#load();
    Object.assign(switches, {
      activeMutant: activeMutant.id,
      hitCount: hitLimit === undefined ? undefined : 0,
      hitLimit,
    });
    const wanted = new Set(testFilter ?? this.#tests.keys());
    const results = await this.#run((name) => wanted.has(name) && !this.#hasFailed());
    if (switches.hitCount > hitLimit)
      return { status: MutantRunStatus.Timeout, reason: `the mutant was hit more than ${hitLimit} times` };
    const failed = results.find(({ status }) => status === TestStatus.Failed);
    if (failed === undefined) return { status: MutantRunStatus.Survived, nrOfTests: results.length };
    return {
      status: MutantRunStatus.Killed,
      nrOfTests: results.length,
      killedBy: [failed.id],
      failureMessage: failed.failureMessage,
    };
  }

  #load() {
    return (this.#loading ??= this.#loadSpecs());
  }

  async #loadSpecs() {
    // Errors that a mutant causes after its test has ended must not be blamed on the next mutant.
    for (const event of ['uncaughtException', 'unhandledRejection']) process.on(event, () => undefined);
    registerHooks(await import('./typescript.loader.mjs'));
    // Listed only now, because the working directory has changed to Stryker's sandbox.
    const files = [];
    for (const folder of FOLDERS)
      for (const name of await readdir(folder, { recursive: true })) files.push(join(folder, name));
    for (const file of files.toSorted()) {
      if (!file.endsWith('.spec.ts') || file.startsWith(EXCLUDED_FOLDER)) continue;
      await import(pathToFileURL(resolve(file)).href);
      for (const test of testsIn(getState().rootDescribeBlock)) {
        if (this.#names.has(test) || test.name === NEEDS_OWN_PROCESS) continue;
        const name = `${file}: ${titleOf(test)}`;
        this.#names.set(test, name);
        this.#tests.set(name, test);
      }
    }
    addEventHandler(({ name, test }) => {
      if (name !== 'test_start') return;
      mutantSwitches().currentTestId = this.#names.get(test);
      getState().testNamePattern = this.#isWanted(this.#names.get(test)) ? undefined : /(?!)/;
    });
  }

  async #run(isWanted) {
    this.#isWanted = isWanted;
    for (const test of this.#tests.values()) Object.assign(test, { errors: [], status: null });
    await run();
    return [...this.#tests].filter(([, { status }]) => status === 'done').map(([name, test]) => resultOf(name, test));
  }

  #hasFailed() {
    return [...this.#tests.values()].some(({ errors }) => errors.length > 0);
  }
}

/** Returns the state that instrumented code reads: the active mutant and the counters. */
function mutantSwitches() {
  return (globalThis[INSTRUMENTER_CONSTANTS.NAMESPACE] ??= {});
}

function* testsIn(block) {
  for (const child of block.children) {
    if (child.type === 'test') yield child;
    else yield* testsIn(child);
  }
}

function titleOf({ name, parent }) {
  return parent === undefined ? '' : `${titleOf(parent)} ${name}`.trim();
}

function resultOf(name, { duration, errors }) {
  const result = { id: name, name, timeSpentMs: duration ?? 0 };
  if (errors.length === 0) return { ...result, status: TestStatus.Success };
  const [error] = errors.flat();
  return { ...result, status: TestStatus.Failed, failureMessage: String(error?.stack ?? error) };
}

export const strykerPlugins = [declareClassPlugin(PluginKind.TestRunner, 'in-process', InProcessRunner)];
