import type { Clock, Timer } from '@robustmq/core';
import type { CatchUpCursor } from './catch-up-cursor.ts';

/**
 * Maximum concurrent readers. With two, a subscriber whose cursor a reader has just passed need not wait for that
 * reader to scan the whole log. One more is allowed for connected subscribers that just fell behind.
 */
const MAX_READERS = 2;
/**
 * Subscribers often reconnect in bursts. A second reader, or one with a long backlog, waits until none has joined for
 * this long.
 */
const QUIET_PERIOD_MS = 1000;
/** The longest wait for such a burst to end. */
const MAX_BURST_WAIT_MS = 30_000;
/** A reader that finished within this time was not worth sharing, so the waiting subscribers start early. */
const QUICK_READER_MS = 50;
/**
 * After a quick reader, the next reader starts after this multiple of its duration. The pause is long enough to detect
 * a burst of reconnections.
 */
const PAUSE_FACTOR = 5;

/**
 * Why a reader is started.
 *
 * - `live`: connected subscribers fell behind.
 * - `away`: subscribers reconnected, and the burst of reconnections is over.
 * - `few`: reconnected subscribers have little to read, so the reader starts although more may be about to reconnect.
 */
export type ReaderKind = 'live' | 'away' | 'few';

export interface ScanSchedulerOptions {
  readonly clock: Clock;
  /** The scan's running readers. */
  readonly readers: ReadonlySet<{ readonly position: number; readonly isForLive: boolean }>;
  /** The cursors of the subscribers that wait for a reader. */
  readonly waiting: ReadonlyMap<unknown, CatchUpCursor>;
  isLong(from: number): boolean;
  start(from: number, kind: ReaderKind): void;
}

/** Decides when a shared scan starts another reader, and at which offset. */
export class ScanScheduler {
  readonly #options: ScanSchedulerOptions;
  /** When a subscriber last reconnected. */
  #joinedAt = 0;
  /** Since when a reconnected subscriber has been waiting for a reader. */
  #waitingSince: number | undefined;
  #timer: Timer | undefined;

  constructor(options: ScanSchedulerOptions) {
    this.#options = options;
  }

  subscriberJoined(behind: CatchUpCursor): void {
    if (!behind.isLive) this.#joinedAt = this.#options.clock.monotonic();
  }

  subscriberWaiting(behind: CatchUpCursor): void {
    if (behind.isLive) this.#readForLive();
    else this.#readForReconnected();
  }

  /** `began` is the monotonic time at which the reader started. */
  readerEnded(began: number): void {
    this.#readForLive();
    const tookMs = this.#options.clock.monotonic() - began;
    if (this.#timer !== undefined && tookMs < QUICK_READER_MS) this.#recheckIn(PAUSE_FACTOR * tookMs);
    else this.#readForReconnected();
  }

  close(): void {
    this.#timer?.cancel();
  }

  /**
   * Starts a reader immediately for connected subscribers that fell behind, unless an existing reader will reach them.
   */
  #readForLive(): void {
    if (this.#options.readers.size >= MAX_READERS && this.#count(true) > 0) return;
    const from = this.#lowestUnserved(true);
    if (from !== undefined) this.#options.start(from, 'live');
  }

  /** Starts a reader for reconnected subscribers, once a burst of reconnections has ended. */
  #readForReconnected(): void {
    if (this.#timer !== undefined || this.#count(false) >= MAX_READERS) return;
    const from = this.#lowestUnserved(false);
    if (from === undefined) return;
    const { clock } = this.#options;
    const now = clock.monotonic();
    this.#waitingSince ??= now;
    const burstEndsAt = Math.min(this.#joinedAt + QUIET_PERIOD_MS, this.#waitingSince + MAX_BURST_WAIT_MS);
    const isBurstOver = now >= burstEndsAt;
    if (isBurstOver || (this.#options.readers.size === 0 && !this.#options.isLong(from))) {
      this.#waitingSince = undefined;
      this.#options.start(from, isBurstOver ? 'away' : 'few');
    } else this.#recheckIn(burstEndsAt - now);
  }

  #recheckIn(ms: number): void {
    this.#timer?.cancel();
    this.#timer = this.#options.clock.timer(ms, () => {
      this.#timer = undefined;
      this.#readForReconnected();
    });
  }

  #count(isForLive: boolean): number {
    let count = 0;
    for (const reader of this.#options.readers) if (reader.isForLive === isForLive) count++;
    return count;
  }

  /**
   * The lowest cursor that no reader will reach, among connected subscribers that fell behind (`isLive`) or among
   * reconnected ones.
   */
  #lowestUnserved(isLive: boolean): number | undefined {
    let reached = Number.POSITIVE_INFINITY;
    for (const { position } of this.#options.readers) reached = Math.min(reached, position);
    let lowest = reached;
    for (const behind of this.#options.waiting.values())
      if (behind.cursor < lowest && behind.isLive === isLive) lowest = behind.cursor;
    return lowest < reached ? lowest : undefined;
  }
}
