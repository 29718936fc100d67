/*
 * The gate runs every spec, except those named here. They cannot run in CI, or do not fit into its 60 minutes. Name
 * each spec, and never a folder or a pattern, so that a new spec is in the gate. `npm run test:rest` runs these specs.
 */

/** The specs with these names, in a folder of test/. The names are separated by white space. */
function specsIn(folder, names) {
  return names
    .trim()
    .split(/\s+/)
    .map((name) => `test/${folder}/${name}.spec.ts`);
}

const REPEATED_ON_ENGINE = {
  reason: 'Repetitions of specs that run on files. e2e/delivery and the conformance specs run on this engine.',
  specs: specsIn(
    'e2e',
    `access admin-api admin-cli admin-port cloudevents consumer consumer-delivery delayed delivery-batch
    embedded-publish fastify health metrics operations-module producer publish publish-batch tracing webhooks`,
  ),
};

/** By lane, because an end-to-end spec runs in several. */
export const OUTSIDE_GATE = {
  e2e: [
    {
      reason: 'They start the built program for one command or fault each. e2e/process runs the main path.',
      specs: [
        'src/cli/main.spec.ts',
        'src/common/telemetry/safe.logger.spec.ts',
        ...specsIn(
          'e2e',
          'admin-cli disk-errors disk-status engine-selection ephemeral-directory failed-start lock open-files',
        ),
      ],
    },
    {
      reason: 'Further routes and options of operations. e2e/admin-api and e2e/access run the API and its guard.',
      specs: specsIn(
        'e2e',
        `admin-input admin-port admin-search dev-sign-in metrics operations-module schedules stored-secrets
        stuck-messages tracing`,
      ),
    },
    {
      reason:
        'Variants of a publish or a delivery. e2e/publish, e2e/delivery and the conformance specs run the main path.',
      specs: specsIn(
        'e2e',
        `cloudevents consumer cost delivery-batch embedded-publish fastify habits kafka-bridge modules
        publish-batch webhooks`,
      ),
    },
    {
      reason: 'The quick lane runs it on files. This is its repetition on the memory engine.',
      specs: specsIn('e2e', 'consumer-delivery'),
    },
    {
      reason: 'It starts many processes on mounts of its own. e2e/shared-directory runs the lock on a local disk.',
      specs: specsIn('e2e', 'two-writers'),
    },
    {
      reason: 'They start processes for each case. The gate runs the same suites on PostgreSQL.',
      specs: specsIn('e2e', 'listener-patterns unhandled'),
    },
    {
      reason: 'It starts the built program for each command. e2e/erasure runs commands beside an application.',
      specs: specsIn('e2e', 'guest-commands'),
    },
    {
      reason: 'It kills processes under load. The gate has the specs in src/producer, and package/package runs one.',
      specs: specsIn('e2e', 'producer'),
    },
    {
      reason: 'It fills processes to their memory budget. job-index/bounded-heap checks the bound of a store.',
      specs: specsIn('e2e', 'small-container'),
    },
  ],
  console: [
    {
      reason: 'Each drives a browser through further screens. console/console opens the console.',
      specs: specsIn('console', 'attention bull-board command files queues'),
    },
    {
      reason: 'It installs the tools of the site and builds it. test/docs checks the links of the same pages.',
      specs: specsIn('site', 'site'),
    },
  ],
  properties: [
    {
      reason: 'Many random cases for one module each. The gate has the models of storage, delays and lanes.',
      specs: specsIn(
        'properties',
        `event-envelope idempotency json-scanner kafka-producer listeners pattern-comparison producer schedules
        segment-entries stored-message topic-pattern`,
      ),
    },
  ],
  crash: [
    {
      reason: 'Sweeps and kills for one feature each. crash/sweep and crash/kill use the same storage.',
      specs: specsIn(
        'crash',
        `control delay-kill delay-tools delays disk-queue dispatcher-control dispatcher-kill lanes
        lost-positions schedule-kill schedules spool tasks`,
      ),
    },
    {
      reason: 'They damage files in many ways. The gate has the specs of recovery and of mmmq verify.',
      specs: ['src/cli/repair.command.spec.ts', ...specsIn('crash', 'corruption')],
    },
    {
      reason: 'They fill a disk, which is slow and is real only with permission to mount.',
      specs: specsIn('crash', 'full-disk full-disk-delays full-disk-retries mounts thin-volume'),
    },
  ],
  queues: [
    {
      reason: 'Long runs under faults or a memory limit, and their checker. queues/kill covers crashes.',
      specs: specsIn('queues', 'fault-history faults full-disk heap large-requests outages'),
    },
    {
      reason: 'Commands and views for operators. The gate has queues/erasure and queues/damage.',
      specs: specsIn('queues', 'attention guest import offline-tools operating'),
    },
    {
      reason: 'Further ways to connect or to host a worker. e2e/shared-directory and queues/broker run the main ones.',
      specs: specsIn(
        'queues',
        `connection copies directory fake-timers http-client memory-storage owner-thread plain-routes sandbox
        streams`,
      ),
    },
    {
      reason: 'It starts several processes for each case. crash/shared-directory kills processes that share jobs.',
      specs: specsIn('queues', 'processes'),
    },
    {
      reason: 'The remaining pairs of an old and a new process. compatibility/released-processes runs the main ones.',
      specs: specsIn('queues', 'released-pairs'),
    },
  ],
  index: [
    {
      reason: 'It fills a store beyond the size of a heap. job-index/bounded-heap checks the same bound.',
      specs: specsIn('job-index', 'small-heap'),
    },
    {
      reason: 'Long runs on the index. The gate has its model test, and queues/crash-sweep on the same log.',
      specs: specsIn('job-index', 'crash-sweep emptying large-removals twins'),
    },
  ],
  postgres: [
    REPEATED_ON_ENGINE,
    {
      reason: 'Long runs under load, kills or failovers.',
      specs: [
        ...specsIn('cluster', 'cluster.postgres'),
        ...specsIn('engines', 'faults.postgres history.postgres'),
        ...specsIn('inbox', 'transfers.postgres'),
        ...specsIn('outbox', 'backlog chaos demoted-primary kill memory relay.properties stress'),
        ...specsIn('postgres', 'safe-commits'),
        ...specsIn('queues', 'faults.postgres large-requests.postgres'),
      ],
    },
    {
      reason: 'Edge cases of the engine and its connections. conformance/engine.postgres runs its contract.',
      specs: [
        ...specsIn('conformance', 'schedules.postgres'),
        ...specsIn(
          'engines',
          `claims.postgres connection-strings.postgres failed-start.postgres listeners.postgres local.postgres
          locks.postgres migrate.postgres startup.postgres transactions.postgres`,
        ),
        ...specsIn('postgres', 'connections'),
      ],
    },
    {
      reason:
        'Edge cases of writing and relaying. outbox/append, outbox/relay and inbox/inbox.postgres run the main path.',
      specs: [
        'test/inbox/libraries.postgres.spec.ts',
        ...specsIn(
          'outbox',
          `adapters connections delivery-reader habits hostile-draft hostile-publisher hostile-requests
          hostile-session late late-database module outcomes races start traces wakes wrong-clock`,
        ),
      ],
    },
    {
      reason:
        'The administration of the outbox and the inbox. The compatibility specs open the databases of each release.',
      specs: [
        'test/inbox/operator.postgres.spec.ts',
        ...specsIn(
          'outbox',
          `cdc-commands cdc-fences cdc-retention command-line disposition generation grants migration-grants
          migrations operations operator-outage reports retention roll-out runbooks schema-names tables`,
        ),
      ],
    },
    {
      reason:
        'Further features of job queues. queues/twins.postgres and queues/nodes.postgres run the rules on this store.',
      specs: specsIn(
        'queues',
        `attention.postgres connection.postgres conversion.postgres differential.postgres feed.postgres
        guest.postgres machines.postgres managed.postgres one-group.postgres operating.postgres retention.postgres`,
      ),
    },
    {
      reason: 'It tests a tool for developers, npm run postgres.',
      specs: specsIn('postgres', 'main'),
    },
    {
      reason: 'It starts the built program for each command. engines/erasure.postgres runs commands on a database.',
      specs: specsIn('engines', 'guest-commands.postgres'),
    },
    {
      reason: 'It tries each race with each library. The gate has postgres/transaction-model for the same libraries.',
      specs: specsIn('postgres', 'transaction-races'),
    },
    {
      reason: 'It installs three sets of other library versions. postgres/transaction-model runs the locked versions.',
      specs: specsIn('library-versions', 'versions.postgres'),
    },
  ],
  package: [
    {
      reason: 'Each installs or compiles applications of its own. package/package covers each subpath.',
      specs: specsIn('package', 'broker-tutorial guides nest-add prisma-guide start typed-topics'),
    },
    {
      reason: 'Whole runs of further examples. The gate runs examples/durable-handlers.',
      specs: specsIn('examples', 'demo orders outbox-shop three-services'),
    },
    {
      reason: 'They test the scripts, the benchmarks and the files of deploy/, and not the library.',
      specs: [
        ...specsIn('bench', 'bench slices'),
        ...specsIn('deploy', 'image manifests'),
        ...specsIn('package', 'prepare scripts'),
      ],
    },
  ],
  kafka: [
    REPEATED_ON_ENGINE,
    {
      reason: 'They start several brokers, or another server beside Kafka, and so take both cores of a small machine.',
      specs: [
        'test/cluster/cluster.kafka.spec.ts',
        ...specsIn(
          'kafka',
          `agreement.kafka cdc-security.kafka cdc.kafka claim-check-guide.kafka claim-check-store.kafka
          engine-replicas.kafka producer-chaos.kafka producer-failover.kafka registry.kafka second-cluster.kafka
          claim-check.kafka registry-outbox.kafka transaction-clusters.kafka whole-path.kafka`,
        ),
      ],
    },
    {
      reason: 'They start a broker with TLS and ACLs, with other settings or of another version.',
      specs: specsIn(
        'kafka',
        'compaction.kafka reading.kafka runbooks.kafka security-profiles.kafka security.kafka versions.kafka',
      ),
    },
    {
      reason: 'Faults and edge cases. The gate runs the main path of the engine, the producer and the consumer.',
      specs: [
        'test/engines/migrate.kafka.spec.ts',
        ...specsIn(
          'kafka',
          `bridge.kafka consumer-failures.kafka consumer-fetching.kafka consumer-listeners.kafka
          consumer-transfers.kafka divergence.kafka engine-claims.kafka engine.kafka guides.kafka habits.kafka
          inbox-operator.kafka kill.kafka lifecycle.kafka provisioning.kafka topics.kafka transaction-faults.kafka
          two-applications.kafka`,
        ),
      ],
    },
    {
      reason: 'They test the tool that starts Kafka, which every other spec of the lane uses.',
      specs: specsIn(
        'kafka-cluster',
        'container-installation fault-proxy.kafka kafka-cluster.kafka kafka-command.kafka kafka-security.kafka',
      ),
    },
    {
      reason: 'It waits for many rebalances. The gate runs the same suite on PostgreSQL.',
      specs: specsIn('engines', 'listener-patterns.kafka'),
    },
  ],
  platforms: [
    {
      reason: 'They need other runtimes, package managers and systems, which .ci/run does not install.',
      specs: specsIn('platforms', 'addons bundlers deploy-files image package-managers runtimes tools windows'),
    },
  ],
};
