import { type Clock, isStorageError, type Logger, type Shard, type StoredRecord } from '@robustmq/core';
import { Pace, sleep } from '@robustmq/core/internal/runtime';
import { OffsetBuckets } from './offset-buckets.ts';
import { type EntrySlice, endOfName, halvesOf, OrderedNames } from './ordered-names.ts';
import { MAX_DECOMPRESSED_BYTES, recordsAt } from './records-at.ts';
import { TailReader } from './tail-reader.ts';

/** Size of one read, which is indexed without yielding. */
const READ_BYTES = 32_768;
/**
 * The maximum number of names looked up together, so that records adjacent in the log are read once. The limit is much
 * lower while many searches run concurrently.
 */
const MAX_LOOKUP_NAMES = 1_048_576;
const NAMES_PER_SLICE = 4096;
/** Limits on the number of names, and the bytes of their values, that are read and sorted together. */
const SORTED_NAMES = 256;
const SORTED_BYTES = 1_048_576;
const NO_KEY = new Uint8Array(0);
const MOVE_POLL_INTERVAL_MS = 50;
/** How long to wait for a shard that another node is taking over. */
const MOVE_TIMEOUT_MS = 10_000;

export interface KeyIndexOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** The index stops reading when it has more names than this: {@link KeyIndex.isFull}. */
  readonly most?: number;
  /**
   * Extracts a record's name and source, by default its key and its shard. Returns `undefined` for a record that is not
   * indexed.
   */
  about?(record: StoredRecord, shard: Shard): RecordIdentity | undefined;
}

export interface RecordIdentity {
  /** The name's UTF-8 bytes, one per character; see {@link keyToName}. */
  readonly name: string;
  /**
   * The later of two records with the same name wins: by log order within a source, and by timestamp across sources.
   */
  readonly source: string;
}

export interface IndexedRecord extends StoredRecord {
  /** The index of its shard. */
  readonly shard: number;
}

interface Source {
  readonly id: string;
  /** The shard that stores the source's records. */
  readonly shard: Shard;
  /** The suffix of the source's entries: one-byte characters other than U+0000. */
  readonly tag: string;
}

/**
 * Indexes the latest record of each key of a compacted topic. Only keys and offsets are in memory; records are read
 * back from the log. To see recent writes, wait for {@link caughtUp} first.
 */
export class KeyIndex {
  readonly #options: KeyIndexOptions;
  readonly #names = new OrderedNames();
  readonly #tails = new Map<Shard, TailReader>();
  readonly #sources: Source[] = [];
  readonly #sourcesById = new Map<string, Source>();
  readonly #stop = new AbortController();
  #loading: Promise<void> = Promise.resolve();
  /** The number of {@link match} calls in progress. */
  #searches = 0;

  constructor(shards: readonly Shard[], options: KeyIndexOptions) {
    this.#options = options;
    for (const shard of shards) this.add(shard);
  }

  /** The number of entries: one for each name and source. */
  get size(): number {
    return this.#names.size;
  }

  /** The index reached its limit and stopped, so it is incomplete. */
  get isFull(): boolean {
    return this.#names.size > (this.#options.most ?? Number.POSITIVE_INFINITY);
  }

  /**
   * Adds a shard and reads it from the beginning. Shards load one at a time, because concurrent loads would block the
   * event loop.
   */
  add(shard: Shard): void {
    this.#loading = this.#loading.then(() => this.#follow(shard));
  }

  /**
   * Resolves when everything committed now has been indexed. Does not wait for an unreadable shard, unless another node
   * is taking it over.
   */
  async caughtUp(): Promise<void> {
    await this.#loading;
    await Promise.all([...this.#tails.values()].map((tail) => this.#settled(tail)));
  }

  async #settled(tail: TailReader): Promise<void> {
    await tail.caughtUp();
    while (tail.isMoving && !tail.stopped) {
      await sleep(this.#options, MOVE_POLL_INTERVAL_MS);
      await tail.caughtUp();
    }
  }

  /** Whether everything below an offset of a shard has been indexed. */
  hasRead(shard: Shard, offset: number): boolean {
    return (this.#tails.get(shard)?.position ?? -1) >= offset;
  }

  /** The offset of the name's latest record from this source. */
  offsetOf({ name, source }: RecordIdentity): number | undefined {
    const known = this.#sourcesById.get(source);
    return known && this.#names.get(`${name}\0${known.tag}`);
  }

  /** All sources that have a record for a name. */
  sourcesOf(name: string): string[] {
    return this.#names.entriesOf(name).map((entry) => this.#sourceOfEntry(entry).id);
  }

  /** Yields, in slices, the names that have a record from a source that `isWanted` accepts. */
  async *namesOf(isWanted: (source: string) => boolean): AsyncGenerator<readonly RecordIdentity[]> {
    const wanted = new Set(this.#sources.filter(({ id }) => isWanted(id)));
    if (wanted.size === 0) return;
    for await (const { entries } of this.#names.all(NAMES_PER_SLICE, new Pace(this.#options.clock))) {
      const found = entries.flatMap((entry) => {
        const source = this.#sourceOfEntry(entry);
        return wanted.has(source) ? [{ name: entry.slice(0, entry.lastIndexOf('\0')), source: source.id }] : [];
      });
      if (found.length > 0) yield found;
    }
  }

  /**
   * Yields, in sorted slices, the names that match a topic filter and are not below `first`, each with its sources. It
   * reads no records.
   */
  async *namesFrom(
    filter: string,
    first: string,
    pace: Pace,
  ): AsyncGenerator<readonly { readonly name: string; readonly sources: readonly string[] }[]> {
    for await (const { entries } of this.#names.match(keyToName(Buffer.from(filter)), 1, pace, first)) {
      const names: { name: string; sources: string[] }[] = [];
      for (const entry of entries) {
        const name = entry.slice(0, endOfName(entry));
        const [last, source] = [names.at(-1), this.#sourceOfEntry(entry).id];
        if (last?.name === name) last.sources.push(source);
        else names.push({ name, sources: [source] });
      }
      yield names;
    }
  }

  /** The latest record with this key. @throws any error from reading the shard */
  async get(key: Uint8Array): Promise<IndexedRecord | undefined> {
    const name = keyToName(key);
    return this.#newest(() => this.#sources.map(({ tag }) => `${name}\0${tag}`));
  }

  /** Like {@link get}, for a name as the index stores it. */
  newestOf(name: string, isWanted: (source: string) => boolean = () => true): Promise<IndexedRecord | undefined> {
    return this.#newest(() => this.#names.entriesOf(name).filter((entry) => isWanted(this.#sourceOfEntry(entry).id)));
  }

  /**
   * The latest records whose keys match a topic filter, in pieces and unordered.
   * @throws any error from reading the shard
   */
  async *match(filter: string): AsyncGenerator<readonly StoredRecord[]> {
    const pace = new Pace(this.#options.clock);
    this.#searches++;
    try {
      const most = Math.max(NAMES_PER_SLICE, MAX_LOOKUP_NAMES / this.#searches ** 2);
      let slices: EntrySlice[] = [];
      for await (const slice of this.#names.match(keyToName(Buffer.from(filter)), NAMES_PER_SLICE, pace)) {
        slices.push(slice);
        if (slices.length * NAMES_PER_SLICE < most) continue;
        yield* this.#recordsOf(slices, pace);
        slices = [];
      }
      yield* this.#recordsOf(slices, pace);
    } finally {
      this.#searches--;
    }
  }

  /**
   * Like {@link match}, for the names after `after`, in key order. Slower, because it does not read in log order.
   * @throws any error from reading the shard
   */
  async *matchSorted(filter: string, after: string): AsyncGenerator<readonly StoredRecord[]> {
    const pace = new Pace(this.#options.clock);
    // sorts after all entries of that name
    const first = `${keyToName(Buffer.from(after))}\u0001`;
    for await (const slice of this.#names.match(keyToName(Buffer.from(filter)), SORTED_NAMES, pace, first))
      yield* this.#sorted(slice, pace);
  }

  /** A slice whose records take too much memory is read in halves. */
  async *#sorted(slice: EntrySlice, pace: Pace): AsyncGenerator<readonly StoredRecord[]> {
    const halves = halvesOf(slice);
    let records: StoredRecord[] | undefined = [];
    let bytes = 0;
    for await (const some of this.#recordsOf([slice], pace)) {
      for (const { value } of some) bytes += value?.length ?? 0;
      if (bytes > SORTED_BYTES && halves !== undefined) {
        records = undefined;
        break;
      }
      records.push(...some);
    }
    if (records !== undefined) yield records.sort((a, b) => Buffer.compare(a.key ?? NO_KEY, b.key ?? NO_KEY));
    else for (const half of halves ?? []) yield* this.#sorted(half, pace);
  }

  async *#recordsOf(slices: readonly EntrySlice[], pace: Pace): AsyncGenerator<readonly StoredRecord[]> {
    const bucketsByShard = new Map<Shard, OffsetBuckets>();
    /** Names with several sources, and names whose records were removed meanwhile. */
    const namesToLookUp = new Set<string>();
    for (const { entries, values } of slices)
      for (const [at, entry] of entries.entries()) {
        const turn = pace.step();
        if (turn !== undefined) await turn;
        const name = entry.slice(0, endOfName(entry) + 1);
        const source = this.#sourceOfEntry(entry);
        // a key that contains U+0000 is not a topic name
        if (entry.length !== name.length + source.tag.length) continue;
        if (entries[at - 1]?.startsWith(name) || entries[at + 1]?.startsWith(name)) namesToLookUp.add(name);
        else this.#bucketsOf(bucketsByShard, source.shard).add(values[at] ?? 0);
      }
    for (const [shard, buckets] of bucketsByShard) {
      const gone = new Set<number>();
      for (const offsets of buckets.inOrder()) yield* this.#readAvailable(shard, offsets, gone);
      if (gone.size === 0) continue;
      for (const { entries, values } of slices) {
        await pace.turn();
        for (const [at, entry] of entries.entries())
          if (gone.has(values[at] ?? 0) && this.#sourceOfEntry(entry).shard === shard)
            namesToLookUp.add(entry.slice(0, endOfName(entry) + 1));
      }
    }
    for (const name of namesToLookUp) {
      const newest = await this.newestOf(name.slice(0, -1));
      if (newest !== undefined) yield [newest];
    }
  }

  #bucketsOf(bucketsByShard: Map<Shard, OffsetBuckets>, shard: Shard): OffsetBuckets {
    let buckets = bucketsByShard.get(shard);
    if (buckets === undefined) {
      buckets = new OffsetBuckets(this.#tails.get(shard)?.position ?? 0);
      bucketsByShard.set(shard, buckets);
    }
    return buckets;
  }

  close(): void {
    this.#stop.abort();
    for (const tail of this.#tails.values()) tail.stop();
  }

  async #follow(shard: Shard): Promise<void> {
    if (this.#stop.signal.aborted) return;
    const records = (_: TailReader, read: readonly StoredRecord[]): void => this.#index(shard, read);
    const { clock, logger } = this.#options;
    const options = { clock, logger, readBytes: READ_BYTES, maxDecompressedBytes: MAX_DECOMPRESSED_BYTES, records };
    const tail = new TailReader(shard, 0, options);
    this.#tails.set(shard, tail);
    await tail.caughtUp();
  }

  #index(shard: Shard, records: readonly StoredRecord[]): void {
    const { about = byKey } = this.#options;
    for (const record of records) {
      const known = about(record, shard);
      if (known === undefined) continue;
      const entry = `${known.name}\0${this.#getOrAddSource(known.source, shard).tag}`;
      if (record.value === null) this.#names.delete(entry);
      else this.#names.set(entry, record.offset);
    }
    if (this.isFull) this.close();
  }

  async #newest(entriesNow: () => readonly string[]): Promise<IndexedRecord | undefined> {
    for (;;) {
      let newest: IndexedRecord | undefined;
      let isComplete = true;
      for (const entry of entriesNow()) {
        const offset = this.#names.get(entry);
        if (offset === undefined) continue;
        const { shard } = this.#sourceOfEntry(entry);
        const gone = new Set<number>();
        for await (const [record] of this.#read(shard, [offset], gone))
          if (record !== undefined && record.timestamp >= (newest?.timestamp ?? record.timestamp))
            newest = { ...record, shard: shard.index };
        if (gone.size === 0) continue;
        // compaction removed the record: there is a newer one, or a tombstone that was also removed
        isComplete = false;
        await this.#tails.get(shard)?.caughtUp();
        if (this.#names.get(entry) === offset) this.#names.delete(entry);
      }
      if (isComplete) return newest;
    }
  }

  /** Skips records that are stored only on a node that is down, because a partial result is still useful. */
  async *#readAvailable(
    shard: Shard,
    offsets: ArrayLike<number>,
    gone: Set<number>,
  ): AsyncGenerator<readonly StoredRecord[]> {
    try {
      yield* this.#read(shard, offsets, gone);
    } catch (err) {
      if (!isStorageError(err, 'NODE_DOWN')) throw err;
      const { topic, index } = shard;
      this.#options.logger.warn(
        { topic: topic.name, shard: index, err },
        'the result is incomplete because a node is down',
      );
    }
  }

  #read(shard: Shard, offsets: ArrayLike<number>, gone: Set<number>): AsyncGenerator<readonly StoredRecord[]> {
    const { clock } = this.#options;
    const timeoutMs = this.#tails.get(shard)?.isLost ? 0 : MOVE_TIMEOUT_MS;
    const options = { clock, signal: this.#stop.signal, timeoutMs, gone: (offset: number) => void gone.add(offset) };
    return recordsAt(shard, offsets, options);
  }

  #getOrAddSource(id: string, shard: Shard): Source {
    let source = this.#sourcesById.get(id);
    if (source === undefined) {
      source = { id, shard, tag: tagOf(this.#sources.length) };
      this.#sources.push(source);
      this.#sourcesById.set(id, source);
    }
    return source;
  }

  #sourceOfEntry(entry: string): Source {
    const source = this.#sources[numberOf(entry, entry.lastIndexOf('\0') + 1)];
    if (source === undefined) throw new RangeError('the entry has an unknown source');
    return source;
  }
}

/**
 * Converts bytes to a string with one character per byte. It needs half the memory of other strings, and sorts in byte
 * order.
 */
export function keyToName(key: Uint8Array): string {
  return Buffer.from(key.buffer, key.byteOffset, key.byteLength).toString('latin1');
}

function byKey({ key }: StoredRecord, shard: Shard): RecordIdentity | undefined {
  return key === null ? undefined : { name: keyToName(key), source: String(shard.index) };
}

const DIGITS = 255;

function tagOf(number: number): string {
  const digit = String.fromCharCode(1 + (number % DIGITS));
  return number < DIGITS ? digit : digit + tagOf(Math.floor(number / DIGITS));
}

function numberOf(entry: string, from: number): number {
  let number = 0;
  for (let at = entry.length - 1; at >= from; at--) number = number * DIGITS + entry.charCodeAt(at) - 1;
  return number;
}
