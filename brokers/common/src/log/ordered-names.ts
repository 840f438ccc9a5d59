import type { Pace } from '@robustmq/core/internal/runtime';

/**
 * A block with more than `MAX_BLOCK_ENTRIES` entries is split. Neighbours with at most `MAX_MERGED_ENTRIES` entries in
 * total are merged.
 */
const MAX_BLOCK_ENTRIES = 512;
const MAX_MERGED_ENTRIES = 256;

interface Block {
  /** Sorted by UTF-16 code units. */
  readonly entries: string[];
  readonly values: number[];
}

/** Entries and their values, as parallel arrays. */
export interface EntrySlice {
  readonly entries: readonly string[];
  readonly values: readonly number[];
}

/**
 * A sorted map from entries to numbers. A million entries of 30 characters take about 0.08 GB. An entry is a name,
 * optionally followed by U+0000 and a suffix that distinguishes entries of the same name; topic names never contain
 * U+0000. Strings of one-byte characters need half the memory of others.
 */
export class OrderedNames {
  readonly #blocks: Block[] = [{ entries: [], values: [] }];
  /**
   * The lower bound of each block. Kept in a separate array, so that a search among a million entries stays in the CPU
   * caches.
   */
  readonly #starts: string[] = [''];
  #size = 0;

  get size(): number {
    return this.#size;
  }

  get(entry: string): number | undefined {
    const { entries, values } = this.#block(this.#indexOf(entry));
    const at = lowerBound(entries, entry);
    return entries[at] === entry ? values[at] : undefined;
  }

  /** @returns the previous value */
  set(entry: string, value: number): number | undefined {
    const index = this.#indexOf(entry);
    const { entries, values } = this.#block(index);
    const at = lowerBound(entries, entry);
    if (entries[at] === entry) {
      const before = values[at];
      values[at] = value;
      return before;
    }
    this.#size++;
    entries.splice(at, 0, entry);
    values.splice(at, 0, value);
    if (entries.length > MAX_BLOCK_ENTRIES) this.#split(index, at);
    return undefined;
  }

  delete(entry: string): boolean {
    const index = this.#indexOf(entry);
    const { entries, values } = this.#block(index);
    const at = lowerBound(entries, entry);
    if (entries[at] !== entry) return false;
    this.#size--;
    entries.splice(at, 1);
    values.splice(at, 1);
    this.#mergeIfSmall(index);
    return true;
  }

  /** All entries of one name. */
  entriesOf(name: string): string[] {
    const { from, isWithin } = exactRange(name);
    const found: string[] = [];
    for (let start: string | undefined = from; start !== undefined;)
      start = this.#scan(start, isWithin, (entry) => void found.push(entry));
    return found;
  }

  /** All entries, in slices like those of {@link match}. */
  all(most: number, pace: Pace): AsyncGenerator<EntrySlice> {
    return this.#slices([{ from: '', isWithin: () => true }], () => true, most, pace);
  }

  /**
   * Entries whose names match a topic filter, in order, in slices of up to `most` entries plus one block. The entries
   * of a name are never split across slices. Yields to the event loop, so concurrent changes are visible in the part
   * not yet searched. Entries below `first` are skipped.
   */
  match(filter: string, most: number, pace: Pace, first = ''): AsyncGenerator<EntrySlice> {
    const ranges = rangesOf(filter).map((range) => (range.from < first ? { ...range, from: first } : range));
    return this.#slices(ranges, matcher(filter), most, pace);
  }

  async *#slices(
    ranges: readonly Range[],
    matches: (entry: string) => boolean,
    most: number,
    pace: Pace,
  ): AsyncGenerator<EntrySlice> {
    let entries: string[] = [];
    let values: number[] = [];
    const take = (entry: string, value: number): void => {
      if (!matches(entry)) return;
      entries.push(entry);
      values.push(value);
    };
    for (const { from, isWithin } of ranges)
      for (let start: string | undefined = from; start !== undefined;) {
        start = this.#scan(start, isWithin, take);
        const completeCount = entries.length >= most ? startOfLastName(entries) : 0;
        if (completeCount > 0) {
          yield { entries: entries.slice(0, completeCount), values: values.slice(0, completeCount) };
          entries = entries.slice(completeCount);
          values = values.slice(completeCount);
        }
        await pace.turn();
      }
    if (entries.length > 0) yield { entries, values };
  }

  /**
   * Visits the entries of a range from `start` to the end of its block.
   * @returns where to continue, if the range may have more
   */
  #scan(
    start: string,
    isWithin: (entry: string) => boolean,
    visit: (entry: string, value: number) => void,
  ): string | undefined {
    const index = this.#indexOf(start);
    const { entries, values } = this.#block(index);
    for (let at = lowerBound(entries, start); at < entries.length; at++) {
      const entry = entries[at] ?? '';
      if (!isWithin(entry)) return undefined;
      visit(entry, values[at] ?? 0);
    }
    return this.#starts[index + 1];
  }

  #block(index: number): Block {
    const block = this.#blocks[index];
    if (block === undefined) throw new RangeError(`there is no block ${index}`);
    return block;
  }

  /** The block that contains, or would contain, the entry. */
  #indexOf(entry: string): number {
    const at = lowerBound(this.#starts, entry);
    return this.#starts[at] === entry ? at : Math.max(0, at - 1);
  }

  /** Splits in the middle, or at the end after an append, so that sorted inserts leave full blocks. */
  #split(index: number, added: number): void {
    const { entries, values } = this.#block(index);
    const at = added === entries.length - 1 ? added : entries.length >> 1;
    // copies have no spare capacity, unlike the arrays that grew
    const parts = [
      { entries: entries.slice(0, at), values: values.slice(0, at) },
      { entries: entries.slice(at), values: values.slice(at) },
    ];
    this.#blocks.splice(index, 1, ...parts);
    this.#starts.splice(index + 1, 0, entries[at] ?? '');
  }

  #mergeIfSmall(index: number): void {
    const { entries, values } = this.#block(index);
    const next = this.#blocks[index + 1];
    if (next !== undefined && entries.length + next.entries.length <= MAX_MERGED_ENTRIES) {
      entries.push(...next.entries);
      values.push(...next.values);
      this.#blocks.splice(index + 1, 1);
      this.#starts.splice(index + 1, 1);
    } else if (entries.length === 0 && this.#blocks.length > 1) {
      this.#blocks.splice(index, 1);
      // the previous block takes over the range, or the next one if this was the first
      this.#starts.splice(Math.max(1, index), 1);
    }
  }
}

/** The index of the first entry that is not below `entry`. */
function lowerBound(entries: readonly string[], entry: string): number {
  let low = 0;
  let high = entries.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if ((entries[middle] ?? '') < entry) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Where the name in an entry ends. */
export function endOfName(entry: string): number {
  const at = entry.indexOf('\0');
  return at < 0 ? entry.length : at;
}

/** Splits a slice near its middle, between two names. `undefined`: it has only one name. */
export function halvesOf({ entries, values }: EntrySlice): readonly EntrySlice[] | undefined {
  const at = startOfLastName(entries.slice(0, (entries.length >> 1) + 1)) || startOfLastName(entries);
  if (at === 0) return undefined;
  return [
    { entries: entries.slice(0, at), values: values.slice(0, at) },
    { entries: entries.slice(at), values: values.slice(at) },
  ];
}

/** Where the entries of the last name begin. */
function startOfLastName(entries: readonly string[]): number {
  const last = entries.at(-1) ?? '';
  const name = last.slice(0, endOfName(last));
  const { isWithin } = exactRange(name);
  return entries.findLastIndex((entry) => !isWithin(entry)) + 1;
}

interface Range {
  readonly from: string;
  isWithin(entry: string): boolean;
}

/** The sorted ranges that the filter can match, based on its literal prefix. */
function rangesOf(filter: string): readonly Range[] {
  const wildcard = filter.search(/[+#]/);
  if (wildcard < 0) return [exactRange(filter)];
  const beginning = filter.slice(0, wildcard);
  const below = { from: beginning, isWithin: (entry: string) => entry.startsWith(beginning) };
  // include the parent level: `sport/#` matches `sport`, which is not adjacent to `sport/`
  return filter[wildcard] === '#' && wildcard > 0 ? [exactRange(beginning.slice(0, -1)), below] : [below];
}

function exactRange(name: string): Range {
  return { from: name, isWithin: (entry) => endOfName(entry) === name.length && entry.startsWith(name) };
}

/** `filterMatches` for one filter and many names, without allocating per name. */
function matcher(filter: string): (entry: string) => boolean {
  const levels = filter.split('/');
  const startsWithWildcard = levels[0] === '+' || levels[0] === '#';
  return (entry) => {
    if (startsWithWildcard && entry.startsWith('$')) return false; // [MQTT-4.7.2-1]
    const end = endOfName(entry);
    let at = 0;
    for (const level of levels) {
      if (level === '#') return true;
      if (at > end) return false;
      let next = entry.indexOf('/', at);
      if (next < 0 || next > end) next = end;
      if (level !== '+' && !(next - at === level.length && entry.startsWith(level, at))) return false;
      at = next + 1;
    }
    return at === end + 1;
  };
}
