/**
 * Lookup by key or message id. The queues of the topic are read backwards in turn, skipping the offsets that the index
 * rules out.
 */

import { MAX_CANDIDATES } from '@robustmq/broker-common/internal/log';
import { sizeOf } from '@robustmq/broker-common/internal/state';
import type { Clock, Shard, ShardOffsets, StoredRecord } from '@robustmq/core';
import { expiresAt } from '@robustmq/core/internal/broker';
import { deletionTime, KeyedLock, Pace, settlesWithin } from '@robustmq/core/internal/runtime';
import { RocketError } from '../errors.ts';
import { clamp, type ModelDependencies } from './dependencies.ts';
import type { KeyIndex } from './key-index.ts';
import { TIME_SLICE_MS } from './map-paced.ts';
import type { Caller, LookupRequest, StoredMessage } from './port.ts';
import { readAt } from './pulling.ts';
import { mayHaveKey, offsetInId, toStored } from './record.ts';

/** The maximum number of results, as in RocketMQ. */
const MAX_FOUND = 64;
/** The response size limit, excluding its last message. */
const MAX_FOUND_BYTES = 4 * 1024 * 1024;
/** The time limit of one lookup, measured from the arrival of the request. */
const MAX_SEARCH_MS = 5000;
const READ_BYTES = 65_536;
/**
 * Each queue is searched one window of offsets at a time. The window doubles until it holds about this many bytes, so
 * that large messages in one queue do not use up the whole search budget.
 */
const WINDOW_BYTES = 262_144;
const MAX_WINDOW_OFFSETS = 4096;
/** A range of up to this many offsets is read without asking the index. */
const MAX_UNINDEXED_OFFSETS = 4;
const CONCURRENT_QUEUES = 16;

type Side = 'newest' | 'oldest';

/** `end` is excluded. */
interface Range {
  start: number;
  end: number;
  /** The index has been asked, so the whole range has to be read. */
  readonly isNarrowed?: boolean;
}

interface SearchedQueue {
  readonly shard: Shard;
  readonly gaps: NonNullable<ShardOffsets['gaps']>;
  /** The offsets that are still to be searched, oldest first. */
  readonly ranges: Range[];
  window: number;
  /** The earliest timestamp that has been read. */
  reachedTime: number;
}

export class Lookup {
  readonly #parts: ModelDependencies;
  /** A user's lookups run one at a time. */
  readonly #turns = new KeyedLock();

  constructor(parts: ModelDependencies) {
    this.#parts = parts;
  }

  async find(caller: Caller, request: LookupRequest): Promise<readonly StoredMessage[]> {
    const { ctx, callers, topics, keys, sent } = this.#parts;
    const topic = topics.require(caller, 'read', request.topic);
    callers.requireQuota(caller, 'bytesOut');
    const search = new Search(ctx.clock, keys, request);
    const isComplete = await this.#turns.run(caller.principal.name, () => search.run(ctx.storage.shards(topic)));
    // the permission may have been revoked during the search
    callers.requireTopic(caller, 'read', request.topic);
    const { found, foundBytes } = search;
    // a response cannot say that it is partial, but one message answers a lookup by id
    if (!isComplete && (request.by === 'key' || found.length === 0))
      throw new RocketError(
        'BUSY',
        `the search did not finish within ${MAX_SEARCH_MS} ms: try again, or ask for a shorter range of time`,
      );
    sent.value += found.length;
    await callers.throttle(caller, { bytesOut: foundBytes, messagesOut: found.length });
    return found.map(({ message }) => message).filter((message) => callers.maySee(caller, message));
  }
}

class Search {
  /** Newest first. */
  readonly found: { readonly message: StoredMessage; readonly size: number }[] = [];
  readonly #clock: Clock;
  readonly #index: KeyIndex;
  readonly #request: LookupRequest;
  readonly #max: number;
  readonly #pace: Pace;
  readonly #giveUpAt: number;
  readonly #stop = new AbortController();
  #searchedBytes = 0;

  constructor(clock: Clock, index: KeyIndex, request: LookupRequest) {
    this.#clock = clock;
    this.#index = index;
    this.#request = request;
    this.#max = clamp(request.max, 1, MAX_FOUND);
    this.#pace = new Pace(clock, TIME_SLICE_MS);
    this.#giveUpAt = clock.monotonic() + MAX_SEARCH_MS;
  }

  get foundBytes(): number {
    return this.found.reduce((sum, { size }) => sum + size, 0);
  }

  /** @returns false if the time limit stopped the search */
  async run(shards: readonly Shard[]): Promise<boolean> {
    // a store that hangs must not hold up the user's other lookups
    const searched = this.#searchAll(shards);
    if (await settlesWithin(this.#clock, Math.max(0, this.#giveUpAt - this.#clock.monotonic()), searched))
      return await searched;
    this.#stop.abort();
    return false;
  }

  async #searchAll(shards: readonly Shard[]): Promise<boolean> {
    const open = async (shard: Shard) => (this.#isOverBudget ? [] : await this.#queueOf(shard));
    let queues = (await this.#pace.map(shards, open, CONCURRENT_QUEUES)).flat();
    if (queues.length < shards.length) return false;
    // The Java client starts the time range at the timestamp encoded in the id, so a lookup by id searches from both
    // ends of the range.
    const sides: Side[] = this.#request.by === 'id' ? ['newest', 'oldest'] : ['newest'];
    while (queues.length > 0) {
      for (const queue of queues) for (const side of sides) if (!(await this.#step(queue, side))) return false;
      queues = queues.filter((queue) => !this.#isDone(queue));
    }
    return true;
  }

  get #isOverBudget(): boolean {
    return this.#clock.monotonic() >= this.#giveUpAt;
  }

  /** A full result is final only when no queue can have a newer message. */
  #isDone({ ranges, reachedTime }: SearchedQueue): boolean {
    const oldest = this.found.at(-1)?.message;
    if (ranges.length === 0 || oldest === undefined) return ranges.length === 0;
    if (this.#request.by === 'id') return true;
    return (this.found.length >= this.#max || this.foundBytes >= MAX_FOUND_BYTES) && reachedTime <= oldest.storedAt;
  }

  async #queueOf(shard: Shard): Promise<SearchedQueue> {
    const { logStart, lastStable, gaps = [] } = await shard.offsets();
    const offsetAt = async (time: number): Promise<number> => {
      if (time <= 0) return logStart;
      const first = await shard.offsetForTimestamp(clamp(time, 0, Number.MAX_SAFE_INTEGER));
      return Math.min(first?.offset ?? lastStable, lastStable);
    };
    const { from, to } = this.#request;
    const ranges = await this.#narrow(shard, { start: await offsetAt(from), end: await offsetAt(to + 1) });
    return { shard, gaps, ranges, window: 1, reachedTime: Number.POSITIVE_INFINITY };
  }

  /** Replaces a range with the parts of it that may hold a match. */
  async #narrow(shard: Shard, { start, end }: Range): Promise<Range[]> {
    if (end - start <= MAX_UNINDEXED_OFFSETS) return start < end ? [{ start, end, isNarrowed: true }] : [];
    const { by, value } = this.#request;
    const answer = await this.#index.find(shard, start, end, value);
    if (answer === null) return [{ start, end, isNarrowed: true }];
    // an answer lists only the oldest offsets, or none if they are dense, so the newest are found by halving
    const { to, offsets } = answer;
    if (offsets === undefined)
      return end - start < MAX_CANDIDATES ? [{ start, end, isNarrowed: true }] : halvesOf(start, end);
    const named = by === 'id' ? offsetInId(shard, value) : undefined;
    const isNamed = named !== undefined && named >= start && named < to;
    return [...rangesOf(isNamed ? [...offsets, named] : offsets), ...halvesOf(to, end)];
  }

  /** Narrows or searches the range at one side of the queue. @returns false if the time limit stopped the search */
  async #step(queue: SearchedQueue, side: Side): Promise<boolean> {
    const { shard, ranges, gaps } = queue;
    const at = side === 'newest' ? ranges.length - 1 : 0;
    const range = ranges[at];
    if (range === undefined) return true;
    if (this.#isOverBudget) return false;
    // a restore skips far more offsets than windows could cover in time
    for (const { base, end } of gaps) {
      if (base <= range.start && range.start < end) range.start = Math.min(end, range.end);
      if (base < range.end && range.end <= end) range.end = Math.max(base, range.start);
    }
    if (!range.isNarrowed) ranges.splice(at, 1, ...(await this.#narrow(shard, range)));
    else if (!(await this.#searchWindow(queue, range, side))) return false;
    else if (range.start >= range.end) ranges.splice(at, 1);
    await this.#pace.turn();
    return true;
  }

  /**
   * Searches one window at either end of the range and removes it from the range.
   * @returns false if the time limit stopped the search
   */
  async #searchWindow(queue: SearchedQueue, range: Range, side: Side): Promise<boolean> {
    const { shard } = queue;
    const length = Math.min(queue.window, range.end - range.start);
    const start = side === 'newest' ? range.end - length : range.start;
    const end = start + length;
    if (side === 'newest') range.end = start;
    else range.start = end;
    const before = this.#searchedBytes;
    // matching the first record past the window ends the read
    const matches = (record: StoredRecord): boolean => {
      if (record.offset >= end) return true;
      queue.reachedTime = Math.min(queue.reachedTime, record.timestamp);
      this.#check(shard, record);
      return false;
    };
    for (let at = start; at < end;) {
      if (this.#isOverBudget) return false;
      const options = { maxBytes: length === 1 ? 1 : READ_BYTES, signal: this.#stop.signal };
      const reading = (await readAt(shard, at, options))?.reading;
      await reading?.take(this.#clock, { max: 1, maxBytes: 1, matches });
      await this.#pace.turn();
      // retention may have removed the start of the window
      const next = reading?.next ?? (await shard.offsets()).logStart;
      if (next <= at) break;
      at = next;
    }
    if (length === queue.window && this.#searchedBytes - before < WINDOW_BYTES)
      queue.window = Math.min(2 * length, MAX_WINDOW_OFFSETS);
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

function halvesOf(start: number, end: number): Range[] {
  const middle = Math.floor((start + end) / 2);
  return [
    { start, end: middle },
    { start: middle, end },
  ].filter((half) => half.start < half.end);
}

/** Joins adjacent and repeated offsets. */
function rangesOf(offsets: readonly number[]): Range[] {
  const ranges: Range[] = [];
  for (const offset of offsets.toSorted((a, b) => a - b)) {
    const last = ranges.at(-1);
    if (last !== undefined && offset <= last.end) last.end = offset + 1;
    else ranges.push({ start: offset, end: offset + 1, isNarrowed: true });
  }
  return ranges;
}
