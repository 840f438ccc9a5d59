import type { Pace } from '@robustmq/core/internal/runtime';

/**
 * Visits the items in order, in time slices. `visit` gets `state` so that it need not be a closure, and may return how
 * many steps it took.
 * @returns undefined if it never had to yield to the event loop
 */
export function forEachPaced<Item extends object, State>(
  pace: Pace,
  items: readonly Item[],
  visit: (item: Item, state: State) => number | undefined,
  state: State,
  from = 0,
): Promise<void> | undefined {
  for (let at = from, item = items[at]; item !== undefined; item = items[++at]) {
    const turn = pace.step(visit(item, state));
    if (turn !== undefined && at + 1 < items.length) return resume(turn, pace, items, visit, state, at + 1);
  }
  return undefined;
}

function resume<Item extends object, State>(
  turn: Promise<void>,
  ...rest: Parameters<typeof forEachPaced<Item, State>>
): Promise<void> {
  return turn.then(() => forEachPaced(...rest));
}
