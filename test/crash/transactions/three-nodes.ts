/**
 * `npm test -- crash-cluster [--rounds N] [--seed S]`: transactions on three real servers, with coordinators, groups and partitions spread over them. In a round
 * each node is killed with -9 once and stands still once, until the others commit without it.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { shardOf } from '@robustmq/broker-common';
import { SeededRandom } from '@robustmq/core/testing';
import { ClusterNodes } from '../../support/cluster-nodes.ts';
import { seed as defaultSeed } from '../../support/seeds.ts';
import { inTime, until } from '../../support/wait.ts';
import { ExactlyOnce } from './exactly-once.ts';
import { MAPPING, OtherReaders } from './other-readers.ts';
import { outputsOn } from './processor.ts';
import { socketsTo } from './sockets.ts';

const INTERNAL_SHARDS = 16;
const SETTINGS = [
  ...['engines.journal.use=journal', 'defaults.engine=journal', `brokers.mqtt.mappings=[${MAPPING}]`],
  ...['storage.deleteGraceMs=1000', 'storage.maintenanceIntervalMs=500'],
];

const { values: flags } = parseArgs({
  options: {
    rounds: { type: 'string', default: '1' },
    seed: { type: 'string', default: String(defaultSeed) },
  },
});
const folder = await mkdtemp(join(tmpdir(), 'robust-crash-cluster-'));
console.log(`seed ${flags.seed}, data and logs in ${folder}`);
const nodes = new ClusterNodes({ folder, sets: SETTINGS });
process.on('exit', () => void nodes.kill());
const network = socketsTo(() => nodes.ids.map((id) => nodes.portsOf(id).kafka));
const load = new ExactlyOnce(network, new SeededRandom(Number(flags.seed)));

await nodes.begin();
await inTime('the topics', load.createTopics());
const others = new OtherReaders(load, nodes.portsOf(1));
await others.subscribe();
const running = load.run(50);
await Promise.race([running, others.watch(new AbortController().signal), play()]);
load.stop();
await inTime('all transactions to end', running);
await inTime('a read from the beginning', load.consume());
await others.expectAll();
await nodes.kill();
await rm(folder, { recursive: true });
console.log(
  JSON.stringify({ seed: flags.seed, seconds: Math.round(performance.now() / 1000), ...load.counts, clean: true }),
);
// the subscribers look for their node
process.exit(0);

async function play(): Promise<void> {
  await until('the first commits', load.progress());
  for (let round = 0; round < Number(flags.rounds); round++)
    for (const id of nodes.ids) {
      await without(id, 'kill');
      await nodes.start(id);
      await without(id, 'pause');
      nodes.node(id).resume();
    }
  await spread();
}

async function without(id: number, fault: 'kill' | 'pause'): Promise<void> {
  await spread();
  console.log(`${new Date().toISOString()} ${fault} node ${id}; ${JSON.stringify(load.counts)}`);
  await nodes.node(id)[fault]();
  await until(`commits without node ${id}`, load.progress());
}

/** Who was away owns nothing. Each node gets a partition, one processor's coordinator and another one's group. */
async function spread(): Promise<void> {
  const move = (topic: string, shard: number, turn: number): Promise<void> => {
    const to = nodes.ids[turn % nodes.ids.length] ?? 1;
    const ask = () => nodes.admin(to, 'POST', 'cluster/move', { topic, shard, to });
    return until(`${topic}/${shard} to go to node ${to}`, () => ask().then(() => true));
  };
  for (const [turn, { topic, index }] of outputsOn(network).entries()) await move(topic, index, turn);
  for (const [turn, { name, groupId }] of load.processors.entries()) {
    await move('__transactions', shardOf(Buffer.from(name), INTERNAL_SHARDS), turn);
    await move('__groups', shardOf(Buffer.from(groupId), INTERNAL_SHARDS), turn + 1);
  }
  for (let i = 0; i < 2; i++) await until('commits', load.progress());
}
