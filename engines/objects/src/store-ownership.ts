import { StorageError } from '@robustmq/core';
import type { StoreLease } from '@robustmq/core/internal/engine';
import { Backoff, RecentCheck, settlesWithin, sleep } from '@robustmq/core/internal/runtime';
import { MARKER_OBJECT } from './keys.ts';
import { Marker, type MarkerOptions, type Verdict } from './marker.ts';
import { storeErrorKindOf } from './store/advice.ts';
import type { RetryingOptions } from './store/retrying-options.ts';

/** Maximum age of the last ownership check when something is deleted. */
const MAX_CHECK_AGE_MS = 10_000;
/** The interval between ownership checks while nothing is being deleted. */
const CHECK_INTERVAL_MS = 5 * 60_000;
const WARN_FOR_MS = 24 * 3_600_000;
const FIRST_RETRY_MS = 200;
const MAX_RETRY_MS = 5000;
/** Callers that need the store get an error once it has been unavailable for this long. */
const UNAVAILABLE_AFTER_MS = 5000;
/**
 * The retry timeout for requests of the first check. It is short because a node can start without its store, and data
 * on other engines should not wait for it.
 */
const FIRST_TIMEOUT_MS = 2000;
/** How long the start waits for the first check. A request to a store that hangs takes much longer to time out. */
const OPEN_WAIT_MS = 5000;

export interface OwnershipOptions extends MarkerOptions {
  /** Lengthens the interval between checks, for a store with a request budget. */
  readonly minIdleCheckMs: number;
  readonly retryTimeoutMs: number;
  /** The marker cannot tell a cluster from its copies. Only a node provides a lease. */
  openLease(markerUid: string): Promise<StoreLease> | undefined;
  /** Called when the store has answered for the first time. */
  prepare(mayWrite: boolean): Promise<void>;
  /** Called with the error when ownership cannot be confirmed, and with `undefined` once it is confirmed. */
  onError(error: StorageError | undefined, isEmptied?: boolean): void;
  /** Reports why the lease cannot be written, and later that it was. */
  onUnwritable(error: StorageError | undefined): void;
  /** Reports that a missing marker was replaced, and `undefined` a day later. */
  onWarning(warning: string | undefined): void;
}

/**
 * Verifies that this is the store that Meta describes and that this cluster still owns it. Only another owner keeps a
 * node from starting. After any other trouble, callers that need the instance wait and then get the error.
 */
export class StoreOwnership {
  readonly #options: OwnershipOptions;
  /** Set while the first check outlasts {@link open}. */
  #opening: Promise<void> | undefined;
  #confirmed: Promise<void> | undefined;
  /** The error that prevents confirmation, and since when, in monotonic ms. */
  #failure: { readonly error: StorageError; readonly since: number } | undefined;
  readonly #closing = new AbortController();
  readonly #checked: RecentCheck;
  readonly #marker: Marker;
  #verdict: Verdict | undefined;
  #isPrepared = false;
  /** In monotonic ms. */
  #replacedAt = Number.NEGATIVE_INFINITY;
  #hasChanges = false;
  #lease: StoreLease | undefined;

  constructor(options: OwnershipOptions) {
    this.#options = options;
    this.#checked = new RecentCheck(options.clock);
    this.#marker = new Marker(options);
  }

  /** Makes the first ownership check. @throws INSTANCE_CHANGED, but none of the store's other errors */
  async open(): Promise<void> {
    this.#lease = await this.#options.openLease(await this.#marker.uid());
    const checked = this.#firstCheck();
    if (await settlesWithin(this.#options.clock, OPEN_WAIT_MS, checked)) return;
    this.#opening = checked.then(
      () => {
        this.#opening = undefined;
      },
      (error: unknown) => {
        if (error instanceof StorageError && !this.#closing.signal.aborted) this.#options.onError(error);
        throw error;
      },
    );
    this.#opening.catch(() => {}); // callers of `confirmed` get the error
  }

  async #firstCheck(): Promise<void> {
    try {
      await this.#checkAtStart({ retryTimeoutMs: Math.min(FIRST_TIMEOUT_MS, this.#options.retryTimeoutMs) });
      this.#confirmed = Promise.resolve();
    } catch (error) {
      if (!(error instanceof StorageError) || isFinal(error)) throw error;
      this.#recordFailure(error);
      this.#confirmed = this.#keepTrying();
      this.#confirmed.catch(() => {}); // callers of `confirmed` get the error
    }
  }

  /**
   * Resolves once the store has answered, and has no other owner. That is enough for reads.
   * @throws STORE_UNAVAILABLE, with a hint, if the store has been unavailable for a while
   */
  async confirmed(): Promise<void> {
    if (this.#opening !== undefined) await this.#opening;
    if (this.#failure === undefined || this.#confirmed === undefined) return await this.#confirmed;
    const { clock } = this.#options;
    const leftMs = Math.max(0, this.#failure.since + UNAVAILABLE_AFTER_MS - clock.monotonic());
    if (!(await settlesWithin(clock, leftMs, this.#confirmed))) throw this.#unavailableError();
  }

  /** Call this before a write. It makes no request once it has succeeded. @throws INSTANCE_CHANGED */
  async writable(): Promise<void> {
    await this.confirmed();
    if (this.#verdict?.error !== undefined) throw this.#verdict.error;
    await this.#lease?.acquire();
  }

  /** Call this before a segment is added, so that all nodes add theirs to the same store. @throws INSTANCE_CHANGED */
  async acceptsSegment(): Promise<void> {
    await this.writable();
    if (await this.#marker.hasNewStamp()) await this.#check({}, true).then(() => this.writable());
  }

  /** Call this after a write of records. */
  noteChange(): void {
    this.#hasChanges = true;
    this.#lease?.noteChange();
  }

  /**
   * Runs before each attempt of each request that changes the store, apart from the marker and the lease.
   * @throws INSTANCE_CHANGED
   */
  beforeChange(key: string, mayDestroy: boolean): Promise<void> | undefined {
    if (this.#lease === undefined || key.startsWith(this.#options.names.keyOf(MARKER_OBJECT))) return undefined;
    const lease = this.#lease;
    return mayDestroy ? this.writable().then(() => lease.confirm()) : this.writable();
  }

  sparedWithin(ms: number): 'all' | 'unknown' | undefined {
    return this.#lease?.sparedWithin(ms);
  }

  /** Uses the result of the last check. @throws INSTANCE_CHANGED if another cluster owns the store */
  throwIfLost(): void {
    if (this.#verdict?.kind === 'restored') throw this.#verdict.error;
  }

  /** Call this before a deletion. @throws INSTANCE_CHANGED, or the error that prevents the ownership check */
  async deletable(): Promise<void> {
    await this.#ensureOwned(MAX_CHECK_AGE_MS);
  }

  /** Call this periodically. An idle instance without a lease makes no requests. @throws INSTANCE_CHANGED */
  async poll(): Promise<void> {
    const hasChanges = this.#hasChanges;
    this.#hasChanges = false;
    if (this.#verdict?.kind === 'wrong-store')
      await this.#ensureOwned(Math.max(MAX_CHECK_AGE_MS, this.#options.minIdleCheckMs));
    else if (hasChanges) await this.#ensureOwned(CHECK_INTERVAL_MS);
    else if (this.#lease !== undefined)
      await this.#ensureOwned(Math.max(CHECK_INTERVAL_MS, this.#options.minIdleCheckMs));
  }

  /** Returns a promise if it still needs the store. */
  close(): Promise<void> | undefined {
    this.#closing.abort();
    return this.#lease?.close();
  }

  async #ensureOwned(withinMs: number): Promise<void> {
    await this.confirmed();
    await this.#checked.within(withinMs, () => this.#check({ priority: 'upkeep' }));
    if (this.#verdict?.error !== undefined) throw this.#verdict.error;
  }

  /** The check of a process that has not used the store yet. */
  async #checkAtStart(options: RetryingOptions = {}): Promise<void> {
    await this.#check(options);
    this.throwIfLost();
  }

  async #keepTrying(): Promise<void> {
    const backoff = new Backoff(FIRST_RETRY_MS, MAX_RETRY_MS);
    for (;;) {
      await sleep({ clock: this.#options.clock, signal: this.#closing.signal }, backoff.next());
      if (this.#closing.signal.aborted) throw new StorageError('CLOSED', 'The engine is closed');
      try {
        await this.#checkAtStart();
        this.#failure = undefined;
        this.#options.onError(this.#verdict?.error, this.#verdict?.kind === 'wrong-store');
        return;
      } catch (cause) {
        const error =
          cause instanceof StorageError
            ? cause
            : new StorageError('IO_ERROR', 'The request to the store failed', { retryable: true, cause });
        this.#recordFailure(error);
        if (isFinal(error)) throw error;
      }
    }
  }

  #recordFailure(error: StorageError): void {
    this.#failure = { error, since: this.#failure?.since ?? this.#options.clock.monotonic() };
    this.#options.onError(error);
  }

  #unavailableError(): StorageError {
    const { code = 'STORE_UNAVAILABLE', message = 'The store has not answered yet', hint } = this.#failure?.error ?? {};
    const why = code === 'STORE_UNAVAILABLE' ? message : `${code}: ${message}`;
    return new StorageError('STORE_UNAVAILABLE', why, {
      outcome: 'none',
      ...(hint === undefined ? {} : { hint }),
    });
  }

  async #check(options: RetryingOptions, isForSegment = false): Promise<void> {
    const { clock, place, onError, onWarning } = this.#options;
    const succeeded = this.#checked.begin();
    const verdict = await this.#marker.check(options, isForSegment);
    if (verdict.kind === 'replaced') {
      this.#replacedAt = clock.monotonic();
      onWarning(
        `The ${place.noun} had no current marker of this cluster, so it was written again (${this.#marker.where}). Unless the ${place.noun} is meant to be new, check ${place.settings} on every node, and look for an expiry rule: other objects, such as snapshots, may be gone too`,
      );
    } else if (clock.monotonic() - this.#replacedAt > WARN_FOR_MS) onWarning(undefined);
    if (verdict.error === undefined && !this.#isPrepared) await this.#prepare();
    succeeded();
    const before = this.#verdict?.error;
    this.#verdict = verdict;
    if (before?.message !== verdict.error?.message) onError(verdict.error, verdict.kind === 'wrong-store');
  }

  async #prepare(): Promise<void> {
    const { onUnwritable } = this.#options;
    // a store that refuses writes can still be read, and each write asks for the lease again
    const refusal = await this.#lease?.acquire().catch((error: unknown) => {
      if (!(error instanceof StorageError) || isFinal(error)) throw error;
      return error;
    });
    if (refusal !== undefined && refusal.code !== 'DISK_FULL') {
      onUnwritable(refusal);
      const clear = (): void => onUnwritable(undefined);
      this.#lease?.acquired().then(clear, clear);
    }
    await this.#options.prepare(refusal === undefined);
    this.#isPrepared = true;
  }
}

/** Whether retrying is pointless, whatever the store answers later. */
function isFinal(error: StorageError): boolean {
  if (error.code === 'INSTANCE_CHANGED' || error.code === 'CLOSED') return true;
  // these errors are final only if they come from Meta, not from the store
  return (error.code === 'CORRUPT' || error.code === 'FORMAT_TOO_NEW') && storeErrorKindOf(error) === undefined;
}
