/** Who may commit and fetch the offsets of a group that uses the consumer protocol. */
import type { ErrorName } from '../../error-codes.ts';
import { clientTopicId } from '../../filtered/filtered-topics.ts';
import type { CommitCommand } from '../commands.ts';
import { type ConsumerGroup, JOIN_EPOCH } from './consumer-group.ts';

export function commitRefusal(group: ConsumerGroup, command: CommitCommand): ErrorName | undefined {
  const { generation, memberId, instanceId, transaction } = command;
  if (generation < 0 && group.members.size === 0) return undefined;
  // producers before KIP-447 cannot name a member
  if (transaction !== undefined && generation < 0 && memberId === '' && instanceId === null) return undefined;
  const refusal = isOvertaken(group, command) ? undefined : epochRefusal(group, memberId, generation);
  // producers do not know STALE_MEMBER_EPOCH
  if (transaction !== undefined) return refusal === 'STALE_MEMBER_EPOCH' ? 'ILLEGAL_GENERATION' : refusal;
  const needsEpochs = group.members.get(memberId)?.classic === null;
  return needsEpochs && command.supportsMemberEpochs !== true ? 'UNSUPPORTED_VERSION' : refusal;
}

/**
 * Whether a heartbeat raised the member's epoch while its commit was under way. Such a commit is accepted if the member
 * has owned the partitions ever since (as in KIP-1251). Refusing it would fail `commitSync` or abort a transaction.
 */
function isOvertaken(group: ConsumerGroup, { memberId, generation, offsets }: CommitCommand): boolean {
  const member = group.members.get(memberId);
  if (member?.classic !== null || generation <= JOIN_EPOCH || generation >= member.epoch) return false;
  return offsets.every(({ topicId, partition }) =>
    group.hasOwnedSince(member, generation, clientTopicId(topicId), partition),
  );
}

export function epochRefusal(group: ConsumerGroup, memberId: string, epoch: number): ErrorName | undefined {
  const member = group.members.get(memberId);
  if (member === undefined) return 'UNKNOWN_MEMBER_ID';
  if (epoch === member.epoch) return undefined;
  return member.classic === null ? 'STALE_MEMBER_EPOCH' : 'ILLEGAL_GENERATION';
}
