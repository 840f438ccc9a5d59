import {
  type Clock,
  decodeRecords,
  encodeBatch,
  isStorageError,
  type RecordToWrite,
  type Shard,
  StorageError,
} from '@robustmq/core';
import { BATCH_HEADER_BYTES, encodeBatchPaced } from '@robustmq/core/internal/batch';
import { type AppendLink, SlowAppendTimer, STALLED_APPEND_MS } from '@robustmq/core/internal/broker';
import { backlogOf, type InstanceBacklog } from '@robustmq/core/internal/cluster';
import { Condition, type MemoryShare, Pace, sleep } from '@robustmq/core/internal/runtime';
import type { IdempotentAppend } from './idempotent-appends.ts';
import type { PublishSink } from './publish-sink.ts';
import { smallBatches } from './small-batches.ts';

export interface PendingRecord {
  /** `ENCODED` while the batch of a pipelined append is the only copy. */
  record: RecordToWrite;
  /** Upper bound for the record's size in a batch. */
  readonly bytes: number;
  /** Undefined for QoS 0, whose sender is not notified. */
  readonly sink: PublishSink | undefined;
  readonly token: number;
  /** Passed back to the sink. */
  readonly name: string;
  /** Set if a failed append may have stored the record, and it must not be stored twice. */
  failure?: StorageError;
}

export interface ShardPublisherOptions {
  readonly clock: Clock;
  readonly memory: MemoryShare;
  readonly retryForMs: number;
  /**
   * Replaces `Shard.append` for a batch with an exactly-once record, and costs a copy of it. If it gives up with an
   * unknown outcome, the records fail and are not appended again.
   */
  readonly appendOnce?: IdempotentAppend;
}

export interface ShardPublisherEvents {
  /** A QoS 0 record was dropped. */
  dropped(): void;
  /** Nothing is waiting or in flight. */
  idle(): void;
}

/** The offset of the first record, or an error if the records were not appended or the outcome is unknown. */
type AppendOutcome = number | StorageError;

interface Append {
  readonly group: readonly PendingRecord[];
  readonly link: AppendLink;
  /** Monotonic ms. */
  readonly since: number;
  /** The outcome of the first attempt. */
  readonly outcome: Promise<AppendOutcome>;
}

/** Bytes of one append: large enough for an effective group commit, and small enough to keep latency low. */
const APPEND_BYTES = 1_048_576;
/** Larger groups are encoded in pieces, yielding in between. */
const MAX_SYNC_RECORDS = 2000;
const RETRY_MS = 20;
const ENCODED: RecordToWrite = { timestamp: 0, key: null, value: null };

/**
 * Batches and appends the records for one shard. One append is in flight unless the store is slow. Further appends are
 * then linked to it, so that none is stored ahead of one that must be retried.
 */
export class ShardPublisher {
  readonly backlog: InstanceBacklog;
  readonly #shard: Shard;
  readonly #options: ShardPublisherOptions;
  readonly #events: ShardPublisherEvents;
  #waiting: PendingRecord[] = [];
  /** Oldest first. Empty during a retry, so that nothing is pipelined behind it. */
  readonly #inFlight: Append[] = [];
  readonly #slowTimer: SlowAppendTimer;
  #bytes = 0;
  #pushedCount = 0;
  #settledCount = 0;
  #running = false;
  /** Maximum records per append. Lowered while a full queue refuses batches, since a smaller one may fit. */
  #maxRecords = Number.POSITIVE_INFINITY;
  readonly #bytesReleased = new Condition();
  readonly #becameIdle = new Condition();

  constructor(shard: Shard, options: ShardPublisherOptions, events: ShardPublisherEvents) {
    this.backlog = backlogOf(options, shard);
    this.#shard = shard;
    this.#options = options;
    this.#events = events;
    this.#slowTimer = new SlowAppendTimer(options.clock, () => this.#pipelineIfSlow());
  }

  get pendingBytes(): number {
    return this.#bytes;
  }

  /** The record's bytes must be reserved in the memory share. They are released when it has settled. */
  push(pending: PendingRecord): void {
    this.#bytes += pending.bytes;
    this.backlog.add(pending.bytes);
    this.#pushedCount++;
    this.#waiting.push(pending);
    this.#pipelineLater();
    if (this.#running) return;
    this.#running = true;
    // wait a microtask, so that records from one socket event also share the first batch
    queueMicrotask(() => void this.#run());
  }

  /** Resolves the next time bytes are released. */
  waitForCapacity(): Promise<void> {
    return this.#bytesReleased.wait();
  }

  /** Resolves when the records pushed so far have settled, whatever is pushed later. */
  async settled(): Promise<void> {
    const count = this.#pushedCount;
    while (this.#settledCount < count) await this.waitForCapacity();
  }

  async idle(): Promise<void> {
    if (this.#running) await this.#becameIdle.wait();
  }

  async #run(): Promise<void> {
    for (let append = this.#oldestAppend(); append !== undefined; append = this.#oldestAppend()) {
      append.link.previous = undefined;
      const outcome = await append.outcome;
      if (typeof outcome === 'number') {
        this.#inFlight.shift();
        this.#maxRecords *= 2;
        // start the next append before notifying the sinks, so that the disk works meanwhile
        this.#oldestAppend();
        this.#settle(append.group, outcome);
      } else await this.#recover();
    }
    this.#slowTimer.cancel();
    this.#running = false;
    this.#events.idle();
    this.#becameIdle.notifyAll();
  }

  /** Starts an append if none is in flight. */
  #oldestAppend(): Append | undefined {
    if (this.#inFlight.length === 0 && this.#waiting.length > 0) this.#startAppend(this.#nextGroup().count);
    this.#pipelineLater();
    return this.#inFlight[0];
  }

  #startAppend(count: number): void {
    const group = this.#waiting.splice(0, count);
    const link = { previous: this.#inFlight.at(-1)?.link, queue: undefined };
    const append = { group, link, since: this.#options.clock.monotonic(), outcome: this.#append(group, link) };
    this.#inFlight.push(append);
  }

  /** Schedules {@link #pipeline} for when an append sent at `since`, by default the newest, becomes slow. */
  #pipelineLater(since?: number): void {
    if (this.#slowTimer.isScheduled || this.#waiting.length === 0) return;
    const [oldest] = this.#inFlight;
    if (oldest === undefined || this.#options.clock.monotonic() - oldest.since >= STALLED_APPEND_MS) return;
    this.#slowTimer.schedule(since ?? (this.#inFlight.at(-1) ?? oldest).since);
  }

  #pipelineIfSlow(): void {
    const isSlow = this.#slowTimer.isSlow(this.#inFlight[0]?.since ?? Number.POSITIVE_INFINITY);
    if (isSlow) this.#pipeline();
    this.#pipelineLater(isSlow ? this.#options.clock.monotonic() : undefined);
  }

  /** Appends the waiting records, each group once the shard has admitted the one before. */
  #pipeline(): void {
    while (this.#waiting.length > 0 && this.#inFlight.at(-1)?.link.queue !== undefined) {
      const { count, bytes } = this.#nextGroup();
      if (!this.#hasCredit(bytes)) return;
      this.#startAppend(count);
    }
  }

  #hasCredit(bytes: number): boolean {
    // the append in flight reports any error
    return this.#shard.ready(bytes)?.catch(() => {}) === undefined;
  }

  /** Called when the oldest append has failed. Waits for the others, then retries it alone and requeues the rest. */
  async #recover(): Promise<void> {
    const appends = await Promise.all(
      this.#inFlight.splice(0).map(async (append) => ({ ...append, outcome: await append.outcome })),
    );
    // the appends before a stored one were stored too, even if they timed out, so a retry would duplicate them
    const stored = appends.splice(0, appends.findLastIndex(({ outcome }) => typeof outcome === 'number') + 1);
    const failed = stored.length === 0 ? appends.shift() : undefined;
    this.#waiting = appends.flatMap(({ group }) => group).concat(this.#waiting);
    for (const { group, outcome } of stored) this.#finish(group, outcome);
    if (failed === undefined) return;
    const { group, since } = failed;
    const outcome = await this.#retry(group, failed.outcome, since + this.#options.retryForMs);
    if (isStorageError(outcome, 'QUEUE_FULL') && outcome.outcome === 'none' && group.length > 1) {
      this.#maxRecords = group.length >> 1;
      this.#waiting = group.concat(this.#waiting);
    } else this.#finish(group, outcome);
  }

  async #retry(group: readonly PendingRecord[], first: AppendOutcome, giveUpAt: number): Promise<AppendOutcome> {
    const { clock } = this.#options;
    let outcome = first;
    while (typeof outcome !== 'number' && outcome.retryable && clock.monotonic() < giveUpAt && group.some(mayAppend)) {
      await sleep({ clock }, RETRY_MS);
      outcome = await this.#append(group);
    }
    return outcome;
  }

  #finish(group: readonly PendingRecord[], outcome: AppendOutcome): void {
    this.#settle(group, outcome);
    if (typeof outcome !== 'number') this.#failQueuedAfter(group, outcome);
  }

  /**
   * Fails a disconnected client's records queued after a failed one. The client resends them all, and they must not be
   * stored ahead of the failed one.
   */
  #failQueuedAfter(failed: readonly PendingRecord[], error: StorageError): void {
    const ended = new Set(failed.map(({ sink }) => sink).filter((sink) => sink?.hasEnded === true));
    if (ended.size === 0) return;
    const isBehind = ({ sink }: PendingRecord): boolean => sink !== undefined && ended.has(sink);
    const behind = this.#waiting.filter(isBehind);
    if (behind.length === 0) return;
    this.#waiting = this.#waiting.filter((pending) => !isBehind(pending));
    this.#settle(behind, error);
  }

  /** Measures the waiting records that fit in one batch, at least one. */
  #nextGroup(): { readonly count: number; readonly bytes: number } {
    const limit = Math.min(APPEND_BYTES, this.#shard.topic.settings.maxMessageBytes) - BATCH_HEADER_BYTES;
    let bytes = 0;
    let count = 0;
    for (const { bytes: recordBytes, failure } of this.#waiting) {
      // a failed record must not be acknowledged with the rest of its group
      if (failure !== this.#waiting[0]?.failure) break;
      if (count > 0 && (bytes + recordBytes > limit || count >= this.#maxRecords)) break;
      bytes += recordBytes;
      count++;
    }
    return { count, bytes };
  }

  /** Makes one attempt. Never rejects. */
  async #append(group: readonly PendingRecord[], link?: AppendLink): Promise<AppendOutcome> {
    const records = group.filter(mayAppend);
    if (records.length === 0) return asStorageError(group[0]?.failure);
    const appendOnce = records.some(isExactlyOnce) ? this.#options.appendOnce : undefined;
    let batches: readonly Uint8Array[] = [];
    try {
      const encoded = this.#encode(records);
      batches = encoded instanceof Promise ? await encoded : encoded;
      const bytes = batches.reduce((sum, { length }) => sum + length, 0);
      // a pipelined append had credit when it started, and waiting would delay the errors of earlier ones
      if (link?.previous === undefined)
        for (let credit = this.#shard.ready(bytes); credit !== undefined; credit = this.#shard.ready(bytes))
          await credit;
      // keeping both copies would double the memory that a hung store holds
      else for (const pending of records) pending.record = ENCODED;
      const options = { link, hasValidCrcs: true };
      return (await (appendOnce?.(this.#shard, batches, link) ?? this.#shard.append(batches, options))).base;
    } catch (cause) {
      if (records[0]?.record === ENCODED) restoreRecords(records, batches);
      const error = asStorageError(cause);
      // the append may have been applied: a duplicate is acceptable only for an at-least-once record
      if (error.outcome === 'unknown')
        for (const pending of group) if (pending.sink === undefined || appendOnce) pending.failure = error;
      return error;
    }
  }

  #encode(group: readonly PendingRecord[]): Uint8Array[] | Promise<Uint8Array[]> {
    const records = group.map(({ record }) => record);
    const { clock } = this.#options;
    // internal topics use small batches, because single records are read back from them
    if (this.#shard.topic.internal) return smallBatches(records, new Pace(clock));
    if (records.length <= MAX_SYNC_RECORDS) return [encodeBatch(records)];
    return encodeBatchPaced(records, new Pace(clock)).then((batch) => [batch]);
  }

  #settle(group: readonly PendingRecord[], outcome: AppendOutcome): void {
    const error = typeof outcome === 'number' ? undefined : outcome;
    let offset = typeof outcome === 'number' ? outcome : undefined;
    let bytes = 0;
    for (const pending of group) {
      bytes += pending.bytes;
      if (pending.sink !== undefined) pending.sink.published(pending.token, error, pending.name, offset);
      else if (error !== undefined) this.#events.dropped();
      if (offset !== undefined && mayAppend(pending)) offset++;
    }
    this.#bytes -= bytes;
    this.#settledCount += group.length;
    this.backlog.remove(bytes, error, group.length);
    this.#options.memory.give(bytes);
    this.#bytesReleased.notifyAll();
  }
}

function mayAppend({ failure }: PendingRecord): boolean {
  return failure === undefined;
}

function isExactlyOnce({ sink, token }: PendingRecord): boolean {
  return sink?.isExactlyOnce?.(token) === true;
}

function restoreRecords(group: readonly PendingRecord[], batches: readonly Uint8Array[]): void {
  for (const [i, { timestamp, key, value, headers }] of batches.flatMap((batch) => decodeRecords(batch)).entries()) {
    const pending = group[i];
    if (pending !== undefined) pending.record = { timestamp, key, value, headers };
  }
}

function asStorageError(cause: unknown): StorageError {
  if (isStorageError(cause)) return cause;
  return new StorageError('IO_ERROR', 'the append failed unexpectedly', { cause, outcome: 'unknown' });
}
