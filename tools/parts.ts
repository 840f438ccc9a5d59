/** What `npm test -- NAME` runs, and `tools/ci.ts` by the same names. */

interface Part {
  readonly what: string;
  /** For a shell, with `node_modules/.bin` in its path. Scripts that install do nothing where all is there. */
  readonly run: string;
}

const CHECK = 'tsc -b && biome ci .';
const S3_AND_HDFS = 'tools/install-s3-servers.sh && tools/install-hdfs.sh';
const CONFORMANCE = 'NODE_COMPILE_CACHE=.cache/compile node tools/conformance.ts';
const CRASH = 'node test/crash/rounds.ts';
const MODEL = 'node engines/objects/test/model/run.ts';

/** One kind of proof each. It takes the flags of what it runs last. */
export const PROOFS: Readonly<Record<string, Part>> = {
  long: { what: 'long tests that need nothing', run: 'tsc -b && vitest run --project long' },
  conformance: { what: 'every engine, the template and the examples keep every MUST', run: CONFORMANCE },
  mutants: { what: 'engines with one thing wrong are each caught', run: 'node tools/mutants.ts' },
  crash: { what: 'kill -9 of a node under load loses nothing acknowledged', run: CRASH },
  chaos: {
    what: 'three nodes lose nothing to kills, partitions, bad disks and power cuts',
    run: 'tools/install-chaos.sh && node test/chaos/run.ts',
  },
  'crash-delayed': {
    what: 'delayed messages on three nodes come once, through kills and pauses',
    run: 'node test/crash/delayed-cluster.ts',
  },
  'crash-cluster': {
    what: 'transactions on three nodes, each killed and paused',
    run: 'node test/crash/transactions/three-nodes.ts',
  },
  'crash-amqp': { what: 'AMQP queues on three nodes, each killed and paused', run: 'node test/crash/amqp-cluster.ts' },
  'crash-rocketmq': { what: 'RocketMQ on three nodes, each killed', run: 'node test/crash/rocketmq-cluster.ts' },
  matrix: {
    what: 'topics move live between every two engines',
    run: `${S3_AND_HDFS} && node test/matrix/run.ts`,
  },
  's3-model': { what: 'the S3 engine against a model, by seed', run: MODEL },
  'hdfs-model': { what: 'the HDFS engine against the same', run: `${MODEL} --kind files` },
  's3-mutants': { what: 'the model catches each broken line', run: 'node engines/objects/test/mutants/run.ts' },
  sim: {
    what: 'nodes over one Meta and members of Meta on Raft, seed after seed, and each rule broken',
    run: `tsc -b && node core/test/sim/run.ts`,
  },
  interop: { what: 'kcat, mosquitto and shells', run: 'tools/install-commands.sh kcat mosquitto_pub xz && vitest run --project interop' },
  dashboard: {
    what: 'each task of the dashboard in Chromium; alerts and panels in Prometheus',
    run: 'tools/install-dashboard.sh && vitest run --project dashboard',
  },
  'kafka-clients': {
    what: 'all that ten Kafka clients offer, and wrong requests',
    run: 'tools/install-kafka-clients.sh && vitest run --project kafka-clients',
  },
  librdkafka: {
    what: "librdkafka's own tests",
    run: 'tools/install-kafka.sh && tools/install-librdkafka.sh && node test/librdkafka/run.ts',
  },
  'mqtt-clients': {
    what: 'all that five MQTT clients offer, bridges, Node-RED',
    run: 'tools/install-mqtt-clients.sh && vitest run --project mqtt-clients',
  },
  'amqp-clients': {
    what: 'amqplib, pika, Celery and Spring AMQP, and right and wrong requests',
    run: 'tools/install-amqp-clients.sh && vitest run --project amqp-clients',
  },
  'amqp-fuzz': { what: 'a million mutated frames of AMQP 0-9-1', run: 'node test/amqp-fuzz/run.ts' },
  'amqp-suites': {
    what: 'the own tests of two AMQP clients for Go',
    run: 'tools/install-amqp-suites.sh && node test/amqp-suites/run.ts',
  },
  'rocketmq-clients': {
    what: "RocketMQ's clients for Node, Java (5 and 4) and Go, and mqadmin",
    run: 'tools/install-rocketmq-clients.sh && vitest run --project rocketmq-clients',
  },
  applications: {
    what: 'clients and programs of others on three nodes, through restarts, kills and expiry',
    run: 'tools/install-kafka-clients.sh && tools/install-mqtt-clients.sh && tools/install-rsyslog.sh && tools/install-telegraf.sh && node test/applications/run.ts',
  },
  'paho-go': { what: "Eclipse Paho's own tests for Go", run: 'tools/install-paho-go.sh && node test/paho-go/run.ts' },
  'raft-core': {
    what: "Raft's WebAssembly file comes from its source, and etcd's own tests pass",
    run: 'tools/install-raft-core.sh && node test/raft-core/run.ts',
  },
  'mqtt-sequences': { what: 'packets from a folder, byte for byte', run: 'node test/mqtt-sequences/run.ts' },
  native: {
    what: 'MinIO, versitygw, HDFS and etcd as processes',
    run: `tools/install-commands.sh kcat mosquitto_pub xz && tools/install-commands.sh etcd && ${S3_AND_HDFS} && tools/install-kerberos.sh && vitest run --project native`,
  },
  containers: {
    what: 'the same in containers',
    run: 'tools/start-docker.sh && docker/build-s3-images.sh && docker/build-hdfs-images.sh && vitest run --project containers',
  },
  examples: { what: 'the engines of examples/ carry topics', run: 'tsc -b && vitest run --project examples' },
  released: {
    what: 'data and engines of earlier versions work unchanged',
    run: 'tools/install-commands.sh kcat mosquitto_pub xz && vitest run --project released',
  },
  root: { what: 'full disks; as root', run: 'tools/install-commands.sh kcat mosquitto_pub xz && vitest run --project root' },
  fsync: {
    what: 'the disk has a record before the reply is sent',
    run: 'tools/install-commands.sh kcat mosquitto_pub xz && vitest run --project fsync',
  },
  packed: {
    what: 'the packages, and all as one, as users get them on Node 20, 22 and 24',
    run: 'npm run pack && node tools/publish-checks.ts packed && node tools/try-packed.ts packed',
  },
  coverage: {
    what: "branches that tests of core's guard and of local-file reach",
    run: 'NODE_DISABLE_COMPILE_CACHE=1 ROBUST_CONFORMANCE_WHOLE=1 vitest run --coverage --testTimeout 120000 core/test/guard/ engines/local-file/test/ engines/segment-store/test/',
  },
  stryker: {
    what: 'what these tests notice, one operator at a time',
    run: 'tools/install-stryker.sh && ROBUST_TEST_PROJECT=mutation stryker run tools/stryker.config.mjs',
  },
  'stryker-engine': {
    what: 'the same of parts that need an engine that runs',
    run: 'tools/install-stryker.sh && ROBUST_TEST_PROJECT=mutation-engine stryker run tools/stryker.config.mjs',
  },
};

/** Short and long; the card of local-file follows, and is the same and more. */
const tests = (...folders: string[]): string =>
  `${CHECK} && ROBUST_TEST_WHOLE=1 vitest run ${folders.map((folder) => `${folder}/test/`).join(' ')} --exclude '**/local-file/test/conformance.test.ts'`;

/** All that a change to a package needs, the quickest first. */
export const PACKAGES: Readonly<Record<string, Part>> = {
  core: {
    what: 'its tests, an engine below it, kill -9',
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
    run: `${tests('engines/s3', 'engines/objects')} && ${MODEL} --seconds 15 && ${PROOFS.native?.run} engines/s3/`,
  },
  hdfs: {
    what: 'its tests, the model, conformance and faults on a real HDFS',
    run: `${tests('engines/hdfs', 'engines/objects')} && ${MODEL} --kind files --seconds 15 && ${PROOFS.native?.run} engines/hdfs/`,
  },
  kafka: {
    what: 'its tests, ten clients',
    run: `${tests('brokers/kafka', 'brokers/common')} && ${PROOFS['kafka-clients']?.run}`,
  },
  mqtt: {
    what: 'its tests, five clients',
    run: `${tests('brokers/mqtt', 'brokers/common')} && ${PROOFS['mqtt-clients']?.run}`,
  },
  amqp: {
    what: 'its tests, four clients, the tests of two more',
    run: `${tests('brokers/amqp', 'brokers/common')} && ${PROOFS['amqp-clients']?.run} && ${PROOFS['amqp-suites']?.run}`,
  },
  rocketmq: {
    what: 'its tests, four clients',
    run: `${tests('brokers/rocketmq', 'brokers/common')} && ${PROOFS['rocketmq-clients']?.run}`,
  },
  meta: {
    what: 'its tests, on a real etcd too, kill -9',
    run: `${tests('meta')} && tools/install-commands.sh etcd && vitest run --project native meta/ && ${CRASH} --rounds 5`,
  },
  proto: { what: 'its tests', run: tests('proto') },
  server: { what: 'its tests, kcat and mosquitto', run: `${tests('server')} && ${PROOFS.interop?.run}` },
  suite: { what: 'the conformance suite itself, and the generator', run: tests('conformance', 'create-robust-engine') },
};
