/** Adds nodes to the cluster and removes them. */
import { type Clock, type Meta, type NodeRole, type Random, RobustError, StorageError } from '@robustmq/core';
import {
  endedDisposables,
  FIRST_DISPOSABLE_ID,
  isSpentId,
  readDisposableIds,
  wasDisposed,
} from '@robustmq/core/internal/cluster';
import { type ErrorJson, sleep, unpackError } from '@robustmq/core/internal/runtime';
import { IDS_USED_UP, nextDisposable } from './disposable-ids.ts';
import { describeFormer } from './founding.ts';
import { isInRaft, MEMBER_PREFIX, type MemberRow, memberCodec, readMembers } from './member-rows.ts';
import type { MemberStatus } from './member-status.ts';

/** Sent by a node that wants to join, and by a member that has moved to another address. */
export interface JoinRequest {
  readonly disk: string;
  /** Empty if the node does not have the role meta. */
  readonly address: string;
  readonly roles?: readonly NodeRole[];
  /** If omitted, a free id is assigned. */
  readonly id?: number;
  /** Asks for an id for a new disposable broker. */
  readonly isDisposable?: boolean;
  /** What a new node announces; see `announcedFormat`. */
  readonly format?: number;
  readonly features?: readonly string[];
  /** Set by the member that received the request, if it has reached the requesting node at `address`. */
  readonly isAtAddress?: boolean;
}

export interface JoinRules {
  /** Applies only to new nodes, and concurrent requests can exceed it. */
  readonly maxNodes?: number | undefined;
  /**
   * Removes a node whose address a new member has taken, unless that could lose records.
   * @returns why it was not removed
   */
  readonly removeReplaced?: (id: number, successor?: number) => Promise<string | undefined>;
}

export interface Admission {
  readonly id: number;
  /** Addresses of the members, by id. */
  readonly seeds: Readonly<Record<string, string>>;
}

export type JoinAnswer = Admission | { readonly refused: ErrorJson & { readonly retryable?: boolean } };

export const JOIN = 'meta.join';
const REMOVE_TIMEOUT_MS = 10_000;
const POLL_INTERVAL_MS = 100;
const MAX_ATTEMPTS = 10;

/**
 * Handles a join request: assigns a node id and stores the node's membership row. Idempotent: the same data directory
 * always gets the same id. A new member at the address of an existing one replaces it.
 */
export async function admit(
  meta: Meta,
  random: Random,
  request: JoinRequest,
  maxNodes: number = Number.POSITIVE_INFINITY,
  removeReplaced?: JoinRules['removeReplaced'],
): Promise<JoinAnswer> {
  const { disk, address } = request;
  const ended = Number.isFinite(maxNodes) ? await endedDisposables(meta) : new Set<number>();
  for (let tries = 0; tries < MAX_ATTEMPTS; tries++) {
    // read the counter first: the guard on it then covers every disposable broker that the list may lack
    const ids = await readDisposableIds(meta);
    const members = await readMembers(meta);
    const [known] = [...members].find(([, row]) => row.disk === disk) ?? [];
    const inRaft = [...members].filter(([, row]) => isInRaft(row));
    const former = inRaft.filter(([, row]) => known === undefined && row.address === address);
    const seeds = Object.fromEntries(
      inRaft.filter((one) => !former.includes(one)).map(([id, row]) => [id, row.address]),
    );
    const count = [...members].filter(([id, { isRemoved }]) => isRemoved !== true && !ended.has(id)).length;
    const isNew = known === undefined && !members.has(request.id ?? 0);
    if (isNew && former.length === 0 && count >= maxNodes) return { refused: tooManyNodes(count, maxNodes) };
    if (known === undefined && request.isDisposable === true) {
      const next = nextDisposable(disk, members, ids);
      if (next === undefined) return { refused: IDS_USED_UP };
      if ((await meta.commit({ ...next.change, id: random.uuid() })).ok) return { id: next.id, seeds };
      continue;
    }
    const id = known ?? request.id ?? freeId(members, ids);
    const row = members.get(id);
    if (row === undefined ? isSpentId(id, ids) : row.isRemoved === true) return { refused: removed(id) };
    if (row !== undefined && row.disk !== disk) return { refused: idTaken(id, row.address) };
    if (row !== undefined && isInRaft(row) !== isInRaft(request)) return { refused: rolesChanged(id) };
    if (row?.address === address) return { id, seeds };
    const rows: [number, MemberRow][] = [[id, { address, disk }]];
    for (const [other, { disk: lost }] of former) {
      const obstacle = await replace(other, id, request, removeReplaced);
      if (obstacle !== undefined)
        return {
          refused: { code: 'META_UNAVAILABLE', message: describeFormer(other, address, obstacle), retryable: true },
        };
      rows.push([other, { address, disk: lost, isRemoved: true, isReplaced: true }]);
    }
    const guards = rows.map(([one]) => ({ key: `${MEMBER_PREFIX}${one}`, revision: members.get(one)?.revision ?? 0 }));
    const result = await meta.commit({
      id: random.uuid(),
      guards: [...guards, ...(id >= FIRST_DISPOSABLE_ID ? [ids.guard] : [])],
      puts: rows.map(([one, value]) => ({ key: `${MEMBER_PREFIX}${one}`, value: memberCodec.encode(value) })),
    });
    if (result.ok) return { id, seeds };
  }
  throw new StorageError('META_UNAVAILABLE', 'the list of members keeps changing', { outcome: 'none' });
}

/** @returns why the requesting node cannot replace the member `id` */
async function replace(
  id: number,
  successor: number,
  { isAtAddress }: JoinRequest,
  remove: JoinRules['removeReplaced'],
): Promise<string | undefined> {
  if (isAtAddress !== true) return 'the members do not reach this node at that address';
  return remove === undefined ? 'the members cannot check its records' : await remove(id, successor);
}

/** The id after the highest one of a node that is not disposable, but none that the counter has passed. */
function freeId(members: ReadonlyMap<number, MemberRow>, ids: { readonly next: number }): number {
  let id = 1;
  for (const [other, { isDisposable }] of members) if (isDisposable !== true) id = Math.max(id, other + 1);
  if (isSpentId(id, ids)) id = ids.next;
  while (members.has(id)) id++;
  return id;
}

/** @throws the reason for the refusal */
export function admitted(answer: JoinAnswer): Admission {
  if ('refused' in answer) throw refusal(answer.refused);
  return answer;
}

/** Implements `MetaMember.remove`. */
export async function removeMember(
  client: Meta & { status(): Promise<MemberStatus> },
  id: number,
  { clock, random }: { clock: Clock; random: Random },
): Promise<void> {
  if (await wasDisposed(client, id)) return;
  const key = `${MEMBER_PREFIX}${id}`;
  const found = await client.get(key);
  const { members } = await client.status();
  const isAlreadyMember = members.some((member) => member.id === id);
  if (found === undefined)
    throw new StorageError('INVALID_ARGUMENT', `the cluster has no member ${id}`, {
      hint: `Its members are ${members.map((member) => member.id).join(', ')}`,
    });
  if (isAlreadyMember && !members.some((member) => member.isVoter && member.id !== id))
    throw new StorageError('INVALID_ARGUMENT', `node ${id} is the only member that has a vote`, {
      hint: 'Let others join, and wait until they vote',
    });
  const { isReplaced, ...row } = memberCodec.decode(found.value, key);
  const value = memberCodec.encode({ ...row, isRemoved: true });
  const result = await client.commit({
    id: random.uuid(),
    guards: [{ key, revision: found.revision }],
    puts: [{ key, value }],
  });
  if (!result.ok) return removeMember(client, id, { clock, random });
  const until = clock.monotonic() + REMOVE_TIMEOUT_MS;
  while ((await client.status()).members.some((member) => member.id === id)) {
    if (clock.monotonic() > until)
      throw new StorageError('TIMEOUT', `node ${id} is still a member: the leader will remove it as soon as it can`);
    await sleep({ clock }, POLL_INTERVAL_MS);
  }
}

export function refusal(error: ErrorJson): RobustError {
  return unpackError({ retryable: false, ...error });
}

export function otherToken(where: string): RobustError {
  return new RobustError('JOIN_REFUSED', `the cluster ${where} has another token`, {
    hint: 'Give --token-file the token of that cluster: each member has it in its data directory, in raft/TOKEN. If it is that one, the port is wrong: name meta.port, not cluster.port',
  });
}

export function removed(id: number): ErrorJson {
  return {
    code: 'MEMBER_REMOVED',
    message: `node ${id} was removed from the cluster`,
    hint: 'It can join again as a new node: with an empty data directory, and without node.id or with one that was never used. Keep the old data until the cluster has all its replicas',
  };
}

/** @param id this machine's former node id, if known */
export function clusterExists(evidence: string, id?: number): RobustError {
  return new RobustError('CLUSTER_EXISTS', `this node must not start a second cluster: ${evidence}`, {
    hint: `If this node has lost its disk: ${replacementHint(id)}. To start a new cluster instead, first stop all nodes of the old one`,
  });
}

function replacementHint(id: number | undefined): string {
  return `run \`robust-server cluster remove ${id ?? 'ID'} --machine-is-off\` on a running node, then start this one with \`robust-server cluster join HOST:PORT --token-file FILE\`, an empty data directory and no node.id. It gets a new id`;
}

function idTaken(id: number, address: string): ErrorJson {
  return {
    code: 'JOIN_REFUSED',
    message: `the cluster has a node ${id} already${address === '' ? '' : `, at ${address}`}`,
    hint: `If this machine was node ${id} and has lost its disk: ${replacementHint(id)}. If it is an additional node, leave out node.id or choose an unused one`,
  };
}

function tooManyNodes(count: number, maxNodes: number): ErrorJson {
  return {
    code: 'JOIN_REFUSED',
    message: `the cluster may have ${maxNodes} nodes, and has ${count}`,
    hint: 'Remove nodes that will not return with `robust-server cluster remove`, or raise cluster.maxNodes on the members',
  };
}

function rolesChanged(id: number): ErrorJson {
  return {
    code: 'ROLES_INVALID',
    message: `this data directory has asked to join as node ${id} before, with other roles`,
    hint: 'Use the same roles, or an empty data directory',
  };
}
