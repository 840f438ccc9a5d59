import type { Pace } from '@robustmq/core/internal/runtime';

const RUN_LENGTH = 256;

/** The first `count` items in sorted order. A merge sort that yields to the event loop. */
export async function firstSorted<T extends object>(
  items: readonly T[],
  count: number,
  compare: (one: T, other: T) => number,
  pace: Pace,
): Promise<T[]> {
  if (items.length <= RUN_LENGTH) {
    await pace.turn();
    return items.toSorted(compare).slice(0, count);
  }
  const middle = items.length >> 1;
  const left = await firstSorted(items.slice(0, middle), count, compare, pace);
  const right = await firstSorted(items.slice(middle), count, compare, pace);
  const merged: T[] = [];
  for (let inLeft = 0, inRight = 0; merged.length < count;) {
    const [one, other] = [left[inLeft], right[inRight]];
    const isLeft = one !== undefined && (other === undefined || compare(one, other) <= 0);
    const next = isLeft ? left[inLeft++] : right[inRight++];
    if (next === undefined) break;
    merged.push(next);
    const turn = pace.step();
    if (turn !== undefined) await turn;
  }
  return merged;
}
