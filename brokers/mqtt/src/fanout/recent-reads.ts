import type { RecordReader } from '@robustmq/broker-common/internal/log';
import type { Clock, Shard, StoredRecord, Timer } from '@robustmq/core';

const KEEP_MS = 1000;
const MAX_SHARDS = 16;
/** An offset within this distance after a read counts as sequential. */
const MAX_SEQUENTIAL_GAP = 16;

interface Read {
  readonly records: ReadonlyMap<number, StoredRecord>;
  readonly next: number;
}

/** The unprocessed remainder of a large read. */
interface ReadRemainder {
  readonly reader: RecordReader;
  readonly end: number;
}

/**
 * Briefly caches the last read of each shard. Redelivered messages are usually adjacent, and each would otherwise read
 * and decode the whole batch again.
 */
export class RecentReads {
  readonly #clock: Clock;
  readonly #reads = new Map<Shard, Read>();
  readonly #remainders = new Map<Shard, ReadRemainder>();
  #timer: Timer | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  record(shard: Shard, offset: number): StoredRecord | undefined {
    return this.#reads.get(shard)?.records.get(offset);
  }

  /** Whether the offset continues the last read, which makes reading ahead worthwhile. */
  isContinuedBy(shard: Shard, offset: number): boolean {
    const next = this.#reads.get(shard)?.next;
    return next !== undefined && offset >= next && offset < next + MAX_SEQUENTIAL_GAP;
  }

  keep(shard: Shard, records: readonly StoredRecord[], next: number): void {
    if (this.#reads.size >= MAX_SHARDS && !this.#reads.has(shard)) return;
    this.#reads.set(shard, { records: new Map(records.map((record) => [record.offset, record])), next });
    this.#timer ??= this.#clock.timer(KEEP_MS, () => this.clear());
  }

  keepRemainder(shard: Shard, rest: ReadRemainder): void {
    if (this.#remainders.size >= MAX_SHARDS && !this.#remainders.has(shard)) return;
    this.#remainders.set(shard, rest);
    this.#timer ??= this.#clock.timer(KEEP_MS, () => this.clear());
  }

  /** Takes the remainder of the last read if it contains this offset. */
  takeRemainder(shard: Shard, offset: number): ReadRemainder | undefined {
    const rest = this.#remainders.get(shard);
    if (rest?.reader.next === undefined || offset < rest.reader.next || offset >= rest.end) return undefined;
    rest.reader.skipTo(offset);
    this.#remainders.delete(shard);
    return rest;
  }

  clear(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#reads.clear();
    this.#remainders.clear();
  }
}
