/**
 * `npm run bench -- wide [--shards 10000 --systems journal,kafka --restarts 3 --settle 10 --dir /tmp --bin
 * OTHER/bin/robust-server]`: writes to every shard of a topic on three nodes, restarts the nodes in turn with SIGTERM,
 * and reads every acknowledged record back. Two light loads of 50 records/s run during the restarts: one on a small
 * topic, and one across the wide topic. A pause is the longest time until one of their records was acknowledged.
 * Apache Kafka has three replicas and `min.insync.replicas=2`, and does not sync appends, which is its default.
 * Each record must be at the offset in its acknowledgement. A failed run keeps the data and logs of RobustMQ's nodes.
 *
 * With `--faults none,kill,slow`, RobustMQ's restarts have these faults in turn: kill -9 during the handover, and a
 * slow disk under another node. `slow` needs root, loop devices and xfs_io. `--counts` prints what a shard costs
 * RobustMQ's nodes together, and slows them down.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { Disks } from '../../test/faults/chaos/disks.ts';
import { ClusterNodes } from '../../test/support/cluster-nodes.ts';
import { Fields } from '../../test/support/kafka-fields.ts';
import { KafkaWire } from '../../test/support/kafka-wire.ts';
import { seed } from '../../test/support/seeds.ts';
import { startApacheKafkaCluster } from '../../test/support/servers/apache-kafka.ts';
import { eventually } from '../../test/support/wait.ts';
import { install } from '../../tools/install/install.ts';
import { machineFacts } from '../support/machine.ts';
import { selectByName } from '../support/select.ts';
import { create, KAFKA_CLUSTER_SETTINGS } from '../support/systems.ts';
import { usageOf } from '../support/usage.ts';
import { countIn } from './counts.ts';
import { WideProducer } from './rolling-restart-producer.ts';

const { values: flags } = parseArgs({
  options: {
    shards: { type: 'string', default: '10000' },
    systems: { type: 'string' },
    restarts: { type: 'string', default: '3' },
    /** Seconds between a node's return and the next stop. */
    settle: { type: 'string', default: '10' },
    dir: { type: 'string', default: tmpdir() },
    bin: { type: 'string' },
    faults: { type: 'string', default: 'none' },
    counts: { type: 'boolean', default: false },
  },
});

const SHARDS = Number(flags.shards);
const SMALL_SHARDS = 12;
const NODES = 3;
/** Apache Kafka limits the metadata records of one request to 10,000. */
const SHARDS_PER_REQUEST = 2500;
const LOAD_INTERVAL_MS = 20;
/** A prime, so that the light load visits the shards in a scattered order. */
const STRIDE = 7919;
const START_TIMEOUT_MS = 600_000;
/** A kill comes up to this long after SIGTERM, for each thousand shards. The handover takes longer. */
const KILL_WITHIN_MS = 500;
const SLOW_WRITE_MS = 100;
/** The image is sparse. Its size decides how many files fit. */
const DISK_SIZE = '16G';

interface Broker {
  readonly port: number;
  pid(): number;
  /** Sends SIGTERM. @returns whether the exit code is that of a clean stop */
  stop(): Promise<boolean>;
  /** Resolves when the next broker may be stopped. */
  start(): Promise<void>;
  kill?(): Promise<unknown>;
  whileSlow?(meanwhile: () => Promise<unknown>): Promise<void>;
  chainOf?(topic: string, shard: number): Promise<string>;
}

/** Stops a broker, with a fault of it or of the next. @returns how it stopped */
type Stop = (broker: Broker, next: Broker) => Promise<string>;

const cleanStop = async (broker: Broker): Promise<string> => ((await broker.stop()) ? 'stop' : 'FAILED stop');
const random = new SeededRandom(seed);
const FAULTS = selectByName<Stop>(
  {
    none: cleanStop,
    async kill(broker) {
      const killed = sleep((random.next() * KILL_WITHIN_MS * SHARDS) / 1000).then(broker.kill);
      const [isClean] = await Promise.all([broker.stop(), killed]);
      return isClean ? 'stop before the kill' : 'killed after';
    },
    async slow(broker, next) {
      const stopped = cleanStop(broker);
      await next.whileSlow?.(() => stopped);
      return `${next.whileSlow ? 'beside a slow disk, ' : ''}${await stopped}`;
    },
  },
  flags.faults,
);

let countWork: ReturnType<typeof countIn> | undefined;

/** Prints the work since the last call, unless `what` is missing. */
async function printCounts(what?: string, shards = SHARDS): Promise<void> {
  const counts = await countWork?.(shards);
  if (counts !== undefined && what !== undefined) console.log(`    ${what}: ${counts}`);
}

const SYSTEMS: Readonly<Record<string, (folder: string, stack: AsyncDisposableStack) => Promise<Broker[]>>> = {
  async journal(folder, stack) {
    const disks = FAULTS.some(([name]) => name === 'slow') ? new Disks() : undefined;
    // the images stay in the folder
    stack.defer(() => disks?.unmountAll());
    if (flags.counts) countWork = countIn(join(folder, 'counts'));
    const prepare = (disk: string) => disks?.make(disk, DISK_SIZE);
    const nodes = new ClusterNodes({ folder, sets: [], bin: flags.bin, startMs: START_TIMEOUT_MS, prepare });
    stack.defer(() => nodes.close());
    await nodes.begin();
    return nodes.ids.map((id) => ({
      port: nodes.portsOf(id).kafka,
      pid: () => nodes.node(id).pid,
      stop: async () => (await nodes.node(id).stop()) === 0,
      start: () => nodes.start(id).then(() => nodes.allUp()),
      kill: () => nodes.node(id).kill(),
      whileSlow: async (meanwhile) => disks?.whileSlow(nodes.diskOf(id), SLOW_WRITE_MS, meanwhile),
      chainOf: (topic, shard) => nodes.admin(id, 'GET', `topics/${topic}/layout?skip=${shard}&limit=1`),
    }));
  },

  async kafka(folder, stack) {
    install('kafka');
    // where Apache Kafka keeps its data
    process.env.TMPDIR = folder;
    const brokers = await startApacheKafkaCluster(NODES, { settings: KAFKA_CLUSTER_SETTINGS, isQuick: false });
    for (const broker of brokers) stack.defer(() => broker.stop());
    return brokers.map((broker) => ({
      port: broker.port,
      pid: () => broker.pid,
      stop: () => broker.shutDown(),
      async start() {
        await broker.restart();
        const poll = (): Promise<number> => sleep(1000).then(() => countUnderReplicated(broker.port));
        await eventually(poll, (count) => count === 0, START_TIMEOUT_MS, 'all replicas to be in sync');
      },
    }));
  },
};

console.log(await machineFacts(flags.dir));
for (const [name, start] of selectByName(SYSTEMS, flags.systems)) {
  const folder = await mkdtemp(join(flags.dir, 'robust-bench-'));
  console.log(`\n${name}, ${SHARDS} shards`);
  try {
    await using stack = new AsyncDisposableStack();
    await measure(await start(folder, stack));
  } catch (cause) {
    throw new Error(`the run failed, and ${folder} was kept`, { cause });
  }
  await rm(folder, { recursive: true });
  countWork = undefined;
}

async function measure(brokers: readonly Broker[]): Promise<void> {
  const ports = brokers.map(({ port }) => port);
  await create(ports[0] ?? 0, 'small', SMALL_SHARDS, NODES);
  await createWideTopic(ports[0] ?? 0);
  await using small = new WideProducer(ports, 'small');
  await using wide = new WideProducer(ports, 'wide');
  const cpuSeconds = (): number => brokers.reduce((sum, { pid }) => sum + usageOf(pid()).seconds, 0);
  const writeToAll = async (what: string): Promise<void> => {
    await printCounts();
    const before = cpuSeconds();
    for (let shard = 0; shard < SHARDS; shard++) wide.send(shard);
    console.log(`  ${what}: ${seconds(await wide.flush())}, ${(cpuSeconds() - before).toFixed(1)} CPU s`);
    await printCounts('for each shard');
  };
  for (let shard = 0; shard < SMALL_SHARDS; shard++) small.send(shard);
  await small.flush();
  await writeToAll('the first record for each shard');
  await writeToAll('one more record for each shard');
  for (let done = 0; done < Number(flags.restarts); done += NODES) {
    await restartInTurn(brokers.slice(0, Number(flags.restarts) - done), { brokers, round: done / NODES, small, wide });
    await writeToAll('one more record for each shard, after the restarts');
  }
  await small.flush();
  const chainOf = brokers[0]?.chainOf ?? (async () => 'unknown');
  console.log(
    `  all ${(await small.verify(chainOf)) + (await wide.verify(chainOf))} acknowledged records were read back`,
  );
}

/** Grows the topic with CreatePartitions, version 0. */
async function createWideTopic(port: number): Promise<void> {
  await create(port, 'wide', Math.min(SHARDS, SHARDS_PER_REQUEST), NODES);
  for (let created = SHARDS_PER_REQUEST; created < SHARDS; created += SHARDS_PER_REQUEST) {
    const count = Math.min(SHARDS, created + SHARDS_PER_REQUEST);
    const request = new Fields().int32(1).string('wide').int32(count).int32(-1).int32(START_TIMEOUT_MS).int8(0);
    const wire = await KafkaWire.open(port);
    const reply = await wire.request(37, 0, request).finally(() => wire.close());
    reply.takeInt32(); // throttle
    reply.takeInt32(); // one topic
    reply.takeString();
    const error = reply.takeInt16();
    if (error !== 0) throw new Error(`adding partitions: error ${error}`);
  }
}

async function restartInTurn(
  restarted: readonly Broker[],
  {
    brokers,
    round,
    small,
    wide,
  }: { brokers: readonly Broker[]; round: number; small: WideProducer; wide: WideProducer },
): Promise<void> {
  let sent = 0;
  using _load = setInterval(() => {
    small.send(++sent % SMALL_SHARDS);
    wide.send((sent * STRIDE) % SHARDS);
  }, LOAD_INTERVAL_MS);
  const pauses = async (): Promise<string> => {
    await sleep(1000 * Number(flags.settle));
    return `longest pause ${seconds(await small.flush())} (small topic), ${seconds(await wide.flush())} (wide topic)`;
  };
  if (round === 0) console.log(`  without a restart: ${await pauses()}`);
  for (const [at, broker] of restarted.entries()) {
    // each round shifts the faults, so that every node meets each
    const [, stopWithFault] = FAULTS[(at + round) % FAULTS.length];
    await printCounts();
    const began = performance.now();
    const how = await stopWithFault(broker, brokers[(at + 1) % NODES]);
    const stopped = performance.now();
    // only the first node is known to own a third of the shards
    if (round + at === 0) await printCounts('for each shard that is handed over', SHARDS / NODES);
    await broker.start();
    const stop = `${how} ${seconds(stopped - began)}`;
    console.log(`  node ${at + 1}: ${stop}, start ${seconds(performance.now() - stopped)}, ${await pauses()}`);
  }
}

/** Uses Metadata, version 0. */
async function countUnderReplicated(port: number): Promise<number> {
  const wire = await KafkaWire.open(port);
  const reply = await wire.request(3, 0, new Fields().int32(0)).finally(() => wire.close());
  reply.takeArray(() => [reply.takeInt32(), reply.takeString(), reply.takeInt32()]); // brokers
  const inSync = reply.takeArray(() => {
    reply.takeInt16();
    reply.takeString();
    return reply.takeArray(() => {
      reply.takeInt16();
      reply.takeInt32(); // partition
      reply.takeInt32(); // leader
      reply.takeArray(() => reply.takeInt32()); // replicas
      return reply.takeArray(() => reply.takeInt32()).length;
    });
  });
  return inSync.flat().filter((count) => count < NODES).length;
}

function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(2)} s`;
}
