/**
 * The interface that the engine calls: an {@link ObjectStore} with retries. It retries until the outcome is known or a
 * timeout passes, counts each request against the budget and attributes it to its topic, and throws typed errors with
 * hints.
 */
import type { AppendOptions, ListedObject, ObjectInfo, TailOptions } from './port.ts';

/** The segments that a request is made for, with shares that add up to 1. Housekeeping requests have none. */
export type Shares = readonly { readonly segment: string; readonly share: number }[];

export interface RetryingOptions {
  readonly for?: Shares;
  readonly signal?: AbortSignal;
  /** How long to keep retrying, in ms. Defaults to the configured timeout. */
  readonly retryTimeoutMs?: number;
  /**
   * `hot` (the default) is for reads and writes of live data. `cold` reads have their own connections and rate limit,
   * so that they delay nothing else. `upkeep` is for compaction and sweeping.
   */
  readonly priority?: Priority;
  /**
   * For a put: called when an attempt got no response, even if a retry succeeds. That attempt may still arrive, and
   * would recreate the object if it has been deleted by then.
   */
  readonly mayArriveLate?: () => void;
  /** For a put: the object is long-lived and rarely read. */
  readonly lasting?: boolean;
}

export type Priority = 'hot' | 'cold' | 'upkeep';

/** Keys are full bucket keys. All methods throw only StorageError. */
export interface RetryingStore {
  readonly where: string;
  /**
   * Stores an object under a unique key, so a retry after a lost response writes the same object. The create is
   * conditional if the probe found that to be atomic. An existing object with the same uid then counts as success, and
   * any other throws `SEGMENT_EXISTS`.
   */
  put(key: string, body: readonly Uint8Array[], uid: string, options?: RetryingOptions): Promise<void>;
  /** @throws SEGMENT_LOST if the object does not exist, CORRUPT if it is too short, IO_ERROR */
  getRange(key: string, at: number, bytes: number, options?: RetryingOptions): Promise<Uint8Array>;
  getTail(
    key: string,
    bytes: number,
    options?: RetryingOptions & TailOptions,
  ): Promise<{ readonly bytes: Uint8Array; readonly size: number }>;
  head(key: string, options?: RetryingOptions): Promise<ObjectInfo | undefined>;
  list(
    options: RetryingOptions & {
      readonly prefix: string;
      readonly after?: string;
      readonly limit: number;
      readonly delimiter?: string;
    },
  ): Promise<{
    readonly objects: readonly ListedObject[];
    readonly prefixes: readonly string[];
    readonly more: boolean;
  }>;
  delete(key: string, options?: RetryingOptions): Promise<void>;
  /**
   * Stores an object of any size from a stream of chunks, as concurrent parts of `partBytes`, or with a single put if
   * it is smaller than one part. `begun` receives the upload's id and is awaited before the first part. A failure
   * aborts the upload.
   * @returns bytes stored
   */
  putStream(
    key: string,
    chunks: AsyncIterable<Uint8Array>,
    uid: string,
    options: RetryingOptions & { readonly partBytes: number; readonly begun?: (upload: string) => Promise<void> },
  ): Promise<number>;
  abortUpload(key: string, upload: string, options?: RetryingOptions): Promise<void>;
  /** For file stores only. Makes a single attempt. @throws NOT_SUPPORTED for other stores */
  append(
    key: string,
    at: number,
    body: readonly Uint8Array[] | AsyncIterable<Uint8Array>,
    options?: RetryingOptions & Pick<AppendOptions, 'takesNoMore'>,
  ): Promise<void>;
  deleteFolder(folder: string, options?: RetryingOptions): Promise<void>;
  /** For file stores only: deletes a few of the files left by failed writes. @returns whether there were any */
  tidyUp(options?: RetryingOptions): Promise<boolean>;
  /** Rejects pending requests with CLOSED and closes the connections. */
  close(): Promise<void>;
}
