import { isStorageError, StorageError } from '@robustmq/core';
import { storeErrorKindOf } from './advice.ts';
import { DENIED_TIMEOUT_MS } from './backoff.ts';
import { PartBuffers } from './part-buffers.ts';
import {
  type AppendOptions,
  type FileStore,
  isFileStore,
  type ListOptions,
  type ObjectInfo,
  type ObjectStore,
  StoreError,
  type TailOptions,
} from './port.ts';
import { RetriedRequests, type RetryingParts } from './retried-requests.ts';
import type { RetryingOptions } from './retrying-options.ts';
import type { Access } from './store-health.ts';
import { putStream, type StreamTarget } from './stream.ts';

/**
 * The store that the engine calls: an {@link ObjectStore} with retries. It retries until the outcome is known or a
 * timeout passes, counts each request against the budget and attributes it to its topic, and throws typed errors with
 * hints. Keys are full bucket keys. All methods throw only StorageError.
 */
export class RetryingStore {
  readonly where: string;
  readonly #parts: RetryingParts;
  readonly #store: ObjectStore;
  readonly #requests: RetriedRequests;
  readonly #partBuffers = new PartBuffers();

  constructor(parts: RetryingParts) {
    this.#parts = parts;
    this.#store = parts.store;
    this.#requests = new RetriedRequests(parts, (access) => this.#check(access));
    this.where = parts.store.where;
  }

  /**
   * Stores an object under a unique key, so a retry after a lost response writes the same object. The create is
   * conditional if the probe found that to be atomic. An existing object with the same uid then counts as success, and
   * any other throws `SEGMENT_EXISTS`.
   */
  async put(key: string, body: readonly Uint8Array[], uid: string, options: RetryingOptions = {}): Promise<void> {
    const bytes = body.reduce((sum, { length }) => sum + length, 0);
    let mayArrive = false;
    try {
      await this.#requests.request('PUT', key, { ...options, bytesOut: () => bytes }, async (signal) => {
        const ifAbsent = options.overwrites !== true && this.#parts.isConditional();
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

  /** @throws SEGMENT_LOST if the object does not exist, CORRUPT if it is too short, IO_ERROR */
  async getRange(key: string, at: number, bytes: number, options: RetryingOptions = {}): Promise<Uint8Array> {
    return await this.#requests.request('GET', key, { ...options, bytesIn: ({ length }) => length }, (signal) =>
      this.#store.getRange(key, at, bytes, { signal }),
    );
  }

  async getTail(
    key: string,
    bytes: number,
    { expectedSize, ...options }: RetryingOptions & TailOptions = {},
  ): Promise<{ readonly bytes: Uint8Array; readonly size: number }> {
    return await this.#requests.request(
      'GET',
      key,
      { ...options, bytesIn: ({ bytes: tail }) => tail.length },
      (signal) => this.#store.getTail(key, bytes, { signal, expectedSize }),
    );
  }

  async head(key: string, options: RetryingOptions = {}): Promise<ObjectInfo | undefined> {
    return await this.#requests.request('HEAD', key, options, (signal) => this.#store.head(key, { signal }));
  }

  async list(options: RetryingOptions & ListOptions): ReturnType<ObjectStore['list']> {
    const { prefix, after, limit, delimiter } = options;
    return await this.#requests.request('LIST', prefix, options, (signal) =>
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
    await this.#requests.request('DELETE', key, options, (signal) => this.#store.delete(key, { signal }));
  }

  async abortUpload(key: string, upload: string, options: RetryingOptions = {}): Promise<void> {
    await this.#requests.request('DELETE', key, options, (signal) => this.#store.abortUpload(key, upload, { signal }));
  }

  /** For file stores only. Makes a single attempt. @throws NOT_SUPPORTED for other stores */
  async append(
    key: string,
    at: number,
    body: readonly Uint8Array[],
    { takesNoMore = () => {}, ...options }: RetryingOptions & AppendOptions = {},
  ): Promise<void> {
    const files = this.#requireFileStore();
    const sent = body.reduce((sum, { length }) => sum + length, 0);
    await this.#requests.request('PUT', key, { ...options, retryTimeoutMs: 0, bytesOut: () => sent }, (signal) =>
      files.append(key, at, body, { signal, takesNoMore }),
    );
  }

  async deleteFolder(folder: string, options: RetryingOptions = {}): Promise<void> {
    const files = this.#requireFileStore();
    await this.#requests.request('DELETE', folder, options, (signal) => files.deleteFolder(folder, { signal }));
  }

  /** For file stores only: deletes a few of the files left by failed writes. @returns whether there were any */
  async tidyUp(options: RetryingOptions = {}): Promise<boolean> {
    const files = this.#requireFileStore();
    if (files.left === 0) return false;
    await this.#requests.request('DELETE', 'the work folder', options, (signal) => files.tidyUp({ signal }));
    return true;
  }

  /**
   * Stores an object of any size from a stream of chunks, as concurrent parts of `partBytes`, or with a single put if
   * it is smaller than one part. `begun` receives the upload's id and is awaited before the first part. A failure
   * aborts the upload.
   * @returns bytes stored
   */
  async putStream(
    key: string,
    chunks: AsyncIterable<Uint8Array>,
    uid: string,
    options: RetryingOptions &
      Pick<StreamTarget, 'partBytes' | 'expectedBytes'> & { readonly begun?: (upload: string) => Promise<void> },
  ): Promise<number> {
    const { partBytes, expectedBytes, begun = async () => {}, ...rest } = options;
    let hasFailedAttempt = false;
    const attemptFailed = (): void => {
      hasFailedAttempt = true;
      if (this.#store.partsAreObjects === true) options.mayArriveLate?.();
    };
    const retrying = { ...rest, attemptFailed };
    return await putStream(chunks, {
      partBytes,
      expectedBytes,
      partsAtOnce: this.#parts.settings.partsAtOnce,
      buffers: this.#partBuffers,
      canReuseBuffers: () => !hasFailedAttempt,
      whole: (body) => this.put(key, body, uid, retrying),
      begin: async () => {
        const upload = await this.#requests.request('POST', key, retrying, (signal) =>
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
        return this.#requests.request('PUT', key, { ...retrying, bytesOut: () => bytes }, (signal) =>
          this.#store.putPart(key, upload, part, body, { signal }),
        );
      },
      complete: (upload, parts) => this.#complete(key, upload, parts, uid, retrying),
      abort: (upload) => this.abortUpload(key, upload, { ...retrying, retryTimeoutMs: DENIED_TIMEOUT_MS }),
    });
  }

  /** Rejects pending requests with CLOSED and closes the connections. */
  close(): Promise<void> {
    return this.#requests.close();
  }

  #requireFileStore(): FileStore {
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
      await this.#requests.request('POST', key, { ...options, isSlow: true }, (signal) =>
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

  /** Sends one request of a kind that has failed, to see whether it still fails. */
  async #check(access: Access): Promise<void> {
    const options: RetryingOptions = { retryTimeoutMs: 0, priority: 'upkeep' };
    const key = this.#parts.checkKey?.(access);
    if (key === undefined) return;
    // the response to a HEAD has no body, so it cannot tell a wrong key from a missing permission
    if (access === 'read') await this.getRange(key, 0, 1, options);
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

function lastingOf({ lasting }: RetryingOptions): { readonly lasting?: true } {
  return lasting === true ? { lasting } : {};
}
