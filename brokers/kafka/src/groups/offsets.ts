/** Committed offsets: who may commit them and when they are deleted. */

import type { StateRecord } from '@robustmq/broker-common/internal/state';
import { filteredName } from '@robustmq/broker-common/internal/topics';
import type { ErrorName } from '../error-codes.ts';
import type { CommitCommand, FetchedOffset, MemberOffsetsCommand, OffsetsCommand } from './commands.ts';
import { commitRefusal, epochRefusal } from './consumer/offset-access.ts';
import { afterCommit, afterCopy, consumedBy } from './copied-offsets.ts';
import type { Groups } from './groups.ts';
import type { Group } from './members.ts';
import { renewSession } from './rebalance.ts';
import type { Position } from './records.ts';
import {
  type CommittedOffset,
  headRecord,
  memberRecord,
  offsetRecord,
  offsetTombstone,
  pendingRecord,
} from './records.ts';
import type { StepContext } from './step-context.ts';
import { MAX_TOMBSTONES } from './step-context.ts';

export function commit(groups: Groups, command: CommitCommand, step: StepContext): void {
  const refusal = refusalOf(groups, command);
  if (refusal !== undefined) {
    step.answer(
      command.to,
      command.offsets.map(() => refusal),
    );
    return;
  }
  const group = groups.add(command.group);
  if (command.isCopy) {
    commitCopies(groups, group, command, step);
    return;
  }
  const member = group.members.get(command.memberId);
  if (member !== undefined) renewSession(member, step);
  const { transaction } = command;
  if (transaction !== undefined) keepWithoutOffsets(group, step);
  const errors = command.offsets.map(({ topicId, partition, offset, leaderEpoch, metadata, topic }): ErrorName => {
    if (metadata.length > step.settings.offsetMetadataMaxBytes) return 'OFFSET_METADATA_TOO_LARGE';
    const expiry = command.retentionMs < 0 ? {} : { expiresAt: step.now + command.retentionMs };
    const committed = {
      offset,
      leaderEpoch,
      metadata,
      at: step.now,
      ...expiry,
      ...(topic !== undefined && { topic }),
    };
    const position = { topicId, partition };
    if (transaction === undefined) {
      groups.pending.supersede(group.id, position, step);
      const stored = group.offsets.get(topicId)?.get(partition);
      step.records.push(offsetRecord(group.id, topicId, partition, afterCommit(stored, committed)));
    } else
      step.records.push(
        pendingRecord(group.id, position, transaction.producerId, { transaction: transaction.number, committed }),
      );
    return 'NONE';
  });
  step.answer(command.to, errors);
}

/**
 * A group that never had members exists only through its offsets. This stores it as an empty group, so that it still
 * exists while it has no offsets.
 */
export function keepWithoutOffsets({ id, storedHead, phase }: Group, { records, now }: StepContext): void {
  if (storedHead !== null || phase !== 'Empty') return;
  records.push(headRecord(id, { generation: 0, protocolType: '', protocol: null, leader: null, emptySince: now }));
}

/** Answers UNKNOWN_MEMBER_ID for a partition that is consumed here. */
function commitCopies(groups: Groups, group: Group, command: CommitCommand, step: StepContext): void {
  const { offsets, deleted = [], isLastCopy } = command;
  const { offsetMetadataMaxBytes, offsetsRetentionMs: retentionMs } = step.settings;
  const hasReader = consumedBy(group);
  const isInUse = (position: Position, topic = ''): boolean =>
    hasReader(topic, position.partition) || groups.pending.has(group.id, position);
  for (const position of deleted) {
    const stored = group.offsets.get(position.topicId)?.get(position.partition);
    if (stored?.isCopy && (isLastCopy || !stored.isLastCopy) && !isInUse(position, stored.topic))
      step.records.push(tombstoneOf(group, position));
  }
  const errors = offsets.map(({ topicId, partition, ...fields }): ErrorName => {
    if (fields.metadata.length > offsetMetadataMaxBytes) return 'OFFSET_METADATA_TOO_LARGE';
    const copy: CommittedOffset = {
      sourceOffset: fields.offset,
      ...fields,
      at: step.now,
      isCopy: true,
      ...(isLastCopy && { isLastCopy }),
    };
    const isConsumed = isInUse({ topicId, partition }, fields.topic);
    const next = afterCopy(group.offsets.get(topicId)?.get(partition), copy, { isConsumed, retentionMs });
    if (next !== undefined) step.records.push(offsetRecord(group.id, topicId, partition, next));
    return isConsumed ? 'UNKNOWN_MEMBER_ID' : 'NONE';
  });
  step.answer(command.to, errors);
}

function refusalOf(groups: Groups, command: CommitCommand): ErrorName | undefined {
  const { generation, memberId, instanceId, transaction } = command;
  if (transaction && groups.pending.hasEnded(command.group, transaction.producerId, transaction.number))
    return 'INVALID_TXN_STATE';
  const group = groups.get(command.group);
  if (group === undefined) {
    if (generation >= 0) return command.supportsMemberEpochs ? 'GROUP_ID_NOT_FOUND' : 'ILLEGAL_GENERATION';
    return groups.isFull ? 'INVALID_COMMIT_OFFSET_SIZE' : undefined;
  }
  if (command.isCopy) return undefined;
  if (group.consumer !== undefined) return commitRefusal(group.consumer, command);
  if (generation < 0 && group.phase === 'Empty') return undefined;
  // while the group has members, only they may commit, except for producers before KIP-447, which cannot name a member
  if (generation < 0 && memberId === '' && instanceId === null) return transaction ? undefined : 'UNKNOWN_MEMBER_ID';
  const refusal = group.validateMember(memberId, instanceId);
  if (refusal !== undefined) return refusal;
  if (generation !== group.generation) return 'ILLEGAL_GENERATION';
  return group.phase === 'CompletingRebalance' && !transaction ? 'REBALANCE_IN_PROGRESS' : undefined;
}

export function fetchMemberOffsets(groups: Groups, command: MemberOffsetsCommand, step: StepContext): void {
  const consumer = groups.get(command.group)?.consumer;
  const refusal = consumer && epochRefusal(consumer, command.memberId, command.epoch);
  if (refusal === undefined) fetchOffsets(groups, { ...command, type: 'offsets' }, step);
  else step.answer(command.to, refusal);
}

/** Returns committed offsets in request order, omitting positions that have none. */
export function fetchOffsets(
  groups: Groups,
  { group: id, positions, requireStable, to }: OffsetsCommand,
  step: StepContext,
): void {
  const offsets = groups.get(id)?.offsets;
  const committedAt = ({ topicId, partition }: Position): CommittedOffset | undefined =>
    offsets?.get(topicId)?.get(partition);
  function* all(): Generator<Position> {
    for (const [topicId, partitions] of offsets ?? [])
      for (const partition of partitions.keys()) yield { topicId, partition };
  }
  const found: FetchedOffset[] = [];
  for (const position of positions ?? all()) {
    const { topicId, partition } = position;
    const committed = committedAt(position);
    if (requireStable && groups.pending.has(id, position))
      found.push({ topicId, partition, committed: NO_OFFSET, isUnstable: true });
    else if (committed !== undefined) found.push({ topicId, partition, committed });
  }
  step.answer(to, found);
}

const NO_OFFSET: CommittedOffset = { offset: -1, leaderEpoch: -1, metadata: '', at: -1 };

/** Deletes the offsets for which `shouldDelete` is true. @returns false if more remain than fit in one step */
export function deleteMatchingOffsets(
  group: Group,
  shouldDelete: (topicId: string, partition: number, committed: CommittedOffset) => boolean,
  step: StepContext,
): boolean {
  for (const [topicId, partitions] of group.offsets)
    for (const [partition, committed] of partitions) {
      if (!shouldDelete(topicId, partition, committed)) continue;
      if (step.records.length >= MAX_TOMBSTONES) return false;
      step.records.push(tombstoneOf(group, { topicId, partition }));
    }
  return true;
}

/**
 * Builds the tombstone of a committed offset. It omits the topic name if the topic was recreated and has a newer
 * commit: keys in `__consumer_offsets` use topic names, so readers would otherwise drop the newer commit.
 */
export function tombstoneOf({ id, offsets }: Group, position: Position): StateRecord {
  const { topicId, partition } = position;
  const { topic, at = 0 } = offsets.get(topicId)?.get(partition) ?? {};
  const ownIndex = [...offsets.keys()].indexOf(topicId);
  const isReplaced = [...offsets].some(([otherId, partitions], index) => {
    const other = partitions.get(partition);
    // within one millisecond, the topic that was added later is the newer one
    if (other === undefined || other.topic !== topic || (other.at - at || index - ownIndex) <= 0) return false;
    return filteredName(otherId)?.suffix === filteredName(topicId)?.suffix;
  });
  return offsetTombstone(id, position, isReplaced ? undefined : topic);
}

/** Deletes the rows of departed members. @returns false if more remain than fit in one step */
export function deleteDepartedMembers(group: Group, step: StepContext): boolean {
  for (const member of group.storedMembers.keys()) {
    if ((group.consumer ?? group).members.has(member)) continue;
    if (step.records.length >= MAX_TOMBSTONES) return false;
    step.records.push(memberRecord(group.id, member, null));
  }
  return true;
}
