import { type Clock, isStorageError, type Logger, Pace, type Shard, type StoredRecord, sleep } from '@robustmq/core';
import { TailReader } from '../fanout/tail-reader.ts';
import { type EntrySlice, endOfName, halvesOf, OrderedNames } from './ordered-names.ts';
import { MAX_DECOMPRESSED_BYTES, recordsAt } from './records-at.ts';

/** Of one read. What is in it is taken in at once. */
const READ_BYTES = 32_768;
/** Names that are looked up together, so that what lies side by side in the log is read once. While many look for something they are far fewer. */
const TOGETHER = 1_048_576;
/** Offsets are put in order in parts of a shard: at most so many, none narrower than this. */
const PARTS = 256;
const LEAST_PART = 8192;
const NAMES_SLICE = 4096;
/** Names, and bytes of their values, that are read and sorted together. */
const SORTED_NAMES = 256;
const SORTED_BYTES = 1_048_576;
const NO_KEY = new Uint8Array(0);
const MOVING_LOOK_MS = 50;
/** How long a shard is waited for that another node takes over. */
const MOVE_PATIENCE_MS = 10_000;

export interface KeyIndexOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** With more names than this it stops reading: {@link KeyIndex.isFull}. */
  readonly most?: number;
  /** What a record is about. By default its key is the name, and the source its shard. `undefined`: nothing that is looked up. */
  about?(record: StoredRecord, shard: Shard): About | undefined;
}

export interface About {
  /** Its UTF-8 with a character a byte, see {@link nameIn}. */
  readonly name: string;
  /** Of two records about a name the later one counts: in the order of the log if they are of one source, by timestamp else. */
  readonly source: string;
}

export interface IndexedRecord extends StoredRecord {
  /** The index of its shard. */
  readonly shard: number;
}

interface Source {
  readonly id: string;
  /** Where its records lie. */
  readonly shard: Shard;
  /** Ends its entries: characters of one byte, none of them U+0000. */
  readonly tag: string;
}

/**
 * The newest record of each key of a compacted topic. In memory are keys and offsets only; records are read back from the log. Whoever wants to see what was
 * written just now waits for {@link caughtUp} first.
 */
export class KeyIndex {
  readonly #options: KeyIndexOptions;
  readonly #names = new OrderedNames();
  readonly #tails = new Map<Shard, TailReader>();
  readonly #sources: Source[] = [];
  readonly #sourceOf = new Map<string, Source>();
  readonly #stop = new AbortController();
  #loading: Promise<void> = Promise.resolve();
  /** Calls of {@link match} that are not done. */
  #searches = 0;

  constructor(shards: readonly Shard[], options: KeyIndexOptions) {
    this.#options = options;
    for (const shard of shards) this.add(shard);
  }

  /** One for each name and source. */
  get size(): number {
    return this.#names.size;
  }

  /** It had to stop, and knows only a part. */
  get isFull(): boolean {
    return this.#names.size > (this.#options.most ?? Number.POSITIVE_INFINITY);
  }

  /** Reads this shard, too, from its beginning: one after the other, since what several reads bring at once would hold up the event loop. */
  add(shard: Shard): void {
    this.#loading = this.#loading.then(() => this.#follow(shard));
  }

  /** Resolves when everything that is committed now has been taken in; of a shard that can't be read, at once, unless another node takes it over. */
  async caughtUp(): Promise<void> {
    await this.#loading;
    await Promise.all([...this.#tails.values()].map((tail) => this.#settled(tail)));
  }

  async #settled(tail: TailReader): Promise<void> {
    await tail.caughtUp();
    while (tail.isMoving && !tail.stopped) {
      await sleep(this.#options, MOVING_LOOK_MS);
      await tail.caughtUp();
    }
  }

  /** Whether everything below an offset of a shard has been taken in. */
  hasRead(shard: Shard, offset: number): boolean {
    return (this.#tails.get(shard)?.position ?? -1) >= offset;
  }

  /** Where the newest record of this source lies. */
  offsetOf({ name, source }: About): number | undefined {
    const known = this.#sourceOf.get(source);
    return known && this.#names.get(`${name}\0${known.tag}`);
  }

  /** All sources that have a record about a name. */
  sourcesOf(name: string): string[] {
    return this.#names.entriesOf(name).map((entry) => this.#sourceIn(entry).id);
  }

  /** What a source has records about, in slices. */
  async *namesOf(isWanted: (source: string) => boolean): AsyncGenerator<readonly About[]> {
    const wanted = new Set(this.#sources.filter(({ id }) => isWanted(id)));
    if (wanted.size === 0) return;
    for await (const { entries } of this.#names.all(NAMES_SLICE, new Pace(this.#options.clock))) {
      const found = entries.flatMap((entry) => {
        const source = this.#sourceIn(entry);
        return wanted.has(source) ? [{ name: entry.slice(0, entry.lastIndexOf('\0')), source: source.id }] : [];
      });
      if (found.length > 0) yield found;
    }
  }

  /** @throws what reading throws */
  async get(key: Uint8Array): Promise<IndexedRecord | undefined> {
    const name = nameIn(key);
    return this.#newest(() => this.#sources.map(({ tag }) => `${name}\0${tag}`));
  }

  /** As {@link get}, for a name that the index was given. */
  newestOf(name: string): Promise<IndexedRecord | undefined> {
    return this.#newest(() => this.#names.entriesOf(name));
  }

  /** The newest records whose keys a topic filter matches, in pieces and in no order. @throws what reading throws */
  async *match(filter: string): AsyncGenerator<readonly StoredRecord[]> {
    const pace = new Pace(this.#options.clock);
    this.#searches++;
    try {
      const most = Math.max(NAMES_SLICE, TOGETHER / this.#searches ** 2);
      let slices: EntrySlice[] = [];
      for await (const slice of this.#names.match(nameIn(Buffer.from(filter)), NAMES_SLICE, pace)) {
        slices.push(slice);
        if (slices.length * NAMES_SLICE < most) continue;
        yield* this.#recordsOf(slices, pace);
        slices = [];
      }
      yield* this.#recordsOf(slices, pace);
    } finally {
      this.#searches--;
    }
  }

  /**
   * As {@link match}, for the names above `after`, in the order of their keys. Slower, because it does not follow the log.
   * @throws what reading throws
   */
  async *matchSorted(filter: string, after: string): AsyncGenerator<readonly StoredRecord[]> {
    const pace = new Pace(this.#options.clock);
    // above all entries of that name
    const first = `${nameIn(Buffer.from(after))}\u0001`;
    for await (const { entries, values } of this.#names.match(nameIn(Buffer.from(filter)), SORTED_NAMES, pace)) {
      const from = entries.findIndex((entry) => entry >= first);
      if (from >= 0) yield* this.#sorted({ entries: entries.slice(from), values: values.slice(from) }, pace);
    }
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
    const alone = new Map<Shard, Parts>();
    /** Names with several sources, and those whose records have gone meanwhile. */
    const others = new Set<string>();
    for (const { entries, values } of slices)
      for (const [at, entry] of entries.entries()) {
        const turn = pace.step();
        if (turn !== undefined) await turn;
        const name = entry.slice(0, endOfName(entry) + 1);
        const source = this.#sourceIn(entry);
        if (entry.length !== name.length + source.tag.length) continue; // U+0000 in a key: no topic name
        if (entries[at - 1]?.startsWith(name) || entries[at + 1]?.startsWith(name)) others.add(name);
        else this.#partsOf(alone, source.shard).add(values[at] ?? 0);
      }
    for (const [shard, parts] of alone) {
      const gone = new Set<number>();
      for (const offsets of parts.inOrder()) yield* this.#readIfThere(shard, offsets, gone);
      if (gone.size === 0) continue;
      for (const { entries, values } of slices) {
        await pace.turn();
        for (const [at, entry] of entries.entries())
          if (gone.has(values[at] ?? 0) && this.#sourceIn(entry).shard === shard)
            others.add(entry.slice(0, endOfName(entry) + 1));
      }
    }
    for (const name of others) {
      const newest = await this.newestOf(name.slice(0, -1));
      if (newest !== undefined) yield [newest];
    }
  }

  #partsOf(alone: Map<Shard, Parts>, shard: Shard): Parts {
    let parts = alone.get(shard);
    if (parts === undefined) {
      parts = new Parts(this.#tails.get(shard)?.position ?? 0);
      alone.set(shard, parts);
    }
    return parts;
  }

  close(): void {
    this.#stop.abort();
    for (const tail of this.#tails.values()) tail.stop();
  }

  async #follow(shard: Shard): Promise<void> {
    if (this.#stop.signal.aborted) return;
    const records = (_: TailReader, read: readonly StoredRecord[]): void => this.#take(shard, read);
    const { clock, logger } = this.#options;
    const options = { clock, logger, readBytes: READ_BYTES, maxDecompressedBytes: MAX_DECOMPRESSED_BYTES, records };
    const tail = new TailReader(shard, 0, options);
    this.#tails.set(shard, tail);
    await tail.caughtUp();
  }

  #take(shard: Shard, records: readonly StoredRecord[]): void {
    const { about = byKey } = this.#options;
    for (const record of records) {
      const known = about(record, shard);
      if (known === undefined) continue;
      const entry = `${known.name}\0${this.#sourceBy(known.source, shard).tag}`;
      if (record.value === null) this.#names.delete(entry);
      else this.#names.set(entry, record.offset);
    }
    if (this.isFull) this.close();
  }

  async #newest(entriesNow: () => readonly string[]): Promise<IndexedRecord | undefined> {
    for (;;) {
      let newest: IndexedRecord | undefined;
      let isWhole = true;
      for (const entry of entriesNow()) {
        const offset = this.#names.get(entry);
        if (offset === undefined) continue;
        const { shard } = this.#sourceIn(entry);
        const gone = new Set<number>();
        for await (const [record] of this.#read(shard, [offset], gone))
          if (record !== undefined && record.timestamp >= (newest?.timestamp ?? record.timestamp))
            newest = { ...record, shard: shard.index };
        if (gone.size === 0) continue;
        // compaction has removed it: there is a newer one, or a deletion that has been removed, too
        isWhole = false;
        await this.#tails.get(shard)?.caughtUp();
        if (this.#names.get(entry) === offset) this.#names.delete(entry);
      }
      if (isWhole) return newest;
    }
  }

  /** Without what only a node has that is down: the rest of an answer is worth having. */
  async *#readIfThere(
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
        'an answer lacks what a node has that is down',
      );
    }
  }

  #read(shard: Shard, offsets: ArrayLike<number>, gone: Set<number>): AsyncGenerator<readonly StoredRecord[]> {
    const { clock } = this.#options;
    const patienceMs = this.#tails.get(shard)?.isLost ? 0 : MOVE_PATIENCE_MS;
    const options = { clock, signal: this.#stop.signal, patienceMs, gone: (offset: number) => void gone.add(offset) };
    return recordsAt(shard, offsets, options);
  }

  #sourceBy(id: string, shard: Shard): Source {
    let source = this.#sourceOf.get(id);
    if (source === undefined) {
      source = { id, shard, tag: tagOf(this.#sources.length) };
      this.#sources.push(source);
      this.#sourceOf.set(id, source);
    }
    return source;
  }

  #sourceIn(entry: string): Source {
    const source = this.#sources[numberOf(entry, entry.lastIndexOf('\0') + 1)];
    if (source === undefined) throw new RangeError('an entry of no source');
    return source;
  }
}

/** Any bytes as text, each a character: half the memory of other strings, and in the order of the bytes. */
export function nameIn(key: Uint8Array): string {
  return Buffer.from(key.buffer, key.byteOffset, key.byteLength).toString('latin1');
}

function byKey({ key }: StoredRecord, shard: Shard): About | undefined {
  return key === null ? undefined : { name: nameIn(key), source: String(shard.index) };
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

/** Offsets that come in any order: sorting a million at once would hold up the event loop. */
class Parts {
  readonly #width: number;
  readonly #parts: number[][] = [];

  constructor(end: number) {
    this.#width = Math.max(LEAST_PART, Math.ceil(end / PARTS));
  }

  add(offset: number): void {
    const at = Math.floor(offset / this.#width);
    while (this.#parts.length <= at) this.#parts.push([]);
    this.#parts[at]?.push(offset);
  }

  *inOrder(): Generator<Float64Array> {
    for (const part of this.#parts) if (part.length > 0) yield Float64Array.from(part).sort();
  }
}
