import { decodeRecords, forEachBatch, nextOffset } from '@robustmq/core';
import { isVisibleToReaders } from '@robustmq/core/internal/shard';

/** The keys that readers see in each shard, once every transaction has ended. */
export async function visibleKeys(shards) {
  const found = [];
  for (const shard of shards) {
    for (;;) {
      const { lastStable, committed } = await shard.offsets();
      if (lastStable === committed) break;
      await new Promise((resolve) => setTimeout(resolve, 1));
    }
    found.push(await visibleKeysIn(shard));
  }
  return found;
}

async function visibleKeysIn(shard) {
  const found = [];
  for (let at = (await shard.offsets()).logStart; ;) {
    const read = await shard.read(at, { maxBytes: 100_000, isolation: 'stable' });
    for (const chunk of read.chunks)
      forEachBatch(chunk, (header, from) => {
        if (nextOffset(header) <= at || !isVisibleToReaders(header, read)) return;
        for (const { key } of decodeRecords(chunk.subarray(from, from + header.bytes))) found.push(`${key}`);
      });
    if (read.next === at) return found;
    at = read.next;
  }
}
