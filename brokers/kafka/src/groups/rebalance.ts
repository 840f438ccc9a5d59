/**
 * The phases of a group:
 *
 *     Empty, Stable, CompletingRebalance -> PreparingRebalance   a member joined, left or changed: all rejoin
 *     PreparingRebalance -> CompletingRebalance                  all rejoined or timed out: a new generation
 *     CompletingRebalance -> Stable                              the leader sent the assignment
 *     PreparingRebalance -> Empty                                no members are left
 */
import type { StateRecord } from '@robustmq/broker-common/internal/state';
import { unpooledCopy } from '@robustmq/core/internal/runtime';
import type { ErrorName } from '../error-codes.ts';
import { EMPTY_BYTES, type Group, type JoinAnswer, type Member, metadataOf, type SyncAnswer } from './members.ts';
import { headRecord, memberRecord, type StoredHead } from './records.ts';
import type { Reply, StepContext } from './step-context.ts';

/**
 * The limit for all member rows combined. They are appended as one batch, and the topic accepts batches up to 1 MiB.
 */
const MAX_GROUP_BYTES = 960 * 1024;
const RECHECK_MS = 1000;

/** Makes all members rejoin. A rebalance that is already in progress continues. */
export function rebalance(group: Group, step: StepContext): void {
  if (group.phase === 'PreparingRebalance') {
    completeIfAllJoined(group, step);
    return;
  }
  for (const member of group.members.values()) answerSync(group, member, 'REBALANCE_IN_PROGRESS', step);
  const wasEmpty = group.phase === 'Empty';
  const { groupInitialRebalanceDelayMs: delay } = step.settings;
  const timeoutMs = group.longestRebalanceMs;
  group.phase = 'PreparingRebalance';
  group.syncDeadline = Number.POSITIVE_INFINITY;
  group.joinDeadline = step.now + (wasEmpty ? delay : timeoutMs);
  // applications often start several members together, so the first waits briefly for the others
  group.initialDelay = wasEmpty && delay > 0 ? { leftMs: Math.max(timeoutMs - delay, 0), grew: false } : undefined;
  completeIfAllJoined(group, step);
}

export function completeIfAllJoined(group: Group, step: StepContext): void {
  if (group.phase !== 'PreparingRebalance' || group.pendingMembers.size > 0) return;
  if (group.initialDelay !== undefined && group.members.size > 0) return;
  for (const { joining } of group.members.values()) if (joining === undefined) return;
  completeJoin(group, step);
}

/** Ends the join phase, removing dynamic members that have not rejoined. */
function completeJoin(group: Group, step: StepContext): void {
  for (const member of [...group.members.values()])
    if (member.joining === undefined && member.instanceId === null) remove(group, member, step);
  if (group.members.size === 0) {
    becomeEmpty(group, step);
    return;
  }
  const leader = group.members.get(group.leader ?? '');
  const next = leader?.joining !== undefined ? leader : [...group.members.values()].find(({ joining }) => joining);
  if (next === undefined) {
    // only absent static members remain, so wait for their sessions to expire
    group.joinDeadline = step.now + Math.max(group.longestRebalanceMs, RECHECK_MS);
    return;
  }
  group.leader = next.id;
  group.generation++;
  group.protocol = group.selectProtocol();
  group.phase = 'CompletingRebalance';
  group.initialDelay = undefined;
  group.joinDeadline = Number.POSITIVE_INFINITY;
  group.syncDeadline = step.now + group.longestRebalanceMs;
  for (const member of group.members.values()) {
    member.hasSynced = false;
    answerJoin(member, joinResult(group, member.id), step);
  }
}

/** Stores the leader's assignment. Members receive it once it is durable. */
export function assign(group: Group, assignments: ReadonlyMap<string, Uint8Array>, step: StepContext): void {
  for (const member of group.members.values())
    member.assignment = unpooledCopy(assignments.get(member.id) ?? EMPTY_BYTES);
  const rows = [...group.members.values()].map((member) => rowOf(group, member));
  const isStored = fitOneBatch(rows);
  if (isStored) {
    group.phase = 'Stable';
    step.records.push(...rows, headOf(group));
  }
  for (const member of group.members.values())
    answerSync(group, member, isStored ? 'NONE' : 'UNKNOWN_SERVER_ERROR', step);
}

export function fitOneBatch(rows: readonly StateRecord[]): boolean {
  return (
    rows.reduce((sum, { key, value }) => sum + Buffer.byteLength(key) + (value?.length ?? 0), 0) <= MAX_GROUP_BYTES
  );
}

/**
 * Builds the group's head record. Member rows are valid only with a head of the same generation, so the rows of
 * departed members can wait for the next cleanup.
 */
export function headOf(
  { id, generation, protocolType, protocol, leader }: Group,
  more: Partial<StoredHead> = {},
): StateRecord {
  return headRecord(id, { generation, protocolType, protocol, leader, ...more });
}

export function rowOf({ id, generation, protocol }: Group, member: Member): StateRecord {
  const { instanceId, clientId, clientHost, sessionTimeoutMs, rebalanceTimeoutMs } = member;
  return memberRecord(id, member.id, {
    generation,
    instanceId,
    clientId,
    clientHost,
    sessionTimeoutMs,
    rebalanceTimeoutMs,
    metadata: Buffer.from(metadataOf(member, protocol)).toString('base64'),
    assignment: Buffer.from(member.assignment).toString('base64'),
  });
}

function becomeEmpty(group: Group, step: StepContext): void {
  group.phase = 'Empty';
  group.generation++;
  group.protocol = null;
  group.leader = null;
  group.initialDelay = undefined;
  group.joinDeadline = Number.POSITIVE_INFINITY;
  group.syncDeadline = Number.POSITIVE_INFINITY;
  step.records.push(headOf(group, { emptySince: step.now }));
}

/** The JoinGroup response for a member. Only the leader receives the member list. */
export function joinResult(group: Group, memberId: string): JoinAnswer {
  const { generation, protocolType, protocol, leader } = group;
  const others = memberId === leader ? [...group.members.values()] : [];
  return {
    error: 'NONE',
    memberId,
    generation,
    protocolType,
    protocol,
    leader: leader ?? '',
    skipAssignment: false,
    members: others.map((member) => ({
      memberId: member.id,
      instanceId: member.instanceId,
      metadata: metadataOf(member, protocol),
    })),
  };
}

export function joinError(error: ErrorName, memberId: string): JoinAnswer {
  const nothing = { protocolType: null, protocol: null, leader: '', skipAssignment: false, members: [] };
  return { error, memberId, generation: -1, ...nothing };
}

/** Completes the member's pending JoinGroup, if any. */
export function answerJoin(member: Member, answer: JoinAnswer, step: StepContext): void {
  if (member.joining === undefined) return;
  step.answer(member.joining, answer);
  member.joining = undefined;
  member.isKnownToClient = true;
  renewSession(member, step);
}

export function answerSync(group: Group, member: Member, error: ErrorName, step: StepContext): void {
  if (member.syncing === undefined) return;
  step.answer(member.syncing, syncResult(group, member, error));
  member.syncing = undefined;
  renewSession(member, step);
}

/** Restarts the member's session timeout. The timeout is suspended while the member waits for a response. */
export function renewSession(member: Member, { now }: StepContext): void {
  const waits = member.joining !== undefined || member.syncing !== undefined;
  member.expiresAt = waits ? Number.POSITIVE_INFINITY : now + member.sessionTimeoutMs;
}

export function syncResult(group: Group, { assignment }: Member, error: ErrorName): SyncAnswer {
  if (error !== 'NONE') return syncError(error);
  return { error, protocolType: group.protocolType, protocol: group.protocol, assignment };
}

export function syncError(error: ErrorName): SyncAnswer {
  return { error, protocolType: null, protocol: null, assignment: EMPTY_BYTES };
}

/** Removes a member. The caller decides whether to rebalance. */
export function remove(group: Group, member: Member, step: StepContext, why: ErrorName = 'UNKNOWN_MEMBER_ID'): void {
  answerJoin(member, joinError(why, member.id), step);
  answerSync(group, member, why, step);
  group.members.delete(member.id);
  if (member.instanceId !== null) group.instances.delete(member.instanceId);
  if (group.leader === member.id) group.leader = group.members.keys().next().value ?? null;
}

/** Handles the disconnect of a client with a pending request. A member whose client never learned its id is removed. */
export function handleDisconnect(group: Group, to: Reply<never>, step: StepContext): void {
  for (const member of group.members.values()) {
    if (member.joining !== to && member.syncing !== to) continue;
    if (member.joining === to) member.joining = undefined;
    else member.syncing = undefined;
    renewSession(member, step);
    if (member.isKnownToClient) return;
    remove(group, member, step);
    rebalance(group, step);
    return;
  }
}

/** Applies the group's expired timeouts. */
export function applyTimeouts(group: Group, step: StepContext): void {
  const { now } = step;
  for (const [id, until] of group.pendingMembers) if (until <= now) group.pendingMembers.delete(id);
  const expired = [...group.members.values()].filter(({ expiresAt }) => expiresAt <= now);
  const unsynced = group.syncDeadline <= now ? [...group.members.values()].filter(({ hasSynced }) => !hasSynced) : [];
  if (group.syncDeadline <= now) group.syncDeadline = Number.POSITIVE_INFINITY;
  for (const member of new Set([...expired, ...unsynced])) remove(group, member, step);
  if (expired.length + unsynced.length > 0) rebalance(group, step);
  else completeIfAllJoined(group, step);
  if (group.phase !== 'PreparingRebalance' || group.joinDeadline > now) return;
  const { initialDelay } = group;
  if (initialDelay?.grew && initialDelay.leftMs > 0) {
    const delay = Math.min(step.settings.groupInitialRebalanceDelayMs, initialDelay.leftMs);
    group.joinDeadline = now + delay;
    group.initialDelay = { leftMs: initialDelay.leftMs - delay, grew: false };
  } else completeJoin(group, step);
}
