import assert from 'node:assert/strict';
import { Client, type Network } from './client.ts';
import type { ExactlyOnce } from './exactly-once.ts';
import { Partition } from './partition.ts';
import { outputsOn, TOPICS } from './processor.ts';

/**
 * Checks a restored snapshot that was taken under `load`, which has since ended. Each output must have exactly the
 * results up to its group's offset, and no transaction may stay open.
 * @returns the committed offset of each processor's group
 */
export async function expectRestored(load: ExactlyOnce, restored: Network): Promise<number[]> {
  const outputs = outputsOn(restored);
  const found = await Promise.all(outputs.map((output) => valuesOf(output, restored)));
  const positions: number[] = [];
  for (const [index, { name, groupId, results }] of load.processors.entries()) {
    const client = new Client(restored);
    const { topics } = await client.ask<{ topics: [{ partitions: [{ committedOffset: number }] }] }>('OffsetFetch', {
      groupId,
      requireStable: true,
      topics: [{ name: TOPICS.input, partitionIndexes: [index] }],
    });
    client.close();
    // a processor that had read all its input is now at the end of the restore's gap
    const inputs = await valuesOf(new Partition(restored, TOPICS.input, index), restored);
    const position = Math.min(Math.max(0, topics[0].partitions[0].committedOffset), inputs.length);
    positions.push(position);
    for (const [at, { topic, index: shard }] of outputs.entries()) {
      const from = topic === TOPICS.table ? -1 : 0;
      const own = (found[at] ?? []).filter((value) => value.startsWith(`${name} `));
      const where = `${topic}/${shard}`;
      assert.deepEqual({ [where]: own.slice(from) }, { [where]: results.slice(0, position).slice(from) });
    }
  }
  return positions;
}

/** Returns all committed values, once no transaction is open. */
export async function valuesOf(output: Partition, network: Network): Promise<string[]> {
  const values: string[] = [];
  for (let from = 0; ;) {
    const { records, next, highWatermark, lastStableOffset } = await output.consume(from);
    values.push(...records.map(({ value }) => value));
    if (next >= highWatermark) return values;
    if (next >= lastStableOffset) await network.pause(50);
    from = next;
  }
}
