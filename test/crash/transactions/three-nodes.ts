/**
 * `npm test -- crash-cluster [--rounds N] [--seed S]` tests transactions on three real servers, with coordinators,
 * groups and partitions spread across them. In each round every node is killed with -9 once and paused once, each time
 * until the others commit without it.
 */
import { shardOf } from '@robustmq/broker-common';
import { FaultRunner } from '../../support/fault-runner.ts';
import { inTime, until } from '../../support/wait.ts';
import { ExactlyOnce } from './exactly-once.ts';
import { MAPPING, OtherReaders } from './other-readers.ts';
import { outputsOn } from './processor.ts';
import { socketsTo } from './sockets.ts';

const INTERNAL_SHARDS = 16;

const runner = await FaultRunner.start('crash-cluster', {
  sets: [`brokers.mqtt.mappings=[${MAPPING}]`, 'storage.deleteGraceMs=1000', 'storage.maintenanceIntervalMs=500'],
});
const { nodes } = runner;
const network = socketsTo(() => nodes.ids.map((id) => nodes.portsOf(id).kafka));
const load = new ExactlyOnce(network, runner.random);

await inTime('the topics', load.createTopics());
const others = new OtherReaders(load, nodes.portsOf(1));
await others.subscribe();
const running = load.run(50);
await Promise.race([running, others.watch(new AbortController().signal), injectFaults()]);
load.stop();
await inTime('all transactions to end', running);
await inTime('a read from the beginning', load.consume());
await others.expectAll();
await runner.finish(load.counts);

async function injectFaults(): Promise<void> {
  await until('the first commits', load.progress());
  await runner.run({
    faults: ['kill', 'pause'],
    counts: () => load.counts,
    before: spreadShards,
    during: (id) => until(`commits without node ${id}`, load.progress()),
  });
  await spreadShards();
}

/**
 * Spreads the shards again, because a node that was down owns none. Each node gets a partition, one processor's
 * transaction coordinator and another processor's group.
 */
async function spreadShards(): Promise<void> {
  const move = (topic: string, shard: number, turn: number): Promise<void> =>
    runner.move(topic, shard, nodes.ids[turn % nodes.ids.length]);
  for (const [turn, { topic, index }] of outputsOn(network).entries()) await move(topic, index, turn);
  for (const [turn, { name, groupId }] of load.processors.entries()) {
    await move('__transactions', shardOf(Buffer.from(name), INTERNAL_SHARDS), turn);
    await move('__groups', shardOf(Buffer.from(groupId), INTERNAL_SHARDS), turn + 1);
  }
  for (let i = 0; i < 2; i++) await until('commits', load.progress());
}
