export type OffsetRange = readonly [from: number, to: number];

/** A set of offsets, as ascending ranges that do not touch each other. */
export class OffsetRanges {
  #all: OffsetRange[];

  constructor(all: readonly OffsetRange[] = []) {
    this.#all = [...all];
  }

  get isEmpty(): boolean {
    return this.#all.length === 0;
  }

  /** The lowest offset from this one on, or Infinity. */
  first(from = 0): number {
    return Math.max(from, this.#all[this.#indexAfter(from)]?.[0] ?? Number.POSITIVE_INFINITY);
  }

  has(offset: number): boolean {
    return this.first(offset) === offset;
  }

  within(from = 0, to: number = Number.POSITIVE_INFINITY): OffsetRange[] {
    const found: OffsetRange[] = [];
    for (let at = this.#indexAfter(from); from < to; at++) {
      const range = this.#all[at];
      if (range === undefined || range[0] >= to) break;
      found.push([Math.max(from, range[0]), Math.min(to, range[1])]);
    }
    return found;
  }

  add(from: number, to: number): void {
    if (from >= to) return;
    const [at, count] = [this.#indexAfter(from - 1), this.within(from - 1, to + 1).length];
    const touched = this.#all.slice(at, at + count);
    this.#all.splice(at, count, [Math.min(from, touched[0]?.[0] ?? from), Math.max(to, touched.at(-1)?.[1] ?? to)]);
  }

  /** @returns the number of offsets that it had in the range */
  delete(from: number, to: number): number {
    const [at, deleted] = [this.#indexAfter(from), this.within(from, to)];
    const touched = this.#all.slice(at, at + deleted.length);
    const ends: OffsetRange[] = [
      [touched[0]?.[0] ?? from, from],
      [to, touched.at(-1)?.[1] ?? to],
    ];
    this.#all.splice(at, deleted.length, ...ends.filter(([start, end]) => start < end));
    return countOffsets(deleted);
  }

  /** Fills the smallest gaps until at most `max` ranges are left. */
  coarsen(max: number): void {
    const all = this.#all;
    if (all.length <= max) return;
    const gaps = all.slice(1).map(([to], at): OffsetRange => [all[at]?.[1] ?? to, to]);
    const left = gaps.sort((a, b) => b[1] - b[0] - (a[1] - a[0])).slice(0, max - 1);
    this.#all = [[this.first(), all.at(-1)?.[1] ?? 0]];
    for (const gap of left) this.delete(...gap);
  }

  /** The index of the first range that ends after the offset. */
  #indexAfter(offset: number): number {
    let [low, high] = [0, this.#all.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#all[middle]?.[1] ?? 0) > offset) high = middle;
      else low = middle + 1;
    }
    return low;
  }
}

export function countOffsets(ranges: readonly OffsetRange[]): number {
  return ranges.reduce((sum, [from, to]) => sum + to - from, 0);
}
