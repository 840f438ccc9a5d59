import { decodeRecords, encodeBatch, forEachBatch, patchOffsetAndEpoch } from '@robustmq/core';
import { isControl, isTransactional } from '@robustmq/core/internal/batch';
import { writeCrc } from '../../src/batch/check.ts';
import { viewOf } from '../../src/batch/header.ts';
import { encodeEnd, endingOf } from '../../src/batch/transactions/control-batch.ts';
import { servicesOf } from '../../src/storage/services.ts';

export const ORIGIN = { source: 'old', clusterId: 'c', topicId: 'id' };

/** A source's batch with one record for each element of `values`. With `span`, compaction has removed the rest. */
export function at(base, values, { id, txn, span, epoch = 7, timestamp = Date.now(), sequence = 0, key } = {}) {
  const producerId = txn ?? id;
  const batch = encodeBatch(
    [...values].map((value) => ({ timestamp, key: key ? Buffer.from(key) : null, value: Buffer.from(value) })),
    producerId === undefined ? {} : { producer: { id: producerId, epoch: 0, sequence }, transactional: txn >= 0 },
  );
  if (span !== undefined) viewOf(batch).setInt32(23, span - 1);
  writeCrc(batch);
  patchOffsetAndEpoch(batch, base, epoch);
  return batch;
}

export function marker(base, producerId, ending, more = {}) {
  const batch = encodeEnd({ producerId, producerEpoch: 0, ending, ...more }, Date.now());
  patchOffsetAndEpoch(batch, base, 7);
  return batch;
}

export async function mirrorOn(storage, name = 't', settings = {}) {
  const { mirrors } = servicesOf(storage);
  const topic = storage.topic(name) ?? (await mirrors.create(name, ORIGIN, { shards: 1, settings }));
  const shard = storage.shard(topic, 0);
  const promote = async () => {
    await mirrors.beginPromotion(topic, { id: 'p', isForced: false });
    await mirrors.promoteShard(shard);
    return mirrors.finishPromotion(topic);
  };
  return { storage, mirrors, topic, shard, promote };
}

/** What a Kafka consumer with `read_committed` sees, such as `0:a 2:b`. */
export async function committedOf(shard) {
  const seen = [];
  for (let from = (await shard.offsets()).logStart; ;) {
    const read = await shard.read(from, { maxBytes: 1_000_000, isolation: 'stable' });
    const aborted = read.aborted.toSorted((a, b) => a.first - b.first);
    const skipped = new Set();
    const bytes = Buffer.concat(read.chunks);
    forEachBatch(bytes, (header, start) => {
      while (aborted[0]?.first <= header.baseOffset) skipped.add(aborted.shift().producerId);
      if (isControl(header)) {
        if (endingOf(bytes, start) === 'abort') skipped.delete(header.producerId);
      } else if (!isTransactional(header) || !skipped.has(header.producerId))
        for (const { offset, value } of decodeRecords(bytes.subarray(start, start + header.bytes)))
          if (offset >= from) seen.push(`${offset}:${Buffer.from(value)}`);
    });
    if (read.next === from) return seen.join(' ');
    from = read.next;
  }
}
