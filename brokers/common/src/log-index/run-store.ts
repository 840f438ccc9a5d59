/**
 * A run is the immutable index of a range of offsets: a sorted list of entries, each of which is
 * `hash * MAX_SPAN + offset - run.from`. It is stored in pages, one to a batch, in a compacted internal topic:
 *
 *     key     broker, topic id/shard, slot, page number
 *     value   the run's id (36 bytes), then little-endian doubles
 *
 * The last page is the root. It holds the first entry of each other page, their offsets, and a Bloom filter of the
 * hashes. Slots are reused, so a later run replaces the pages that a crash has left behind.
 */

import { endianness } from 'node:os';
import { type Clock, countWhile, encodeBatch, isStorageError, type Shard, type StorageAdapter } from '@robustmq/core';
import { NAME_INDEX_TOPIC } from '@robustmq/core/internal/broker';
import type { Pace } from '@robustmq/core/internal/runtime';
import { LRUCache } from 'lru-cache';
import { recordsAt } from '../log/records-at.ts';
import { keyOf } from '../state/record-format.ts';
import { shardOf } from '../topics/partitioner.ts';
import { addToFilter, mayContain, newFilter } from './bloom-filter.ts';

/** With a 32-bit hash, an entry has the 53 bits that a double holds exactly. */
export const MAX_SPAN: number = 2 ** 21;
const PAGE_ENTRIES = 1024;
const PAGES_PER_APPEND = 64;
const ID_BYTES = 36;
/** The approximate cost of a cached page's key and objects. */
const PAGE_OVERHEAD_BYTES = 256;
/** How long to wait for a shard of the internal topic that is failing over. */
const READ_TIMEOUT_MS = 2000;

export interface StoredRun {
  readonly id: string;
  readonly slot: number;
  readonly entries: number;
  /** The offset of the root page. */
  readonly root: number;
}

export interface RunStoreOptions {
  readonly storage: StorageAdapter;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly cacheBytes: number;
  /** Without a broker's name, pages exist only in the cache. */
  readonly broker: string | undefined;
}

/** Stores and searches runs. `source` is the key of the indexed shard. A result is `undefined` if a page is gone. */
export class RunStore {
  readonly #options: RunStoreOptions;
  readonly #cache: LRUCache<string, Float64Array>;
  #isOpen = false;

  constructor(options: RunStoreOptions) {
    this.#options = options;
    this.#cache = new LRUCache({
      maxSize: Math.ceil(options.cacheBytes),
      sizeCalculation: (page) => page.byteLength + PAGE_OVERHEAD_BYTES,
    });
  }

  get cachedBytes(): number {
    return this.#cache.calculatedSize;
  }

  async write(source: string, id: string, slot: number, entries: Float64Array, pace: Pace): Promise<StoredRun> {
    const pages: Float64Array[] = [];
    for (let at = 0; at < entries.length; at += PAGE_ENTRIES) pages.push(entries.subarray(at, at + PAGE_ENTRIES));
    const filter = await pace.run(filterOf(pages));
    const root = new Float64Array(2 * pages.length + filter.length);
    root.set(pages.map((page) => page[0] ?? 0));
    root.set(filter, 2 * pages.length);
    for (let at = 0; at < pages.length; at += PAGES_PER_APPEND) {
      const some = pages.slice(at, at + PAGES_PER_APPEND);
      const base = await this.#append(source, { id, slot }, at, some);
      for (const index of some.keys()) root[pages.length + at + index] = base + index;
    }
    const offset = await this.#append(source, { id, slot }, pages.length, [root]);
    return { id, slot, entries: entries.length, root: offset };
  }

  /** The first `max` offsets of a hash, starting at `from`. All are relative to the start of the run. */
  async find(source: string, run: StoredRun, hash: number, from: number, max: number): Promise<number[] | undefined> {
    const root = await this.#page(source, run, run.root);
    if (root === undefined) return undefined;
    const pages = pageCount(run);
    if (!mayContain(root.subarray(2 * pages), hash)) return [];
    const base = hash * MAX_SPAN;
    const [low, high] = [base + from, base + MAX_SPAN];
    const found: number[] = [];
    const first = Math.max(0, countBelow(root, low, pages) - 1);
    for (let at = first; at < pages && (root[at] ?? high) < high && found.length < max; at++) {
      const page = await this.#page(source, run, root[pages + at] ?? 0);
      if (page === undefined) return undefined;
      found.push(...page.subarray(countBelow(page, low), countBelow(page, high)));
    }
    return found.slice(0, max).map((entry) => entry - base);
  }

  /** All entries, each increased by `shift`. */
  async read(source: string, run: StoredRun, shift: number): Promise<Float64Array | undefined> {
    const root = await this.#page(source, run, run.root);
    if (root === undefined) return undefined;
    const entries = new Float64Array(run.entries);
    let count = 0;
    for await (const page of this.#load(source, run, root.subarray(pageCount(run), 2 * pageCount(run))))
      for (let at = 0; at < page.length; at++) entries[count++] = (page[at] ?? 0) + shift;
    return count === run.entries ? entries : undefined;
  }

  async delete(source: string, run: StoredRun): Promise<void> {
    const length = pageCount(run) + 1;
    const tombstones = Array.from({ length }, (_, page) => this.#record(source, run.slot, page, null));
    await (await this.#log(source))?.append([encodeBatch(tombstones)]);
  }

  /** @returns the offset of the first page */
  async #append(
    source: string,
    { id, slot }: Pick<StoredRun, 'id' | 'slot'>,
    first: number,
    pages: readonly Float64Array[],
  ): Promise<number> {
    const log = await this.#log(source);
    if (log === undefined) {
      for (const [at, page] of pages.entries()) this.#cache.set(keyOf(id, first + at), page.slice());
      return first;
    }
    const batches = pages.map(({ buffer, byteOffset, byteLength }, at) => {
      const value = Buffer.concat([Buffer.from(id), new Uint8Array(buffer, byteOffset, byteLength)]);
      if (endianness() === 'BE') value.subarray(ID_BYTES).swap64();
      return encodeBatch([this.#record(source, slot, first + at, value)]);
    });
    return (await log.append(batches)).base;
  }

  #record(source: string, slot: number, page: number, value: Uint8Array | null) {
    const { clock, broker = '' } = this.#options;
    return { timestamp: clock.wall(), key: Buffer.from(keyOf(broker, source, slot, page)), value };
  }

  async #page(source: string, run: StoredRun, offset: number): Promise<Float64Array | undefined> {
    const key = keyOf(run.id, offset);
    let page = this.#cache.get(key);
    if (page === undefined) for await (const loaded of this.#load(source, run, [offset])) page = loaded;
    if (page !== undefined) this.#cache.set(key, page);
    return page;
  }

  /** Leaves out the pages that are gone. */
  async *#load(source: string, { id }: StoredRun, offsets: ArrayLike<number>): AsyncGenerator<Float64Array> {
    const log = await this.#log(source);
    if (log === undefined) return yield* Array.from(offsets).flatMap((at) => this.#cache.get(keyOf(id, at)) ?? []);
    const { clock } = this.#options;
    try {
      for await (const records of recordsAt(log, offsets, { clock, timeoutMs: READ_TIMEOUT_MS, gone: () => {} }))
        for (const { value } of records) {
          if (value === null || !Buffer.from(id).equals(value.subarray(0, ID_BYTES))) continue;
          const { buffer } = new Uint8Array(value.subarray(ID_BYTES));
          if (endianness() === 'BE') Buffer.from(buffer).swap64();
          yield new Float64Array(buffer);
        }
    } catch (error) {
      if (!isStorageError(error, 'OFFSET_BEYOND_END', 'CORRUPT')) throw error;
    }
  }

  async #log(source: string): Promise<Shard | undefined> {
    const { storage, broker, signal } = this.#options;
    signal.throwIfAborted();
    if (broker === undefined) return undefined;
    // the first call also moves the topic of a formerly standalone node to a shared engine
    const known = this.#isOpen ? storage.topic(NAME_INDEX_TOPIC) : undefined;
    const topic = known ?? (await storage.internalTopic(NAME_INDEX_TOPIC));
    this.#isOpen = true;
    return storage.shard(topic, shardOf(Buffer.from(source), topic.shards));
  }
}

/** How many of the first `length` numbers of a sorted list are below `value`. */
export function countBelow(list: ArrayLike<number>, value: number, length: number = list.length): number {
  return countWhile(length, (at) => (list[at] ?? 0) < value);
}

function* filterOf(pages: readonly Float64Array[]): Generator<undefined, Float64Array> {
  let count = 0;
  for (const page of pages) yield forEachHash(page, () => count++);
  const filter = newFilter(count);
  for (const page of pages) yield forEachHash(page, (hash) => addToFilter(filter, hash));
  return filter;
}

function forEachHash(page: Float64Array, use: (hash: number) => void): undefined {
  let previous = Number.NaN;
  for (let at = 0; at < page.length; at++) {
    const hash = Math.floor((page[at] ?? 0) / MAX_SPAN);
    if (hash !== previous) use(hash);
    previous = hash;
  }
}

/** Without the root. */
function pageCount({ entries }: StoredRun): number {
  return Math.ceil(entries / PAGE_ENTRIES);
}
