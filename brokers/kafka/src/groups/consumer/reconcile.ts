/**
 * Moves a member towards its target. It first gives up what it loses, and keeps its epoch until it has confirmed that.
 * It then gets each new partition once the previous owner has released it. It reads its other partitions throughout.
 */
import type { ConsumerGroup, ConsumerMember } from './consumer-group.ts';
import type { GroupChange } from './group-change.ts';
import { difference, intersection, NO_PARTITIONS, type Partitions, select, union } from './partitions.ts';

/** `owned` and `clientEpoch` are what the client says it has. `owned` is null if it has not said. */
export function reconcile(
  change: GroupChange,
  member: ConsumerMember,
  owned: Partitions | null,
  clientEpoch: number = member.epoch,
): ConsumerMember {
  const next = nextState(change.group, member, owned);
  if (next === member) return member;
  change.group.deadlinesOf(member).rebalance = Number.POSITIVE_INFINITY;
  return change.put({ ...next, previousEpoch: clientEpoch });
}

/** Whether the member can make progress, which a classic member does only by rejoining. */
export function canProgress(group: ConsumerGroup, member: ConsumerMember): boolean {
  return member.revoking.size > 0 || nextState(group, member, null) !== member;
}

function nextState(group: ConsumerGroup, member: ConsumerMember, owned: Partitions | null): ConsumerMember {
  const stillOwns = (some: Partitions): boolean =>
    some.size > 0 && (owned === null || intersection(some, owned).size > 0);
  if (stillOwns(member.revoking)) return member;
  // the target can be older than the subscription
  const subscribed = group.subscriptions.idsOf(member.topicsKey);
  const target = select(member.target, (topicId) => subscribed?.has(topicId) ?? true);
  const lost = difference(member.assigned, target);
  const kept = difference(member.assigned, lost);
  // a joining member owns nothing, so a member that must revoke always has a real epoch to keep
  if (stillOwns(lost)) return { ...member, assigned: kept, revoking: lost };
  const free = select(target, (topicId, partition) => !group.isOwned(topicId, partition));
  const gained = union(free, intersection(member.revoking, target));
  const { assignmentEpoch: epoch } = group;
  if (epoch === member.epoch && lost.size + gained.size + member.revoking.size === 0) return member;
  return { ...member, epoch, assigned: union(kept, gained), revoking: NO_PARTITIONS };
}
