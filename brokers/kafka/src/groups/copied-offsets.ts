/** Offsets that a mirror copies from its source. Each belongs to the side that consumes its partition. */
import { isDeepStrictEqual } from 'node:util';
import { assignedPartitions, CONSUMER } from './consumer-protocol.ts';
import type { Group } from './members.ts';
import type { CommittedOffset } from './records.ts';

/** How often an unchanged copied offset is renewed within the retention time. */
const COPY_RENEWALS = 10;

export function hasCopies(offsets: Group['offsets'], topicIds: ReadonlySet<string>): boolean {
  return [...offsets].some(
    ([id, partitions]) => topicIds.has(id) && [...partitions.values()].some((one) => one.sourceOffset !== undefined),
  );
}

/** What to store for a copy, if anything. An unchanged offset is written again only so that it does not expire. */
export function afterCopy(
  stored: CommittedOffset | undefined,
  copy: CommittedOffset,
  { isConsumed, retentionMs }: { readonly isConsumed: boolean; readonly retentionMs: number },
): CommittedOffset | undefined {
  if (stored === undefined) return copy;
  if (stored.isLastCopy && !copy.isLastCopy) return undefined;
  const next = merge(stored, copy, isConsumed);
  const isOld = copy.at - stored.at >= retentionMs / COPY_RENEWALS;
  return isOld || !isDeepStrictEqual({ ...next, at: stored.at }, stored) ? next : undefined;
}

/** What to store for a client's commit. It keeps the source's offset, to tell later whether the source has moved. */
export function afterCommit(stored: CommittedOffset | undefined, committed: CommittedOffset): CommittedOffset {
  const sourceOffset = stored?.sourceOffset;
  if (stored === undefined || sourceOffset === undefined) return committed;
  const { isLastCopy, conflict, offset } = stored;
  // an idle consumer repeats its commit, which does not make up for a source that is ahead
  const isStillBehind = conflict === 'moved' && committed.offset === offset && offset < sourceOffset;
  return { ...committed, sourceOffset, ...(isLastCopy && { isLastCopy }), ...(isStillBehind && { conflict }) };
}

/** Returns a test of whether a member reads a partition. It is true for all if the members do not say. */
export function consumedBy(group: Group): (topic: string, partition: number) => boolean {
  if (group.size === 0) return () => false;
  if (group.phase === 'Stable' && group.protocolType === CONSUMER) {
    const assigned = [...group.members.values()].flatMap(({ assignment }) => assignedPartitions(assignment));
    const names = new Set(assigned.flatMap((one) => one?.partitions.map((index) => `${one.topic}/${index}`)));
    if (!names.has(undefined)) return (topic, partition) => names.has(`${topic}/${partition}`);
  }
  const subscribed = group.subscriptions();
  return (topic) => subscribed?.has(topic) ?? true;
}

function merge(stored: CommittedOffset, copy: CommittedOffset, isConsumed: boolean): CommittedOffset {
  const { at, isLastCopy, sourceOffset = copy.offset } = copy;
  const { conflict: earlier, ...kept } = stored;
  const known = stored.sourceOffset;
  const change = known === undefined ? 'unordered' : known === sourceOffset ? earlier : 'moved';
  if (!isConsumed && (stored.isCopy || change === 'moved')) return copy;
  const conflict = stored.offset === sourceOffset ? undefined : change;
  return { ...kept, at, sourceOffset, ...(isLastCopy && { isLastCopy }), ...(conflict && { conflict }) };
}
