/** Who may commit and fetch the offsets of a group that uses the consumer protocol. */
import type { ErrorName } from '../../error-codes.ts';
import type { CommitCommand } from '../commands.ts';
import type { ConsumerGroup } from './consumer-group.ts';

export function commitRefusal(group: ConsumerGroup, command: CommitCommand): ErrorName | undefined {
  const { generation, memberId, instanceId, transaction } = command;
  if (generation < 0 && group.members.size === 0) return undefined;
  // producers before KIP-447 cannot name a member
  if (transaction !== undefined && generation < 0 && memberId === '' && instanceId === null) return undefined;
  const refusal = epochRefusal(group, memberId, generation);
  // producers do not know STALE_MEMBER_EPOCH
  if (transaction !== undefined) return refusal === 'STALE_MEMBER_EPOCH' ? 'ILLEGAL_GENERATION' : refusal;
  const needsEpochs = group.members.get(memberId)?.classic === null;
  return needsEpochs && command.supportsMemberEpochs !== true ? 'UNSUPPORTED_VERSION' : refusal;
}

export function epochRefusal(group: ConsumerGroup, memberId: string, epoch: number): ErrorName | undefined {
  const member = group.members.get(memberId);
  if (member === undefined) return 'UNKNOWN_MEMBER_ID';
  if (epoch === member.epoch) return undefined;
  return member.classic === null ? 'STALE_MEMBER_EPOCH' : 'ILLEGAL_GENERATION';
}
