/**
 * A consumer pulls 32 messages at a time, often from one batch of thousands. Caching its position avoids reading or
 * decompressing anything twice.
 */
import { batchesIn, deliveredRecordOf, type OnOmitted, openBatch } from '@robustmq/broker-common/internal/log';
import { sizeOf } from '@robustmq/broker-common/internal/state';
import { type Clock, nextOffset, type Shard, type ShardRead, type StoredRecord, type Timer } from '@robustmq/core';
import type { RecordCursor } from '@robustmq/core/internal/batch';
import { type MemoryPool, Pace } from '@robustmq/core/internal/runtime';
import { TIME_SLICE_MS } from './map-paced.ts';

/** The limit on bytes scanned for one response, because a batch may decompress to a thousand times its size. */
const MAX_DECODED_BYTES = 16 * 1024 * 1024;
const MAX_CACHED_BYTES = 32 * 1024 * 1024;
/** The minimum size that a read counts as, because its buffer may be larger than its data. */
const MIN_BYTES = 65_536;
const TTL_MS = 1000;

export interface TakeOptions {
  readonly max: number;
  readonly maxBytes: number;
  readonly omitted?: OnOmitted;
  matches(record: StoredRecord): boolean;
}

/** A cursor that returns the records of one read in portions. */
export class ReadCursor {
  /** The next offset to return. */
  next: number;
  isExhausted = false;
  readonly #read: ShardRead;
  readonly #batches: ReturnType<typeof batchesIn>;
  #cursor: RecordCursor | undefined;
  /** Whether the cursor is on a record that has not been returned yet. */
  #isOnRecord = false;

  constructor(read: ShardRead, from: number) {
    this.#read = read;
    this.#batches = batchesIn(read, from);
    this.next = from;
  }

  /** An upper bound on the memory held. */
  get bytes(): number {
    return Math.max(MIN_BYTES, this.#read.bytes + (this.#cursor?.bytes.length ?? 0));
  }

  /** The first record is returned regardless of its size. @throws BATCH_INVALID */
  async take(
    clock: Clock,
    { max, maxBytes, matches, omitted }: TakeOptions,
  ): Promise<{ records: StoredRecord[]; bytes: number }> {
    const pace = new Pace(clock, TIME_SLICE_MS);
    const records: StoredRecord[] = [];
    let [bytes, decoded] = [0, 0];
    while (decoded < MAX_DECODED_BYTES) {
      let cursor = this.#cursor;
      if (cursor === undefined) {
        const batch = this.#batches.next();
        if (batch.done) {
          this.next = Math.max(this.next, this.#read.next);
          this.isExhausted = true;
          break;
        }
        const opened = openBatch(batch.value.chunk, batch.value.at, batch.value.header);
        cursor = this.#cursor = opened instanceof Promise ? await opened : opened;
      }
      if (!this.#isOnRecord && !cursor.next()) {
        this.next = nextOffset(cursor.header);
        this.#cursor = undefined;
        continue;
      }
      // yield regularly, because a filter may have thousands of terms
      const turn = cursor.offset < this.next ? pace.step(cursor.steps) : pace.turn();
      if (turn !== undefined) await turn;
      if (cursor.offset < this.next) continue;
      this.#isOnRecord = true;
      this.next = cursor.offset;
      if (records.length === max) break;
      const record = deliveredRecordOf(cursor, omitted);
      const size = sizeOf(record);
      if (matches(record)) {
        if (records.length > 0 && bytes + size > maxBytes) break;
        records.push(record);
        bytes += size;
      }
      decoded += size;
      this.#isOnRecord = false;
      this.next++;
    }
    return { records, bytes };
  }
}

/** Caches the unconsumed rest of reads for up to a second, for the next pull at that offset. */
export class PullReadCache {
  readonly memory: Required<MemoryPool>;
  readonly #clock: Clock;
  readonly #cursors = new Map<string, ReadCursor>();
  #bytes = 0;
  #timer: Timer | undefined;

  constructor(clock: Clock, maxBytes: number = MAX_CACHED_BYTES) {
    this.memory = { limit: Math.min(maxBytes, MAX_CACHED_BYTES), used: () => this.#bytes };
    this.#clock = clock;
  }

  take(shard: Shard, offset: number): ReadCursor | undefined {
    const key = keyOf(shard, offset);
    const reading = this.#cursors.get(key);
    this.#cursors.delete(key);
    this.#bytes -= reading?.bytes ?? 0;
    return reading;
  }

  keep(shard: Shard, reading: ReadCursor): void {
    const key = keyOf(shard, reading.next);
    if (reading.isExhausted || this.#cursors.has(key) || this.#bytes + reading.bytes > this.memory.limit) return;
    this.#cursors.set(key, reading);
    this.#bytes += reading.bytes;
    this.#timer ??= this.#clock.timer(TTL_MS, () => {
      this.#cursors.clear();
      this.#bytes = 0;
      this.#timer = undefined;
    });
  }
}

function keyOf({ topic, index }: Shard, offset: number): string {
  return `${topic.id} ${index} ${offset}`;
}
