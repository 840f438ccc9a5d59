import { shardOf } from '@robustmq/broker-common/internal/topics';
import type { FaultRunner } from '../../../support/fault-runner.ts';
import { inTime, until } from '../../../support/wait.ts';
import { ExactlyOnce } from '../transactions/exactly-once.ts';
import { OtherReaders } from '../transactions/other-readers.ts';
import { outputsOn } from '../transactions/processor.ts';
import { socketsTo } from '../transactions/sockets.ts';
import { type ClusterLoad, INTERNAL_SHARDS } from './load.ts';

/** Kafka transactions, with coordinators, groups and partitions spread across the nodes. */
export async function transactions(runner: FaultRunner): Promise<ClusterLoad> {
  const { nodes } = runner;
  const network = socketsTo(() => nodes.ids.map((id) => nodes.portsOf(id).kafka));
  const load = new ExactlyOnce(network, runner.random);

  await inTime('the topics', load.createTopics());
  const others = new OtherReaders(load, nodes.portsOf(1));
  await others.subscribe();
  const running = load.run(50);
  const failure = Promise.race([running, others.watch(new AbortController().signal)]);
  await Promise.race([failure, until('the first commits', load.progress())]);
  return {
    failure,
    counts: () => load.counts,
    before: spreadShards,
    during: (id) => until(`commits without node ${id}`, load.progress()),
    async finish() {
      await Promise.race([failure, spreadShards()]);
      load.stop();
      await inTime('all transactions to end', running);
      await inTime('a read from the beginning', load.consume());
      await others.expectAll();
      return [];
    },
  };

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
}
