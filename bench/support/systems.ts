import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { ClusterNodes } from '../../test/support/cluster-nodes.ts';
import { Fields } from '../../test/support/kafka-fields.ts';
import { KafkaWire } from '../../test/support/kafka-wire.ts';
import { ServerProcess } from '../../test/support/server-process.ts';
import { type ApacheKafka, startApacheKafkaCluster } from '../../test/support/servers/apache-kafka.ts';
import { until } from '../../test/support/wait.ts';
import { KAFKA_SETTINGS, kafkaLabel } from './apache-kafka.ts';

/** The partitions of a topic that one broker leads. */
export interface Leader {
  readonly port: number;
  readonly topic: string;
  readonly partitions: readonly number[];
}

/** Brokers on this machine, each a process. */
export interface System {
  /** Another broker's name and version, as results show them. */
  readonly label?: string;
  readonly pids: readonly number[];
  /** Creates a topic in which each broker leads `partitionsEach` partitions. */
  topic(name: string, partitionsEach: number): Promise<Leader[]>;
  /** Moves the topic's partitions back, in case the load on another system has caused a failover in this one. */
  place?(name: string, partitionsEach: number): Promise<unknown>;
}

const NODES = 3;
const CREATE_TOPICS = 19;
const RETAINED_BYTES = 512_000_000;
const SETS = [`defaults.retention.bytes=${RETAINED_BYTES}`];
/** Uses the engine's default of three replicas. */
const DEFAULT_REPLICAS = -1;

export const KAFKA_CLUSTER_SETTINGS: Readonly<Record<string, number>> = {
  'min.insync.replicas': 2,
  ...KAFKA_SETTINGS,
};

/** Starts a system in its own folder. Disposing of `stack` stops it. */
export type Start = (folder: string, stack: AsyncDisposableStack) => Promise<System>;

/**
 * A three-node cluster on the journal engine. `bin`, if given, is the path of a server executable from another commit.
 */
export function journal(bin?: string): Start {
  return async (folder, stack) => {
    const nodes = await startCluster(folder, stack, SETS, bin);
    return {
      pids: nodes.ids.map((id) => nodes.node(id).pid),
      topic: (name, each) => journalTopic(nodes, name, each),
      place: (name, each) => placeShards(nodes, name, each),
    };
  };
}

export const SYSTEMS: Readonly<Record<string, Start>> = {
  journal: journal(),

  /** Independent standalone nodes. */
  async 'local-file'(folder, stack) {
    const servers = Array.from({ length: NODES }, (_, at) =>
      stack.adopt(new ServerProcess({ data: join(folder, `${at}`), sets: SETS }), (server) => server.kill()),
    );
    await Promise.all(servers.map((server) => server.ready()));
    return {
      pids: servers.map(({ pid }) => pid),
      topic: (name, each) =>
        Array.fromAsync(servers, async ({ ports }) => {
          await create(ports.kafka, name, each, 1);
          return await leaderAt(ports.kafka, name, each, each);
        }),
    };
  },

  ...kafkaSystems(),
};

/** Kafka without and with a sync of each batch. That is a topic's setting, so both use the same warm brokers. */
function kafkaSystems(): Record<string, Start> {
  let brokers: ApacheKafka[] = [];
  const system =
    (isSynced: boolean): Start =>
    async (_folder, stack) => {
      if (brokers.length === 0) {
        const settings = { ...KAFKA_CLUSTER_SETTINGS, 'log.retention.bytes': RETAINED_BYTES };
        brokers = await startApacheKafkaCluster(NODES, { settings, isQuick: false });
        for (const broker of brokers) stack.defer(() => broker.stop());
      }
      return {
        label: `${kafkaLabel()}${isSynced ? ', synced' : ''}`,
        pids: brokers.map(({ pid }) => pid),
        async topic(name, each) {
          const topic = isSynced ? `${name}-synced` : name;
          await (isSynced ? createSynced : create)(brokers[0].port, topic, NODES * each, NODES);
          return await Array.fromAsync(brokers, ({ port }) => leaderAt(port, topic, NODES * each, each));
        },
      };
    };
  return { 'kafka-default': system(false), kafka: system(true) };
}

export async function createSynced(port: number, topic: string, partitions: number, replicas: number): Promise<void> {
  const wire = await KafkaWire.open(port);
  const body = new Fields().int32(1).string(topic).int32(partitions).int16(replicas).int32(0);
  body.int32(1).string('flush.messages').string('1').int32(30_000).int8(0);
  const reply = await wire.request(CREATE_TOPICS, 2, body).finally(() => wire.close());
  reply.takeInt32(); // throttle time
  reply.takeInt32(); // one topic
  reply.takeString();
  const error = reply.takeInt16();
  if (error !== 0) throw new Error(`creating a topic: error ${error}`);
}

export async function startCluster(
  folder: string,
  stack: AsyncDisposableStack,
  sets: readonly string[],
  bin?: string,
): Promise<ClusterNodes> {
  await mkdir(folder, { recursive: true });
  const nodes = stack.adopt(new ClusterNodes({ folder, sets, bin }), (all) => all.kill());
  await nodes.begin();
  return nodes;
}

/** See {@link System.topic}. */
export async function journalTopic(nodes: ClusterNodes, name: string, each: number): Promise<Leader[]> {
  // balance now, or the cluster would do so in the middle of a measurement
  await until(
    'the cluster to be balanced',
    async () => JSON.parse(await nodes.admin(1, 'POST', 'cluster/balance')).moving === 0,
  );
  await create(nodes.portsOf(1).kafka, name, NODES * each, DEFAULT_REPLICAS);
  return await placeShards(nodes, name, each);
}

async function placeShards(nodes: ClusterNodes, name: string, each: number): Promise<Leader[]> {
  const ownerOf = (shard: number): number => 1 + (shard % NODES);
  for (let shard = 0; shard < NODES * each; shard++)
    await nodes.admin(1, 'POST', 'cluster/move', { topic: name, shard, to: ownerOf(shard) });
  return await Array.fromAsync(nodes.ids, (id) =>
    leaderAt(nodes.node(id).ports.kafka, name, NODES * each, each, (shard) => ownerOf(shard) === id),
  );
}

export async function create(port: number, topic: string, partitions: number, replicas: number): Promise<void> {
  const wire = await KafkaWire.open(port);
  const error = await wire.createTopic(topic, partitions, replicas).finally(() => wire.close());
  if (error !== 0) throw new Error(`creating a topic: error ${error}`);
}

/** Waits until the broker leads `wanted` of the `all` partitions, not counting those that are about to leave it. */
export async function leaderAt(
  port: number,
  topic: string,
  all: number,
  wanted: number,
  stays = (_partition: number) => true,
): Promise<Leader> {
  const wire = await KafkaWire.open(port);
  let partitions: number[] = [];
  await until(`the broker at port ${port} to lead ${wanted} partitions of ${topic}`, async () => {
    const ends = await Promise.all(Array.from({ length: all }, (_, at) => wire.listOffset(topic, at, -1)));
    partitions = ends.flatMap(({ error }, at) => (error === 0 && stays(at) ? [at] : []));
    return partitions.length === wanted;
  }).finally(() => wire.close());
  return { port, topic, partitions };
}
