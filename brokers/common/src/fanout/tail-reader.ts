import {
  type Clock,
  isStorageError,
  type Logger,
  Pace,
  type Shard,
  type ShardOffsets,
  type StoredRecord,
  sleep,
} from '@robustmq/core';
import { inTime } from '../coordinator/in-time.ts';
import { Absence } from '../coordinator/retried.ts';
import { RecordReader, sliceEnd } from './records-in.ts';

/** Where to begin: at what is committed now, or at a known offset. */
export type TailStart = 'end' | number;

export interface TailReaderOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Of one read: what the tail holds in memory at once, beside what decompression makes of it. */
  readonly readBytes: number;
  /** A batch that decompresses to more is passed over, with a log line. */
  readonly maxDecompressedBytes: number;
  /** In offset order; must not wait for anybody. `from` is where the reader stood, `next` where it stands afterwards. */
  readonly records: (tail: TailReader, records: readonly StoredRecord[], next: number) => void;
  /** Once, before any record: the shard has said where the tail begins. */
  readonly began?: (tail: TailReader) => void;
}

const MAX_WAIT_MS = 60_000;
const RETRY_MS = 100;
/** A shard whose node has died has another owner by then, where it can have one. */
const START_PATIENCE_MS = 5000;
/** Shorter than a piece of handing out, which gains from putting many messages into one write. */
const DECODING_MS = 2;
/** Records that are handed out without a look at the clock. */
const PIECE = 8;

/** Reads one shard from its committed end on, for all live subscribers of this node. Waits by long poll: nothing runs while idle. */
export class TailReader {
  readonly shard: Shard;
  readonly #options: TailReaderOptions;
  readonly #stop = new AbortController();
  readonly #started: Promise<void>;
  #position = 0;
  #first: number | undefined;
  #failing = false;
  /** The start of a transaction that stayed open for longer than somebody waited. */
  #stalledAt = -1;
  readonly #absence: Absence;
  #waiting: { readonly until: number; readonly resolve: () => void }[] = [];

  constructor(shard: Shard, start: TailStart, options: TailReaderOptions) {
    this.shard = shard;
    this.#options = options;
    this.#absence = new Absence(options.clock);
    let started: () => void = () => {};
    this.#started = new Promise((resolve) => {
      started = resolve;
    });
    void this.#run(start, started);
  }

  /** Everything below this has been handed out. */
  get position(): number {
    return this.#position;
  }

  /** Nothing below this was or will be handed out. 0 until the shard has answered. */
  get first(): number {
    return this.#first ?? 0;
  }

  /** Until then {@link position} says nothing. */
  get hasBegun(): boolean {
    return this.#first !== undefined;
  }

  /** The shard can't be read, and another node will have it in a moment. */
  get isMoving(): boolean {
    return this.#absence.isShort;
  }

  /** The shard can't be read, and nobody knows when it can. */
  get isLost(): boolean {
    return this.#failing && !this.#absence.isShort;
  }

  /** Nobody reads this shard by this reader any more. */
  get stopped(): boolean {
    return this.#stop.signal.aborted;
  }

  /**
   * Resolves when everything that is committed now has been handed out; at once while the shard can't be read. Records
   * behind an open transaction are waited for only for `transactionMs`, and only once for each transaction.
   */
  async caughtUp(transactionMs = 0): Promise<void> {
    await this.#started;
    if (this.#failing || this.#stop.signal.aborted) return;
    let offsets: ShardOffsets;
    try {
      offsets = await this.shard.offsets();
      if (!this.#failing) this.#absence.note(undefined);
    } catch (error) {
      this.#absence.note(error);
      return; // the reader itself will meet the same error, and say so
    }
    const { committed, lastStable } = offsets;
    const stable = this.#reached(lastStable);
    if (stable !== undefined) await stable;
    if (transactionMs === 0 || lastStable === this.#stalledAt) return;
    const all = this.#reached(committed);
    if (all !== undefined && !(await inTime(this.#options.clock, transactionMs, all))) this.#stalledAt = this.#position;
  }

  /** `undefined`: there is nothing to wait for. */
  #reached(until: number): Promise<void> | undefined {
    if (this.#position >= until || this.#failing || this.#stop.signal.aborted) return undefined;
    return new Promise((resolve) => this.#waiting.push({ until, resolve }));
  }

  stop(): void {
    this.#stop.abort();
    this.#wake(true);
  }

  async #run(start: TailStart, started: () => void): Promise<void> {
    const { signal } = this.#stop;
    const { clock } = this.#options;
    const began = clock.monotonic();
    let from: number | undefined = start === 'end' ? undefined : start;
    while (!signal.aborted) {
      try {
        from ??= (await this.shard.offsets()).lastStable;
        if (!this.hasBegun) this.#begin(from);
        started();
        const read = await this.shard.read(this.#position, {
          maxBytes: this.#options.readBytes,
          maxWaitMs: MAX_WAIT_MS,
          isolation: 'stable',
          signal,
        });
        if (signal.aborted) break;
        this.#failing = false;
        this.#absence.note(undefined);
        const reader = new RecordReader(read, this.#position, this.#options);
        const [decoding, pace] = [new Pace(clock, DECODING_MS), new Pace(clock)];
        while (reader.next !== undefined && !signal.aborted) {
          const records = await reader.take(decoding);
          await this.#handOut(records, reader.next ?? read.next, pace);
        }
        this.#wake(false);
      } catch (error) {
        if (signal.aborted) break;
        if (isStorageError(error, 'OFFSET_TRIMMED') && error.offsets !== undefined) {
          this.#position = error.offsets.start;
          // that may be the end, too, and then the next read waits for a minute
          this.#wake(false);
        } else await this.#pause(error);
        // who subscribes gets all that comes from now on, and where that is nobody knows yet
        const mayMove = isStorageError(error, 'NODE_DOWN', 'NOT_OWNER', 'TIMEOUT');
        if (from !== undefined || !mayMove || clock.monotonic() - began >= START_PATIENCE_MS) started();
      }
    }
    started();
  }

  #begin(first: number): void {
    this.#first = first;
    this.#position = first;
    if (!this.stopped) this.#options.began?.(this);
  }

  /** In pieces: each record may be for hundreds of subscribers, and others have their turn meanwhile. */
  async #handOut(records: readonly StoredRecord[], next: number, pace: Pace): Promise<void> {
    for (let at = 0, end = 0; at < records.length && !this.stopped; at = end) {
      end = sliceEnd(records, at, PIECE);
      this.#position = records[end]?.offset ?? next;
      this.#options.records(this, records.slice(at, end), this.#position);
      const turn = pace.turn();
      if (turn !== undefined) await turn;
    }
    this.#position = next;
  }

  async #pause(error: unknown): Promise<void> {
    // the node is stopping, the topic was deleted, or another node has died, which is known and said once for all shards
    const isKnown = isStorageError(error, 'CLOSED', 'TOPIC_UNKNOWN', 'NODE_DOWN', 'NOT_OWNER', 'TIMEOUT');
    if (!this.#failing && !isKnown)
      this.#options.logger.warn(
        { topic: this.shard.topic.name, shard: this.shard.index, err: error },
        'nothing comes from this shard until it can be read again',
      );
    this.#failing = true;
    this.#absence.note(error);
    this.#wake(true);
    await sleep({ clock: this.#options.clock }, RETRY_MS);
  }

  #wake(all: boolean): void {
    if (this.#waiting.length === 0) return;
    const due = this.#waiting.filter(({ until }) => all || until <= this.#position);
    this.#waiting = this.#waiting.filter(({ until }) => !all && until > this.#position);
    for (const { resolve } of due) resolve();
  }
}
