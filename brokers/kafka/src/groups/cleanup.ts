/** The periodic cleanup that deletes offsets of deleted topics, expired offsets, and groups without offsets. */
import type { CleanupCommand } from './commands.ts';
import { headRow, lacksEmptySince } from './consumer/rows.ts';
import { CONSUMER } from './consumer-protocol.ts';
import type { Groups } from './groups.ts';
import type { Group } from './members.ts';
import { deleteDepartedMembers, deleteMatchingOffsets } from './offsets.ts';
import { storeOwner } from './ownership.ts';
import { type CommittedOffset, headRecord } from './records.ts';
import type { StepContext } from './step-context.ts';
import { MAX_TOMBSTONES } from './step-context.ts';

/** How long an empty group without offsets is kept, so that it can still be inspected just after it ends. */
const EMPTY_GROUP_RETENTION_MS = 10 * 60 * 1000;
/** The maximum number of groups and offsets scanned in one step. */
const MAX_SCANNED = 5000;

export function cleanUp(groups: Groups, { topics, to }: CleanupCommand, step: StepContext): void {
  groups.pending.tidy(step);
  groups.cleanupCursor ??= groups[Symbol.iterator]();
  for (let scanned = 0; scanned < MAX_SCANNED && step.records.length < MAX_TOMBSTONES; scanned++) {
    const { value: group, done } = groups.cleanupCursor.next();
    if (done) {
      groups.cleanupCursor = undefined;
      groups.missing = { before: groups.missing.now, now: new Set() };
      step.answer(to, true);
      return;
    }
    for (const partitions of group.offsets.values()) scanned += partitions.size;
    cleanUpGroup(groups, group, topics, step);
    storeOwner(group, step);
    groups.settle(group, step);
  }
  step.answer(to, false);
}

function cleanUpGroup(groups: Groups, group: Group, topics: CleanupCommand['topics'], step: StepContext): void {
  const { before, now: missing } = groups.missing;
  const names = new Map<string, string | undefined>();
  for (const topicId of group.offsets.keys()) {
    const name = topics.nameOf(topicId);
    names.set(topicId, name);
    if (name === undefined) missing.add(topicId);
  }
  const isExpired = expiryCheck(group, names, step);
  const shouldDelete = (topicId: string, partition: number, committed: CommittedOffset): boolean =>
    (names.get(topicId) === undefined && before.has(topicId)) ||
    // keep it while a transaction is pending, because an abort falls back to it
    (isExpired(topicId, committed) && !groups.pending.has(group.id, { topicId, partition }));
  deleteMatchingOffsets(group, shouldDelete, step);
  deleteDepartedMembers(group, step);
  const { storedHead: head, storedMembers } = group;
  if (group.consumer !== undefined && group.isEmpty && lacksEmptySince(head))
    step.records.push(headRow(group.consumer, step.now));
  const isOver = group.isEmpty && group.offsets.size === 0 && storedMembers.size === 0;
  const isInTransaction = groups.pending.positions(group.id).length > 0;
  if (head !== null && isOver && !isInTransaction && (head.emptySince ?? 0) + EMPTY_GROUP_RETENTION_MS <= step.now)
    step.records.push(headRecord(group.id, null));
}

/**
 * A group's offsets are kept while it has members subscribed to their topic, and for the retention period after that.
 */
function expiryCheck(
  group: Group,
  names: ReadonlyMap<string, string | undefined>,
  { now, settings }: StepContext,
): (topicId: string, committed: CommittedOffset) => boolean {
  const isOver = ({ at, expiresAt }: CommittedOffset, since: number): boolean =>
    now >= (expiresAt ?? Math.max(at, since) + settings.offsetsRetentionMs);
  if (group.isEmpty) {
    // in a group that never had members, retention starts at the commit time
    const since = group.protocolType === '' ? 0 : (group.storedHead?.emptySince ?? 0);
    return (_, committed) => isOver(committed, since);
  }
  const isSettled = group.consumer !== undefined || (group.phase === 'Stable' && group.protocolType === CONSUMER);
  const subscribed = isSettled ? group.subscriptions() : undefined;
  if (subscribed === undefined) return () => false;
  return (topicId, committed) => {
    const name = names.get(topicId);
    return name !== undefined && !subscribed.has(name) && isOver(committed, 0);
  };
}
