/** End-to-end specs that are quick enough for `npm test`, so that it covers a real publish and delivery. */
const QUICK_E2E = ['test/e2e/consumer-delivery.spec.ts', 'test/e2e/health.spec.ts'];
/** Specs of job queues that need no build and no server, so that `npm test` covers their rules and their protocol. */
const QUICK_QUEUES = [
  'batches',
  'behaviour',
  'cancel',
  'groups',
  'one-group',
  'protocol',
  'schedulers',
  'suspects',
  'timeouts',
].map((name) => `test/queues/${name}.spec.ts`);
/** Specs next to the source that run the built package in a child process. */
const NEED_BUILD = ['src/cli/main.spec.ts', 'src/foundation/common/telemetry/safe.logger.spec.ts'];
/** Specs next to the source that damage files in many ways, which takes too long for `npm test`. */
const DAMAGE_FILES = ['src/cli/repair.command.spec.ts'];
/** Specs next to the source that take ten seconds or so. The gate runs them in the crash lane, after `npm test`. */
const SLOW_ON_FILES = [
  'src/broker/management/dispatchers/several-nodes.spec.ts',
  'src/broker/management/retention/retention.service.spec.ts',
  'src/broker/management/tasks/several-nodes.spec.ts',
  'src/broker/management/tasks/tasks.service.spec.ts',
  'src/cli/backup.command.spec.ts',
  'src/cli/verify.command.spec.ts',
  'src/engines/file/recovery/recovery.spec.ts',
  'src/engines/file/recovery/segment.inspection.spec.ts',
  'src/clients/producer/spool/spool.spec.ts',
];
/** Nodes on one directory wait for each other's polls, which is too slow for the quick lane. */
const SHARED_DIRECTORY = [
  'src/engines/directory/directory-engine.spec.ts',
  'test/conformance/directory.conformance.spec.ts',
];

/** Other slow specs next to the source: large bodies, many requests, commands. The gate runs them in the e2e lane. */
const SLOW_UNITS = [
  'src/application/module/caller-options.spec.ts',
  'src/broker/dispatcher/consumer-client/consumer-client.spec.ts',
  'src/broker/management/dead-letters/dead-letters.service.spec.ts',
  'src/broker/management/lone-and-guest.spec.ts',
  'src/broker/management/several-applications.spec.ts',
  'src/cli/admin/admin.commands.spec.ts',
  'src/cli/admin/topics.commands.spec.ts',
  'src/cli/contracts/contracts.commands.spec.ts',
  'src/foundation/common/typed-topic/dto-libraries.spec.ts',
  'src/broker/express/broker-express.adapter.spec.ts',
  'src/application/local/caller-context.spec.ts',
  'src/foundation/message/batch.parser.spec.ts',
  'src/engines/ownership/simulation.spec.ts',
];
/** They start a broker and a consumer for each test, and wait for real timeouts. The gate runs them in the e2e lane. */
const OVER_SOCKETS = [
  'test/conformance/testing-broker.conformance.spec.ts',
  'test/conformance/wire.conformance.spec.ts',
];
/** Loads the source into the TypeScript compiler. The gate runs it in the package lane. */
const RELEASED_TYPES = 'test/compatibility/types.spec.ts';
const RELEASED_INDEX = 'test/compatibility/job-index.spec.ts';
/** Compiles a release from the clone's history. */
const RELEASED_PROCESSES = 'test/compatibility/released-processes.spec.ts';
const POSTGRES_SPECS = 'test/**/*.postgres.spec.ts';
const KAFKA_SPECS = 'test/**/*.kafka.spec.ts';

const specs = (...names) => names.map((name) => `test/${name}.spec.ts`);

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
 * Every spec belongs to exactly one lane, which lanes.spec.ts checks. Each lane is a Jest project. The gate runs
 * every spec that outside-gate.mjs does not name.
 *
 * - `include` and `exclude`: a folder with a trailing slash, a file, or a glob.
 * - `needs`: servers that must be installed, and `builds`: what is compiled first. See setup.mjs and
 *   scripts/steps.mjs.
 * - `engine`: the lane also runs the end-to-end specs on this engine.
 * - `nodeFlags`: flags for the Node that runs its specs.
 * - `workers`: how many of its specs may run at once.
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
      'test/kafka-qualification/',
      'test/lanes/',
      'test/mutants/',
      ...QUICK_E2E,
      ...QUICK_QUEUES,
    ],
    exclude: [
      ...NEED_BUILD,
      ...DAMAGE_FILES,
      ...SLOW_ON_FILES,
      ...SLOW_UNITS,
      ...OVER_SOCKETS,
      ...SHARED_DIRECTORY,
      RELEASED_TYPES,
      RELEASED_INDEX,
      RELEASED_PROCESSES,
      POSTGRES_SPECS,
      KAFKA_SPECS,
    ],
    // Each spec loads its modules again. With a small young generation, they are copied many times.
    nodeFlags: ['--min-semi-space-size=64', '--max-semi-space-size=64'],
  },
  e2e: {
    include: [
      'test/e2e/',
      ...specs('counts/direct-route'),
      ...SHARED_DIRECTORY,
      ...NEED_BUILD,
      ...SLOW_UNITS,
      ...OVER_SOCKETS,
    ],
    exclude: QUICK_E2E,
    builds: ['package'],
    engine: 'memory',
  },
  console: {
    include: ['test/console/', 'test/site/'],
    builds: ['package'],
    needs: ['chromium', 'postgres'],
  },
  properties: {
    include: ['test/properties/'],
  },
  crash: {
    include: ['test/crash/', ...DAMAGE_FILES, ...SLOW_ON_FILES],
    builds: ['package'],
  },
  queues: {
    include: ['test/queues/', ...specs('counts/syncs'), RELEASED_PROCESSES],
    exclude: [...QUICK_QUEUES, POSTGRES_SPECS],
    builds: ['package'],
  },
  index: {
    include: ['test/job-index/', RELEASED_INDEX],
    builds: ['package'],
  },
  postgres: {
    include: ['test/outbox/', 'test/postgres/', 'test/staging-table/', POSTGRES_SPECS],
    builds: ['package', 'oldest libraries'],
    needs: ['pgbouncer', 'postgres'],
    engine: 'postgres',
  },
  package: {
    include: ['test/package/', 'test/deploy/', 'test/examples/', 'test/bench/', RELEASED_TYPES],
    builds: ['package', 'examples', 'postgres', 'bench'],
    needs: ['postgres', 'tarball'],
  },
  kafka: {
    include: [KAFKA_SPECS, 'test/kafka-cluster/'],
    builds: ['package'],
    needs: ['postgres', 'kafka'],
    engine: 'kafka',
    // Each worker may run three JVMs.
    workers: 2,
  },
  platforms: {
    include: ['test/platforms/'],
    needs: ['tarball'],
  },
};

/** The specs that run a package manager for Node, which may have to trust the certificate of a proxy. */
const USE_REGISTRY = [
  'test/console/command.spec.ts',
  'test/deploy/',
  'test/examples/',
  'test/library-versions/',
  'test/package/',
  'test/platforms/',
  'test/site/',
];

/**
 * The variables that a spec and its processes inherit. Each Node process parses the file in NODE_EXTRA_CA_CERTS when
 * it starts. With a system's whole bundle, that takes three times as long as the rest of the start.
 */
export function variablesFor(spec, variables) {
  const { NODE_EXTRA_CA_CERTS: _certificates, ...others } = variables;
  return USE_REGISTRY.some((path) => spec.startsWith(path)) ? variables : others;
}

/** Jest's `testMatch` for a lane. Jest does not expand `<rootDir>` in a negated pattern. */
export function testMatchOf({ include, exclude = [] }) {
  const glob = (path) => (path.endsWith('/') ? `${path}**/*.spec.ts` : path);
  return [...include.map((path) => `<rootDir>/${glob(path)}`), ...exclude.map((path) => `!**/${glob(path)}`)];
}
