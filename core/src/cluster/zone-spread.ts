import type { Topic } from '../topic.ts';
import type { Placement } from './placement.ts';

/**
 * Plans the moves that give each zone its share of each topic, for example after a zone has returned. The broker with
 * the most shards gives first.
 * @param sources the movable shards of each broker; it is consumed
 */
export function planZoneSpread(
  placement: Placement,
  sources: Map<number, Iterator<{ readonly topic: Topic; readonly name: string }>>,
  targets: readonly number[],
  capacity: number,
): { readonly name: string; readonly to: number }[] {
  const moves: { name: string; to: number }[] = [];
  while (moves.length < capacity) {
    const [busiest] = [...sources].sort(([a], [b]) => placement.of(b) - placement.of(a));
    if (busiest === undefined) break;
    const [from, shards] = busiest;
    const withoutMove = new Set<Topic>();
    let next = shards.next();
    for (; next.done !== true; next = shards.next()) {
      const { topic, name } = next.value;
      const better = withoutMove.has(topic) ? [] : placement.improvingSpread(targets, topic, from);
      const to = better.length === 0 ? undefined : placement.chooseNode(better, topic, from);
      if (to !== undefined) {
        placement.put(topic, to, from);
        moves.push({ name, to });
        break;
      }
      withoutMove.add(topic);
    }
    if (next.done === true) sources.delete(from);
  }
  return moves;
}
