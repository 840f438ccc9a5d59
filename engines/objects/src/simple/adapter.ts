import type { Clock } from '@robustmq/core';
import { isManifestKey, isMarkerKey, isSegmentKey } from '../keys.ts';
import {
  type CallOptions,
  type ListedObject,
  type ListOptions,
  type ObjectInfo,
  type ObjectStore,
  type PutOptions,
  StoreError,
  type TailOptions,
} from '../store/port.ts';
import { toSingleBuffer } from '../store/single-buffer.ts';
import type { StoreConnection } from './connection.ts';
import type { SimpleObjectStore } from './store.ts';

const MAX_CACHED_PART_SIZES = 1024;

/**
 * Implements the operations that the engine needs with those of a `SimpleObjectStore`.
 *
 * The parts of a large segment remain separate objects, `<key>.1`, `<key>.2` and so on. All but the last have the same
 * size. An unfinished upload is therefore visible, but nothing reads a segment before Meta references it.
 *
 * No uid is stored. No request is conditional, so after a lost response the same bytes are put under the same key.
 *
 * An unmounted disk leaves an empty directory, which accepts every write. So on a disk, a change or a missing object
 * counts only if the marker is still there.
 */
export class SimpleStoreAdapter implements ObjectStore {
  readonly where: string;
  readonly partsAreObjects: boolean = true;
  readonly #connection: StoreConnection;
  readonly #clock: Clock;
  /** By segment key. The `partBytes` setting may have changed since the upload. */
  readonly #partSizes = new Map<string, number>();
  readonly #isOnDisk: boolean;
  /** The key of the marker, once it has been seen on a disk. */
  #marker: string | undefined;

  constructor(connection: StoreConnection, where: string, clock: Clock, isOnDisk = false) {
    this.#connection = connection;
    this.where = where;
    this.#clock = clock;
    this.#isOnDisk = isOnDisk;
  }

  /** For a connection that never reads the marker itself. */
  expectMarker(key: string): void {
    this.#noteObject(key);
  }

  async put(key: string, body: readonly Uint8Array[], options: CallOptions): Promise<void> {
    // always a copy, because the store may keep it and the caller reuses its buffers
    await this.#change('put()', options, (store, signal) => store.put(key, Buffer.concat(body), signal));
    this.#noteObject(key);
  }

  async getRange(key: string, at: number, bytes: number, options: CallOptions = {}): Promise<Uint8Array> {
    if (bytes === 0) return new Uint8Array(0);
    const whole = this.#partSizes.has(key) ? undefined : await this.#get(key, at, bytes, options);
    if (whole !== undefined) return whole;
    const partBytes = this.#partSizes.get(key) ?? (await this.#loadPartSize(key, options));
    const chunks: Uint8Array[] = [];
    for (let from = at; from < at + bytes;) {
      const part = partKey(key, Math.floor(from / partBytes) + 1);
      const offset = from % partBytes;
      const chunk = await this.#get(part, offset, Math.min(partBytes - offset, at + bytes - from), options);
      if (chunk === undefined) throw notFound(part);
      chunks.push(chunk);
      from += chunk.length;
    }
    return toSingleBuffer(chunks);
  }

  /** Trusts `expectedSize`, which saves a listing. Only images are read with it, and their footers have checksums. */
  async getTail(key: string, bytes: number, options: TailOptions = {}): ReturnType<ObjectStore['getTail']> {
    const sizeNow = async (): Promise<number | undefined> =>
      options.expectedSize ?? (await this.head(key, options))?.bytes;
    const size = await sizeNow();
    if (size === undefined) throw notFound(key);
    const length = Math.min(bytes, size);
    const [read] = await Promise.allSettled([this.getRange(key, size - length, length, options)]);
    if (read.status === 'rejected' && read.reason?.trouble !== 'truncated') throw read.reason;
    if ((await sizeNow()) !== size)
      throw new StoreError('conflict', 'The object was replaced while it was being read', { mayBeApplied: false });
    if (read.status === 'rejected') throw read.reason;
    return { bytes: Buffer.from(read.value), size };
  }

  async head(key: string, options: CallOptions = {}): Promise<ObjectInfo | undefined> {
    let found: ObjectInfo | undefined;
    await this.#connection.list(key, options, (entry) => {
      if (entry.key === key) found = { bytes: entry.size, uid: undefined };
    });
    if (found === undefined) await this.#requireMounted(options);
    else this.#noteObject(key);
    return found;
  }

  /** Ignores `limit`. The store lists in any order, so every page would need another full listing. */
  async list(options: ListOptions): ReturnType<ObjectStore['list']> {
    const { prefix, after = '', delimiter } = options;
    const objects = new Map<string, ListedObject>();
    const prefixes = new Set<string>();
    const seen = new Set<string>();
    await this.#connection.list(prefix, options, (entry) => {
      const key = wholeKey(entry.key);
      if (key <= after || seen.has(entry.key)) return;
      if (delimiter !== undefined && key.includes(delimiter, prefix.length)) {
        prefixes.add(key.slice(0, key.indexOf(delimiter, prefix.length) + delimiter.length));
        return;
      }
      seen.add(entry.key);
      // without times, any data may be newer than any manifest
      const modifiedAt = entry.modifiedAt ?? (isManifestKey(key) ? 0 : this.#clock.wall());
      const { bytes = 0, putAt = 0 } = objects.get(key) ?? {};
      objects.set(key, { key, bytes: bytes + entry.size, putAt: Math.max(putAt, modifiedAt) });
    });
    await this.#requireMounted(options);
    return {
      objects: [...objects.values()].sort((a, b) => (a.key < b.key ? -1 : 1)),
      prefixes: [...prefixes].sort(),
      more: false,
    };
  }

  async delete(key: string, options: CallOptions = {}): Promise<void> {
    if (key === this.#marker) this.#marker = undefined;
    const keys = new Set([key]);
    if (isSegmentKey(key)) await this.#connection.list(`${key}.`, options, (part) => keys.add(part.key));
    for (const each of keys) await this.#change('delete()', options, (store, signal) => store.delete(each, signal));
    this.#partSizes.delete(key);
  }

  beginUpload(_key: string, { uid }: PutOptions): Promise<string> {
    return Promise.resolve(uid);
  }

  async putPart(
    key: string,
    _upload: string,
    part: number,
    body: readonly Uint8Array[],
    options: CallOptions = {},
  ): Promise<string> {
    await this.put(partKey(key, part), body, options);
    return partKey(key, part);
  }

  /** Fails if another node has aborted the upload in the meantime. */
  async completeUpload(
    key: string,
    _upload: string,
    parts: readonly string[],
    options: CallOptions = {},
  ): Promise<void> {
    const missing = new Set(parts);
    await this.#connection.list(`${key}.`, options, (part) => missing.delete(part.key));
    if (missing.size > 0)
      throw new StoreError('no-upload', `list() lacks ${missing.size} of the parts that were put`, {
        mayBeApplied: false,
      });
  }

  abortUpload(key: string, _upload: string, options?: CallOptions): Promise<void> {
    return this.delete(key, options);
  }

  close(): Promise<void> {
    return this.#connection.close();
  }

  /** The first check keeps files out of the bare mount point. The second notices an unmount during the call. */
  async #change(
    what: string,
    options: CallOptions,
    run: (store: SimpleObjectStore, signal: AbortSignal) => Promise<void>,
  ): Promise<void> {
    await this.#requireMounted(options);
    await this.#connection.call(what, options, run);
    await this.#requireMounted(options, true);
  }

  async #requireMounted(options: CallOptions, mayBeApplied = false): Promise<void> {
    const marker = this.#marker;
    if (marker === undefined) return;
    const found = await this.#connection
      .call('get()', options, (store, signal) => store.get(marker, { offset: 0, length: 1 }, signal))
      .catch((error: StoreError) => {
        // the change before this read must not appear to have been refused
        if (!mayBeApplied || error.mayBeApplied) throw error;
        throw new StoreError(error.trouble, error.message, { mayBeApplied, cause: error });
      });
    if (found === undefined)
      throw new StoreError('gone', `The store's disk is probably not mounted: ${marker} has disappeared`, {
        mayBeApplied,
      });
  }

  #noteObject(key: string): void {
    if (this.#isOnDisk && isMarkerKey(key)) this.#marker ??= key;
  }

  async #get(key: string, offset: number, length: number, options: CallOptions): Promise<Uint8Array | undefined> {
    const found = await this.#connection.call('get()', options, (store, signal) =>
      store.get(key, { offset, length }, signal),
    );
    if (found === undefined) await this.#requireMounted(options);
    if (found === undefined || found?.length === length) return found;
    const isShort = found?.length < length;
    throw new StoreError(isShort ? 'truncated' : 'wrong-range', `get() did not return the ${length} bytes requested`, {
      mayBeApplied: false,
    });
  }

  async #loadPartSize(key: string, options: CallOptions): Promise<number> {
    const first = isSegmentKey(key) ? await this.head(partKey(key, 1), options) : undefined;
    if (first === undefined || first.bytes === 0) throw notFound(key);
    if (this.#partSizes.size >= MAX_CACHED_PART_SIZES) this.#partSizes.clear();
    this.#partSizes.set(key, first.bytes);
    return first.bytes;
  }
}

function partKey(key: string, part: number): string {
  return `${key}.${part}`;
}

/** Returns the segment's key for one of its parts, and any other key unchanged. */
function wholeKey(key: string): string {
  const stem = key.replace(/\.\d+$/, '');
  return isSegmentKey(stem) ? stem : key;
}

function notFound(key: string): StoreError {
  return new StoreError('not-found', `The object ${key} does not exist`, { mayBeApplied: false });
}
