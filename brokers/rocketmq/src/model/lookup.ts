/**
 * Lookup by key or message id. There is no index: the queues of the topic are read backwards in turn, within bounds.
 */
import { sizeOf } from '@robustmq/broker-common';
import {
  type Clock,
  deletionTime,
  expiresAt,
  Pace,
  type Shard,
  type ShardOffsets,
  type StoredRecord,
} from '@robustmq/core';
import { RocketError } from '../errors.ts';
import { OrderedCalls } from './appends.ts';
import { clamp, type ModelDependencies } from './dependencies.ts';
import { TIME_SLICE_MS } from './map-paced.ts';
import type { Caller, LookupRequest, StoredMessage } from './port.ts';
import { readAt } from './pulling.ts';
import { mayHaveKey, toStored } from './record.ts';

/** The maximum number of results, as in RocketMQ. */
const MAX_FOUND = 64;
/** The response size limit, excluding its last message. */
const MAX_FOUND_BYTES = 4 * 1024 * 1024;
/** The maximum bytes that one lookup scans, counted after decompression. */
const MAX_SEARCHED_BYTES = 64 * 1024 * 1024;
/** The time limit of one lookup, measured from the arrival of the request. */
const MAX_SEARCH_MS = 5000;
const READ_BYTES = 65_536;
/**
 * Each queue is searched one window of offsets at a time. The window doubles until it holds about this many bytes, so
 * that large messages in one queue do not use up the whole search budget.
 */
const WINDOW_BYTES = 262_144;
const MAX_WINDOW_OFFSETS = 4096;

/** The offsets of a queue that are still to be searched; `end` is excluded. */
interface Range {
  readonly shard: Shard;
  readonly gaps: NonNullable<ShardOffsets['gaps']>;
  start: number;
  end: number;
  window: number;
}

export class Lookup {
  readonly #parts: ModelDependencies;
  /** A user's lookups run one at a time. */
  readonly #order = new OrderedCalls();

  constructor(parts: ModelDependencies) {
    this.#parts = parts;
  }

  async find(caller: Caller, request: LookupRequest): Promise<readonly StoredMessage[]> {
    const { ctx, callers, topics, sent } = this.#parts;
    const topic = topics.require(caller, 'read', request.topic);
    callers.requireQuota(caller, 'bytesOut');
    const search = new Search(ctx.clock, request);
    const { ahead, pass } = this.#order.join(caller.principal.name);
    await ahead;
    const isComplete = await search.run(ctx.storage.shards(topic)).finally(pass);
    // the permission may have been revoked during the search
    callers.requireTopic(caller, 'read', request.topic);
    const { found, foundBytes } = search;
    if (found.length === 0 && !isComplete)
      throw new RocketError(
        'BUSY',
        `nothing was found within ${MAX_SEARCHED_BYTES} bytes or ${MAX_SEARCH_MS} ms: ask for a shorter range of time`,
      );
    sent.value += found.length;
    await callers.throttle(caller, { bytesOut: foundBytes, messagesOut: found.length });
    return found.map(({ message }) => message);
  }
}

class Search {
  /** Newest first. */
  readonly found: { readonly message: StoredMessage; readonly size: number }[] = [];
  readonly #clock: Clock;
  readonly #request: LookupRequest;
  readonly #max: number;
  readonly #pace: Pace;
  readonly #giveUpAt: number;
  #searchedBytes = 0;

  constructor(clock: Clock, request: LookupRequest) {
    this.#clock = clock;
    this.#request = request;
    this.#max = clamp(request.max, 1, MAX_FOUND);
    this.#pace = new Pace(clock, TIME_SLICE_MS);
    this.#giveUpAt = clock.monotonic() + MAX_SEARCH_MS;
  }

  get foundBytes(): number {
    return this.found.reduce((sum, { size }) => sum + size, 0);
  }

  /** @returns false if a limit stopped the search */
  async run(shards: readonly Shard[]): Promise<boolean> {
    let ranges: Range[] = [];
    for (const shard of shards) {
      if (this.#isOverBudget) return false;
      ranges.push(await this.#rangeOf(shard));
      await this.#pace.turn();
    }
    // The Java client starts the time range at the timestamp encoded in the id, so a lookup by id searches from both
    // ends of the range.
    const ends = this.#request.by === 'id' ? (['newest', 'oldest'] as const) : (['newest'] as const);
    while (ranges.length > 0 && !this.#hasEnough) {
      for (const range of ranges) for (const end of ends) if (!(await this.#searchWindow(range, end))) return false;
      ranges = ranges.filter(({ start, end }) => start < end);
    }
    return true;
  }

  get #isOverBudget(): boolean {
    return this.#searchedBytes >= MAX_SEARCHED_BYTES || this.#clock.monotonic() >= this.#giveUpAt;
  }

  get #hasEnough(): boolean {
    return this.found.length >= (this.#request.by === 'id' ? 1 : this.#max) || this.foundBytes >= MAX_FOUND_BYTES;
  }

  async #rangeOf(shard: Shard): Promise<Range> {
    const { lastStable, gaps = [] } = await shard.offsets();
    const offsetAt = async (time: number): Promise<number> => {
      const first = await shard.offsetForTimestamp(clamp(time, 0, Number.MAX_SAFE_INTEGER));
      return Math.min(first?.offset ?? lastStable, lastStable);
    };
    const { from, to } = this.#request;
    return { shard, gaps, start: await offsetAt(from), end: await offsetAt(to + 1), window: 1 };
  }

  /**
   * Searches one window at either end of the range and removes it from the range.
   * @returns false if a limit stopped the search
   */
  async #searchWindow(range: Range, side: 'newest' | 'oldest'): Promise<boolean> {
    const { shard } = range;
    // a restore skips far more offsets than windows could cover in time
    for (const { base, end } of range.gaps) {
      if (base <= range.start && range.start < end) range.start = Math.min(end, range.end);
      if (base < range.end && range.end <= end) range.end = Math.max(base, range.start);
    }
    const length = Math.min(range.window, range.end - range.start);
    const start = side === 'newest' ? range.end - length : range.start;
    const end = start + length;
    if (side === 'newest') range.end = start;
    else range.start = end;
    const before = this.#searchedBytes;
    // matching the first record past the window ends the read
    const matches = (record: StoredRecord): boolean => {
      if (record.offset < end) this.#check(shard, record);
      return record.offset >= end;
    };
    for (let at = start; at < end; ) {
      if (this.#isOverBudget) return false;
      const reading = (await readAt(shard, at, { maxBytes: READ_BYTES }))?.reading;
      await reading?.take(this.#clock, { max: 1, maxBytes: 1, matches });
      await this.#pace.turn();
      // retention may have removed the window
      if (reading === undefined || reading.next <= at) break;
      at = reading.next;
    }
    if (this.#searchedBytes - before < WINDOW_BYTES) range.window = Math.min(2 * range.window, MAX_WINDOW_OFFSETS);
    return true;
  }

  #check(shard: Shard, record: StoredRecord): void {
    const { topic, by, value, from, to } = this.#request;
    const size = sizeOf(record);
    this.#searchedBytes += size;
    if (by === 'key' && !mayHaveKey(record, value)) return;
    const message = toStored(record, shard, topic);
    if (by === 'id' ? message.id !== value : !message.keys.includes(value)) return;
    if (message.storedAt < from || message.storedAt > to) return;
    if (expiresAt(record, shard.topic.settings) <= deletionTime(this.#clock)) return;
    const { found } = this;
    found.push({ message, size });
    found.sort(({ message: a }, { message: b }) => b.storedAt - a.storedAt || b.offset - a.offset);
    while (found.length > this.#max || this.foundBytes - (found.at(-1)?.size ?? 0) >= MAX_FOUND_BYTES) found.pop();
  }
}
