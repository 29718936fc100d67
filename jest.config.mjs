import { createHash } from 'node:crypto';
import { e2eSpecsOn, LANES, testMatchOf } from './test/lanes/lanes.mjs';

const shared = {
  // Jest names its caches after this. With one name per clone, the lanes share the file index and the compiled files.
  id: createHash('sha1')
    .update(import.meta.dirname)
    .digest('hex'),
  testEnvironment: '<rootDir>/test/lanes/environment.mjs',
  roots: ['<rootDir>/src', '<rootDir>/test'],
  extensionsToTreatAsEsm: ['.ts'],
  resolver: '<rootDir>/test/lanes/resolver.cjs',
  transform: {
    '^.+\\.c?ts$': [
      '<rootDir>/test/lanes/transformer.cjs',
      {
        jsc: {
          target: 'es2023',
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

/** With MMMQ_TEST_ENGINE, the lane of that engine gets a second project: the end-to-end specs on the engine. */
const onEngine = Object.entries(LANES)
  .filter(([, { engine }]) => engine !== undefined && engine === process.env.MMMQ_TEST_ENGINE)
  .map(([name, { engine }]) => ({
    ...shared,
    displayName: { name, color: 'cyan' },
    testMatch: testMatchOf({ include: e2eSpecsOn(engine) }),
    setupFilesAfterEnv: [`<rootDir>/test/engines/${engine}.setup.ts`],
  }));

/** One project per lane. `npm run jest -- <file>` runs a spec of any lane, without building first. */
export default {
  projects: Object.entries(LANES)
    .map(([name, lane]) => ({
      ...shared,
      displayName: name,
      testMatch: testMatchOf(lane),
    }))
    .concat(onEngine),
  testSequencer: '<rootDir>/test/lanes/sequencer.mjs',
  // Modules that a spec imported are never freed. After a hundred specs, a worker would mostly collect garbage.
  workerIdleMemoryLimit: '1GB',
  // Waits for a condition have their own limits and report what they waited for. This one is for a busy machine.
  testTimeout: 180_000,
};
