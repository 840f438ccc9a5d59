import type { Shard } from '@robustmq/core';

/** The offsets in `[from, to)`. */
export interface OffsetRange {
  readonly shard: Shard;
  readonly from: number;
  readonly to: number;
}

/** A set of offsets in several shards. */
export class OffsetRanges {
  /** Sorted, with a gap between any two. */
  readonly #byShard = new Map<Shard, OffsetRange[]>();

  constructor(ranges: readonly OffsetRange[] = []) {
    for (const range of ranges.filter(({ from, to }) => from < to).sort((a, b) => a.from - b.from)) {
      const merged = this.#byShard.get(range.shard) ?? [];
      this.#byShard.set(range.shard, merged);
      const last = merged.at(-1);
      if (last === undefined || last.to < range.from) merged.push(range);
      else if (last.to < range.to) merged[merged.length - 1] = { ...last, to: range.to };
    }
  }

  list(): OffsetRange[] {
    return [...this.#byShard.values()].flat();
  }

  of(shard: Shard): readonly OffsetRange[] {
    return this.#byShard.get(shard) ?? [];
  }

  with(ranges: readonly OffsetRange[]): OffsetRanges {
    return new OffsetRanges([...this.list(), ...ranges]);
  }

  has(shard: Shard, offset: number): boolean {
    return this.#find(shard, offset) !== undefined;
  }

  /** The first offset from this one on that is not in the set. */
  skip(shard: Shard, offset: number): number {
    return this.#find(shard, offset)?.to ?? offset;
  }

  without(offsets: readonly { readonly shard: Shard; readonly offset: number }[]): OffsetRanges {
    const parts: OffsetRange[] = [];
    const restFrom = new Map<OffsetRange, number>();
    for (const { shard, offset } of offsets.toSorted((a, b) => a.offset - b.offset)) {
      const range = this.#find(shard, offset);
      if (range === undefined) continue;
      parts.push({ shard, from: restFrom.get(range) ?? range.from, to: offset });
      restFrom.set(range, offset + 1);
    }
    return new OffsetRanges([
      ...parts,
      ...this.list().map((range) => ({ ...range, from: restFrom.get(range) ?? range.from })),
    ]);
  }

  #find(shard: Shard, offset: number): OffsetRange | undefined {
    const ranges = this.#byShard.get(shard);
    if (ranges === undefined) return undefined;
    for (let low = 0, high = ranges.length; low < high;) {
      const middle = (low + high) >>> 1;
      const range = ranges[middle];
      if (range === undefined || offset < range.from) high = middle;
      else if (offset >= range.to) low = middle + 1;
      else return range;
    }
    return undefined;
  }
}
