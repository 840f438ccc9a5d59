/** A set of partitions: their numbers by the topic id that clients see. No list is empty. */
export type Partitions = ReadonlyMap<string, readonly number[]>;

export const NO_PARTITIONS: Partitions = new Map();

/** Merges repeated topics and drops empty lists. */
export function partitionsFrom(
  entries: Iterable<readonly [topicId: string, partitions: readonly number[]]>,
): Partitions {
  const result = new Map<string, number[]>();
  for (const [topicId, partitions] of entries)
    for (const partition of partitions) addPartition(result, topicId, partition);
  return result;
}

export function addPartition(to: Map<string, number[]>, topicId: string, partition: number): void {
  const list = to.get(topicId);
  if (list === undefined) to.set(topicId, [partition]);
  else list.push(partition);
}

export function select(all: Partitions, isSelected: (topicId: string, partition: number) => boolean): Partitions {
  const result = new Map<string, number[]>();
  for (const [topicId, partitions] of all)
    for (const partition of partitions) if (isSelected(topicId, partition)) addPartition(result, topicId, partition);
  return result;
}

export function intersection(some: Partitions, others: Partitions): Partitions {
  return select(some, membershipTest(others));
}

export function difference(some: Partitions, others: Partitions): Partitions {
  const isInOthers = membershipTest(others);
  return select(some, (topicId, partition) => !isInOthers(topicId, partition));
}

export function union(some: Partitions, others: Partitions): Partitions {
  return partitionsFrom([...some, ...difference(others, some)]);
}

export function areEqual(some: Partitions, others: Partitions): boolean {
  return some === others || (difference(some, others).size === 0 && difference(others, some).size === 0);
}

function membershipTest(all: Partitions): (topicId: string, partition: number) => boolean {
  const sets = new Map([...all].map(([topicId, partitions]) => [topicId, new Set(partitions)]));
  return (topicId, partition) => sets.get(topicId)?.has(partition) === true;
}
