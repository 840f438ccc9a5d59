/** The targets of `npm test -- NAME`. `tools/ci.ts` uses the same names. */

export interface Part {
  readonly what: string;
  /** What to install first: see install.ts. */
  readonly needs?: readonly string[];
  /** A shell command, run with `node_modules/.bin` on the PATH. */
  readonly run: string;
}

export const LOCAL_FILE_CONFORMANCE = 'engines/local-file/test/conformance.long.test.ts';

const CHECK = 'tsc -b && biome ci --diagnostic-level=warn .';
const CONFORMANCE = 'NODE_COMPILE_CACHE=.cache/compile node tools/conformance.ts';
const CRASH = 'node test/crash/rounds.ts';
const MODEL = 'node engines/objects/test/model/run.ts';

/** Flags are passed to the last command of `run`. */
export const SUITES: Readonly<Record<string, Part>> = {
  check: { what: 'types and lint', run: CHECK },
  quick: {
    what: 'what npm test runs: *.test.ts and *.node.test.ts',
    run: "vitest run --project 'quick*' --reporter=minimal",
  },
  long: {
    what: '*.long.test.ts: slower tests that need nothing installed',
    run: "tsc -b && vitest run --project 'long*'",
  },
  conformance: { what: 'every engine, the template and the examples pass every MUST check', run: CONFORMANCE },
  mutants: {
    what: 'the conformance suite catches each engine with an injected bug',
    run: 'node tools/suites/mutants.ts',
  },
  crash: { what: 'kill -9 of a node under load loses nothing acknowledged', run: CRASH },
  chaos: {
    what: 'three nodes lose nothing to kills, partitions, bad disks and power cuts',
    needs: ['chaos'],
    run: 'node test/chaos/run.ts',
  },
  'three-hosts': {
    what: 'the commands in docs/cluster.md work on three hosts; needs root',
    needs: ['commands kcat mosquitto_pub openssl ip'],
    run: 'node test/three-hosts/run.ts',
  },
  upgrade: {
    what: 'a rolling upgrade under load loses nothing, nor does a rollback',
    needs: ['commands kcat', 'release 015ad3f6', 'release a633bc55', 'kafka-python'],
    run: 'node test/upgrade/fence.ts && node test/upgrade/internal-shards.ts && node test/upgrade/disposable.ts && node test/upgrade/direct-writes.ts && node test/upgrade/markers.ts && node test/upgrade/members.ts && node test/upgrade/run.ts && node test/upgrade/with-features.ts',
  },
  helm: {
    what: 'the Helm chart on a real Kubernetes control plane, with its pods run as processes; needs root',
    needs: ['commands kcat mosquitto_pub openssl ip', 'kubernetes', 'release a633bc55'],
    // the image's entry point runs server/dist, which may be outdated
    run: 'tsc -b && node test/helm/run.ts',
  },
  'crash-delayed': {
    what: 'delayed messages on three nodes arrive exactly once despite kills and pauses',
    run: 'node test/crash/delayed-cluster.ts',
  },
  'crash-cluster': {
    what: 'transactions on three nodes, each killed and paused',
    run: 'node test/crash/transactions/three-nodes.ts',
  },
  'crash-amqp': { what: 'AMQP queues on three nodes, each killed and paused', run: 'node test/crash/amqp-cluster.ts' },
  'crash-rocketmq': { what: 'RocketMQ on three nodes, each killed', run: 'node test/crash/rocketmq-cluster.ts' },
  'crash-tiers': {
    what: 'kill -9 at each step of a move between tiers, on three nodes and MinIO',
    needs: ['s3-servers minio'],
    run: 'node test/crash/tiers/run.ts',
  },
  matrix: {
    what: 'topics move live between every pair of engines',
    needs: ['s3-servers minio', 'azurite', 'hdfs', 'postgres'],
    run: 'node test/matrix/run.ts',
  },
  postgres: {
    what: 'the PostgreSQL example on a real server: conformance, three nodes, kill -9',
    needs: ['postgres'],
    run: 'vitest run --project postgres',
  },
  's3-model': { what: 'the S3 engine against a model, by seed', run: MODEL },
  'hdfs-model': { what: 'the HDFS engine against the same model', run: `${MODEL} --kind files` },
  year: { what: 'a simulated year of three tiers', run: 'node engines/objects/test/year/run.ts' },
  'key-value': {
    what: 'the key-value library passes the slow checks and many simulated runs',
    run: 'ROBUST_CONFORMANCE_WHOLE=1 vitest run engines/key-value/',
  },
  's3-mutants': { what: 'the model catches each injected bug', run: 'node engines/objects/test/mutants/run.ts' },
  sim: {
    what: 'seeded simulations of nodes sharing Meta and of Raft members, also with each rule broken',
    run: `tsc -b && node core/test/sim/run.ts`,
  },
  interop: {
    what: 'kcat, mosquitto and shells',
    needs: ['commands curl kcat mosquitto_pub zsh fish'],
    run: 'vitest run --project interop',
  },
  dashboard: {
    what: 'each dashboard task in Chromium; alerts and panels in Prometheus',
    needs: ['dashboard', 'commands kcat mosquitto_pub'],
    run: 'vitest run --project dashboard',
  },
  tables: {
    what: 'PyIceberg and DuckDB read from tables what a consumer reads from topics, also after faults',
    needs: ['commands mosquitto_pub', 's3-servers minio', 'azurite', 'table-readers'],
    run: 'vitest run --project tables',
  },
  'tables-spark': {
    what: 'the same with Spark as a third reader',
    needs: ['commands mosquitto_pub', 's3-servers minio', 'azurite', 'table-readers spark'],
    run: 'ROBUST_TEST_SPARK=1 vitest run --project tables',
  },
  'table-readers': {
    what: 'generated schemas, records and filters in five readers of tables, including ClickHouse and Polars',
    needs: ['table-readers', 'table-readers more'],
    run: 'vitest run --project table-readers',
  },
  'kafka-clients': {
    what: 'all features of ten Kafka clients, and invalid requests',
    needs: ['kafka-clients'],
    run: 'vitest run --project kafka-clients',
  },
  zones: {
    what: 'Kafka consumers read in their own zone, also after a failover',
    needs: ['kafka-clients'],
    run: 'vitest run --project zones',
  },
  'lag-monitors': {
    what: 'Burrow reports the lag of a group',
    needs: ['burrow'],
    run: 'vitest run --project lag-monitors',
  },
  migrating: {
    what: 'the recipes in docs/migrating.md work with Apache Kafka and RabbitMQ',
    needs: ['kafka', 'kafka mirror-maker', 'rabbitmq', 'commands curl'],
    run: 'vitest run --project migrating',
  },
  mirror: {
    what: 'mirrors of Apache Kafka are exact on every durable engine, through kill -9 and promotion',
    needs: ['kafka-clients', 's3-servers minio', 'azurite', 'hdfs', 'postgres'],
    run: 'vitest run --project mirror',
  },
  librdkafka: {
    what: "librdkafka's own tests",
    needs: ['kafka', 'librdkafka'],
    run: 'node test/librdkafka/run.ts',
  },
  'mqtt-clients': {
    what: 'all features of five MQTT clients, bridges, Node-RED',
    needs: ['mqtt-clients'],
    run: 'vitest run --project mqtt-clients',
  },
  'amqp-clients': {
    what: 'amqplib, pika, Celery and Spring AMQP, and valid and invalid requests',
    needs: ['amqp-clients'],
    run: 'vitest run --project amqp-clients',
  },
  'amqp-management': {
    what: "rabbitmqadmin and the library of Terraform's provider get the same results as from RabbitMQ",
    needs: ['rabbitmq', 'rabbitmq-4', 'rabbit-hole'],
    run: 'vitest run --project amqp-management',
  },
  'rabbit-hole': {
    what: "the test suite of the Go client for RabbitMQ's management API",
    needs: ['rabbit-hole-suite'],
    run: 'node test/rabbit-hole/run.ts',
  },
  differential: {
    what: 'generated scenarios give the same results as on the original brokers, also under faults',
    needs: ['commands mosquitto', 'rabbitmq', 'rabbitmq-4', 'kafka'],
    run: 'node test/differential/run.ts',
  },
  qpid: { what: 'Qpid Proton and Qpid JMS, over AMQP 1.0', needs: ['qpid'], run: 'vitest run --project qpid' },
  'amqp-versions': {
    what: 'generated scenarios between AMQP 1.0 and 0-9-1 clients give the same results as on RabbitMQ 4.2',
    needs: ['rabbitmq-4'],
    run: 'node test/differential/run.ts --protocols amqp-versions --modes original,cluster',
  },
  'amqp-fuzz': { what: 'a million mutated frames of AMQP 0-9-1', run: 'node test/amqp-fuzz/run.ts' },
  'amqp-suites': {
    what: 'the test suites of two AMQP clients for Go',
    needs: ['amqp-suites'],
    run: 'node test/amqp-suites/run.ts',
  },
  'rocketmq-clients': {
    what: "RocketMQ's clients for Node, Java (5 and 4) and Go, and mqadmin",
    needs: ['rocketmq-clients'],
    run: 'vitest run --project rocketmq-clients',
  },
  applications: {
    what: 'third-party clients and applications on three nodes, with restarts, kills and expiry',
    needs: ['kafka-clients', 'mqtt-clients', 'rsyslog', 'telegraf'],
    run: 'node test/applications/run.ts',
  },
  'paho-go': { what: "Eclipse Paho's own tests for Go", needs: ['paho-go'], run: 'node test/paho-go/run.ts' },
  'raft-core': {
    what: "Raft's WebAssembly file matches its source, and etcd's own tests pass",
    needs: ['raft-core'],
    run: 'node test/raft-core/run.ts',
  },
  quic: {
    what: 'MQTT over QUIC: streams, certificates, limits, restarts and quic-go',
    needs: ['quic library go'],
    run: 'vitest run --project quic',
  },
  'quic-flowsdk': {
    what: "MQTT over QUIC with EMQX's client library for Rust",
    needs: ['quic library flowsdk'],
    run: 'node test/quic/flowsdk/run.ts',
  },
  'mqtt-sequences': {
    what: 'MQTT packet sequences from a folder, compared byte for byte',
    run: 'node test/mqtt-sequences/run.ts',
  },
  native: {
    what: 'MinIO, versitygw, Azurite, HDFS and etcd as processes',
    needs: ['commands kcat etcd', 's3-servers', 'azurite', 'hdfs', 'kerberos'],
    run: 'vitest run --project native',
  },
  's3-archive': {
    what: 'the part of native that archives to MinIO and restores from it',
    needs: ['s3-servers minio'],
    run: "vitest run --project native test/native/archive.test.ts -t 'on MinIO'",
  },
  disaster: {
    what: 'the part of native that loses three nodes under load and restores them from MinIO',
    needs: ['commands kcat', 's3-servers minio'],
    run: 'vitest run --project native test/native/disaster.test.ts',
  },
  containers: {
    what: 'MinIO, versitygw, Azurite, HDFS and PostgreSQL in containers',
    needs: ['s3-servers', 'hdfs'],
    run: 'tools/install/start-docker.sh && vitest run --project containers',
  },
  examples: {
    what: 'topics work on the engines and the broker in examples/',
    needs: ['commands kcat', 'postgres'],
    run: 'tsc -b && vitest run --project examples',
  },
  publishing: {
    what: 'the files of npm run release, and actionlint on every workflow; publishes nothing',
    needs: ['actionlint', 'helm'],
    run: 'vitest run --project publishing',
  },
  released: {
    what: 'data and engines of earlier versions work unchanged',
    needs: ['commands kcat mosquitto_pub xz'],
    run: 'vitest run --project released',
  },
  root: { what: 'full disks; needs root', needs: ['commands kcat mosquitto_sub'], run: 'vitest run --project root' },
  fsync: {
    what: 'a record is on disk before the reply is sent',
    needs: ['commands strace'],
    run: 'vitest run --project fsync',
  },
  installs: {
    what: 'the root package installs and runs with npm, pnpm and Yarn',
    needs: ['package-managers', 's3-servers minio', 'azurite', 'commands git'],
    run: 'vitest run --project installs',
  },
  packed: {
    what: 'the separately packed packages on Node 22 and 24',
    run: 'npm run pack && node tools/release/publish-checks.ts packed && node tools/release/try-packed.ts packed',
  },
  coverage: {
    what: "branch coverage of core's guard and of local-file",
    run: 'NODE_DISABLE_COMPILE_CACHE=1 ROBUST_CONFORMANCE_WHOLE=1 vitest run --coverage --testTimeout 120000 core/test/guard/ engines/local-file/test/ engines/segment-store/test/',
  },
  stryker: {
    what: 'mutation testing of the same code, one operator at a time',
    needs: ['stryker'],
    run: 'ROBUST_TEST_PROJECT=mutation stryker run tools/suites/stryker.config.mjs',
  },
  'stryker-engine': {
    what: 'mutation testing of the parts that need a running engine',
    needs: ['stryker'],
    run: 'ROBUST_TEST_PROJECT=mutation-engine stryker run tools/suites/stryker.config.mjs',
  },
};

/**
 * The command that checks types and lint, then runs all three test tiers of these folders. It excludes local-file's
 * conformance test, because the conformance suite that runs afterwards covers it.
 */
const tests = (...folders: string[]): string =>
  `${CHECK} && ROBUST_TEST_WHOLE=1 ROBUST_TEST_EXCLUDE_LONG=${LOCAL_FILE_CONFORMANCE} vitest run ${folders.map((folder) => `${folder}/test/`).join(' ')}`;

/** A target that runs the command `run` and then the named suites, and needs the prerequisites of those suites. */
function withSuites(what: string, run: string, ...names: string[]): Part {
  const suites = names.map((name) => SUITES[name]);
  return {
    what,
    needs: suites.flatMap(({ needs = [] }) => needs),
    run: [run, ...suites.map((suite) => suite.run)].join(' && '),
  };
}

/** The checks to run after changing each package, quickest first. */
export const PACKAGES: Readonly<Record<string, Part>> = {
  core: {
    what: 'its tests, conformance on the memory engine, kill -9',
    run: `${tests('core')} && ${CONFORMANCE} --engine memory && ${CRASH} --rounds 5`,
  },
  memory: {
    what: 'its tests, conformance',
    run: `${tests('engines/memory')} && ${CONFORMANCE} --engine memory`,
  },
  journal: {
    what: 'its tests, the simulator, conformance',
    run: `${tests('engines/journal')} && ${CONFORMANCE} --engine journal`,
  },
  'local-file': {
    what: 'its tests, conformance, kill -9',
    run: `${tests('engines/local-file', 'engines/segment-store')} && ${CONFORMANCE} --engine local-file && ${CRASH} --rounds 5 --alter`,
  },
  s3: {
    what: 'its tests, the model, conformance and faults on MinIO and versitygw',
    needs: ['s3-servers'],
    run: `${tests('engines/s3', 'engines/objects')} && ${MODEL} --seconds 15 && vitest run --project native engines/s3/`,
  },
  azure: {
    what: 'its tests, conformance and faults on Azurite',
    needs: ['azurite'],
    run: `${tests('engines/azure', 'engines/objects')} && vitest run --project native engines/azure/`,
  },
  hdfs: {
    what: 'its tests, the model, conformance and faults on a real HDFS',
    needs: ['hdfs'],
    run: `${tests('engines/hdfs', 'engines/objects')} && ${MODEL} --kind files --seconds 15 && vitest run --project native engines/hdfs/`,
  },
  kafka: withSuites('its tests, ten clients', tests('brokers/kafka', 'brokers/common'), 'kafka-clients'),
  mqtt: withSuites('its tests, five clients', tests('brokers/mqtt', 'brokers/common'), 'mqtt-clients'),
  amqp: withSuites(
    'its tests, four clients, the test suites of two more',
    tests('brokers/amqp', 'brokers/common'),
    'amqp-clients',
    'amqp-suites',
  ),
  rocketmq: withSuites('its tests, four clients', tests('brokers/rocketmq', 'brokers/common'), 'rocketmq-clients'),
  meta: {
    what: 'its tests, on a real etcd too, kill -9',
    needs: ['commands etcd'],
    run: `${tests('meta')} && vitest run --project native meta/ && ${CRASH} --rounds 5`,
  },
  proto: { what: 'its tests', run: tests('proto') },
  iceberg: withSuites('the tests of tables/, PyIceberg and DuckDB', tests('tables'), 'tables'),
  server: withSuites('its tests, kcat and mosquitto', tests('server'), 'interop'),
  suite: { what: 'the conformance suite itself, and the generator', run: tests('conformance', 'create-robust-engine') },
};
