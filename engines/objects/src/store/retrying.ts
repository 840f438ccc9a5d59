import type { Clock, EngineHealth, Random } from '@robustmq/core';
import { isStorageError, StorageError } from '@robustmq/core';
import type { Hints } from '../backend.ts';
import type { ObjectSettings } from '../settings.ts';
import { asStorageError, isTransient, storeErrorKindOf } from './advice.ts';
import { DENIED_TIMEOUT_MS, RequestBackoff } from './backoff.ts';
import type { RequestBudget, RequestKind } from './budget.ts';
import type { Meter, requestName } from './meter.ts';
import {
  type FileStore,
  isFileStore,
  type ObjectInfo,
  type ObjectStore,
  StoreError,
  type StoreErrorKind,
} from './port.ts';
import { Priorities } from './priorities.ts';
import type { RetryingOptions, RetryingStore } from './retrying-store.ts';
import { type Access, StoreHealth } from './store-health.ts';
import { putStream } from './stream.ts';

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
  /** Returns a key that is safe to use for a health check request. */
  checkKey(access: Access): string;
  health(report: EngineHealth): void;
}

export function retryingStore(parts: RetryingParts): RetryingStore {
  return new Retrying(parts);
}

/** A truncated response may be the network's fault once or twice. After this many, the object is considered damaged. */
const MAX_TRUNCATED_READS = 3;

type Request = (typeof requestName)[number];

interface RequestOptions<T> extends RetryingOptions {
  /** One attempt may take longer than the whole retry timeout, so the timeout starts at the first failure. */
  readonly isSlow?: boolean;
  /** Called after the request has ended. */
  readonly bytesOut?: () => number;
  readonly bytesIn?: (result: T) => number;
}

class Retrying implements RetryingStore {
  readonly where: string;
  readonly #parts: RetryingParts;
  readonly #store: ObjectStore;
  readonly #priorities: Priorities;
  readonly #closing = new AbortController();
  readonly #running = new Set<Promise<unknown>>();
  readonly #health: StoreHealth;

  constructor(parts: RetryingParts) {
    this.#parts = parts;
    this.#store = parts.store;
    this.#priorities = new Priorities(parts.settings, parts.clock);
    this.#health = new StoreHealth({
      clock: parts.clock,
      report: (health) => parts.health(health),
      check: (access) => this.#check(access),
    });
    this.where = parts.store.where;
  }

  async put(key: string, body: readonly Uint8Array[], uid: string, options: RetryingOptions = {}): Promise<void> {
    const bytes = body.reduce((sum, { length }) => sum + length, 0);
    let mayArrive = false;
    try {
      await this.#request('PUT', key, { ...options, bytesOut: () => bytes }, async (signal) => {
        const ifAbsent = this.#parts.isConditional();
        try {
          await this.#store.put(key, body, { uid, signal, ...lastingOf(options), ...(ifAbsent ? { ifAbsent } : {}) });
        } catch (error) {
          if (error instanceof StoreError && error.mayBeApplied && !mayArrive) {
            mayArrive = true;
            options.mayArriveLate?.();
          }
          throw error;
        }
      });
    } catch (error) {
      // the object may come from an earlier attempt by this call or by an intermediary
      if (storeErrorKindOf(error) === 'exists' && (await this.#isOurs(key, uid, options))) return;
      throw error;
    }
  }

  async getRange(key: string, at: number, bytes: number, options: RetryingOptions = {}): Promise<Uint8Array> {
    return await this.#request('GET', key, { ...options, bytesIn: ({ length }) => length }, (signal) =>
      this.#store.getRange(key, at, bytes, { signal }),
    );
  }

  async getTail(
    key: string,
    bytes: number,
    options: RetryingOptions = {},
  ): Promise<{ readonly bytes: Uint8Array; readonly size: number }> {
    return await this.#request('GET', key, { ...options, bytesIn: ({ bytes: tail }) => tail.length }, (signal) =>
      this.#store.getTail(key, bytes, { signal }),
    );
  }

  async head(key: string, options: RetryingOptions = {}): Promise<ObjectInfo | undefined> {
    return await this.#request('HEAD', key, options, (signal) => this.#store.head(key, { signal }));
  }

  async list(options: Parameters<RetryingStore['list']>[0]): ReturnType<RetryingStore['list']> {
    const { prefix, after, limit, delimiter } = options;
    return await this.#request('LIST', prefix, options, (signal) =>
      this.#store.list({
        prefix,
        limit,
        signal,
        ...(after === undefined ? {} : { after }),
        ...(delimiter === undefined ? {} : { delimiter }),
      }),
    );
  }

  async delete(key: string, options: RetryingOptions = {}): Promise<void> {
    await this.#request('DELETE', key, options, (signal) => this.#store.delete(key, { signal }));
  }

  async abortUpload(key: string, upload: string, options: RetryingOptions = {}): Promise<void> {
    await this.#request('DELETE', key, options, (signal) => this.#store.abortUpload(key, upload, { signal }));
  }

  async append(
    key: string,
    at: number,
    body: readonly Uint8Array[] | AsyncIterable<Uint8Array>,
    { takesNoMore = () => {}, ...options }: Parameters<RetryingStore['append']>[3] = {},
  ): Promise<void> {
    const files = this.#files();
    let sent = 0;
    const counted = async function* (): AsyncGenerator<Uint8Array> {
      for await (const chunk of body) {
        sent += chunk.length;
        yield chunk;
      }
    };
    await this.#request('PUT', key, { ...options, retryTimeoutMs: 0, bytesOut: () => sent }, (signal) =>
      files.append(key, at, counted(), { signal, takesNoMore }),
    );
  }

  async deleteFolder(folder: string, options: RetryingOptions = {}): Promise<void> {
    const files = this.#files();
    await this.#request('DELETE', folder, options, (signal) => files.deleteFolder(folder, { signal }));
  }

  async tidyUp(options: RetryingOptions = {}): Promise<boolean> {
    const files = this.#files();
    if (files.left === 0) return false;
    await this.#request('DELETE', 'the work folder', options, (signal) => files.tidyUp({ signal }));
    return true;
  }

  async putStream(
    key: string,
    chunks: AsyncIterable<Uint8Array>,
    uid: string,
    options: Parameters<RetryingStore['putStream']>[3],
  ): Promise<number> {
    const { partBytes, begun = async () => {}, ...retrying } = options;
    return await putStream(chunks, {
      partBytes,
      partsAtOnce: this.#parts.settings.partsAtOnce,
      returnsParts: isFileStore(this.#store),
      whole: (body) => this.put(key, body, uid, retrying),
      begin: async () => {
        const upload = await this.#request('POST', key, retrying, (signal) =>
          this.#store.beginUpload(key, { uid, signal, ...lastingOf(retrying) }),
        );
        try {
          await begun(upload);
        } catch (error) {
          // the upload's id was not recorded, so nothing else could abort it
          await this.abortUpload(key, upload, { ...retrying, retryTimeoutMs: 0 }).catch(() => {});
          throw error;
        }
        return upload;
      },
      part: (upload, part, body) => {
        const bytes = body.reduce((sum, { length }) => sum + length, 0);
        return this.#request('PUT', key, { ...retrying, bytesOut: () => bytes }, (signal) =>
          this.#store.putPart(key, upload, part, body, { signal }),
        );
      },
      complete: (upload, parts) => this.#complete(key, upload, parts, uid, retrying),
      abort: (upload) => this.abortUpload(key, upload, { ...retrying, retryTimeoutMs: DENIED_TIMEOUT_MS }),
    });
  }

  async close(): Promise<void> {
    this.#closing.abort();
    this.#health.close();
    this.#parts.budget.close();
    await Promise.allSettled([...this.#running]);
    this.#store.close();
  }

  #files(): FileStore {
    if (isFileStore(this.#store)) return this.#store;
    throw new StorageError('NOT_SUPPORTED', 'This is not a file store', { where: this.where });
  }

  /**
   * If the response to a completion was lost, the retry finds no upload. The object itself then shows whether it
   * succeeded.
   */
  async #complete(
    key: string,
    upload: string,
    parts: readonly string[],
    uid: string,
    options: RetryingOptions,
  ): Promise<void> {
    try {
      await this.#request('POST', key, { ...options, isSlow: true }, (signal) =>
        this.#store.completeUpload(key, upload, parts, { signal }),
      );
    } catch (error) {
      if (storeErrorKindOf(error) === 'no-upload' && (await this.#isOurs(key, uid, options))) return;
      throw error;
    }
  }

  /** Whether the existing object was written by this attempt. If the check fails, the outcome is unknown. */
  async #isOurs(key: string, uid: string, options: RetryingOptions): Promise<boolean> {
    try {
      return (await this.head(key, options))?.uid === uid;
    } catch (error) {
      if (!(error instanceof StorageError)) throw error;
      const { code, message, retryable, hint } = error;
      throw new StorageError(code, message, {
        where: `${this.where}, ${key}`,
        retryable,
        outcome: 'unknown',
        cause: error,
        ...(hint === undefined ? {} : { hint }),
      });
    }
  }

  #request<T>(
    request: Request,
    key: string,
    options: RequestOptions<T>,
    run: (signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    const running = this.#retry(request, key, options, run);
    this.#running.add(running);
    const done = (): void => void this.#running.delete(running);
    running.then(done, done);
    return running;
  }

  async #retry<T>(
    request: Request,
    key: string,
    options: RequestOptions<T>,
    run: (signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    const { clock, random, settings } = this.#parts;
    const signal =
      options.signal === undefined ? this.#closing.signal : AbortSignal.any([this.#closing.signal, options.signal]);
    const retryTimeoutMs = options.retryTimeoutMs ?? settings.patienceMs;
    const beginBackoff = (): RequestBackoff => new RequestBackoff(clock, random, retryTimeoutMs);
    let backoff = options.isSlow === true ? undefined : beginBackoff();
    const access = ACCESS[request];
    let damaged = 0;
    let mayBeApplied = false;
    for (;;) {
      let failure: StoreError;
      try {
        const result = await this.#attempt(request, options, signal, run);
        this.#health.recordSuccess(access);
        return result;
      } catch (error) {
        if (!(error instanceof StoreError) && !signal.aborted) throw error;
        if (error instanceof StoreError && error.mayBeApplied && CHANGES.has(access)) mayBeApplied = true;
        if (this.#closing.signal.aborted) throw ended('CLOSED', 'The engine is closed', mayBeApplied, error);
        if (!(error instanceof StoreError)) throw ended('ABORTED', 'The request was aborted', mayBeApplied, error);
        failure = error;
      }
      backoff ??= beginBackoff();
      const { trouble } = failure;
      // these responses show that the store is reachable and grants access
      if (trouble === 'not-found' || trouble === 'exists') this.#health.recordSuccess(access);
      if (trouble === 'truncated') damaged++;
      const isOver =
        !isTransient(trouble) ||
        damaged >= MAX_TRUNCATED_READS ||
        (isAuthError(trouble) && backoff.elapsedMs >= Math.min(retryTimeoutMs, DENIED_TIMEOUT_MS));
      if (!isOver && (await backoff.wait(signal))) continue;
      if (this.#closing.signal.aborted) throw ended('CLOSED', 'The engine is closed', mayBeApplied, failure);
      if (signal.aborted) throw ended('ABORTED', 'The request was aborted', mayBeApplied, failure);
      // with fewer truncated responses than the limit, the network may be at fault
      const isUnsure = trouble === 'truncated' && damaged < MAX_TRUNCATED_READS;
      const error = asStorageError(failure, key === '' ? this.where : `${this.where}, ${key}`, {
        mayBeApplied,
        isUnsure,
        hints: this.#parts.hints,
      });
      this.#health.recordFailure(access, trouble, error);
      throw error;
    }
  }

  async #attempt<T>(
    request: Request,
    options: RequestOptions<T>,
    signal: AbortSignal,
    run: (signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    const { budget } = this.#parts;
    const { priority = 'hot' } = options;
    const kind = kindOf(request);
    // wait for the budget before taking a slot, or requests that still have budget would queue behind this one
    if (kind !== undefined) await budget.take(kind, priority, signal);
    return await this.#priorities.run(priority, signal, () => this.#send(request, options, signal, run));
  }

  async #send<T>(
    request: Request,
    options: RequestOptions<T>,
    signal: AbortSignal,
    run: (signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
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

  /** Sends one request of a kind that has failed, to see whether it still fails. */
  async #check(access: Access): Promise<void> {
    const options: RetryingOptions = { retryTimeoutMs: 0, priority: 'upkeep' };
    const key = this.#parts.checkKey(access);
    if (access === 'read') await this.head(key, options);
    else if (access === 'list') await this.list({ ...options, prefix: key, limit: 1 });
    else {
      // an object left by an earlier check also counts as success
      if (access === 'write')
        await this.put(key, [Buffer.from('x')], this.#parts.random.uuid(), options).catch((error: unknown) => {
          if (!isStorageError(error, 'SEGMENT_EXISTS')) throw error;
        });
      await this.delete(key, options);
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
const CHANGES: ReadonlySet<Access> = new Set<Access>(['write', 'delete']);

function lastingOf({ lasting }: RetryingOptions): { readonly lasting?: true } {
  return lasting === true ? { lasting } : {};
}

function kindOf(request: Request): RequestKind | undefined {
  if (request === 'DELETE') return undefined;
  return request === 'GET' || request === 'HEAD' ? 'get' : 'put';
}

function isAuthError(trouble: StoreErrorKind): boolean {
  return trouble === 'denied' || trouble === 'credentials' || trouble === 'expired' || trouble === 'clock-skew';
}

function ended(code: 'CLOSED' | 'ABORTED', message: string, mayBeApplied: boolean, cause: unknown): StorageError {
  return new StorageError(code, message, { outcome: mayBeApplied ? 'unknown' : 'none', cause });
}
