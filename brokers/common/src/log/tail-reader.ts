import {
  type Clock,
  isStorageError,
  type Logger,
  type Shard,
  type ShardOffsets,
  type StoredRecord,
} from '@robustmq/core';
import { peekAtOwner } from '@robustmq/core/internal/cluster';
import { Condition, Pace, settlesWithin } from '@robustmq/core/internal/runtime';
import { isOpeningHere } from '@robustmq/core/internal/shard';
import { ShardOutage } from '../retry-until.ts';
import { startOfEpoch } from './epoch-start.ts';
import { followShard, LONG_POLL } from './follow-shard.ts';
import { isOfDeletedTopic } from './kept-shards.ts';
import type { OnOmitted } from './omissions.ts';
import { RecordReader, sliceEnd } from './records-in.ts';

/** Where to begin: at what is committed now, or at a known offset. */
export type TailStart = 'end' | number;

export interface TailReaderOptions {
  readonly omitted?: OnOmitted;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Size of one read, which is what the tail holds in memory before decompression. */
  readonly readBytes: number;
  /** A batch that decompresses to more than this is logged and skipped. */
  readonly maxDecompressedBytes: number;
  /** Called in offset order, and must not block. `next` is the reader's position after these records. */
  readonly records: (tail: TailReader, records: readonly StoredRecord[], next: number) => void;
  /** Called once, before any record, when the tail's first offset is known. */
  readonly began?: (tail: TailReader) => void;
  /** Sleep while the topic is deleted, instead of retrying. The owner must call {@link TailReader.topicReturned}. */
  readonly waitsForUndo?: boolean;
  /** Called before the position jumps to `next`, because retention has removed the records in between. */
  readonly skipping?: (tail: TailReader, next: number) => void;
}

/**
 * How long to wait for the start offset. Within this time a shard whose node has died gets a new owner, if it can fail
 * over.
 */
const START_TIMEOUT_MS = 5000;
/**
 * The time slice for decoding. It is shorter than the time slice for delivery, which benefits from putting many
 * messages into one write.
 */
const DECODE_SLICE_MS = 2;
/** Records delivered between checks of the clock. */
const RECORDS_PER_PIECE = 8;

/**
 * Follows one shard from its committed end, for all live subscribers of this node. Uses long polling, so it costs
 * nothing while idle.
 */
export class TailReader {
  readonly shard: Shard;
  readonly #options: TailReaderOptions;
  readonly #stop = new AbortController();
  readonly #started: Promise<void>;
  #position = 0;
  #first: number | undefined;
  /** Where to begin instead of at the end, because subscribers did not wait for the shard. */
  #startEpoch: number | undefined;
  /** Takes precedence over the epoch. */
  #startOffset: number | undefined;
  readonly #topicChanged = new Condition();
  #failing = false;
  /** The first offset of a transaction that stayed open longer than a caller waited. */
  #stalledAt = -1;
  readonly #outage: ShardOutage;
  #waiting: { readonly until: number; readonly resolve: () => void }[] = [];

  constructor(shard: Shard, start: TailStart, options: TailReaderOptions) {
    this.shard = shard;
    this.#options = options;
    this.#outage = new ShardOutage(options.clock);
    this.#started = new Promise((started) => void this.#run(start, started).then(started));
  }

  /** Everything below this offset has been delivered. */
  get position(): number {
    return this.#position;
  }

  /** Nothing below this offset was or will be delivered. 0 until the shard has responded. */
  get first(): number {
    return this.#first ?? 0;
  }

  /** {@link position} is meaningless until this is true. */
  get hasBegun(): boolean {
    return this.#first !== undefined;
  }

  /** The shard is unreadable, and another node is expected to take it over shortly. */
  get isMoving(): boolean {
    return this.#outage.isShort;
  }

  /** The shard is unreadable, and is not expected to recover soon. */
  get isLost(): boolean {
    return this.#failing && !this.#outage.isShort;
  }

  get stopped(): boolean {
    return this.#stop.signal.aborted;
  }

  /**
   * Resolves when everything committed now has been delivered, or immediately if the shard is unreadable. Waits at most
   * `transactionMs` for records behind an open transaction, and only once per transaction.
   * @param waitForRead replaces the wait for the records below `end`, and resolves to false if it gives up
   */
  async caughtUp(
    transactionMs = 0,
    waitForRead?: (end: number, read: () => Promise<void>) => Promise<boolean>,
  ): Promise<void> {
    await this.#started;
    if (this.#failing || this.#stop.signal.aborted) return;
    let offsets: ShardOffsets;
    try {
      offsets = await this.shard.offsets();
      if (!this.#failing) this.#outage.note(undefined);
    } catch (error) {
      this.#outage.note(error);
      return; // the read loop will get the same error and report it
    }
    const { committed, lastStable } = offsets;
    if (this.#position < lastStable) {
      const read = async (): Promise<void> => await this.#waitForPosition(lastStable);
      if ((await (waitForRead?.(lastStable, read) ?? read())) === false) return;
    }
    if (transactionMs === 0 || lastStable === this.#stalledAt) return;
    const all = this.#waitForPosition(committed);
    if (all !== undefined && !(await settlesWithin(this.#options.clock, transactionMs, all)))
      this.#stalledAt = this.#position;
  }

  /** If the reader has yet to begin, it will skip no record of this epoch or a later one. */
  includeEpoch(epoch: number): void {
    this.#startEpoch ??= epoch;
  }

  /** If the reader has yet to begin, it will skip no record from this offset on. */
  includeOffset(offset: number): void {
    this.#startOffset ??= offset;
  }

  /** Whether the shard's owner has yet to open it. If so, this reader will deliver all that is appended from now on. */
  async isOpening(): Promise<boolean> {
    const epoch = (await peekAtOwner(this.shard))?.nextEpoch;
    this.#startEpoch ??= epoch;
    return epoch !== undefined || isOpeningHere(this.shard);
  }

  /** Returns `undefined` if there is nothing to wait for. */
  #waitForPosition(until: number): Promise<void> | undefined {
    if (this.#position >= until || this.#failing || this.#stop.signal.aborted) return undefined;
    return new Promise((resolve) => this.#waiting.push({ until, resolve }));
  }

  /** Resolves when the topic is not deleted, or the reader has stopped. */
  untilTopicExists(): Promise<void> {
    return this.#topicChanged.until(() => this.stopped || !isOfDeletedTopic(this.shard));
  }

  topicReturned(): void {
    this.#topicChanged.notifyAll();
  }

  stop(): void {
    this.#stop.abort();
    this.#topicChanged.notifyAll();
    this.#wake(true);
  }

  #run(start: TailStart, started: () => void): Promise<void> {
    const { clock, logger, readBytes } = this.#options;
    const world = { clock, logger, signal: this.#stop.signal };
    const began = clock.monotonic();
    return followShard(this.shard, 0, world, {
      read: async () => {
        if (this.#options.waitsForUndo === true && isOfDeletedTopic(this.shard)) await this.#sleep(started);
        if (!this.hasBegun) this.#begin(start === 'end' ? await this.#findEnd() : start);
        started();
        return this.shard.read(this.#position, { ...LONG_POLL, maxBytes: readBytes, signal: world.signal });
      },
      take: async (read) => {
        this.#failing = false;
        this.#outage.note(undefined);
        const reader = new RecordReader(read, this.#position, this.#options);
        const [decoding, pace] = [new Pace(clock, DECODE_SLICE_MS), new Pace(clock)];
        while (reader.next !== undefined && !this.stopped)
          await this.#deliver(await reader.take(decoding), reader.next ?? read.next, pace);
        this.#wake(false);
      },
      jumping: (next) => {
        const isBack = next < this.#position;
        if (isBack) this.#first = Math.min(this.first, next);
        else this.#options.skipping?.(this, next);
        this.#position = next;
        // the new position may be the end of the log, where the next read would block the waiters for a minute
        this.#wake(isBack);
      },
      failed: async (error) => {
        const mayMove = isStorageError(error, 'NODE_DOWN', 'NOT_OWNER', 'TIMEOUT');
        // a publisher may open the shard and append to it before the next attempt
        if ((this.#first ?? this.#startEpoch) === undefined && (!mayMove || isOpeningHere(this.shard)))
          await this.isOpening();
        this.#failing = true;
        this.#outage.note(error);
        this.#wake(true);
        // during a failover, new subscribers wait for the start offset: they must get every message from now on
        if (!mayMove || clock.monotonic() - began >= START_TIMEOUT_MS) started();
      },
    });
  }

  async #sleep(started: () => void): Promise<void> {
    this.#failing = true;
    started();
    this.#wake(true);
    await this.untilTopicExists();
    this.#stop.signal.throwIfAborted();
    this.#failing = false;
  }

  async #findEnd(): Promise<number> {
    const { lastStable } = await this.shard.offsets();
    if (this.#startOffset !== undefined) return Math.min(lastStable, this.#startOffset);
    if (this.#startEpoch === undefined) return lastStable;
    return Math.min(lastStable, await startOfEpoch(this.shard, this.#startEpoch));
  }

  #begin(first: number): void {
    this.#first = first;
    this.#position = first;
    if (!this.stopped) this.#options.began?.(this);
    this.#wake(false);
  }

  /** Delivers in pieces and yields between them, because each record may have hundreds of subscribers. */
  async #deliver(records: readonly StoredRecord[], next: number, pace: Pace): Promise<void> {
    for (let at = 0, end = 0; at < records.length && !this.stopped; at = end) {
      end = sliceEnd(records, at, RECORDS_PER_PIECE);
      this.#position = records[end]?.offset ?? next;
      this.#options.records(this, records.slice(at, end), this.#position);
      const turn = pace.turn();
      if (turn !== undefined) await turn;
    }
    this.#position = next;
  }

  #wake(all: boolean): void {
    if (this.#waiting.length === 0) return;
    const due = this.#waiting.filter(({ until }) => all || until <= this.#position);
    this.#waiting = this.#waiting.filter(({ until }) => !all && until > this.#position);
    for (const { resolve } of due) resolve();
  }
}
