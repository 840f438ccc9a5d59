/**
 * `npm run bench -- NAME [flags]`: installs a benchmark's prerequisites and runs it. Without a name, lists the
 * benchmarks.
 */
import { install } from '../tools/install/install.ts';

interface Benchmark {
  readonly what: string;
  /** Relative to this folder. The file's header comment lists its flags. */
  readonly file: string;
  /**
   * Prerequisites for every run (see tools/install/install.ts). The benchmark installs those that depend on its flags.
   */
  readonly needs?: readonly string[];
}

const BENCHMARKS: Readonly<Record<string, Benchmark>> = {
  figures: {
    what: 'the published comparisons: kafka, cluster, mqtt, amqp or rocketmq',
    file: 'peers/figures/figures.ts',
  },
  node: {
    what: 'this node compared with Apache Kafka, mosquitto, aedes, RabbitMQ and Apache RocketMQ',
    file: 'peers/one-node/one-node.ts',
  },
  events: {
    what: 'JSON events from kcat and the Java client, compared with Apache Kafka',
    file: 'peers/json-events/json-events.ts',
  },
  services: {
    what: 'many small Kafka clients and partitions, compared with Apache Kafka',
    file: 'peers/many-clients/many-clients.ts',
    needs: ['kafka-clients'],
  },
  cost: { what: 'promises and heap bytes for a Kafka batch of one record', file: 'protocols/batch-cost/batch-cost.ts' },
  storage: { what: 'local-file and memory compared with the raw disk', file: 'storage/storage.ts' },
  engine: { what: 'the engines given as arguments, on the same workloads', file: 'storage/engine.ts' },
  engines: {
    what: 'all built-in engines on the same workloads',
    file: 'storage/engines.ts',
    needs: ['s3-servers minio', 'hdfs'],
  },
  objects: { what: 'the S3 and HDFS engines compared with plain requests', file: 'storage/objects/objects.ts' },
  postgres: {
    what: 'the PostgreSQL example compared with plain batched INSERTs',
    file: 'storage/postgres.ts',
    needs: ['postgres'],
  },
  archive: {
    what: 'archiving under load, through hundreds of kills',
    file: 'storage/archive/archive.ts',
    needs: ['s3-servers minio'],
  },
  'archive-within': {
    what: 'send latency, requests and lag of 200 trickling shards with archive.within',
    file: 'storage/archive/within.ts',
    needs: ['s3-servers minio'],
  },
  'archive-reads': {
    what: 'send latency while a consumer reads the archive',
    file: 'storage/archive/archive-reads.ts',
    needs: ['s3-servers minio'],
  },
  'bucket-size': {
    what: "a bucket's size while a topic with a short retention is written at full speed",
    file: 'storage/archive/bucket-size.ts',
    needs: ['s3-servers minio'],
  },
  'bucket-topics': {
    what: 'producers with default settings on local-file, on s3 and with archive.within',
    file: 'storage/archive/bucket-topics.ts',
    needs: ['s3-servers minio', 'commands kcat mosquitto_pub', 'kafka'],
  },
  start: { what: 'time until a node is ready, time of a CLI command; idle memory', file: 'server/start.ts' },
  testing: {
    what: 'robustmq/testing compared with Apache Kafka',
    file: 'peers/test-broker/test-broker.ts',
    needs: ['kafka'],
  },
  mirror: {
    what: 'a mirror of Apache Kafka compared with MirrorMaker 2; its lag',
    file: 'peers/mirror/mirror.ts',
    needs: ['kafka', 'kafka mirror-maker'],
  },
  import: { what: "time to import 100,000 users from mosquitto's files", file: 'server/import.ts' },
  recovery: { what: 'time until every shard responds after kill -9 with 11 GiB of data', file: 'storage/recovery.ts' },
  takeover: { what: 'time to take over a thousand open segments after kill -9', file: 'storage/takeover.ts' },
  meta: {
    what: 'three-member Meta compared with three-member etcd; recovery from killed leaders',
    file: 'cluster/meta.ts',
    needs: ['commands etcd'],
  },
  failover: { what: 'time until two nodes take over the shards of a killed third', file: 'cluster/failover.ts' },
  idle: { what: 'three idle nodes with 100,000 shards: processor time and cluster status', file: 'cluster/idle.ts' },
  cluster: {
    what: 'a three-node journal cluster compared with three standalone nodes and three Kafka brokers',
    file: 'peers/three-nodes.ts',
  },
  wide: {
    what: 'a rolling restart of three nodes with 10,000 written shards, compared with three Kafka brokers',
    file: 'cluster/rolling-restart.ts',
  },
  disposable: { what: "Meta's rows after 5,000 brokers have joined and vanished", file: 'cluster/disposable.ts' },
  journal: { what: 'the journal compared with local-file, without a protocol layer', file: 'cluster/journal.ts' },
  backfill: { what: 'restoring the replicas of a wiped node under producer load', file: 'cluster/backfill.ts' },
  segments: { what: 'the load on Meta of 50 simulated nodes and a million segments', file: 'cluster/segments.ts' },
  forwarded: { what: 'appends to a remote shard compared with appends to a local one', file: 'cluster/forwarded.ts' },
  features: {
    what: 'each protocol with and without TLS, rules, a schema and more',
    file: 'protocols/feature-overhead/feature-overhead.ts',
  },
  checks: { what: 'Produce with and without decoding each record', file: 'protocols/record-checks.ts' },
  filters: { what: 'Fetch with and without a filter', file: 'protocols/filters.ts', needs: ['commands kcat'] },
  backup: {
    what: 'produce and commit latency with scheduled snapshots; restore time with ten times the archive',
    file: 'storage/backup/backup.ts',
    needs: ['s3-servers minio'],
  },
  'backup-cost': {
    what: 'requests and processor time of scheduled snapshots, over a simulated month',
    file: 'storage/backup/backup-cost.ts',
  },
  'topic-restore': {
    what: "the restore of one topic: ten times the records, other topics' latency, and the cost of a steady month",
    file: 'storage/backup/topic-restore.ts',
    needs: ['s3-servers minio'],
  },
  snapshots: { what: 'a full snapshot, an incremental one, and a restore', file: 'storage/backup/snapshots.ts' },
  schemas: { what: 'topics with and without schema validation', file: 'protocols/schemas.ts' },
  tables: {
    what: "Iceberg tables: writing Parquet, producers' latency, memory, freshness",
    file: 'storage/tables/tables.ts',
  },
  groups: { what: 'a thousand consumer group members joining and leaving', file: 'protocols/kafka-groups.ts' },
  assignors: {
    what: 'assignments for a thousand members of the consumer protocol',
    file: 'protocols/kafka-assignors.ts',
  },
  partitions: { what: 'requests for thousands of partitions', file: 'protocols/many-partitions.ts' },
  sessions: { what: 'ten thousand offline MQTT clients', file: 'protocols/mqtt-sessions.ts' },
  tenfold: {
    what: 'the same jobs with ten times as many topics, clients, groups, queues',
    file: 'protocols/resource-count/resource-count.ts',
  },
  'same-work': {
    what: 'the same work beside ten times as much unused state',
    file: 'protocols/unused-state/unused-state.ts',
  },
  limits: {
    what: 'the most expensive valid requests, and their effect on another client',
    file: 'protocols/largest-requests/largest-requests.ts',
  },
  memory: {
    what: 'peak memory of a node with a total, under slow consumers',
    file: 'server/memory/memory.ts',
    needs: ['s3-servers minio'],
  },
  handshakes: {
    what: "one client's latency while ten thousand connections stall at a TLS listener",
    file: 'protocols/handshakes.ts',
  },
  quic: { what: 'MQTT over QUIC compared with TLS', file: 'protocols/quic.ts', needs: ['quic library go'] },
  dashboard: {
    what: 'dashboard views and /metrics with 10,000 topics, 10,000 queues and 1,000 clients',
    file: 'server/dashboard.ts',
    needs: ['dashboard'],
  },
  later: { what: 'a million delayed messages: memory, restart, lateness', file: 'protocols/delayed-messages.ts' },
  sleeping: { what: 'MQTT devices that return to a long log after a kill', file: 'protocols/sleeping-devices.ts' },
  retained: { what: 'a million retained MQTT messages', file: 'protocols/retained.ts' },
};

const [name = ''] = process.argv.splice(2, 1);
const benchmark = BENCHMARKS[name];
if (benchmark === undefined) {
  const lines = Object.entries(BENCHMARKS).map(([each, { what }]) => `  ${each.padEnd(12)}${what}`);
  console.error(`npm run bench -- NAME [flags]\n\n${lines.join('\n')}`);
  process.exit(2);
}
install(...(benchmark.needs ?? []));
await import(`./${benchmark.file}`);
