/**
 * `npm run bench -- NAME [flags]`: runs one benchmark, and brings what it needs first. Without a name it says which
 * there are.
 */
import { install } from '../tools/install.ts';

interface Benchmark {
  readonly what: string;
  /** Beside this file; its first lines say which flags it takes. */
  readonly file: string;
  /** What it always needs (see tools/install.ts). What depends on its flags, it installs itself. */
  readonly needs?: readonly string[];
}

const BENCHMARKS: Readonly<Record<string, Benchmark>> = {
  node: {
    what: 'this node beside Apache Kafka, mosquitto, aedes, RabbitMQ and Apache RocketMQ',
    file: 'peers.ts',
  },
  storage: { what: 'local-file and memory beside the raw disk', file: 'storage.ts' },
  engine: { what: 'any engines, named behind it, on the same work', file: 'engine.ts' },
  engines: {
    what: 'all engines of the house on the same work',
    file: 'engines.ts',
    needs: ['s3-servers minio', 'hdfs'],
  },
  objects: { what: 'S3 and HDFS beside plain requests', file: 'objects.ts' },
  archive: { what: 'archiving under load, through hundreds of kills', file: 'archive.ts', needs: ['s3-servers minio'] },
  start: { what: 'from the command to the first connection; idle memory', file: 'start.ts' },
  recovery: { what: 'kill -9 with 11 GiB, then until every shard answers', file: 'recovery.ts' },
  takeover: { what: 'a thousand open segments after kill -9, until all are owned', file: 'takeover.ts' },
  meta: {
    what: 'metadata of three members beside an etcd of three; leaders are killed',
    file: 'meta.ts',
    needs: ['commands etcd'],
  },
  failover: { what: 'three nodes, one is killed: until the others have its shards', file: 'failover.ts' },
  cluster: {
    what: 'three nodes on the journal beside three single ones and an Apache Kafka of three',
    file: 'cluster.ts',
  },
  journal: { what: 'the journal beside local-file, without a protocol in front', file: 'journal.ts' },
  backfill: { what: 'a wiped node gets its copies again, while a producer goes on', file: 'backfill.ts' },
  forwarded: { what: 'appends to a shard of another node beside those to an own one', file: 'forwarded.ts' },
  checks: { what: 'Produce with and without decoding each record', file: 'checks.ts' },
  filters: { what: 'Fetch through a filter beside a plain one', file: 'filters.ts', needs: ['commands kcat'] },
  snapshots: { what: 'a first snapshot, a second one, and their restore', file: 'snapshots.ts' },
  schemas: { what: 'topics that check their records against a schema, beside one that does not', file: 'schemas.ts' },
  groups: { what: 'a thousand members of consumer groups come and go', file: 'kafka-groups.ts' },
  partitions: { what: 'requests that name thousands of partitions', file: 'many-partitions.ts' },
  sessions: { what: 'ten thousand sleeping MQTT clients', file: 'mqtt-sessions.ts' },
  tenfold: { what: 'the same jobs with ten times as many topics, clients, groups, queues', file: 'tenfold.ts' },
  limits: { what: 'the most expensive lawful requests, and what they cost another client', file: 'limits.ts' },
  handshakes: { what: 'ten thousand strangers at a TLS listener, and one client', file: 'handshakes.ts' },
  dashboard: { what: 'its views with 10,000 topics and 1,000 clients', file: 'dashboard.ts', needs: ['dashboard'] },
  later: { what: 'a million delayed messages: memory, restart, lateness', file: 'later.ts' },
  retained: { what: 'a million retained MQTT messages', file: 'retained.ts' },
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
