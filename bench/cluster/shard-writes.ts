/** Writes one record to each shard of a topic, at the shard's owner. */
import { encodeBatch } from '@robustmq/core';
import type { ClusterNodes } from '../../test/support/cluster-nodes.ts';
import { KafkaWire } from '../../test/support/kafka-wire.ts';
import { until } from '../../test/support/wait.ts';

export interface Shards {
  readonly topic: string;
  /** How many shards, counted from the first. */
  readonly shards: number;
  readonly living: readonly number[];
  /** Shards per Produce request; 1 by default. */
  readonly perRequest?: number;
  /** For each node, each with one request in flight; 64 by default. */
  readonly connections?: number;
}

/** Returns each shard's owner, once all owners are in `living`. */
export async function liveOwners(nodes: ClusterNodes, target: Shards): Promise<number[]> {
  const { shards, living } = target;
  let found: number[] = [];
  await until('all shards to have live owners', async () => {
    found = await ownersOf(nodes, target);
    return found.length === shards && found.every((owner) => living.includes(owner));
  });
  return found;
}

/** Like a producer, writes to the shards that have a live owner while it waits for the others to get one. */
export async function writeToShards(nodes: ClusterNodes, target: Shards): Promise<void> {
  const { perRequest = 1, connections = 64 } = target;
  const left = new Set(Array.from({ length: target.shards }, (_, partition) => partition));
  const batch = encodeBatch([{ timestamp: Date.now(), key: null, value: Buffer.alloc(1000) }]);
  const write = async (id: number, partitions: number[]): Promise<void> => {
    const wire = await KafkaWire.open(nodes.portsOf(id).kafka);
    while (partitions.length > 0)
      for (const [done] of await wire.produceToEach(target.topic, partitions.splice(-perRequest), batch))
        left.delete(done);
    wire.close();
  };
  await until('a record in each shard', async () => {
    const found = await ownersOf(nodes, target);
    const writing = target.living.flatMap((id) => {
      const own = [...left].filter((partition) => found[partition] === id);
      return Array.from({ length: Math.min(connections, Math.ceil(own.length / perRequest)) }, () => write(id, own));
    });
    await Promise.all(writing);
    return left.size === 0;
  });
}

async function ownersOf(nodes: ClusterNodes, { topic, shards, living }: Shards): Promise<number[]> {
  const wire = await KafkaWire.open(nodes.portsOf(living[0] ?? 1).kafka);
  return (await wire.leaders(topic).finally(() => wire.close())).slice(0, shards);
}
