import { Condition } from '../../runtime/async/condition.ts';
import { isStorageError, StorageError } from '../../runtime/errors.ts';
import { NEW_BATCH, type Producers, type Sequenced, type SequenceVerdict } from '../state/producers.ts';
import type { AppendEntry } from './append-entry.ts';
import { PendingSequences } from './pending-sequences.ts';

/** The result of {@link AppendQueue.next}, until its next call on any queue. */
const nextGroup = { count: 0, bytes: 0, offsets: 0 };
/** Shared by all queues in which nothing waits. `add` replaces it. */
const NO_ENTRIES: AppendEntry[] = [];

/**
 * The unsettled appends of one shard. Each is in exactly one state:
 *
 *     waiting -> inflight -> settled
 *        ^          |-> refused: not applied; returns to the front of `waiting` once nothing is in flight
 *        |          +-> unknown: the writer failed; recovery determines whether it was applied
 *        +----------------+
 *
 * Backpressure is based on the total bytes in all states.
 */
export class AppendQueue {
  readonly #windowBytes: number;
  readonly #where: () => string;
  /** Created for the first idempotent producer. */
  #sequences: PendingSequences | undefined;
  /** Producers whose transaction is being ended. */
  #ending: Set<number> | undefined;
  #waiting = NO_ENTRIES;
  #inflight = 0;
  #refused: AppendEntry[] = [];
  #unknown: AppendEntry[] = [];
  #overdue: Set<AppendEntry> | undefined;
  #heldBytes = 0;
  #order = 0;
  #capacityFreed: Condition | undefined;

  constructor(windowBytes: number, where: () => string) {
    this.#windowBytes = windowBytes;
    this.#where = where;
  }

  get heldBytes(): number {
    return this.#heldBytes;
  }

  get hasWaiting(): boolean {
    return this.#waiting.length > 0;
  }

  get isMarkerNext(): boolean {
    return this.#waiting[0]?.end !== undefined;
  }

  get hasInflight(): boolean {
    return this.#inflight > 0;
  }

  /** Whether appends wait to be dispatched again, or for a recovery. */
  get hasFailed(): boolean {
    return this.#refused.length + this.#unknown.length > 0;
  }

  /** Whether an append that has timed out may still be stored. */
  get hasOverdue(): boolean {
    return (this.#overdue?.size ?? 0) > 0;
  }

  /** At least the number of producers with batches that are dispatched but not committed. */
  get maxPendingProducers(): number {
    return this.#sequences?.maxProducers ?? 0;
  }

  get isEmpty(): boolean {
    return this.#waiting.length + this.#inflight + this.#refused.length + this.#unknown.length === 0;
  }

  get isOverfull(): boolean {
    return this.#heldBytes > 2 * this.#windowBytes;
  }

  /** Returns `undefined` while the queue has capacity, or else a promise that resolves when it has capacity again. */
  waitForCapacity(): Promise<void> | undefined {
    if (this.#heldBytes < this.#windowBytes) return undefined;
    this.#capacityFreed ??= new Condition();
    return this.#capacityFreed.wait();
  }

  add(entry: AppendEntry): void {
    entry.order = this.#order++;
    if (entry.link !== undefined) entry.link.queue = this;
    if (this.#waiting.length === 0) this.#waiting = [entry];
    else this.#waiting.push(entry);
    this.#heldBytes += entry.bytes;
    const { extras } = entry;
    if (extras?.signal === undefined) return;
    extras.onAbort = this.#abort.bind(this, entry);
    extras.signal.addEventListener('abort', extras.onAbort);
  }

  /**
   * How many waiting entries to dispatch next as one append of up to `maxBytes`. At least one, unless they must wait,
   * for example for refused entries to be requeued.
   */
  next(maxBytes: number): { readonly count: number; readonly bytes: number; readonly offsets: number } {
    const group = nextGroup;
    group.count = group.bytes = group.offsets = 0;
    if (this.#refused.length > 0) return group;
    for (const entry of this.#waiting) {
      if (group.count > 0 && group.bytes + entry.bytes > maxBytes) break;
      if (this.#mustWait(entry, group.count)) break;
      group.count++;
      group.bytes += entry.bytes;
      group.offsets += entry.count;
    }
    return group;
  }

  /**
   * A transaction marker depends on everything its producer sent before it, and the producer's later batches depend on
   * the marker.
   */
  #mustWait({ end, producerId }: AppendEntry, taken: number): boolean {
    if (end !== undefined)
      return taken > 0 || this.#ending?.has(producerId) === true || this.#sequences?.isPending(producerId) === true;
    // a marker in the same append is always its first entry
    return this.#ending?.has(producerId) === true || this.#waiting[0]?.end?.producerId === producerId;
  }

  /** Removes the first waiting entries. The caller must launch, resolve or reject each of them synchronously. */
  take(count: number): AppendEntry[] {
    if (count < this.#waiting.length) return this.#waiting.splice(0, count);
    const all = this.#waiting;
    this.#waiting = NO_ENTRIES;
    return all;
  }

  /**
   * Checks an idempotent producer's batch against the committed and in-flight batches.
   * @throws SEQUENCE_GAP, PRODUCER_FENCED
   */
  judge(
    entry: AppendEntry,
    committed: Producers,
  ): SequenceVerdict | { readonly kind: 'pending'; readonly entry: AppendEntry } {
    if (entry.producerId < 0) return NEW_BATCH;
    this.#sequences ??= new PendingSequences();
    return this.#sequences.check(entry, committed);
  }

  /** The batch was not applied, and its producer will send it again. */
  expectRetry(entry: Sequenced): void {
    this.#sequences ??= new PendingSequences();
    this.#sequences.expectRetry(entry);
  }

  /** The queue must be empty. */
  forgetProducers(): void {
    this.#sequences = undefined;
  }

  /** Marks an entry as in flight. Its offsets have been assigned. */
  launch(entry: AppendEntry): void {
    entry.launched = true;
    this.#inflight++;
    if (entry.producerId < 0 || entry.isCopy) return;
    if (entry.end === undefined) this.#sequences?.add(entry);
    else {
      this.#ending ??= new Set();
      this.#ending.add(entry.producerId);
    }
  }

  resolve(entry: AppendEntry, base: number, next: number, duplicate: boolean): void {
    this.#removeFromFlight(entry);
    this.#finish(entry);
    entry.resolve(base, next, duplicate);
  }

  /** The entry duplicates one that is in flight, and gets the same outcome. */
  follow(entry: AppendEntry, first: AppendEntry): void {
    this.#finish(entry);
    first.shareWith(entry);
  }

  reject(entry: AppendEntry, error: unknown): void {
    this.#removeFromFlight(entry);
    this.#finish(entry);
    if (isStorageError(error) && error.outcome === 'none' && isTransient(error)) this.expectRetry(entry);
    entry.reject(error);
  }

  /** Rejects an entry that was never launched, once its error is known. */
  rejectLater(entry: AppendEntry, error: Promise<unknown>): void {
    this.#finish(entry);
    void error.then((cause) => entry.reject(cause));
  }

  /** The entry was not applied and will be dispatched again. */
  refuse(entry: AppendEntry): void {
    this.#removeFromFlight(entry);
    this.#sequences?.remove(entry);
    // count the attempt only for the first refused entry: the later ones fail because of it
    if (this.#refused.length === 0) entry.attempts++;
    this.#refused.push(entry);
  }

  outcomeUnknown(entry: AppendEntry): void {
    this.#removeFromFlight(entry);
    this.#unknown.push(entry);
  }

  /** Requeues the refused entries once no append that must precede them is in flight. @returns the number requeued */
  requeueRefused(): number {
    if (this.#refused.length === 0 || this.#inflight > 0 || this.#unknown.length > 0) return 0;
    const count = this.#refused.length;
    this.#waiting = this.#refused.concat(this.#waiting);
    this.#refused = [];
    return count;
  }

  /** Whether `end` falls inside an append with an unknown outcome. Appends are atomic, so that indicates a fault. */
  isCutBy(end: number): boolean {
    return this.#unknown.some((entry) => entry.base < end && end < entry.next);
  }

  /**
   * Resolves unknown outcomes after recovery found `end`. Calls `applied` for the entries that were stored, and
   * requeues the others in their original order.
   * @returns the number requeued
   */
  resolveUnknown(end: number, applied: (entry: AppendEntry) => void): number {
    const unknown = this.#unknown;
    this.#unknown = [];
    for (const entry of unknown) if (entry.next <= end) applied(entry);
    const rest = unknown.filter((entry) => entry.next > end);
    for (const entry of rest) this.#sequences?.remove(entry);
    for (const entry of rest) if (entry.abandoned) this.#release(entry);
    const requeued = [...rest.filter((entry) => !entry.abandoned), ...this.#refused].sort((a, b) => a.order - b.order);
    this.#refused = [];
    this.#waiting = requeued.concat(this.#waiting);
    return requeued.length;
  }

  /**
   * Times out the entries that arrived before `since`. Those with an unknown outcome stay for recovery to resolve, and
   * only their callers are told.
   */
  timeOut(since: number, cause: StorageError): void {
    const timeout = (outcome: 'none' | 'unknown') =>
      new StorageError('TIMEOUT', `the storage did not recover in time: ${cause.message}`, {
        where: this.#where(),
        cause,
        outcome,
      });
    for (const entry of this.#unknown) {
      if (entry.since >= since || entry.abandoned) continue;
      entry.abandoned = true;
      entry.reject(timeout('unknown'));
    }
    const waiting = this.#waiting;
    this.#waiting = waiting.filter((entry) => entry.since >= since);
    for (const entry of waiting) {
      if (entry.since >= since) continue;
      this.#release(entry);
      this.expectRetry(entry);
      entry.reject(timeout('none'));
    }
  }

  /** Times out the callers of these entries, and of those up to `since` that wait for recovery. The entries stay. */
  timeOutAccepted(inFlight: readonly AppendEntry[], since: number): void {
    const recovering = [...this.#unknown, ...this.#refused].filter((entry) => entry.since <= since);
    for (const entry of [...inFlight, ...recovering].filter(({ abandoned }) => !abandoned)) {
      entry.abandoned = true;
      this.#overdue = (this.#overdue ?? new Set<AppendEntry>()).add(entry);
      const where = this.#where();
      entry.reject(
        new StorageError('TIMEOUT', 'the engine has not answered the append', { where, outcome: 'unknown' }),
      );
    }
  }

  /** Fails the entries that were never dispatched or were refused. */
  failWaiting(error: StorageError): void {
    const waiting = [...this.#refused, ...this.#waiting];
    this.#refused = [];
    this.#waiting = [];
    for (const entry of waiting) {
      this.#release(entry);
      this.expectRetry(entry);
      entry.reject(error);
    }
  }

  /** Fails all entries except those in flight, which settle on their own. */
  failAll(error: StorageError): void {
    this.failWaiting(error);
    const unknown = this.#unknown;
    this.#unknown = [];
    for (const entry of unknown) {
      this.#finish(entry);
      entry.reject(
        new StorageError(error.code, error.message, { where: this.#where(), cause: error, outcome: 'unknown' }),
      );
    }
  }

  /** The caller has stopped waiting. An entry in flight continues, and a waiting one is dropped. */
  #abort(entry: AppendEntry): void {
    if (entry.launched) {
      entry.abandoned = true;
      entry.reject(
        new StorageError('ABORTED', 'aborted after it was dispatched', { where: this.#where(), outcome: 'unknown' }),
      );
      return;
    }
    const index = this.#waiting.indexOf(entry);
    if (index < 0) return;
    this.#waiting.splice(index, 1);
    this.#release(entry);
    this.expectRetry(entry);
    entry.reject(new StorageError('ABORTED', 'aborted before it was dispatched', { where: this.#where() }));
  }

  #removeFromFlight(entry: AppendEntry): void {
    if (!entry.launched) return;
    if (entry.end !== undefined) this.#ending?.delete(entry.end.producerId);
    entry.launched = false;
    this.#inflight--;
  }

  #finish(entry: AppendEntry): void {
    this.#sequences?.remove(entry);
    this.#release(entry);
  }

  #release(entry: AppendEntry): void {
    const { extras } = entry;
    if (extras?.onAbort !== undefined) extras.signal?.removeEventListener('abort', extras.onAbort);
    this.#overdue?.delete(entry);
    this.#heldBytes -= entry.bytes;
    if (this.#heldBytes < this.#windowBytes) this.#capacityFreed?.notifyAll();
  }
}

/** Whether the same batch may be accepted later, so that the producer will retry it. */
function isTransient(error: StorageError): boolean {
  return error.retryable || error.code === 'ABORTED';
}
