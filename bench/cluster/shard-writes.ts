/** Writes one record to each shard of a topic, at the shard's owner. */
import { encodeBatch } from '@robustmq/core';
import type { ClusterNodes } from '../../test/support/cluster-nodes.ts';
import { KafkaWire } from '../../test/support/kafka-wire.ts';
import { until } from '../../test/support/wait.ts';

/** Connections per node. */
const CONNECTIONS = 64;

export interface Shards {
  readonly topic: string;
  /** How many shards, counted from the first. */
  readonly shards: number;
  readonly living: readonly number[];
}

/** Returns each shard's owner, once all owners are in `living`. */
export async function liveOwners(nodes: ClusterNodes, { topic, shards, living }: Shards): Promise<number[]> {
  const wire = await KafkaWire.open(nodes.portsOf(living[0] ?? 1).kafka);
  let found: number[] = [];
  await until('all shards to have live owners', async () => {
    found = (await wire.leaders(topic)).slice(0, shards);
    return found.length === shards && found.every((owner) => living.includes(owner));
  });
  wire.close();
  return found;
}

export async function writeToShards(nodes: ClusterNodes, target: Shards): Promise<void> {
  const left = new Set(Array.from({ length: target.shards }, (_, partition) => partition));
  const batch = encodeBatch([{ timestamp: Date.now(), key: null, value: Buffer.alloc(1000) }]);
  const write = async (id: number, partitions: number[]): Promise<void> => {
    const wire = await KafkaWire.open(nodes.portsOf(id).kafka);
    for (let next = partitions.pop(); next !== undefined; next = partitions.pop())
      if ((await wire.produce(target.topic, next, batch)).error === 0) left.delete(next);
    wire.close();
  };
  await until('a record in each shard', async () => {
    const found = await liveOwners(nodes, target);
    const writing = target.living.flatMap((id) => {
      const own = [...left].filter((partition) => found[partition] === id);
      return own.slice(0, CONNECTIONS).map(() => write(id, own));
    });
    await Promise.all(writing);
    return left.size === 0;
  });
}
