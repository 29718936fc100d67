/** End-to-end specs that are quick enough for `npm test`, so that it covers a real publish and delivery. */
const QUICK_E2E = ['test/e2e/publish.spec.ts', 'test/e2e/consumer-delivery.spec.ts', 'test/e2e/health.spec.ts'];
/** Specs next to the source that run the built package in a child process. */
const NEED_BUILD = ['src/cli/main.spec.ts', 'src/common/telemetry/safe.logger.spec.ts'];
/** Specs next to the source that damage files in many ways, which takes too long for `npm test`. */
const DAMAGE_FILES = ['src/cli/repair.command.spec.ts'];
const POSTGRES_SPECS = 'test/**/*.postgres.spec.ts';
const KAFKA_SPECS = 'test/**/*.kafka.spec.ts';

/** Specs that take about a minute or more. Their lanes start them first. */
export const SLOW_SPECS = [
  'bench/bench',
  'cluster/cluster.kafka',
  'cluster/cluster.postgres',
  'crash/disk-queue',
  'crash/kill',
  'crash/sweep',
  'deploy/image',
  'inbox/transfers.postgres',
  'kafka/cdc.kafka',
  'kafka/consumer-transfers.kafka',
  'kafka/producer-chaos.kafka',
  'kafka/security.kafka',
  'kafka/whole-path.kafka',
  'package/nest-majors',
  'package/package',
].map((name) => `test/${name}.spec.ts`);

/** End-to-end specs that use a data directory, and no process that the memory engine would have to outlive. */
const EMBEDDED_E2E = [
  'admin-api',
  'cloudevents',
  'consumer-delivery',
  'delayed',
  'delivery',
  'delivery-batch',
  'webhooks',
];
/** End-to-end specs that use the standalone broker, or the memory engine by default. */
const OTHER_E2E = [
  'access',
  'admin-cli',
  'admin-port',
  'consumer',
  'embedded-publish',
  'fastify',
  'health',
  'metrics',
  'operations-module',
  'producer',
  'publish',
  'publish-batch',
  'tracing',
];

/** The end-to-end specs whose subject is not files, which run again on an engine. See test/support/test-engine.ts. */
export function e2eSpecsOn(engine) {
  const names = [...EMBEDDED_E2E, ...(engine === 'memory' ? [] : OTHER_E2E)];
  return names.map((name) => `test/e2e/${name}.spec.ts`);
}

/**
 * Every spec belongs to exactly one lane, which lanes.spec.ts checks. Each lane is a Jest project.
 *
 * - `include` and `exclude`: a folder with a trailing slash, a file, or a glob.
 * - `needs`: servers that must be installed, and `builds`: what is compiled first. See setup.mjs.
 * - `engine`: the lane also runs the end-to-end specs on this engine.
 */
export const LANES = {
  quick: {
    include: [
      'src/',
      'test/compatibility/',
      'test/conformance/',
      'test/contracts/',
      'test/docs/',
      'test/evidence/',
      'test/golden/',
      'test/lanes/',
      'test/mutants/',
      ...QUICK_E2E,
    ],
    exclude: [...NEED_BUILD, ...DAMAGE_FILES, POSTGRES_SPECS],
  },
  e2e: { include: ['test/e2e/', ...NEED_BUILD], exclude: QUICK_E2E, builds: ['package'], engine: 'memory' },
  console: { include: ['test/console/'], builds: ['package'], needs: ['chromium'] },
  properties: { include: ['test/properties/'] },
  crash: { include: ['test/crash/', ...DAMAGE_FILES], builds: ['package'] },
  postgres: {
    include: ['test/outbox/', 'test/postgres/', POSTGRES_SPECS],
    builds: ['package'],
    needs: ['pgbouncer', 'postgres'],
    engine: 'postgres',
  },
  package: {
    include: ['test/package/', 'test/deploy/', 'test/examples/', 'test/bench/'],
    builds: ['package', 'examples', 'postgres', 'bench'],
    needs: ['postgres'],
  },
  kafka: {
    include: [KAFKA_SPECS, 'test/kafka-cluster/', 'test/kafka-qualification/'],
    builds: ['package'],
    needs: ['postgres', 'kafka'],
    engine: 'kafka',
    // Each worker may run three JVMs.
    workers: 2,
  },
};

/** Jest's `testMatch` for a lane. Jest does not expand `<rootDir>` in a negated pattern. */
export function testMatchOf({ include, exclude = [] }) {
  const glob = (path) => (path.endsWith('/') ? `${path}**/*.spec.ts` : path);
  return [...include.map((path) => `<rootDir>/${glob(path)}`), ...exclude.map((path) => `!**/${glob(path)}`)];
}
