/**
 * The phases of a group:
 *
 *     Empty, Stable, CompletingRebalance -> PreparingRebalance   somebody came, went or changed: all join again
 *     PreparingRebalance -> CompletingRebalance                  all are back, or time is over: a new generation
 *     CompletingRebalance -> Stable                              the leader has said who gets what
 *     PreparingRebalance -> Empty                                nobody is left
 */
import type { StateRecord } from '@robustmq/broker-common';
import type { ErrorName } from '../error-codes.ts';
import { type Group, type JoinAnswer, type Member, metadataOf, NOTHING, type SyncAnswer } from './members.ts';
import { headRecord, memberRecord } from './records.ts';
import type { Reply, Turn } from './turn.ts';

/** Rows of all members together: they are appended as one batch, which the topic takes up to 1 MiB. */
const MAX_GROUP_BYTES = 960 * 1024;
const LOOK_AGAIN_MS = 1000;

/** Everybody has to join again; those who are in a rebalance already need not hear of one more. */
export function rebalance(group: Group, turn: Turn): void {
  if (group.phase === 'PreparingRebalance') {
    completeIfAllJoined(group, turn);
    return;
  }
  for (const member of group.members.values()) answerSync(group, member, 'REBALANCE_IN_PROGRESS', turn);
  const wasEmpty = group.phase === 'Empty';
  const { groupInitialRebalanceDelayMs: delay } = turn.settings;
  const patience = group.longestRebalanceMs;
  group.phase = 'PreparingRebalance';
  group.syncBy = Number.POSITIVE_INFINITY;
  group.joinBy = turn.now + (wasEmpty ? delay : patience);
  // a program often starts with several members: the first waits a moment for the others
  group.gathering = wasEmpty && delay > 0 ? { leftMs: Math.max(patience - delay, 0), grew: false } : undefined;
  completeIfAllJoined(group, turn);
}

export function completeIfAllJoined(group: Group, turn: Turn): void {
  if (group.phase !== 'PreparingRebalance' || group.promised.size > 0) return;
  if (group.gathering !== undefined && group.members.size > 0) return;
  for (const { joining } of group.members.values()) if (joining === undefined) return;
  completeJoin(group, turn);
}

/** Time for those who have not joined is over. */
function completeJoin(group: Group, turn: Turn): void {
  for (const member of [...group.members.values()])
    if (member.joining === undefined && member.instanceId === null) remove(group, member, turn);
  if (group.members.size === 0) {
    becomeEmpty(group, turn);
    return;
  }
  const leader = group.members.get(group.leader ?? '');
  const next = leader?.joining !== undefined ? leader : [...group.members.values()].find(({ joining }) => joining);
  if (next === undefined) {
    // static members alone, all of them away: each has its session time-out
    group.joinBy = turn.now + Math.max(group.longestRebalanceMs, LOOK_AGAIN_MS);
    return;
  }
  group.leader = next.id;
  group.generation++;
  group.protocol = group.vote();
  group.phase = 'CompletingRebalance';
  group.gathering = undefined;
  group.joinBy = Number.POSITIVE_INFINITY;
  group.syncBy = turn.now + group.longestRebalanceMs;
  for (const member of group.members.values()) {
    member.hasSynced = false;
    answerJoin(member, joined(group, member.id), turn);
  }
}

/** The leader has decided: what everybody gets is stored, and told when it is durable. */
export function assign(group: Group, assignments: ReadonlyMap<string, Uint8Array>, turn: Turn): void {
  for (const member of group.members.values()) member.assignment = Buffer.from(assignments.get(member.id) ?? NOTHING);
  const rows = [...group.members.values()].map((member) => rowOf(group, member));
  const isStored = fitOneBatch(rows);
  if (isStored) {
    group.phase = 'Stable';
    turn.records.push(...rows, headOf(group));
  }
  for (const member of group.members.values())
    answerSync(group, member, isStored ? 'NONE' : 'UNKNOWN_SERVER_ERROR', turn);
}

export function fitOneBatch(rows: readonly StateRecord[]): boolean {
  return (
    rows.reduce((sum, { key, value }) => sum + Buffer.byteLength(key) + (value?.length ?? 0), 0) <= MAX_GROUP_BYTES
  );
}

/** Rows of members count only with the head that names their generation: those of members who are gone may wait for the next round that tidies up. */
function headOf({ id, generation, protocolType, protocol, leader }: Group, since = {}): StateRecord {
  return headRecord(id, { generation, protocolType, protocol, leader, ...since });
}

function rowOf({ id, generation, protocol }: Group, member: Member): StateRecord {
  const { instanceId, clientId, clientHost, sessionTimeoutMs, rebalanceTimeoutMs } = member;
  return memberRecord(id, member.id, {
    ...{ generation, instanceId, clientId, clientHost, sessionTimeoutMs, rebalanceTimeoutMs },
    metadata: Buffer.from(metadataOf(member, protocol)).toString('base64'),
    assignment: Buffer.from(member.assignment).toString('base64'),
  });
}

function becomeEmpty(group: Group, turn: Turn): void {
  group.phase = 'Empty';
  group.generation++;
  group.protocol = null;
  group.leader = null;
  group.gathering = undefined;
  group.joinBy = Number.POSITIVE_INFINITY;
  group.syncBy = Number.POSITIVE_INFINITY;
  turn.records.push(headOf(group, { emptySince: turn.now }));
}

/** What a member that has joined is told; only the leader hears of the others. */
export function joined(group: Group, memberId: string): JoinAnswer {
  const { generation, protocolType, protocol, leader } = group;
  const others = memberId === leader ? [...group.members.values()] : [];
  return {
    ...{ error: 'NONE', memberId, generation, protocolType, protocol, leader: leader ?? '', skipAssignment: false },
    members: others.map((member) => ({
      ...{ memberId: member.id, instanceId: member.instanceId },
      metadata: metadataOf(member, protocol),
    })),
  };
}

export function notJoined(error: ErrorName, memberId: string): JoinAnswer {
  const nothing = { protocolType: null, protocol: null, leader: '', skipAssignment: false, members: [] };
  return { error, memberId, generation: -1, ...nothing };
}

/** Ends the wait of its JoinGroup, if there is one. */
export function answerJoin(member: Member, answer: JoinAnswer, turn: Turn): void {
  if (member.joining === undefined) return;
  turn.answer(member.joining, answer);
  member.joining = undefined;
  member.isNamed = true;
  heard(member, turn);
}

export function answerSync(group: Group, member: Member, error: ErrorName, turn: Turn): void {
  if (member.syncing === undefined) return;
  turn.answer(member.syncing, synced(group, member, error));
  member.syncing = undefined;
  heard(member, turn);
}

/** Its time-out begins anew; none runs while it waits for us. */
export function heard(member: Member, { now }: Turn): void {
  const waits = member.joining !== undefined || member.syncing !== undefined;
  member.expiresAt = waits ? Number.POSITIVE_INFINITY : now + member.sessionTimeoutMs;
}

export function synced(group: Group, { assignment }: Member, error: ErrorName): SyncAnswer {
  if (error !== 'NONE') return notSynced(error);
  return { error, protocolType: group.protocolType, protocol: group.protocol, assignment };
}

export function notSynced(error: ErrorName): SyncAnswer {
  return { error, protocolType: null, protocol: null, assignment: NOTHING };
}

/** Takes a member out; what that means for the others is the caller's to say. */
export function remove(group: Group, member: Member, turn: Turn, why: ErrorName = 'UNKNOWN_MEMBER_ID'): void {
  answerJoin(member, notJoined(why, member.id), turn);
  answerSync(group, member, why, turn);
  group.members.delete(member.id);
  if (member.instanceId !== null) group.instances.delete(member.instanceId);
  if (group.leader === member.id) group.leader = group.members.keys().next().value ?? null;
}

/** The client of a request that waits has gone: there is nobody to answer, and maybe nobody who ever comes back. */
export function hangUp(group: Group, to: Reply<never>, turn: Turn): void {
  for (const member of group.members.values()) {
    if (member.joining !== to && member.syncing !== to) continue;
    if (member.joining === to) member.joining = undefined;
    else member.syncing = undefined;
    heard(member, turn);
    if (member.isNamed) return;
    remove(group, member, turn);
    rebalance(group, turn);
    return;
  }
}

/** What time alone brings about. */
export function passTime(group: Group, turn: Turn): void {
  const { now } = turn;
  for (const [id, until] of group.promised) if (until <= now) group.promised.delete(id);
  const silent = [...group.members.values()].filter(({ expiresAt }) => expiresAt <= now);
  const idle = group.syncBy <= now ? [...group.members.values()].filter(({ hasSynced }) => !hasSynced) : [];
  if (group.syncBy <= now) group.syncBy = Number.POSITIVE_INFINITY;
  for (const member of new Set([...silent, ...idle])) remove(group, member, turn);
  if (silent.length + idle.length > 0) rebalance(group, turn);
  else completeIfAllJoined(group, turn);
  if (group.phase !== 'PreparingRebalance' || group.joinBy > now) return;
  const { gathering } = group;
  if (gathering?.grew && gathering.leftMs > 0) {
    const delay = Math.min(turn.settings.groupInitialRebalanceDelayMs, gathering.leftMs);
    group.joinBy = now + delay;
    group.gathering = { leftMs: gathering.leftMs - delay, grew: false };
  } else completeJoin(group, turn);
}
