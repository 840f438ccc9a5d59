/** Reads the ready messages of a queue from its shards, without delivering them. */
import type { Clock, Logger, ReadyMessage, Shard, StoredRecord } from '@robustmq/core';
import { Pace } from '@robustmq/core/internal/runtime';
import { readSkippingTrimmed } from '../log/read-shard.ts';
import { recordsAt } from '../log/records-at.ts';
import { RecordReader } from '../log/records-in.ts';
import { sizeOf } from '../state/target.ts';

const READ_BYTES = 65_536;
/** Reading a shard stops at the record that reaches this size. */
const MAX_BYTES = 8 * 1024 * 1024;
/** Bounds the search for a record among transaction markers and aborted records. */
const MAX_READS = 200;

interface Readers {
  readonly clock: Clock;
  readonly logger: Logger;
}

export interface ReadyInShard {
  readonly shard: Shard;
  /** Ready messages below `from`, in ascending order. */
  readonly waiting?: readonly (readonly [offset: number, deliveries: number])[];
  readonly from: number;
}

/** The oldest ready messages of all these shards. */
export async function peekShards(
  all: readonly ReadyInShard[],
  limit: number,
  readers: Readers,
): Promise<ReadyMessage[]> {
  let oldest: ReadyMessage[] = [];
  for (const { shard, waiting = [], from } of all) {
    const deliveries = new Map(waiting.slice(0, limit));
    const records: StoredRecord[] = [];
    let bytes = 0;
    for await (const some of recordsAt(shard, [...deliveries.keys()], { clock: readers.clock, gone() {} })) {
      records.push(...some);
      bytes += some.reduce((sum, record) => sum + sizeOf(record), 0);
      if (bytes >= MAX_BYTES) break;
    }
    if (bytes < MAX_BYTES) records.push(...(await firstRecords(shard, from, limit - records.length, readers)));
    const messages = records.map((record) => ({
      topic: shard.topic.name,
      shard: shard.index,
      record,
      deliveries: deliveries.get(record.offset) ?? 0,
    }));
    oldest = mergeByAge(oldest, messages).slice(0, limit);
  }
  return oldest;
}

/** Up to `limit` records that consumers can see, starting at `from`. */
export async function firstRecords(
  shard: Shard,
  from: number,
  limit: number,
  { clock, logger }: Readers,
): Promise<StoredRecord[]> {
  const { logStart, lastStable } = await shard.offsets();
  const pace = new Pace(clock);
  const records: StoredRecord[] = [];
  let at = Math.max(from, logStart);
  for (let reads = 0, bytes = 0; at < lastStable && records.length < limit && reads < MAX_READS; reads++) {
    const read = await readSkippingTrimmed(shard, at, { maxBytes: limit === 1 ? 1 : READ_BYTES, isolation: 'stable' });
    const reader = new RecordReader(read, at, { logger });
    for (const record of await reader.take(pace)) {
      bytes += sizeOf(record);
      if (records.push(record) === limit || bytes >= MAX_BYTES) return records;
    }
    at = reader.next ?? Math.max(read.next, at + 1);
  }
  return records;
}

/** Keeps the order within each list, since producers' timestamps need not ascend. */
export function mergeByAge(one: readonly ReadyMessage[], other: readonly ReadyMessage[]): ReadyMessage[] {
  const merged: ReadyMessage[] = [];
  let at = 0;
  for (const message of one) {
    for (let next = other[at]; next && next.record.timestamp < message.record.timestamp; next = other[++at])
      merged.push(next);
    merged.push(message);
  }
  return [...merged, ...other.slice(at)];
}
