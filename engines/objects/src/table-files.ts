import { type BlobStore, StorageError } from '@robustmq/core';
import type { Billing } from './bill.ts';
import { blobsIn } from './blobs.ts';
import type { ObjectSettings } from './settings.ts';
import { priceOf } from './store/meter.ts';
import type { RetryingParts } from './store/retried-requests.ts';
import { RetryingStore } from './store/retrying.ts';

type Files = Omit<BlobStore, 'close'>;
type SharedParts = Omit<RetryingParts, 'isConditional' | 'checkKey' | 'health'>;

/** A table retries a failed commit itself, and reports the problem meanwhile. */
const MAX_RETRY_MS = 5000;
/** Longer than the 100 s in which a new process's request budget grows enough to admit housekeeping. */
const MAX_WAIT_MS = 120_000;

/** The key of the tables' folder, without a final slash. */
export function tablesFolder({ prefix }: Pick<ObjectSettings, 'prefix'>): string {
  return `${prefix}tables`;
}

/** Tables use the standard storage class, because most of their files are replaced within hours. */
export function tablePrices(
  { prices }: ObjectSettings,
  { key }: Billing,
): Record<'perPut' | 'perGet' | 'perGbMonth', number> {
  const put = priceOf('PUT', prices);
  return { perPut: put + put * key, perGet: priceOf('GET', prices) + put * key, perGbMonth: prices.perGbMonth };
}

/**
 * The files of Iceberg tables. Their requests use the instance's client, metrics and budget, at the lowest priority.
 * They have their own concurrency limit, and their failures do not affect the instance's health.
 */
export class TableFiles {
  readonly #parts: SharedParts;
  #store: RetryingStore | undefined;

  constructor(parts: SharedParts) {
    this.#parts = parts;
  }

  get isUsed(): boolean {
    return this.#store !== undefined;
  }

  chargedTo(segment: string): Files {
    const { store, settings } = this.#parts;
    return {
      where: `${store.where}/${tablesFolder(settings)}/`,
      put: (name, bytes) => this.#run(segment, (files) => files.put(name, bytes)),
      get: (name, maxBytes) => this.#run(segment, (files) => files.get(name, maxBytes)),
      list: (folder) => this.#run(segment, (files) => files.list(folder)),
      delete: (name) => this.#run(segment, (files) => files.delete(name)),
    };
  }

  /** Also closes the shared client and budget. */
  async close(): Promise<void> {
    await this.#store?.close();
  }

  async #run<T>(segment: string, call: (files: Files) => Promise<T>): Promise<T> {
    const { settings, clock, random } = this.#parts;
    this.#store ??= new RetryingStore({ ...this.#parts, isConditional: () => false });
    const timeoutMs = MAX_WAIT_MS + settings.requestTimeoutMs;
    const timeout = new AbortController();
    const timer = clock.timer(timeoutMs, () => timeout.abort());
    try {
      return await call(
        blobsIn(this.#store, `${tablesFolder(settings)}/`, random, {
          for: [{ segment, share: 1 }],
          priority: 'upkeep',
          retryTimeoutMs: Math.min(settings.patienceMs, MAX_RETRY_MS),
          signal: timeout.signal,
        }),
      );
    } catch (cause) {
      if (!timeout.signal.aborted) throw cause;
      throw new StorageError('IO_ERROR', `A request for a table did not finish within ${timeoutMs} ms`, {
        where: this.#store.where,
        retryable: true,
        outcome: 'unknown',
        hint: "Check the store. If the instance's requestBudget is used up, raise it or table.every",
        cause,
      });
    } finally {
      timer.cancel();
    }
  }
}
