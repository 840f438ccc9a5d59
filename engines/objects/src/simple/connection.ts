import type { ArchiveContext } from '@robustmq/core';
import { settlesWithin } from '@robustmq/core/internal/runtime';
import type { ObjectSettings } from '../settings.ts';
import { withDeadline } from '../store/deadline.ts';
import { type CallOptions, StoreError, type StoreErrorKind, wasNeverSent } from '../store/port.ts';
import type { ObjectEntry, SimpleObjectStore } from './store.ts';

/** How long a node's start or stop waits for the store. */
const MAX_WAIT_MS = 2000;
/** The request timeout applies to this many entries, so that a long listing does not time out. */
const ENTRIES_PER_TIMEOUT = 100;

/** Opens a store on demand, limits the duration of each call, and converts whatever it throws to a StoreError. */
export class StoreConnection {
  readonly #open: () => Promise<SimpleObjectStore>;
  readonly #ctx: ArchiveContext<ObjectSettings>;
  readonly #closing = new AbortController();
  #opening: Promise<SimpleObjectStore> | undefined;
  #store: SimpleObjectStore | undefined;
  #closed: Promise<void> | undefined;

  constructor(open: () => Promise<SimpleObjectStore>, ctx: ArchiveContext<ObjectSettings>) {
    this.#open = open;
    this.#ctx = ctx;
  }

  /** Returns `undefined` if the store does not open promptly. The first request then reports why. */
  async address(): Promise<string | undefined> {
    await settlesWithin(this.#ctx.clock, MAX_WAIT_MS, Promise.allSettled([this.#connect()]));
    return this.#store?.where;
  }

  call<T>(
    what: string,
    { signal }: CallOptions,
    run: (store: SimpleObjectStore, signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    return this.#attempt(what, signal, async (deadline) => {
      const store = await this.#connect();
      deadline.throwIfAborted();
      this.#closing.signal.throwIfAborted();
      return await run(store, deadline);
    });
  }

  async list(prefix: string, options: CallOptions, visit: (entry: ObjectEntry) => void): Promise<void> {
    const failed = new AbortController();
    let entries: AsyncIterator<ObjectEntry> | undefined;
    const readSome = async (store: SimpleObjectStore): Promise<boolean> => {
      entries ??= store.list(prefix, failed.signal)[Symbol.asyncIterator]();
      for (let count = 0; count < ENTRIES_PER_TIMEOUT; count++) {
        const next = await entries.next();
        if (next.done === true || failed.signal.aborted) return false;
        // a store that treats the prefix as a pattern must not cause other objects to be deleted
        if (next.value.key.startsWith(prefix)) visit(next.value);
      }
      return true;
    };
    try {
      for (let hasMore = true; hasMore;) hasMore = await this.call('list()', options, readSome);
    } catch (error) {
      failed.abort();
      // not awaited, because the iterator may hang
      void Promise.allSettled([entries?.return?.()]);
      throw error;
    }
  }

  /** Idempotent, and never rejects. */
  close(): Promise<void> {
    this.#closing.abort();
    this.#closed ??= this.#release(this.#store);
    return this.#closed;
  }

  #connect(): Promise<SimpleObjectStore> {
    this.#opening ??= this.#attempt('open()', this.#closing.signal, async (deadline) => {
      const store = await this.#open();
      if (deadline.aborted) await this.#release(store);
      else this.#store = store;
      return store;
    }).catch((error: unknown) => {
      this.#opening = undefined;
      throw error;
    });
    return this.#opening;
  }

  async #release(store: SimpleObjectStore | undefined): Promise<void> {
    try {
      await withDeadline(this.#ctx.clock, MAX_WAIT_MS, { what: 'close()' }, async () => await store?.close?.());
    } catch (error) {
      this.#ctx.logger.warn({ err: error }, 'the store could not be closed');
    }
  }

  async #attempt<T>(
    what: string,
    signal: AbortSignal | undefined,
    run: (deadline: AbortSignal) => Promise<T>,
  ): Promise<T> {
    try {
      return await withDeadline(this.#ctx.clock, this.#ctx.config.requestTimeoutMs, { what, signal }, run);
    } catch (cause) {
      if (cause instanceof StoreError) throw cause;
      const code = cause instanceof Error && 'code' in cause ? String(cause.code) : undefined;
      const reason = (cause instanceof Error && cause.message) || code || String(cause);
      // even a refused connection may follow an attempt that the store's client made and that was applied
      throw new StoreError(kindOf(code), `${what} failed: ${reason}`, { mayBeApplied: true, code, cause });
    }
  }
}

/** All of these kinds are retried. In particular, an error never means that an object is missing. */
function kindOf(code: string | undefined): StoreErrorKind {
  if (code === 'ENOSPC' || code === 'EDQUOT') return 'full';
  if (code === 'EACCES') return 'denied';
  return wasNeverSent(code) ? 'unreachable' : 'server';
}
