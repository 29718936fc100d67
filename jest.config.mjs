import { createHash } from 'node:crypto';
import { e2eSpecsOn, LANES, testMatchOf } from './test/lanes/lanes.mjs';

const shared = {
  // Jest names its caches after this. With one name per clone, the lanes share the file index and the compiled files.
  id: createHash('sha1')
    .update(import.meta.dirname)
    .digest('hex'),
  rootDir: import.meta.dirname,
  testEnvironment: '<rootDir>/test/lanes/environment.mjs',
  roots: ['<rootDir>/src', '<rootDir>/test'],
  // Jest prints the duration of a slow spec.
  slowTestThreshold: 0,
  extensionsToTreatAsEsm: ['.ts'],
  resolver: '<rootDir>/test/lanes/resolver.cjs',
  transform: {
    '^.+\\.c?ts$': [
      '<rootDir>/test/lanes/transformer.cjs',
      {
        jsc: {
          target: 'es2024',
          parser: { syntax: 'typescript', decorators: true },
          transform: { legacyDecorator: true, decoratorMetadata: true, useDefineForClassFields: false },
          experimental: { keepImportAttributes: true },
        },
        // Jest compiles a .cts file to CommonJS. The annotation lets ES modules import its names.
        module: { type: 'es6', exportInteropAnnotation: true },
        // By default the map is inline, and V8 reads it again with the module for each spec.
        sourceMaps: true,
      },
    ],
  },
};

/** The lane's own specs. */
export function projectOf(name) {
  return { ...shared, displayName: name, testMatch: testMatchOf(LANES[name]) };
}

/** The second project of a lane that has an engine: the end-to-end specs on that engine. */
export function engineProjectOf(name) {
  const { engine } = LANES[name];
  return {
    ...shared,
    displayName: { name, color: 'cyan' },
    testMatch: testMatchOf({ include: e2eSpecsOn(engine) }),
    setupFilesAfterEnv: [`<rootDir>/test/engines/${engine}.setup.ts`],
  };
}

const names = Object.keys(LANES);
const chosenEngine = process.env.MMMQ_TEST_ENGINE;
const onChosenEngine = names.filter((name) => chosenEngine !== undefined && LANES[name].engine === chosenEngine);

/**
 * `npm run jest -- <file>` runs a spec of any lane, without building first. With MMMQ_TEST_ENGINE, an end-to-end spec
 * also runs on that engine. The lanes' own commands use test/lanes/queue.config.mjs.
 */
export default {
  projects: [...names.map(projectOf), ...onChosenEngine.map(engineProjectOf)],
  // Modules that a spec imported are never freed. After a hundred specs, a worker would mostly collect garbage.
  workerIdleMemoryLimit: '1GB',
  // For a busy machine. The limit in test/support/until.ts is just below it, and reports what a test waited for.
  testTimeout: 180_000,
};
