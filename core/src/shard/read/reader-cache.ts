import type { SegmentReader } from '../../engine.ts';
import { isStorageError } from '../../runtime/errors.ts';
import { lruCache } from '../../runtime/lru-cache.ts';

const MAX_READERS = 256;

interface Entry {
  readonly opening: Promise<SegmentReader>;
  users: number;
  /** The reader is closed as soon as it has no users. */
  dropped: boolean;
}

/** A node-wide LRU cache of open readers of sealed segments. */
export class ReaderCache {
  readonly #entries = lruCache<string, Entry>(MAX_READERS, (entry) => this.#discard(entry));

  get size(): number {
    return this.#entries.size;
  }

  /** Runs `use` with an open reader. The reader stays open at least until the promise returned by `use` has settled. */
  async use<T>(
    key: string,
    open: () => Promise<SegmentReader>,
    use: (reader: SegmentReader) => Promise<T>,
  ): Promise<T> {
    const entry = this.#take(key, open);
    entry.users++;
    try {
      return await use(await entry.opening);
    } catch (error) {
      // an aborted read does not mean that the reader is broken
      if (!isStorageError(error, 'ABORTED')) this.drop(key, entry);
      throw error;
    } finally {
      entry.users--;
      this.#closeIfUnused(entry);
    }
  }

  /** Forgets a reader: the segment was replaced or deleted, or the reader failed. */
  drop(key: string, entry: Entry | undefined = this.#entries.peek(key)): void {
    if (entry === undefined) return;
    if (this.#entries.peek(key) === entry) this.#entries.delete(key);
    this.#discard(entry);
  }

  async close(): Promise<void> {
    const entries = [...this.#entries.values()];
    this.#entries.clear();
    await Promise.allSettled(entries.map(async (entry) => (await entry.opening).close()));
  }

  #take(key: string, open: () => Promise<SegmentReader>): Entry {
    const known = this.#entries.get(key);
    if (known !== undefined) return known;
    const opening = open();
    opening.catch(() => {}); // the entry's users get the error
    const entry: Entry = { opening, users: 0, dropped: false };
    this.#entries.set(key, entry);
    return entry;
  }

  #discard(entry: Entry): void {
    entry.dropped = true;
    this.#closeIfUnused(entry);
  }

  #closeIfUnused(entry: Entry): void {
    if (!entry.dropped || entry.users > 0) return;
    // the reader is being discarded, so there is no caller to report an error to
    entry.opening.then((reader) => reader.close()).catch(() => {});
  }
}
