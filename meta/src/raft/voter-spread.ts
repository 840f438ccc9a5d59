import type { NodeRow } from '@robustmq/core/internal/cluster';

export type Location = Pick<NodeRow, 'zone' | 'machine'>;

/** One shared machine outweighs a zone that is shared with all voters. */
const MACHINE_WEIGHT = 10;

/** How much a member would fail together with the other `voters`. 0 if it has a zone and a machine to itself. */
export function overlap(locations: ReadonlyMap<number, Location>, id: number, voters: readonly number[]): number {
  const sharing = (kind: keyof Location): number => {
    const own = locations.get(id)?.[kind];
    return own === undefined
      ? 0
      : voters.filter((other) => other !== id && locations.get(other)?.[kind] === own).length;
  };
  return MACHINE_WEIGHT * sharing('machine') + sharing('zone');
}
