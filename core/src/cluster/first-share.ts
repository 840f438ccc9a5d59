import type { Topic } from '../topic.ts';
import type { Placement } from './placement.ts';

export interface ShareOptions {
  readonly placement: Placement;
  /** The brokers that have just joined. */
  readonly newcomers: readonly number[];
  /** All brokers that accept shards, including the newcomers. */
  readonly brokers: readonly number[];
  readonly capacity: number;
  /** The shards that a broker can give to a newcomer, the best first. */
  shardsOf(node: number): Iterator<{ readonly topic: Topic; readonly name: string }>;
}

/**
 * Plans the moves that give new disposable brokers their share: always from the broker with the most shards to the
 * newcomer with the fewest, until the two differ by at most one.
 */
export function planFirstShare(options: ShareOptions): { readonly name: string; readonly to: number }[] {
  const { placement, newcomers, brokers, capacity, shardsOf } = options;
  const byLoad = (a: number, b: number): number => placement.of(a) - placement.of(b);
  const sources = new Map(brokers.map((node) => [node, shardsOf(node)]));
  const moves: { name: string; to: number }[] = [];
  while (moves.length < capacity) {
    const [to] = newcomers.toSorted(byLoad);
    const from = [...sources.keys()].sort(byLoad).at(-1);
    if (to === undefined || from === undefined || byLoad(from, to) < 2) break;
    const next = sources.get(from)?.next();
    if (next === undefined || next.done === true) sources.delete(from);
    else {
      placement.put(next.value.topic, to, from);
      moves.push({ name: next.value.name, to });
    }
  }
  return moves;
}
