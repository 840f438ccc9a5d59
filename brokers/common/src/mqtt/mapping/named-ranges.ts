/** Divides a shard's offsets into ranges whose records are named by the same periods. */
import {
  includesTopic,
  isAfterStart,
  isBeforeEnd,
  isBeforeStart,
  offsetIn,
  type Period,
  type Place,
} from './period.ts';
import type { Naming } from './rule-set.ts';

export interface NamedRange {
  readonly from: number;
  /** The periods that may name its records, in the order in which they are tried. */
  readonly periods: readonly Period[];
  readonly naming: Naming;
  /** The range that ends at `from`. */
  readonly previous: NamedRange | undefined;
}

/** The range that new records are in. */
export function newestRange(periods: readonly Period[], shard: Place): NamedRange {
  const rangeAt = (from: number, previous: NamedRange | undefined): NamedRange => {
    const found = periodsAt(periods, shard, from);
    return { from, periods: found, naming: firstOf(found.map(({ rules }) => rules)), previous };
  };
  const bounds = new Set(periods.flatMap(({ starts, ends }) => [offsetIn(starts, shard), offsetIn(ends, shard)]));
  let range = rangeAt(0, undefined);
  for (const from of [...bounds].sort((a, b) => a - b)) if (from > 0) range = rangeAt(from, range);
  return range;
}

/**
 * Those that are known to have begun, newest first, then the others. Only the first period that reads a topic also
 * names the records from before it.
 */
function periodsAt(periods: readonly Period[], shard: Place, offset: number): Period[] {
  const first = periods.find((period) => includesTopic(period, shard.topic) && period.rules.reads(shard.topic));
  const all = periods.filter(
    (period) => isBeforeEnd(period, shard, offset) && (period === first || !isBeforeStart(period, shard, offset)),
  );
  const begun = all.filter((period) => isAfterStart(period, shard, offset)).reverse();
  return [...begun, ...all.filter((period) => !begun.includes(period))];
}

function firstOf(namings: readonly Naming[]): Naming {
  const [first] = namings;
  if (first !== undefined && namings.length === 1) return first;
  return {
    nameOf(topic, key) {
      for (const naming of namings) {
        const name = naming.nameOf(topic, key);
        if (name !== undefined) return name;
      }
      return undefined;
    },
    stores: (topic, key, name) => namings.some((each) => each.stores(topic, key, name)),
    reads: (topic) => namings.some((each) => each.reads(topic)),
  };
}
