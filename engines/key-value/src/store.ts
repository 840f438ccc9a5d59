/**
 * An ordered key-value store: all that the author of an engine supplies.
 *
 * Keys and values are arbitrary bytes. Keys sort like `Buffer.compare`: by unsigned bytes, and a prefix first. A value
 * may be empty, or as large as 4 MiB or a `maxBatchBytes` that the engine sets, unless `limits` says otherwise.
 * Calls run concurrently, and every read sees all batches that completed before it began, so do not read from a
 * replica. Do not change or reuse a buffer that you were given or have returned.
 *
 * Throw plain errors, and do not retry. The library handles timeouts, unknown outcomes and health. It keeps calling
 * the same store after an error, so a network client must reconnect by itself.
 */
export interface KeyValueStore {
  /** @returns the value, or `undefined` if the key does not exist */
  get(key: Buffer): Promise<Uint8Array | undefined>;

  /**
   * @returns the first `limit` entries with `gte <= key < lt`, in ascending order. The library chooses a small limit
   * where values are large.
   */
  range(range: KeyRange): Promise<readonly Entry[]>;

  /**
   * Applies all changes or none, and resolves once they are as durable as the engine declares. There is at least one
   * change, and no key occurs twice, so their order does not matter. A put replaces an existing value. Deleting a
   * missing key is not an error.
   *
   * @param condition only given to a `shared` store, and not with every batch. Check it and apply the changes in one
   * atomic step, which also excludes batches without a condition.
   * @returns `false` if the condition did not hold and nothing was changed. Any other result means success.
   */
  batch(changes: readonly Change[], condition?: Condition): Promise<unknown>;

  close(): Promise<unknown>;

  // The remaining members are optional.

  /** The library splits values and batches to stay within these. They may change between runs. */
  readonly limits?: StoreLimits;

  /**
   * Deletes all entries with `gte <= key < lt`, not necessarily atomically. The next batch must not become durable
   * before it. Without this method, the library reads a deleted segment once to find its keys.
   */
  clear?(range: Omit<KeyRange, 'limit'>): Promise<unknown>;

  /**
   * Called before `bytes` of data are written. If false, they are refused, while sealing and deleting continue.
   * Without this method, the library keeps space in reserve by itself.
   */
  hasRoom?(bytes: number): Promise<boolean>;

  /**
   * For an embedded store that silently drops the end of a damaged log: a count of commits that is kept outside it.
   * The library records each commit, and refuses to open a store that holds fewer than `commits`.
   */
  readonly witness?: { readonly commits: number; record(commits: number): void };
}

export interface StoreLimits {
  /** At least 8000. */
  readonly maxValueBytes?: number;
  /** At least 8. */
  readonly maxBatchChanges?: number;
  /** The total of a batch's keys and values. At least 16,000. */
  readonly maxBatchBytes?: number;
}

export interface KeyRange {
  readonly gte: Buffer;
  readonly lt: Buffer;
  /** At least 1. */
  readonly limit: number;
}

export type Entry = readonly [key: Uint8Array, value: Uint8Array];

export type Change =
  | { readonly type: 'put'; readonly key: Buffer; readonly value: Buffer }
  | { readonly type: 'del'; readonly key: Buffer };

/**
 * Holds if `key` has exactly this value, or if it does not exist and `value` is `undefined`. The value is short and
 * never empty. The batch always puts a different value under the key, so of several concurrent batches with the same
 * condition exactly one may succeed.
 */
export interface Condition {
  readonly key: Buffer;
  readonly value: Buffer | undefined;
}
