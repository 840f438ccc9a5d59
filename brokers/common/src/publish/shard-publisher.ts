import {
  BATCH_HEADER_BYTES,
  type Clock,
  encodeBatch,
  encodeBatchPaced,
  isStorageError,
  type MemoryShare,
  Pace,
  type RecordToWrite,
  type Shard,
  StorageError,
  sleep,
} from '@robustmq/core';
import { smallBatches } from '../keys/small-batches.ts';
import type { PublishSink } from './publisher.ts';

export interface PendingRecord {
  readonly record: RecordToWrite;
  /** An upper bound of what the record takes in a batch. */
  readonly bytes: number;
  /** None for QoS 0. */
  readonly sink: PublishSink | undefined;
  readonly token: number;
  /** Handed back to the sink. */
  readonly name: string;
}

export interface ShardPublisherOptions {
  readonly clock: Clock;
  readonly memory: MemoryShare;
  readonly retryForMs: number;
}

export interface ShardPublisherEvents {
  /** A QoS 0 record was given up. */
  dropped(): void;
  /** Nothing waits and nothing is in flight. */
  idle(): void;
}

interface Appended {
  readonly base: number;
  /** Else only the records with a sink. */
  readonly hasAll: boolean;
}

/** Bytes of one append: enough to make a group commit worth it, little enough to keep its latency low. */
const APPEND_BYTES = 1_048_576;
/** More are encoded in pieces. */
const RECORDS_AT_ONCE = 2000;
const RETRY_MS = 20;

/** The way into one shard. */
export class ShardPublisher {
  readonly #shard: Shard;
  readonly #options: ShardPublisherOptions;
  readonly #tell: ShardPublisherEvents;
  #waiting: PendingRecord[] = [];
  #bytes = 0;
  #pushedCount = 0;
  #settledCount = 0;
  #running = false;
  /** Of one append. Lowered while a queue refuses batches, since it may have room for a part. */
  #maxRecords = Number.POSITIVE_INFINITY;
  #wakeRoom: (() => void)[] = [];
  #wakeIdle: (() => void)[] = [];

  constructor(shard: Shard, options: ShardPublisherOptions, tell: ShardPublisherEvents) {
    this.#shard = shard;
    this.#options = options;
    this.#tell = tell;
  }

  get pendingBytes(): number {
    return this.#bytes;
  }

  /** The record's bytes have been taken from the memory share; they are given back when it has settled. */
  push(pending: PendingRecord): void {
    this.#bytes += pending.bytes;
    this.#pushedCount++;
    this.#waiting.push(pending);
    if (this.#running) return;
    this.#running = true;
    // a microtask later, so that what one socket event brought in shares the first batch too
    queueMicrotask(() => void this.#run());
  }

  /** Resolves when bytes have been given back since. */
  room(): Promise<void> {
    return new Promise((resolve) => this.#wakeRoom.push(resolve));
  }

  /** Resolves when the records pushed so far have settled, whatever is pushed later. */
  async settled(): Promise<void> {
    const count = this.#pushedCount;
    while (this.#settledCount < count) await this.room();
  }

  async idle(): Promise<void> {
    if (this.#running) await new Promise<void>((resolve) => this.#wakeIdle.push(resolve));
  }

  async #run(): Promise<void> {
    for (let next = this.#launch(); next !== undefined; ) {
      const { group, appended } = next;
      const result = await appended;
      const error = result instanceof StorageError ? result : undefined;
      if (error?.code === 'QUEUE_FULL' && error.outcome === 'none' && group.length > 1) {
        this.#maxRecords = group.length >> 1;
        this.#waiting = group.concat(this.#waiting);
        next = this.#launch();
        continue;
      }
      if (error === undefined) this.#maxRecords *= 2;
      // what came meanwhile goes before anybody is told of these: the disk works while they are
      next = error === undefined ? this.#launch() : undefined;
      this.#settle(group, error, result instanceof StorageError ? undefined : result);
      if (error !== undefined) this.#giveUpBehind(group, error);
      next ??= this.#launch();
    }
    this.#running = false;
    this.#tell.idle();
    const idle = this.#wakeIdle;
    this.#wakeIdle = [];
    for (const wake of idle) wake();
  }

  #launch():
    | { readonly group: readonly PendingRecord[]; readonly appended: Promise<StorageError | Appended> }
    | undefined {
    if (this.#waiting.length === 0) return undefined;
    const group = this.#takeGroup();
    return { group, appended: this.#append(group) };
  }

  /** What came behind a failure will be sent again with it: it must not be there first. */
  #giveUpBehind(failed: readonly PendingRecord[], error: StorageError): void {
    const ended = new Set(failed.map(({ sink }) => sink).filter((sink) => sink?.hasEnded === true));
    const isBehind = ({ sink }: PendingRecord): boolean => sink !== undefined && ended.has(sink);
    const behind = this.#waiting.filter(isBehind);
    if (behind.length === 0) return;
    this.#waiting = this.#waiting.filter((pending) => !isBehind(pending));
    this.#settle(behind, error);
  }

  /** What fits in one batch, at least one record. */
  #takeGroup(): PendingRecord[] {
    const limit = Math.min(APPEND_BYTES, this.#shard.topic.settings.maxMessageBytes) - BATCH_HEADER_BYTES;
    let bytes = 0;
    let count = 0;
    for (const { bytes: own } of this.#waiting) {
      if (count > 0 && (bytes + own > limit || count >= this.#maxRecords)) break;
      bytes += own;
      count++;
    }
    if (count === this.#waiting.length) {
      const all = this.#waiting;
      this.#waiting = [];
      return all;
    }
    return this.#waiting.splice(0, count);
  }

  /** Never rejects. @returns why the records are not, or not certainly, in the log. */
  async #append(group: readonly PendingRecord[]): Promise<StorageError | Appended> {
    const giveUpAt = this.#options.clock.monotonic() + this.#options.retryForMs;
    let records = group;
    for (;;) {
      try {
        const toWrite = records.map((pending) => pending.record);
        // from internal topics single records are read back
        const batches = this.#shard.topic.internal
          ? await smallBatches(toWrite, new Pace(this.#options.clock))
          : [
              toWrite.length > RECORDS_AT_ONCE
                ? await encodeBatchPaced(toWrite, new Pace(this.#options.clock))
                : encodeBatch(toWrite),
            ];
        const bytes = batches.reduce((sum, { length }) => sum + length, 0);
        for (let credit = this.#shard.ready(bytes); credit !== undefined; credit = this.#shard.ready(bytes))
          await credit;
        const { base } = await this.#shard.append(batches);
        return { base, hasAll: records.length === group.length };
      } catch (cause) {
        const error = asStorageError(cause);
        if (!error.retryable || this.#options.clock.monotonic() >= giveUpAt) return error;
        // it may have been applied: once more is fine for QoS 1, not for QoS 0
        if (error.outcome === 'unknown') records = records.filter((pending) => pending.sink !== undefined);
        if (records.length === 0) return error;
      }
      await sleep({ clock: this.#options.clock }, RETRY_MS);
    }
  }

  #settle(group: readonly PendingRecord[], error: StorageError | undefined, appended?: Appended): void {
    let bytes = 0;
    let offset = appended?.base;
    for (const pending of group) {
      bytes += pending.bytes;
      if (pending.sink !== undefined) pending.sink.published(pending.token, error, pending.name, offset);
      else if (error !== undefined) this.#tell.dropped();
      if (offset !== undefined && (pending.sink !== undefined || appended?.hasAll)) offset++;
    }
    this.#bytes -= bytes;
    this.#settledCount += group.length;
    this.#options.memory.give(bytes);
    const waiting = this.#wakeRoom;
    this.#wakeRoom = [];
    for (const wake of waiting) wake();
  }
}

function asStorageError(cause: unknown): StorageError {
  if (isStorageError(cause)) return cause;
  return new StorageError('IO_ERROR', 'the append failed unexpectedly', { cause, outcome: 'unknown' });
}
