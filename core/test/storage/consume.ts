import { decodeRecords, forEachBatch } from '@robustmq/core';
import { isControl, isTransactional } from '@robustmq/core/internal/batch';
import { endingOf } from '../../src/batch/transactions/control-batch.ts';

/**
 * Reads like a Kafka consumer: skips a producer's records from the first offset of an aborted transaction until its
 * marker.
 */
export async function consume(shard, start = 0) {
  const found = { newest: new Map(), batches: 0, listed: 0 };
  for (let at = start; ;) {
    const read = await shard.read(at, { maxBytes: 5000, isolation: 'stable' });
    const aborted = read.aborted.toSorted((a, b) => a.first - b.first);
    const skipped = new Set();
    found.listed += aborted.length;
    for (const chunk of read.chunks)
      forEachBatch(chunk, (header, from) => {
        found.batches++;
        while (aborted[0]?.first <= header.baseOffset) skipped.add(aborted.shift().producerId);
        if (isControl(header)) {
          if (endingOf(chunk, from) === 'abort') skipped.delete(header.producerId);
        } else if (!isTransactional(header) || !skipped.has(header.producerId))
          for (const { key, value } of decodeRecords(chunk.subarray(from, from + header.bytes)))
            found.newest.set(`${Buffer.from(key)}`, `${Buffer.from(value)}`);
      });
    if (read.next === at) return found;
    at = read.next;
  }
}
