/**
 * Stores consumer-protocol groups in the head and member rows of classic groups, under an added `consumer` field.
 */
import type { StateRecord } from '@robustmq/broker-common/internal/state';
import { CONSUMER } from '../consumer-protocol.ts';
import { headRecord, memberRecord, type StoredHead, type StoredMember } from '../records.ts';
import { ConsumerGroup, type ConsumerMember } from './consumer-group.ts';

/** The `emptySince` of a group that has members. */
const NOT_EMPTY = 2 ** 52;
/** Matches no head, so the row is never restored as a member of a classic group. */
const NO_GENERATION = -1;

export function headRow(group: ConsumerGroup, now: number, holdMs: number = group.heldUntil - now): StateRecord {
  const { id, epoch, since, assignmentEpoch, members } = group;
  return headRecord(id, {
    generation: epoch,
    protocolType: CONSUMER,
    protocol: null,
    leader: null,
    emptySince: members.size === 0 ? now : NOT_EMPTY,
    consumer: { since, assignmentEpoch, ...(holdMs > 0 && { holdMs }) },
  });
}

/** For an empty group: whether a release without this protocol removed its members, and so did not note when. */
export function lacksEmptySince(head: StoredHead | null): boolean {
  return head?.emptySince === NOT_EMPTY;
}

/**
 * Precedes the rows of a change of protocol, whose last row replaces it. If a crash keeps only some of these rows, the
 * members with a classic row are lost although they still read. Assignments then wait for their session timeouts.
 */
export function conversionHeadRow(group: ConsumerGroup, now: number): StateRecord {
  let holdMs = 0;
  for (const { classic } of group.members.values()) holdMs = Math.max(holdMs, classic?.sessionTimeoutMs ?? 0);
  return headRow(group, now, holdMs);
}

export function memberRow({ id: group, since }: ConsumerGroup, member: ConsumerMember): StateRecord {
  const { id, instanceId, clientId, clientHost, rebalanceTimeoutMs, target, assigned, revoking, ...rest } = member;
  return memberRecord(group, id, {
    generation: NO_GENERATION,
    instanceId,
    clientId,
    clientHost,
    sessionTimeoutMs: 0,
    rebalanceTimeoutMs,
    metadata: '',
    assignment: '',
    consumer: { ...rest, since, target: [...target], assigned: [...assigned], revoking: [...revoking] },
  });
}

/** Returns undefined for a classic group. The caller starts the members' timeouts. */
export function groupFromRows(
  id: string,
  head: StoredHead,
  rows: ReadonlyMap<string, StoredMember>,
  now: number,
): ConsumerGroup | undefined {
  if (head.consumer === undefined) return undefined;
  const group = new ConsumerGroup(id, head.consumer.since);
  group.assignmentEpoch = head.consumer.assignmentEpoch;
  if (head.consumer.holdMs !== undefined) group.heldUntil = now + head.consumer.holdMs;
  group.nextAssignmentAt = group.heldUntil;
  for (const [memberId, { instanceId, clientId, clientHost, rebalanceTimeoutMs, consumer }] of rows) {
    if (consumer?.since !== group.since) continue;
    const { since: _, target, assigned, revoking, ...rest } = consumer;
    group.put({
      ...rest,
      id: memberId,
      instanceId,
      clientId,
      clientHost,
      rebalanceTimeoutMs,
      target: new Map(target),
      assigned: new Map(assigned),
      revoking: new Map(revoking),
    });
    // a crash can keep the member rows of a large step without its head
    group.assignmentEpoch = Math.max(group.assignmentEpoch, rest.epoch);
  }
  group.epoch = Math.max(head.generation, group.assignmentEpoch);
  return group;
}
