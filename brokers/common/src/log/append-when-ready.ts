import type { Shard } from '@robustmq/core';

/** Waits for room in the shard's queue, where `append` alone would fail with BACKPRESSURE. */
export async function appendWhenReady(shard: Shard, batch: Uint8Array): ReturnType<Shard['append']> {
  for (let credit = shard.ready(batch.length); credit !== undefined; credit = shard.ready(batch.length)) await credit;
  return await shard.append([batch]);
}
