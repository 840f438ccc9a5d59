/**
 * One queue's unfinished messages in one shard. No I/O.
 *
 *     available -> taken (until a deadline) -> done
 *     taken     -> released, timed out, consumer gone -> available
 *     taken     -> rejected, or its last delivery fails -> dying -> done, atomically with its dead letter
 *     done      -> its dead letter is retried -> available
 *     available -> its record is removed -> skipped -> the removal is undone -> available
 *
 * `dying` means waiting to be dead-lettered. An offset below `next` that has no entry and is not skipped is done, so
 * one stuck message blocks no other.
 */

import {
  type DeadReason,
  Entries,
  type Entry,
  isSamePlace,
  type LetterPlace,
  pageOf,
  type Retried,
} from './entries.ts';
import { type OffsetRange, OffsetRanges } from './offset-ranges.ts';

export type { DeadReason } from './entries.ts';

/**
 * The most messages of a window that one consumer can hold. A window always has room for this many entries; further
 * ones come out of a budget that the node's queues share.
 */
export const WINDOW_SIZE = 2000;

/** Limits the records of one step when many deadlines pass together. */
const EXPIRED_PAGES_PER_STEP = 50;

/** The deliverable messages in the log from `from` up to `to`. Other offsets in that range have nothing to deliver. */
export interface DeliverableRange {
  readonly from: number;
  readonly to: number;
  /** The range is below the start of the log. */
  readonly isDeleted?: boolean;
  /** For such a range: an undo would bring back the records from this offset on. */
  readonly keptFrom?: number | undefined;
  /** In ascending offset order. */
  readonly messages: readonly { readonly offset: number; readonly key?: number; readonly isExpired?: boolean }[];
}

/** What a consumer's node has found when it read retried letters. */
export type LettersRead = Readonly<Record<'found' | 'gone' | 'skipped', readonly Retried[]>> & {
  /** Letters that are removed, and that an undo would bring back. They are read again later. */
  readonly kept?: readonly Retried[];
};

export interface TakeOptions {
  readonly consumer: string;
  readonly max: number;
  readonly until: number;
  readonly maxDeliveries: number;
  /** The number of entries that can be added. */
  readonly room: number;
}

export interface Taken {
  readonly offset: number;
  readonly deliveries: number;
}

export type Outcome = 'accept' | 'release' | 'reject' | 'renew';

/**
 * A dispatcher's report on a message: done (offset only), unfinished after some deliveries, or to be dead-lettered
 * (with a reason).
 */
export type Change = readonly [offset: number, deliveries?: number, reason?: DeadReason];

/** The headers that replace those of a message's record, in the dispatcher's own encoding. */
export type ChangedHeaders = readonly [offset: number, headers: string];

/** Everything from `from` up to `next` is done, except what `changes` leaves unfinished. */
export interface Advance {
  readonly from: number;
  readonly next: number;
  readonly changes: readonly Change[];
  /** Those of the unfinished messages in `changes` that the dispatcher has yet to dead-letter itself. */
  readonly held?: readonly (readonly [offset: number, reason: string])[] | undefined;
  /** Those of the unfinished messages in `changes` whose headers have changed. Needs format 2. */
  readonly headers?: readonly ChangedHeaders[] | undefined;
  /** Stored until `next` changes. */
  readonly backlog?: BacklogCount | undefined;
  /** Offsets that count as done above, but were skipped unfinished (see skipped.ts). */
  readonly skipped?: readonly OffsetRange[] | undefined;
  /** Offsets that are no longer skipped. They are done, except what `changes` leaves unfinished. */
  readonly takenUp?: readonly OffsetRange[] | undefined;
}

/** The messages from a dispatcher's `next` up to the offset `to`. */
export interface BacklogCount {
  readonly to: number;
  readonly count: number;
  readonly bytes: number;
  /** The last counted batch. If the log still has it, the records before it are the counted ones. */
  readonly anchor: readonly [offset: number, crc: number];
}

export class Window {
  /** The first offset that has never been examined. */
  next: number;
  /** The number of offsets that were deleted before the queue had finished them. */
  lost = 0;
  /** Pages whose entries have changed and need to be stored. */
  readonly changedPages: Set<number> = new Set();
  /** Unfinished offsets below `next` whose records were removed (see skipped.ts). */
  skipped: OffsetRanges = new OffsetRanges();
  /** Set while a change of `skipped` needs to be stored. */
  skippedChange: 'grown' | 'shrunk' | undefined;
  readonly #entries = new Entries();
  #wasLastTakeNew = false;

  constructor(next: number) {
    this.next = next;
  }

  get size(): number {
    return this.#entries.size;
  }

  /** The ack floor: no record below it is needed. */
  get floor(): number {
    return Math.min(this.next, this.#entries.firstOffset);
  }

  /** Like {@link floor}, if every removal is undone. */
  get keptFloor(): number {
    return Math.min(this.floor, this.skipped.first());
  }

  /** When to call {@link expire} next. */
  get due(): number {
    return this.#entries.firstDeadline;
  }

  get counts(): Readonly<Entries['counts']> {
    return this.#entries.counts;
  }

  get dyingOffsets(): ReadonlySet<number> {
    return this.#entries.dying;
  }

  /** The dead letters of the unfinished messages that were retried, by the messages' offsets. */
  get letters(): ReadonlyMap<number, LetterPlace> {
    return this.#entries.retried;
  }

  /**
   * After a rewind, a retried letter waits for its turn, so that it is not followed by its original. Without room, the
   * window could not read as far.
   */
  deliverableRetried(limit: number, hasRoom: boolean): ReturnType<Entries['deliverableRetried']> {
    return this.#entries.deliverableRetried(limit, hasRoom ? this.next : Number.POSITIVE_INFINITY);
  }

  get(offset: number): Entry | undefined {
    return this.#entries.get(offset);
  }

  /** Returns the entries in ascending offset order. */
  entries(state?: Entry['state'], limit: number = this.size): Entry[] {
    if (state === undefined) return this.#entries.filter(() => true, limit);
    return this.#entries.filter((entry) => entry.state === state, Math.min(limit, this.counts[state]));
  }

  page(page: number): readonly Entry[] {
    return this.#entries.page(page);
  }

  restore(page: number, entries: readonly Entry[]): void {
    this.#entries.replacePage(page, entries);
  }

  mayTake(consumer: string): boolean {
    return this.#entries.countHeldBy(consumer) < WINDOW_SIZE;
  }

  /** The offset to read from for {@link take}. Undefined while nothing can be taken, whatever the log holds. */
  wanted(hasRoom: boolean, logStart = 0): number | undefined {
    const { firstDeliverable } = this.#entries;
    if (hasRoom) return Math.min(firstDeliverable, this.skipped.first(logStart), this.next);
    return Number.isFinite(firstDeliverable) ? firstDeliverable : undefined;
  }

  /** While many retries are due, they take turns with new messages, which they would otherwise starve. */
  get prefersNew(): boolean {
    return this.#entries.dueRetries > WINDOW_SIZE && !this.#wasLastTakeNew;
  }

  /** Assigns the range's available messages to the consumer, oldest first. */
  take(
    { from, to, messages, isDeleted, keptFrom = to }: DeliverableRange,
    terms: TakeOptions,
  ): { readonly taken: readonly Taken[]; readonly expired: number } {
    const byOffset = new Map(messages.map((message) => [message.offset, message]));
    let expired = 0;
    const max = Math.min(terms.max, WINDOW_SIZE - this.#entries.countHeldBy(terms.consumer));
    const maxSize = this.size + terms.room;
    const available = this.#entries.availableIn(from, to);
    this.#wasLastTakeNew = available.length === 0;
    if (isDeleted === true) {
      this.lost += available.length + (from > this.next ? 0 : Math.max(0, to - this.next));
      this.unskip(0, Math.min(keptFrom, to));
      this.#skipUnfinished(Math.max(from, keptFrom), from > this.next ? from : to);
      this.removeAll(available);
      if (from <= this.next) this.next = Math.max(this.next, to);
      return { taken: [], expired };
    }
    for (const { offset } of available.toReversed()) {
      const message = byOffset.get(offset);
      if (message?.isExpired === true) expired++;
      if (message === undefined || message.isExpired === true) this.remove(offset);
    }
    const taken: Taken[] = [];
    const assign = (entry: Entry): void => void taken.push(this.#assign(entry, terms));
    for (const entry of this.#entries.availableIn(from, to))
      if (taken.length < max && this.#entries.isDeliverable(entry)) assign(entry);
    // the window was rewound after this range was read
    if (from > this.next) return { taken, expired };
    for (const { offset, key, isExpired } of messages) {
      if (offset < this.next && !this.skipped.has(offset)) continue;
      if (taken.length >= max || this.size >= maxSize) {
        this.recover(from, offset);
        return { taken, expired };
      }
      this.next = Math.max(this.next, offset + 1);
      // left by a divisible step that a crash cut short
      if (this.get(offset) !== undefined) continue;
      const entry: Entry = { offset, state: 'available', deliveries: 0, key };
      if (isExpired === true) expired++;
      else if (this.#entries.isDeliverable(entry)) assign(entry);
      else this.#put(entry);
    }
    this.recover(from, to);
    this.next = Math.max(this.next, to);
    return { taken, expired };
  }

  /** Remembers the offsets as unfinished. */
  skip(from: number, to: number): void {
    if (from >= to) return;
    this.skipped.add(from, to);
    this.skippedChange = 'grown';
  }

  /** @returns the number of offsets in the range that were skipped */
  unskip(from = 0, to: number = Number.POSITIVE_INFINITY): number {
    const count = this.skipped.isEmpty ? 0 : this.skipped.delete(from, to);
    if (count > 0) this.skippedChange ??= 'shrunk';
    return count;
  }

  /** Like {@link unskip}, for offsets that are in the log again, and so are not lost after all. */
  recover(from: number, to: number): number {
    const count = this.unskip(from, to);
    this.lost = Math.max(0, this.lost - count);
    return count;
  }

  /** Makes a finished message available again, with the content of its dead letter. */
  retry(offset: number, letter: LetterPlace, key: number | undefined): void {
    this.#put({ offset, state: 'available', deliveries: 0, key, letter });
  }

  /**
   * The entry of a message that was read from `letter`, or else from the log. Undefined if it has been retried from a
   * later letter since.
   */
  asRead(offset: number, letter: LetterPlace | undefined): Entry | undefined {
    const entry = this.get(offset);
    return isSamePlace(entry?.letter, letter) ? entry : undefined;
  }

  /** Like {@link take}, for retried letters. Those in `gone` no longer exist, and those in `skipped` are not wanted. */
  takeRetried({ found, gone, skipped, kept = [] }: LettersRead, terms: TakeOptions, retryAt = 0): Taken[] {
    const deliverable = (read: readonly Retried[]): Entry[] =>
      read.flatMap(({ offset, letter }) => {
        const entry = this.asRead(offset, letter);
        return entry !== undefined && this.#entries.isDeliverable(entry) ? [entry] : [];
      });
    // without its key, since it must not hold up the key's other messages until the undo
    for (const entry of deliverable(kept)) this.#put({ ...entry, state: 'taken', until: retryAt, key: undefined });
    this.lost += deliverable(gone).length;
    this.removeAll(deliverable([...gone, ...skipped]));
    const max = Math.min(terms.max, WINDOW_SIZE - this.#entries.countHeldBy(terms.consumer));
    return deliverable(found)
      .slice(0, max)
      .map((entry) => this.#assign(entry, terms));
  }

  /**
   * Applies the consumer's outcome to a message. `until` is the new deadline of a renewal, or the end of the delay
   * after a release.
   * @returns false if the consumer does not hold the message
   */
  settle(consumer: string, offset: number, outcome: Outcome, until?: number): boolean {
    const entry = this.#entries.get(offset);
    if (entry?.state !== 'taken' || entry.consumer !== consumer) return false;
    if (outcome === 'accept') this.remove(offset);
    else if (outcome === 'reject') this.#markForDeadLetter(entry, 'rejected');
    else if (outcome === 'renew') this.#put({ ...entry, until: until ?? entry.until });
    else if (until === undefined || entry.isLast === true) this.#release(entry, 'released');
    else this.#put({ ...entry, consumer: undefined, until });
    return true;
  }

  /**
   * Applies a dispatcher's progress report. A dispatcher uses this instead of {@link take} and {@link settle}, and
   * limits the window size itself. Messages that are done or waiting to be dead-lettered do not change.
   */
  advance({ from, next, changes, held, skipped = [], takenUp = [] }: Advance): void {
    const heldFor = new Map(held);
    const taken = new OffsetRanges(takenUp);
    for (const range of skipped) this.#skipUnfinished(...range);
    if (from < this.next) {
      // another dispatcher got further, and left entries for messages that this one implicitly reports as done
      const named = new Set(changes.map(([offset]) => offset));
      this.removeAll(this.#entries.availableIn(from, next).filter(({ offset }) => !named.has(offset)));
    }
    for (const [offset, deliveries, reason] of changes) {
      const entry = this.#entries.get(offset);
      const isUnread = offset >= this.next || (entry === undefined && taken.has(offset) && this.skipped.has(offset));
      if (!isUnread && entry?.state !== 'available') continue;
      if (deliveries === undefined) this.remove(offset);
      else if (reason !== undefined) this.#put({ offset, state: 'dying', deliveries, reason });
      else this.#put({ offset, state: 'available', deliveries, heldFor: heldFor.get(offset) });
    }
    for (const range of takenUp) this.unskip(...range);
    this.next = Math.max(this.next, next);
  }

  releaseAll(consumer: string): void {
    const held = this.#entries.filter((entry) => entry.consumer === consumer, this.#entries.countHeldBy(consumer));
    for (const entry of held) this.#release(entry, 'consumer-gone');
  }

  /** What does not fit in one step stays {@link due}. */
  expire(now: number): void {
    for (const entry of this.#entries.overdue(now, EXPIRED_PAGES_PER_STEP)) {
      if (entry.state === 'taken') this.#release(entry, 'timed-out');
      else this.remove(entry.offset);
    }
  }

  /**
   * Counts a failed delivery to consumers that keep their own position in the log. The window then holds only their
   * failed messages, each kept until the time `until`.
   * @returns whether the message is or already was a dead letter, or `full` if nothing was counted
   */
  count(offset: number, reason: DeadReason, maxDeliveries: number, until: number): boolean | 'full' {
    const known = this.#entries.get(offset);
    if (known !== undefined && known.state !== 'counted') return true;
    if (known === undefined && this.size >= WINDOW_SIZE) {
      const oldest = this.entries().find(({ state }) => state !== 'dying');
      if (oldest === undefined) return 'full';
      this.remove(oldest.offset);
    }
    const entry: Entry = { offset, state: 'counted', deliveries: (known?.deliveries ?? 0) + 1, until };
    const isDead = reason === 'rejected' || entry.deliveries >= maxDeliveries;
    if (isDead) this.#markForDeadLetter(entry, reason);
    else this.#put(entry);
    return isDead;
  }

  /**
   * Called when the dead letter is written, or there is none to write. `until`: how long {@link count} should remember
   * the message.
   */
  deadLettered(offset: number, until?: number): void {
    const entry = this.#entries.get(offset);
    if (entry?.state !== 'dying') return;
    if (until === undefined) this.remove(offset);
    else this.#put({ ...entry, state: 'dead', until });
  }

  remove(offset: number): void {
    if (this.#entries.delete(offset)) this.changedPages.add(pageOf(offset));
  }

  /** Removes the newest first, which is the cheap end of a key's offsets. */
  removeAll(entries: readonly Entry[]): void {
    for (const { offset } of entries.toReversed()) this.remove(offset);
  }

  /** The caller advances `next` to the end of the range. */
  #skipUnfinished(from: number, to: number): void {
    const available = from < to ? this.#entries.availableIn(from, to) : [];
    for (const { offset } of available) this.skip(offset, offset + 1);
    this.removeAll(available);
    this.skip(Math.max(from, this.next), to);
  }

  #assign(entry: Entry, { consumer, until, maxDeliveries }: TakeOptions): Taken {
    const deliveries = entry.deliveries + 1;
    this.#put({
      ...entry,
      state: 'taken',
      deliveries,
      until,
      consumer,
      isLast: deliveries >= maxDeliveries || undefined,
    });
    return { offset: entry.offset, deliveries };
  }

  #release(entry: Entry, reason: DeadReason): void {
    const { offset, deliveries, key, isLast, letter } = entry;
    if (isLast === true) this.#markForDeadLetter(entry, reason);
    else this.#put({ offset, state: 'available', deliveries, key, letter });
  }

  #markForDeadLetter({ offset, deliveries, key, letter }: Entry, reason: DeadReason): void {
    this.#put({ offset, state: 'dying', deliveries, key, reason, letter });
  }

  #put(entry: Entry): void {
    this.#entries.set(entry);
    this.changedPages.add(pageOf(entry.offset));
  }
}
