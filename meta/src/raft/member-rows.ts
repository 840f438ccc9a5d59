/**
 * Cluster membership, stored as the Meta rows `member/<id>`. The leader reconciles Raft's configuration with them, so
 * an operator requests a change with one commit at any member, and it survives leader changes.
 */
import type { Meta } from '@robustmq/core';
import {
  DISPOSABLE_IDS_KEY,
  disposableIdsCodec,
  HISTORY_KEY,
  type History,
  isSpentId,
  MEMBER_PREFIX,
  marksIn,
  NODES,
  nodeCodec,
} from '@robustmq/core/internal/cluster';
import { type RowCodec, rowCodec, rowsOf } from '@robustmq/core/internal/meta';
import type { Address } from '@robustmq/proto';
import { isPlaceholder } from '../stored/placeholder.ts';
import type { PublishedCommit } from './entries.ts';
import type { Members, Replica } from './replica.ts';
import type { Location } from './voter-spread.ts';

/** The server writes it before the founder admits any node. */
const CLUSTER_ID_KEY = 'cluster/id';

export interface MemberRow {
  /**
   * The `host:port` at which the other members reach this node. Empty for a node without the role meta, whose row only
   * reserves its id.
   */
  readonly address: string;
  /** The id of its data directory. A different directory with the same node id is a different node. */
  readonly disk: string;
  /** Removal is permanent: the id is never reused. */
  readonly isRemoved?: boolean;
  /** It was removed because an empty directory took its address, and not by an operator. */
  readonly isReplaced?: boolean;
  /** A disposable broker's row is deleted when it is removed. */
  readonly isDisposable?: boolean;
}

export { MEMBER_PREFIX };

export const memberCodec: RowCodec<MemberRow> = rowCodec('E', 1, (json) => {
  const { address, disk, isRemoved, isReplaced, isDisposable } = json;
  if (typeof address !== 'string' || typeof disk !== 'string') throw new Error('address or disk is missing');
  return {
    address,
    disk,
    ...(isRemoved === true && { isRemoved }),
    ...(isReplaced === true && { isReplaced }),
    ...(isDisposable === true && { isDisposable }),
  };
});

/** All member rows, by node id. */
export async function readMembers(
  meta: Pick<Meta, 'list'>,
): Promise<Map<number, MemberRow & { readonly revision: number }>> {
  const members = new Map<number, MemberRow & { readonly revision: number }>();
  for await (const { key, value, revision } of rowsOf(meta, MEMBER_PREFIX))
    members.set(idOf(key), { ...memberCodec.decode(value, key), revision });
  return members;
}

/** Whether the node should be in Raft's configuration. */
export function isInRaft({ address, isRemoved }: MemberRow): boolean {
  return address !== '' && isRemoved !== true;
}

export type MemberChange = readonly [kind: 'add' | 'learner' | 'remove', id: number];

/** More voters slow down each commit and add little safety. */
const MAX_VOTERS = 5;

/**
 * The next single change to Raft's configuration. A new member gets a vote only once it has caught up. Since two voters
 * tolerate no more failures than one, the second is promoted only when the third is ready too. For the same reason, one
 * of four voters is demoted to a learner.
 *
 * A dead voter is demoted once a learner is ready, and the even number of voters then gets that learner promoted. In
 * the opposite order, the majority would for a moment depend on the learner.
 * @param spare the voter to demote, if necessary
 * @param dead a voter to replace, without which the others have a majority
 */
export function nextChange(
  rows: ReadonlyMap<number, MemberRow>,
  { voters, learners }: Members,
  hasCaughtUp: (id: number) => boolean,
  spare?: number,
  dead?: number,
): MemberChange | undefined {
  const known = new Set([...voters, ...learners]);
  for (const id of known)
    if (rows.get(id)?.isRemoved === true && (voters.length > 1 || !voters.includes(id))) return ['remove', id];
  for (const [id, row] of rows) if (isInRaft(row) && !known.has(id)) return ['learner', id];
  const ready = learners.filter(hasCaughtUp);
  const [first] = ready;
  const isOdd = voters.length % 2 === 1;
  if (first !== undefined && isOdd && dead !== undefined) return ['learner', dead];
  const canGrow = first !== undefined && voters.length < MAX_VOTERS;
  if (!canGrow && !isOdd && voters.length > 2 && spare !== undefined) return ['learner', spare];
  if (!canGrow || (isOdd && ready.length < 2)) return undefined;
  return ['add', first];
}

/** This member's view of the membership rows, which may be stale. */
export class MemberRows {
  clusterId: string | undefined;
  history: History = { revision: 0, marks: '' };
  #rows = new Map<number, MemberRow>();
  #disposableIds = { next: 0 };
  #locations = new Map<number, Location>();

  /** Lacks a member until its first start has completed. */
  get locations(): ReadonlyMap<number, Location> {
    return this.#locations;
  }

  get all(): ReadonlyMap<number, MemberRow> {
    return this.#rows;
  }

  get(id: number): MemberRow | undefined {
    return this.#rows.get(id);
  }

  /** A removed node has a row that says so, or was disposable and has none. */
  isRemoved(id: number): boolean {
    const row = this.#rows.get(id);
    if (row === undefined) return isSpentId(id, this.#disposableIds);
    // the placeholder for the next disposable broker is marked as removed, and a lagging member may still have it
    return row.isRemoved === true && !isPlaceholder(row);
  }

  async read(replica: Pick<Replica, 'get' | 'list'>): Promise<void> {
    const { revision, entries } = await replica.list({ prefix: HISTORY_KEY, limit: 1 });
    this.history = { revision, marks: marksIn(entries[0]) };
    const cluster = await replica.get(CLUSTER_ID_KEY);
    this.clusterId = cluster && Buffer.from(cluster.value).toString();
    const ids = await replica.get(DISPOSABLE_IDS_KEY);
    const locations = new Map<number, Location>();
    for await (const { key, value } of rowsOf(replica, NODES)) noteLocation(locations, key, value);
    this.#locations = locations;
    this.#rows = await readMembers(replica);
    this.#disposableIds = ids === undefined ? { next: 0 } : disposableIdsCodec.decode(ids.value, ids.key);
  }

  follow(commits: readonly PublishedCommit[]): void {
    let { marks } = this.history;
    for (const { events } of commits)
      for (const event of events) {
        const { key } = event;
        if (event.type === 'put' && key === HISTORY_KEY) marks = marksIn(event);
        if (event.type === 'put' && key === CLUSTER_ID_KEY) this.clusterId = Buffer.from(event.value).toString();
        if (event.type === 'put' && key === DISPOSABLE_IDS_KEY)
          this.#disposableIds = disposableIdsCodec.decode(event.value, key);
        if (key.startsWith(NODES)) noteLocation(this.#locations, key, event.type === 'put' ? event.value : undefined);
        if (!key.startsWith(MEMBER_PREFIX)) continue;
        if (event.type === 'put') this.#rows.set(idOf(key), memberCodec.decode(event.value, key));
        else this.#rows.delete(idOf(key));
      }
    this.history = { revision: commits.at(-1)?.events[0]?.revision ?? this.history.revision, marks };
  }
}

function noteLocation(locations: Map<number, Location>, key: string, value: Uint8Array | undefined): void {
  const id = Number(key.slice(NODES.length));
  locations.delete(id);
  try {
    if (value !== undefined) locations.set(id, nodeCodec.decode(value, key));
  } catch {
    // the row belongs to core, which reports it; an unknown location must not stop Meta
  }
}

function idOf(key: string): number {
  return Number(key.slice(MEMBER_PREFIX.length));
}

/** `host:port`, also `[::1]:9646`. */
export function addressOf(text: string | undefined): Address | undefined {
  const match = /^(?:\[(.+)\]|([^:]+)):(\d+)$/.exec(text ?? '');
  return match === null ? undefined : { host: match[1] ?? match[2] ?? '', port: Number(match[3]) };
}
