import type { Clock } from '@robustmq/core';
import { Pace } from '@robustmq/core/internal/runtime';

/** How long a request runs before it yields to others. */
export const TIME_SLICE_MS = 2;

/** Like `map`, but yields periodically. A batch may have 65,536 messages, each with thousands of properties. */
export async function mapPaced<Item, Result>(
  clock: Clock,
  items: Iterable<Item>,
  work: (item: Item, at: number) => Result,
): Promise<Result[]> {
  const pace = new Pace(clock, TIME_SLICE_MS);
  const results: Result[] = [];
  for (const item of items) {
    results.push(work(item, results.length));
    const turn = pace.turn();
    if (turn !== undefined) await turn;
  }
  return results;
}
