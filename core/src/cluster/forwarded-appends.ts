/**
 * Forwards appends to the node that owns a shard, so that each is stored once even if the owner changes. A batch
 * without a producer gets a producer id of this process and a sequence number. If the owner or the connection fails,
 * the batch is resent with the same sequence number and the owner deduplicates it.
 *
 *     waiting -> in flight -> settled
 *        ^         |
 *        +---------+  not applied or outcome unknown: resent in order once nothing is in flight
 */

import { checkBatch, writeCrc } from '../batch/check.ts';
import { patchProducer } from '../batch/header.ts';
import { type AppendLink, brokenLinkError, isLinkBroken } from '../broker/pipelining.ts';
import { Backoff } from '../runtime/async/backoff.ts';
import { Condition } from '../runtime/async/condition.ts';
import { sleep } from '../runtime/async/sleep.ts';
import { isStorageError, StorageError } from '../runtime/errors.ts';
import type { Clock } from '../runtime/world.ts';
import type { ShardCounters } from '../shard/environment.ts';
import { asStorageError } from '../shard/failure.ts';
import { REMEMBERED_BATCHES } from '../shard/state/producer.ts';
import type { AppendResult } from '../shard.ts';

/** Bytes per shard that this node may have queued or in flight. */
const WINDOW_BYTES = 4 * 1024 * 1024;
/** Larger appends are sent in parts, which later appends could overtake, so nothing is pipelined behind them. */
const MAX_PIPELINED_BYTES = 128 * 1024;
/** How long after accepting a batch the owner is assumed to remember its producer. */
const PRODUCER_KNOWN_MS = 10_000;
const FIRST_PAUSE_MS = 20;
const MAX_PAUSE_MS = 500;
const SEQUENCE_MODULUS = 2 ** 31;
const MAX_EPOCH = 2 ** 15 - 1;

/** The current route to the owner. */
export interface Route {
  append(batches: readonly Uint8Array[]): Promise<AppendResult>;
  /** Aborted when the shard's owner changes. */
  readonly moved: AbortSignal;
}

export interface ForwardedAppendsOptions {
  readonly where: string;
  readonly clock: Clock;
  /** Aborted when the node closes. */
  readonly signal: AbortSignal;
  readonly counters: Pick<ShardCounters, 'forwarded' | 'forwardedAgain'>;
  /** How long an append is retried. */
  readonly timeoutMs: number;
  /** The route keeps large appends in order too. */
  readonly isOrdered?: boolean;
  route(): Route;
  /** The engine instance that takes the shard's appends. */
  instance(): string;
  allocateProducerId(): Promise<number>;
}

/**
 * Assigns sequence numbers to batches that have none. An abandoned batch leaves a gap, so a new epoch starts after it.
 */
interface Producer {
  readonly id: number;
  readonly epoch: number;
  next: number;
  /** When the owner last accepted one of its batches, in monotonic ms. */
  acceptedAt?: number;
}

interface PendingAppend {
  batches: readonly Uint8Array[];
  readonly bytes: number;
  readonly records: number;
  /** Who assigns the sequence number. Without one, a retry cannot be distinguished from a new append. */
  readonly sequencedBy: 'us' | 'caller' | 'nobody';
  /** Monotonic ms. */
  readonly since: number;
  readonly order: number;
  readonly link: AppendLink | undefined;
  producer: Producer | undefined;
  wasSent: boolean;
  /** This was the only append in flight, so the owner has received everything before it. */
  isAlone: boolean;
  /** An earlier attempt may have been stored. */
  isOutcomeUnknown: boolean;
  readonly resolve: (result: AppendResult) => void;
  readonly reject: (error: StorageError) => void;
}

interface FailedAppend {
  readonly entry: PendingAppend;
  readonly error: StorageError;
  readonly moved: AbortSignal;
}

export class ForwardedAppends {
  readonly #options: ForwardedAppendsOptions;
  #waiting: PendingAppend[] = [];
  /** Kept in append order, as are the failed entries. */
  #inFlight: PendingAppend[] = [];
  #failed: FailedAppend[] = [];
  /** The instance for which the appends in flight were sent. */
  #instance = '';
  #isBusy = false;
  #producer: Producer | undefined;
  /**
   * The maximum number of appends in flight. It is 1 until the owner has accepted an append, because that node might
   * not know yet that it is the owner, and so reject the first of two appends but accept the second.
   */
  #window = 1;
  readonly #backoff = new Backoff(FIRST_PAUSE_MS, MAX_PAUSE_MS);
  #heldBytes = 0;
  #order = 0;
  readonly #capacityFreed = new Condition();

  constructor(options: ForwardedAppendsOptions) {
    this.#options = options;
    options.signal.addEventListener('abort', () => this.#close());
  }

  get isIdle(): boolean {
    return this.#heldBytes === 0;
  }

  ready(): Promise<void> | undefined {
    if (this.#heldBytes < WINDOW_BYTES) return undefined;
    return this.#capacityFreed.wait();
  }

  /** @throws as `Shard.append` */
  async append(
    batches: readonly Uint8Array[],
    signal: AbortSignal | undefined,
    link?: AppendLink,
  ): Promise<AppendResult> {
    const { where, clock } = this.#options;
    if (signal?.aborted) throw new StorageError('ABORTED', 'aborted before it was admitted', { where });
    if (this.#options.signal.aborted) throw new StorageError('CLOSED', 'the node is stopping', { where });
    if (this.#heldBytes > 2 * WINDOW_BYTES)
      throw new StorageError('BACKPRESSURE', 'too many appends are in flight to the owner', {
        where,
        hint: 'Wait for ready() before append()',
      });
    const headers = batches.map((batch) => checkBatch(batch));
    const isNumbered = headers.some(({ producerId }) => producerId >= 0);
    let abort = (): void => {};
    const result = new Promise<AppendResult>((resolve, reject) => {
      const entry: PendingAppend = {
        batches,
        bytes: headers.reduce((sum, { bytes }) => sum + bytes, 0),
        records: headers.reduce((sum, { lastOffsetDelta }) => sum + lastOffsetDelta + 1, 0),
        sequencedBy: isNumbered ? 'caller' : batches.length === 1 ? 'us' : 'nobody',
        since: clock.monotonic(),
        order: this.#order++,
        link,
        producer: undefined,
        wasSent: false,
        isAlone: false,
        isOutcomeUnknown: false,
        resolve,
        reject: (error) => {
          if (link !== undefined) link.queue = undefined;
          reject(error);
        },
      };
      if (link !== undefined) link.queue = this;
      abort = () => this.#abort(entry);
      this.#heldBytes += entry.bytes;
      this.#waiting.push(entry);
    });
    signal?.addEventListener('abort', abort);
    this.#sendWaiting();
    try {
      return await result;
    } finally {
      signal?.removeEventListener('abort', abort);
    }
  }

  #sendWaiting(): void {
    while (!this.#isBusy && this.#failed.length === 0 && this.#inFlight.length < this.#window) {
      const next = this.#waiting[0];
      if (next === undefined) return;
      if (isLinkBroken(next.link, this)) {
        this.#waiting.shift();
        this.#fail(next, brokenLinkError(this.#options.where));
        continue;
      }
      if (next.sequencedBy === 'us' && next.producer === undefined) {
        if (this.#producer === undefined) {
          void this.#allocateProducer();
          return;
        }
        // once a new epoch has started, the owner rejects batches of the previous one
        if (this.#inFlight.some(({ producer }) => producer !== undefined && producer !== this.#producer)) return;
      }
      // the owner must still remember the oldest append if it is resent, even if later ones have succeeded
      if (next.order - (this.#inFlight[0] ?? next).order >= REMEMBERED_BATCHES) return;
      const last = this.#inFlight.at(-1);
      if (
        last !== undefined &&
        (next.sequencedBy === 'nobody' ||
          last.sequencedBy === 'nobody' ||
          (last.bytes > MAX_PIPELINED_BYTES && !this.#options.isOrdered))
      )
        return;
      if (last !== undefined && next.link?.previous !== undefined && !this.#ownerDetectsGaps(next)) return;
      // each instance has its own connection, so this append could overtake the others
      if (last !== undefined && this.#instance !== this.#options.instance()) return;
      this.#instance = this.#options.instance();
      if (next.sequencedBy === 'us' && next.producer === undefined) this.#assignSequence(next);
      this.#waiting.shift();
      this.#inFlight.push(next);
      this.#send(next);
    }
  }

  /** An owner accepts any sequence number from a producer that it has never seen or has forgotten. */
  #ownerDetectsGaps({ producer = this.#producer }: PendingAppend): boolean {
    const acceptedAt = producer?.acceptedAt ?? Number.NEGATIVE_INFINITY;
    return this.#options.clock.monotonic() - acceptedAt < PRODUCER_KNOWN_MS;
  }

  #send(entry: PendingAppend): void {
    const { append, moved } = this.#options.route();
    const { forwarded, forwardedAgain } = this.#options.counters;
    (entry.wasSent ? forwardedAgain : forwarded).value++;
    // the previous attempt may still reference the bytes
    const batches = entry.wasSent ? entry.batches.map((batch) => Uint8Array.from(batch)) : entry.batches;
    entry.wasSent = true;
    entry.isAlone = this.#window === 1;
    append(batches).then(
      (result) => {
        this.#window = REMEMBERED_BATCHES;
        if (entry.producer !== undefined) entry.producer.acceptedAt = this.#options.clock.monotonic();
        this.#backoff.reset();
        this.#removeFromFlight(entry);
        this.#release(entry);
        // our own retry is not a duplicate from the caller's point of view
        entry.resolve(entry.sequencedBy === 'us' ? { ...result, duplicate: false } : result);
        this.#proceed();
      },
      (cause: unknown) => {
        const error = asStorageError(cause, this.#options.where);
        if (error.outcome === 'unknown') entry.isOutcomeUnknown = true;
        this.#removeFromFlight(entry);
        this.#failed.push({ entry, error, moved });
        this.#proceed();
      },
    );
  }

  #proceed(): void {
    if (this.#failed.length === 0) this.#sendWaiting();
    else if (this.#inFlight.length === 0 && !this.#isBusy) void this.#handleFailures();
  }

  /** Decides which failed appends to resend. Never rejects. */
  async #handleFailures(): Promise<void> {
    const { clock, timeoutMs, signal } = this.#options;
    this.#isBusy = true;
    this.#window = 1;
    const failed = this.#failed.sort((a, b) => a.entry.order - b.entry.order);
    this.#failed = [];
    const toResend: PendingAppend[] = [];
    let hasGap = false;
    for (const { entry, error } of failed) {
      const isTimedOut = clock.monotonic() - entry.since > timeoutMs;
      // the owner missed an earlier batch
      const followsMissedBatch = error.code === 'SEQUENCE_GAP' && !entry.isAlone;
      const mayRetry = entry.sequencedBy === 'nobody' ? error.retryable && !entry.isOutcomeUnknown : isTransient(error);
      const isMisnumbered = entry.sequencedBy === 'us' && isStorageError(error, 'SEQUENCE_GAP', 'PRODUCER_FENCED');
      if (isMisnumbered && !followsMissedBatch) hasGap = true;
      // a sequence number after the gap is invalid, and with a new one the batch could be stored twice
      const isLost = hasGap && entry.sequencedBy === 'us' && entry.isOutcomeUnknown;
      if ((mayRetry || followsMissedBatch || isMisnumbered) && !isTimedOut && !isLost && !signal.aborted) {
        if (hasGap && entry.sequencedBy === 'us') entry.producer = undefined;
        toResend.push(entry);
        continue;
      }
      this.#fail(entry, error);
      if (entry.sequencedBy === 'us') hasGap = true;
    }
    if (hasGap) this.#beginEpoch();
    this.#waiting = toResend.concat(this.#waiting);
    if (toResend.length > 0) {
      // the backoff is skipped or cut short when the owner changes
      const { moved } = failed.find((one) => one.moved.aborted) ?? failed[0] ?? { moved: signal };
      await sleep({ clock, signal: moved }, this.#backoff.next());
    }
    this.#isBusy = false;
    if (signal.aborted) this.#close();
    else this.#sendWaiting();
  }

  async #allocateProducer(): Promise<void> {
    this.#isBusy = true;
    try {
      this.#producer = { id: await this.#options.allocateProducerId(), epoch: 0, next: 0 };
    } catch (error) {
      this.#failWaiting(asStorageError(error, this.#options.where));
    }
    this.#isBusy = false;
    this.#proceed();
  }

  #beginEpoch(): void {
    const { id, epoch } = this.#producer ?? { id: 0, epoch: MAX_EPOCH };
    this.#producer = epoch < MAX_EPOCH ? { id, epoch: epoch + 1, next: 0 } : undefined;
  }

  #assignSequence(entry: PendingAppend): void {
    const { id, epoch, next } = this.#producer ?? { id: 0, epoch: 0, next: 0 };
    if (entry.batches[0] === undefined || this.#producer === undefined) return;
    // copy the batch: the caller may reuse the bytes, which must not carry our sequence number
    const batch = Uint8Array.from(entry.batches[0]);
    patchProducer(batch, { id, epoch, sequence: next });
    writeCrc(batch);
    entry.batches = [batch];
    entry.producer = this.#producer;
    this.#producer.next = (next + entry.records) % SEQUENCE_MODULUS;
  }

  /** An append that was already sent continues. Only its caller's promise is rejected. */
  #abort(entry: PendingAppend): void {
    const { where } = this.#options;
    const index = entry.wasSent ? -1 : this.#waiting.indexOf(entry);
    if (index >= 0) {
      this.#waiting.splice(index, 1);
      this.#release(entry);
    }
    const outcome = index >= 0 ? 'none' : 'unknown';
    entry.reject(new StorageError('ABORTED', 'the append was aborted', { where, outcome }));
  }

  #removeFromFlight(entry: PendingAppend): void {
    this.#inFlight = this.#inFlight.filter((other) => other !== entry);
  }

  #close(): void {
    this.#failWaiting(new StorageError('CLOSED', 'the node is stopping', { where: this.#options.where }));
  }

  #failWaiting(error: StorageError): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const entry of waiting) this.#fail(entry, error);
  }

  #fail(entry: PendingAppend, error: StorageError): void {
    this.#release(entry);
    entry.reject(entry.isOutcomeUnknown ? withUnknownOutcome(error) : error);
  }

  #release(entry: PendingAppend): void {
    this.#heldBytes -= entry.bytes;
    if (this.#heldBytes < WINDOW_BYTES) this.#capacityFreed.notifyAll();
  }
}

function isTransient({ retryable, outcome }: StorageError): boolean {
  return retryable || outcome === 'unknown';
}

function withUnknownOutcome(error: StorageError): StorageError {
  if (error.outcome === 'unknown') return error;
  return new StorageError(error.code, error.message, { cause: error, outcome: 'unknown', retryable: error.retryable });
}
