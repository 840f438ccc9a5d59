import { type Clock, type EngineHealth, type Random, StorageError } from '@robustmq/core';
import type { Hints } from '../backend.ts';
import type { ObjectSettings } from '../settings.ts';
import { asStorageError, isTransient } from './advice.ts';
import { DENIED_TIMEOUT_MS, RequestBackoff } from './backoff.ts';
import type { RequestBudget, RequestKind } from './budget.ts';
import type { Meter, REQUEST_NAMES } from './meter.ts';
import { type ObjectStore, StoreError, type StoreErrorKind } from './port.ts';
import { Priorities } from './priorities.ts';
import type { RetryingOptions } from './retrying-options.ts';
import { type Access, StoreHealth } from './store-health.ts';

export interface RetryingParts {
  readonly store: ObjectStore;
  readonly settings: ObjectSettings;
  readonly hints: Hints;
  readonly budget: RequestBudget;
  readonly meter: Meter;
  readonly clock: Clock;
  readonly random: Random;
  /** Whether the probe found that conditional creates may be used. */
  isConditional(): boolean;
  /** Called before each attempt to write or delete, and may refuse it. */
  beforeChange?(key: string, access: Access): Promise<void> | undefined;
  /** Returns a key that is safe to use for a health check request. */
  checkKey?(access: Access): string;
  /** Whether the store is known to refuse the class of long-lived objects. Their failures then say nothing new. */
  isClassRefused?(): boolean;
  /** Without it, the store's health is not tracked and no checks are sent. */
  health?(report: EngineHealth): void;
  undeletable?(error: StorageError | undefined): void;
}

/** A truncated response may be the network's fault once or twice. After this many, the object is considered damaged. */
const MAX_TRUNCATED_READS = 3;

type Request = (typeof REQUEST_NAMES)[number];

/** Makes one attempt. */
type Send<T> = (signal: AbortSignal) => Promise<T>;

interface RequestOptions<T> extends RetryingOptions {
  /** Set if one attempt may take longer than the whole retry timeout. The timeout then starts at the first failure. */
  readonly isSlow?: boolean;
  /** Returns the bytes sent. Called after the request has ended. */
  readonly bytesOut?: () => number;
  readonly bytesIn?: (result: T) => number;
}

/** Runs single requests to a store: budget, priority, retries, metrics and health. */
export class RetriedRequests {
  readonly #parts: RetryingParts;
  readonly #where: string;
  readonly #priorities: Priorities;
  readonly #closing = new AbortController();
  readonly #running = new Set<Promise<unknown>>();
  readonly #health: StoreHealth | undefined;

  /** @param check sends one request of a kind that has failed, to see whether it still fails */
  constructor(parts: RetryingParts, check: (access: Access) => Promise<void>) {
    this.#parts = parts;
    this.#where = parts.store.where;
    this.#priorities = new Priorities(parts.settings, parts.clock);
    this.#health = parts.health && new StoreHealth({ ...parts, report: parts.health, check });
  }

  request<T>(request: Request, key: string, options: RequestOptions<T>, run: Send<T>): Promise<T> {
    const running = this.#retry(request, key, options, run);
    this.#running.add(running);
    const done = (): void => void this.#running.delete(running);
    running.then(done, done);
    return running;
  }

  async close(): Promise<void> {
    this.#closing.abort();
    this.#health?.close();
    this.#parts.budget.close();
    await Promise.allSettled([...this.#running]);
    await Promise.resolve(this.#parts.store.close());
  }

  async #retry<T>(request: Request, key: string, options: RequestOptions<T>, run: Send<T>): Promise<T> {
    const { clock, random, settings } = this.#parts;
    const signal =
      options.signal === undefined ? this.#closing.signal : AbortSignal.any([this.#closing.signal, options.signal]);
    const retryTimeoutMs = options.retryTimeoutMs ?? settings.patienceMs;
    const beginBackoff = (): RequestBackoff => new RequestBackoff(clock, random, retryTimeoutMs);
    let backoff = options.isSlow === true ? undefined : beginBackoff();
    const access = ACCESS[request];
    let damaged = 0;
    let mayBeApplied = false;
    const record = (failure: StoreError, isUnsure: boolean): StorageError => {
      const where = key === '' ? this.#where : `${this.#where}, ${key}`;
      const error = asStorageError(failure, where, { mayBeApplied, isUnsure, hints: this.#parts.hints });
      const isExpected =
        options.mayBeRefused ||
        (options.createsPlace && failure.trouble === 'no-bucket') ||
        (options.lasting && this.#parts.isClassRefused?.());
      if (!isExpected) this.#health?.recordFailure(access, failure.trouble, error, key);
      return error;
    };
    for (;;) {
      let failure: StoreError;
      try {
        const permitted = MUTATING_ACCESS.has(access) ? this.#parts.beforeChange?.(key, access) : undefined;
        if (permitted !== undefined) await permitted;
        const result = await this.#attempt(request, options, signal, run);
        this.#health?.recordSuccess(access, key);
        return result;
      } catch (error) {
        options.attemptFailed?.();
        if (!(error instanceof StoreError) && !signal.aborted) throw error;
        if (error instanceof StoreError && error.mayBeApplied && MUTATING_ACCESS.has(access)) mayBeApplied = true;
        if (this.#closing.signal.aborted) throw interruptedError('CLOSED', 'The engine is closed', mayBeApplied, error);
        if (!(error instanceof StoreError))
          throw interruptedError('ABORTED', 'The request was aborted', mayBeApplied, error);
        failure = error;
      }
      backoff ??= beginBackoff();
      const { trouble } = failure;
      // these responses show that the store is reachable and grants access
      if (trouble === 'not-found' || trouble === 'exists' || trouble === 'frozen') this.#health?.recordSuccess(access);
      if (trouble === 'truncated') damaged++;
      const isFinal =
        !isTransient(trouble) ||
        // a background upload would hold up the deletions that are queued behind it
        (trouble === 'full' && (options.priority === 'upkeep' || options.lasting === true)) ||
        damaged >= MAX_TRUNCATED_READS ||
        (trouble === 'denied' && options.mayBeRefused === true) ||
        (isAuthError(trouble) && backoff.elapsedMs >= Math.min(retryTimeoutMs, DENIED_TIMEOUT_MS));
      // reported before the retries, because it takes deletions to make one of them succeed
      if (trouble === 'full' && !isFinal) record(failure, false);
      if (!isFinal && (await backoff.wait(signal))) continue;
      if (this.#closing.signal.aborted) throw interruptedError('CLOSED', 'The engine is closed', mayBeApplied, failure);
      if (signal.aborted) throw interruptedError('ABORTED', 'The request was aborted', mayBeApplied, failure);
      // with fewer truncated responses than the limit, the network may be at fault
      const isUnsure = trouble === 'truncated' && damaged < MAX_TRUNCATED_READS;
      throw record(failure, isUnsure);
    }
  }

  async #attempt<T>(request: Request, options: RequestOptions<T>, signal: AbortSignal, run: Send<T>): Promise<T> {
    const { budget } = this.#parts;
    const { priority = 'hot' } = options;
    const kind = kindOf(request);
    // wait for the budget before taking a slot, or requests that still have budget would queue behind this one
    if (kind !== undefined) await budget.take(kind, priority, signal);
    return await this.#priorities.run(priority, signal, () => this.#send(request, options, signal, run));
  }

  async #send<T>(request: Request, options: RequestOptions<T>, signal: AbortSignal, run: Send<T>): Promise<T> {
    const { meter, clock } = this.#parts;
    const began = clock.monotonic();
    const seconds = (): number => (clock.monotonic() - began) / 1000;
    const { for: shares, bytesOut = () => 0, bytesIn } = options;
    try {
      const result = await run(signal);
      meter.count(
        request,
        { result: 'ok', seconds: seconds(), bytesOut: bytesOut(), bytesIn: bytesIn?.(result) ?? 0 },
        shares,
      );
      return result;
    } catch (error) {
      const result = error instanceof StoreError ? error.trouble : 'error';
      meter.count(request, { result, seconds: seconds(), bytesOut: bytesOut(), bytesIn: 0 }, shares);
      throw error;
    }
  }
}

const ACCESS: Readonly<Record<Request, Access>> = {
  GET: 'read',
  HEAD: 'read',
  LIST: 'list',
  PUT: 'write',
  POST: 'write',
  DELETE: 'delete',
};
const MUTATING_ACCESS: ReadonlySet<Access> = new Set<Access>(['write', 'delete']);

function kindOf(request: Request): RequestKind | undefined {
  if (request === 'DELETE') return undefined;
  return request === 'GET' || request === 'HEAD' ? 'get' : 'put';
}

function isAuthError(trouble: StoreErrorKind): boolean {
  return trouble === 'denied' || trouble === 'credentials' || trouble === 'expired' || trouble === 'clock-skew';
}

function interruptedError(
  code: 'CLOSED' | 'ABORTED',
  message: string,
  mayBeApplied: boolean,
  cause: unknown,
): StorageError {
  return new StorageError(code, message, { outcome: mayBeApplied ? 'unknown' : 'none', cause });
}
