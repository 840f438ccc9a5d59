import type { Clock, Random } from '@robustmq/core';
import type { CallOptions, ListOptions, ObjectInfo, ObjectStore, PutOptions } from '../../src/store/port.ts';
import { StoreError } from '../../src/store/port.ts';
import { type Bucket, errorResponse } from './bucket.ts';
import { drawOutcome, type FaultProfile, NO_FAULTS, type RequestOutcome } from './fault-profile.ts';

export type RequestName = 'PUT' | 'POST' | 'LIST' | 'GET' | 'HEAD' | 'DELETE';

export interface MemoryStoreOptions {
  readonly bucket: Bucket;
  readonly clock: Clock;
  readonly random: Random;
  /** The initial fault profile. It can be changed later through {@link MemoryStore.weather}. */
  readonly weather?: FaultProfile;
  /**
   * How conditional creates behave. `racy`: checks, then puts a moment later regardless of concurrent writes;
   * `ignored`: always puts; `refused`: does not support conditional requests.
   */
  readonly conditionalCreates?: 'atomic' | 'racy' | 'ignored' | 'refused';
  readonly requestTimeoutMs?: number;
  /** Chooses a request's outcome, overriding the random faults. */
  readonly interfere?: (request: RequestName, key: string) => RequestOutcome | undefined;
}

/**
 * One client's connection to a {@link Bucket}. Several clients share a bucket, including those of dead processes. Its
 * behaviour depends only on `random` and the order of calls, so runs on a virtual clock are reproducible.
 */
export class MemoryStore implements ObjectStore {
  readonly where = 'memory';
  weather: FaultProfile;
  /** While set, new requests are refused; in-flight requests continue. */
  down = false;
  /** Attempts by request type, as they would be billed. */
  readonly counts: Record<RequestName, number> = { PUT: 0, POST: 0, LIST: 0, GET: 0, HEAD: 0, DELETE: 0 };
  readonly #options: MemoryStoreOptions;
  readonly #bucket: Bucket;
  readonly #pendingCalls = new Set<() => void>();

  constructor(options: MemoryStoreOptions) {
    this.#options = options;
    this.#bucket = options.bucket;
    this.weather = options.weather ?? NO_FAULTS;
  }

  get requests(): number {
    return Object.values(this.counts).reduce((sum, count) => sum + count, 0);
  }

  /** The number of requests whose callers are waiting. */
  get waiting(): number {
    return this.#pendingCalls.size;
  }

  async put(key: string, body: readonly Uint8Array[], options: PutOptions): Promise<void> {
    const { uid, ifAbsent } = options;
    const bytes = Buffer.concat(body);
    const { conditionalCreates = 'atomic' } = this.#options;
    await this.request('PUT', key, options, async () => {
      if (ifAbsent !== true || conditionalCreates === 'ignored') this.#bucket.put(key, bytes, uid);
      else if (conditionalCreates === 'refused') throw errorResponse('refused', 'NotImplemented', 501);
      else if (conditionalCreates === 'atomic') this.#bucket.create(key, bytes, uid);
      else {
        this.#bucket.checkAbsent(key);
        await this.#simulateLatency();
        this.#bucket.put(key, bytes, uid);
      }
    });
    if (!bytes.equals(Buffer.concat(body))) throw new Error(`${key}: the body was changed before the put had settled`);
  }

  getRange(key: string, at: number, bytes: number, options: CallOptions = {}): Promise<Uint8Array> {
    return this.request('GET', key, options, () => this.#bucket.getRange(key, at, bytes));
  }

  getTail(
    key: string,
    bytes: number,
    options: CallOptions = {},
  ): Promise<{ readonly bytes: Uint8Array; readonly size: number }> {
    return this.request('GET', key, options, () => this.#bucket.getTail(key, bytes));
  }

  head(key: string, options: CallOptions = {}): Promise<ObjectInfo | undefined> {
    return this.request('HEAD', key, options, () => {
      const { bytes, uid } = this.#bucket.get(key);
      return { bytes: bytes.length, uid };
    }).catch((error: unknown) => {
      if (error instanceof StoreError && error.trouble === 'not-found') return undefined;
      throw error;
    });
  }

  list(options: ListOptions): ReturnType<ObjectStore['list']> {
    return this.request('LIST', options.prefix, options, () => this.#bucket.list(options));
  }

  delete(key: string, options: CallOptions = {}): Promise<void> {
    return this.request('DELETE', key, options, () => this.#bucket.delete(key));
  }

  beginUpload(key: string, options: PutOptions): Promise<string> {
    return this.request('POST', key, options, () => this.#bucket.beginUpload(key, options.uid));
  }

  putPart(
    key: string,
    upload: string,
    part: number,
    body: readonly Uint8Array[],
    options: CallOptions = {},
  ): Promise<string> {
    const bytes = Buffer.concat(body);
    return this.request('PUT', key, options, () => this.#bucket.putPart(key, upload, part, bytes));
  }

  completeUpload(key: string, upload: string, parts: readonly string[], options: CallOptions = {}): Promise<void> {
    return this.request('POST', key, options, () => this.#bucket.completeUpload(key, upload, parts));
  }

  abortUpload(key: string, upload: string, options: CallOptions = {}): Promise<void> {
    return this.request('DELETE', key, options, () => this.#bucket.abortUpload(key, upload));
  }

  /** Rejects pending calls. Requests already sent may still arrive. */
  close(): void {
    for (const cut of [...this.#pendingCalls]) cut();
  }

  protected request<T>(
    name: RequestName,
    key: string,
    { signal }: CallOptions,
    apply: () => T | Promise<T>,
  ): Promise<T> {
    const { random, interfere, clock, requestTimeoutMs = 20_000 } = this.#options;
    const what = `${name} ${key}`;
    if (signal?.aborted === true)
      return Promise.reject(new StoreError('aborted', `${what}: given up before it was sent`, { mayBeApplied: false }));
    this.counts[name]++;
    if (this.down)
      return Promise.reject(new StoreError('unreachable', `${what}: connection refused`, { mayBeApplied: false }));
    const fate = interfere?.(name, key) ?? drawOutcome(this.weather, random, name === 'GET');
    return new Promise<T>((resolve, reject) => {
      const settle = (end: () => void): void => {
        if (!this.#pendingCalls.delete(cut)) return;
        signal?.removeEventListener('abort', onAbort);
        timer.cancel();
        end();
      };
      const fail = (trouble: 'unreachable' | 'timeout' | 'aborted', why: string): void =>
        settle(() => reject(new StoreError(trouble, `${what}: ${why}`, { mayBeApplied: true })));
      const cut = (): void => fail('unreachable', 'the connection was cut');
      const onAbort = (): void => fail('aborted', 'given up');
      const timer = clock.timer(requestTimeoutMs, () => fail('timeout', `no answer within ${requestTimeoutMs} ms`));
      this.#pendingCalls.add(cut);
      signal?.addEventListener('abort', onAbort, { once: true });
      this.#execute(fate, apply).then(
        (value) => {
          if (fate.kind === 'served') settle(() => resolve(value));
          else if (fate.kind !== 'late' && !(fate.kind !== 'answered' && fate.silent)) cut();
        },
        (error: unknown) => {
          // the error is dropped if the caller no longer waits
          if (fate.kind === 'served' || fate.kind === 'answered') settle(() => reject(error));
          else if (fate.kind !== 'late' && !fate.silent) cut();
        },
      );
    });
  }

  async #execute<T>(fate: RequestOutcome, apply: () => T | Promise<T>): Promise<T> {
    if (fate.kind === 'late') await this.#pause((this.#options.requestTimeoutMs ?? 20_000) + fate.byMs);
    await this.#simulateLatency();
    if (fate.kind === 'lost') throw new Error('lost');
    if (this.#bucket.trouble !== undefined) throw errorResponse(this.#bucket.trouble, undefined, 400);
    if (fate.kind === 'answered') {
      // the request fails whatever the result of applying it
      if (fate.applied) await (async () => await apply())().catch(() => {});
      await this.#simulateLatency();
      const mayBeApplied = fate.trouble === 'server' || fate.applied;
      throw new StoreError(fate.trouble, `the store answers ${fate.trouble}`, { mayBeApplied });
    }
    const value = await apply();
    await this.#simulateLatency();
    return value;
  }

  /** Simulates the one-way latency of a request or response. */
  async #simulateLatency(): Promise<void> {
    const { random } = this.#options;
    const { delayMs, turns } = this.weather;
    const part = random.next();
    if (delayMs > 0) await this.#pause(part * delayMs);
    for (let turn = Math.floor(random.next() * (turns + 1)); turn > 0; turn--) await Promise.resolve();
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => void this.#options.clock.timer(ms, resolve));
  }
}
