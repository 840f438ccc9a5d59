import type { Pace } from '@robustmq/core';

/** A block that has more is split; one that shares this many with its neighbour is joined to it. */
const MAX_BLOCK = 512;
const JOINED_BLOCK = 256;

interface Block {
  /** In order of their UTF-16 units. */
  readonly entries: string[];
  readonly values: number[];
}

/** Entries with their values, side by side. */
export interface EntrySlice {
  readonly entries: readonly string[];
  readonly values: readonly number[];
}

/**
 * Entries in order, a number each: a million of 30 characters in about 0.08 GB. An entry is a name, or a name, U+0000 and what tells entries of one name
 * apart: no topic name holds U+0000. Strings of one byte a character need half the memory of others.
 */
export class OrderedNames {
  readonly #blocks: Block[] = [{ entries: [], values: [] }];
  /** What each block begins at, or above. Apart from them: a search among a million goes by what is in the processor's caches. */
  readonly #starts: string[] = [''];
  #size = 0;

  get size(): number {
    return this.#size;
  }

  get(entry: string): number | undefined {
    const { entries, values } = this.#block(this.#indexOf(entry));
    const at = firstFrom(entries, entry);
    return entries[at] === entry ? values[at] : undefined;
  }

  /** @returns what this replaced */
  set(entry: string, value: number): number | undefined {
    const index = this.#indexOf(entry);
    const { entries, values } = this.#block(index);
    const at = firstFrom(entries, entry);
    if (entries[at] === entry) {
      const before = values[at];
      values[at] = value;
      return before;
    }
    this.#size++;
    entries.splice(at, 0, entry);
    values.splice(at, 0, value);
    if (entries.length > MAX_BLOCK) this.#split(index, at);
    return undefined;
  }

  delete(entry: string): boolean {
    const index = this.#indexOf(entry);
    const { entries, values } = this.#block(index);
    const at = firstFrom(entries, entry);
    if (entries[at] !== entry) return false;
    this.#size--;
    entries.splice(at, 1);
    values.splice(at, 1);
    this.#join(index);
    return true;
  }

  /** All entries of one name. */
  entriesOf(name: string): string[] {
    const { from, isWithin } = exactly(name);
    const found: string[] = [];
    for (let start: string | undefined = from; start !== undefined; )
      start = this.#scan(start, isWithin, (entry) => void found.push(entry));
    return found;
  }

  /** All entries, as {@link match} gives them. */
  all(most: number, pace: Pace): AsyncGenerator<EntrySlice> {
    return this.#slices([{ from: '', isWithin: () => true }], () => true, most, pace);
  }

  /**
   * Entries whose names a topic filter matches, in order, in slices of `most` and a block; those of one name are in one slice. Gives way to the event loop
   * in between: what changes meanwhile is seen where the search has not been yet.
   */
  match(filter: string, most: number, pace: Pace): AsyncGenerator<EntrySlice> {
    return this.#slices(rangesOf(filter), matcher(filter), most, pace);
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
      for (let start: string | undefined = from; start !== undefined; ) {
        start = this.#scan(start, isWithin, take);
        const whole = entries.length >= most ? lastName(entries) : 0;
        if (whole > 0) {
          yield { entries: entries.slice(0, whole), values: values.slice(0, whole) };
          entries = entries.slice(whole);
          values = values.slice(whole);
        }
        await pace.turn();
      }
    if (entries.length > 0) yield { entries, values };
  }

  /** What lies within a range, from `start` to the end of its block. @returns where the range goes on, if it may */
  #scan(
    start: string,
    isWithin: (entry: string) => boolean,
    visit: (entry: string, value: number) => void,
  ): string | undefined {
    const index = this.#indexOf(start);
    const { entries, values } = this.#block(index);
    for (let at = firstFrom(entries, start); at < entries.length; at++) {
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

  /** The block that has the entry, or would have it. */
  #indexOf(entry: string): number {
    const at = firstFrom(this.#starts, entry);
    return this.#starts[at] === entry ? at : Math.max(0, at - 1);
  }

  /** In the middle; entries that come in order leave full blocks behind. */
  #split(index: number, added: number): void {
    const { entries, values } = this.#block(index);
    const at = added === entries.length - 1 ? added : entries.length >> 1;
    // copies have no room to spare, as the arrays that grew have
    const parts = [
      { entries: entries.slice(0, at), values: values.slice(0, at) },
      { entries: entries.slice(at), values: values.slice(at) },
    ];
    this.#blocks.splice(index, 1, ...parts);
    this.#starts.splice(index + 1, 0, entries[at] ?? '');
  }

  #join(index: number): void {
    const { entries, values } = this.#block(index);
    const next = this.#blocks[index + 1];
    if (next !== undefined && entries.length + next.entries.length <= JOINED_BLOCK) {
      entries.push(...next.entries);
      values.push(...next.values);
      this.#blocks.splice(index + 1, 1);
      this.#starts.splice(index + 1, 1);
    } else if (entries.length === 0 && this.#blocks.length > 1) {
      this.#blocks.splice(index, 1);
      // a neighbour takes over what it had: the one before it, or the first the beginning
      this.#starts.splice(Math.max(1, index), 1);
    }
  }
}

/** The index of the first entry that is not below `entry`. */
function firstFrom(entries: readonly string[], entry: string): number {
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
  const at = lastName(entries.slice(0, (entries.length >> 1) + 1)) || lastName(entries);
  if (at === 0) return undefined;
  return [
    { entries: entries.slice(0, at), values: values.slice(0, at) },
    { entries: entries.slice(at), values: values.slice(at) },
  ];
}

/** Where the entries of the last name begin. */
function lastName(entries: readonly string[]): number {
  const last = entries.at(-1) ?? '';
  const name = last.slice(0, endOfName(last));
  const { isWithin } = exactly(name);
  return entries.findLastIndex((entry) => !isWithin(entry)) + 1;
}

interface Range {
  readonly from: string;
  isWithin(entry: string): boolean;
}

/** What the filter can match, by its literal beginning; in order. */
function rangesOf(filter: string): readonly Range[] {
  const wildcard = filter.search(/[+#]/);
  if (wildcard < 0) return [exactly(filter)];
  const beginning = filter.slice(0, wildcard);
  const below = { from: beginning, isWithin: (entry: string) => entry.startsWith(beginning) };
  // the parent level, too: `sport/#` matches `sport`, which is not next to `sport/`
  return filter[wildcard] === '#' && wildcard > 0 ? [exactly(beginning.slice(0, -1)), below] : [below];
}

function exactly(name: string): Range {
  return { from: name, isWithin: (entry) => endOfName(entry) === name.length && entry.startsWith(name) };
}

/** `filterMatches` for one filter and many names: nothing is allocated for a name. */
function matcher(filter: string): (entry: string) => boolean {
  const levels = filter.split('/');
  const isOpen = levels[0] === '+' || levels[0] === '#';
  return (entry) => {
    if (isOpen && entry.startsWith('$')) return false; // [MQTT-4.7.2-1]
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
