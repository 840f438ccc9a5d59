/**
 * Cluster membership, stored as the Meta rows `member/<id>`. The leader reconciles Raft's configuration with them, so
 * an operator requests a change with one commit at any member, and it survives leader changes.
 */
import { type RowCodec, rowCodec } from '@robustmq/core';
import type { Address } from '@robustmq/proto';
import type { PublishedCommit } from './entries.ts';
import type { Members, Replica } from './replica.ts';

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
}

export const MEMBER_PREFIX = 'member/';

export const memberCodec: RowCodec<MemberRow> = rowCodec('E', 1, ({ address, disk, isRemoved }) => {
  if (typeof address !== 'string' || typeof disk !== 'string') throw new Error('address or disk is missing');
  return { address, disk, ...(isRemoved === true && { isRemoved }) };
});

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
 * @param spare the voter to demote, if necessary
 */
export function nextChange(
  rows: ReadonlyMap<number, MemberRow>,
  { voters, learners }: Members,
  hasCaughtUp: (id: number) => boolean,
  spare?: number,
): MemberChange | undefined {
  const known = new Set([...voters, ...learners]);
  for (const id of known)
    if (rows.get(id)?.isRemoved === true && (voters.length > 1 || !voters.includes(id))) return ['remove', id];
  for (const [id, row] of rows) if (isInRaft(row) && !known.has(id)) return ['learner', id];
  const ready = learners.filter(hasCaughtUp);
  const [first] = ready;
  const isOdd = voters.length % 2 === 1;
  if (first === undefined && !isOdd && voters.length > 2 && spare !== undefined) return ['learner', spare];
  if (first === undefined || voters.length >= MAX_VOTERS || (isOdd && ready.length < 2)) return undefined;
  return ['add', first];
}

/** This member's view of the membership rows, which may be stale. */
export class MemberRows {
  readonly #rows = new Map<number, MemberRow>();

  get all(): ReadonlyMap<number, MemberRow> {
    return this.#rows;
  }

  get(id: number): MemberRow | undefined {
    return this.#rows.get(id);
  }

  async read(replica: Pick<Replica, 'list'>): Promise<void> {
    this.#rows.clear();
    const { entries } = await replica.list({ prefix: MEMBER_PREFIX });
    for (const { key, value } of entries) this.#store(key, value);
  }

  follow(commits: readonly PublishedCommit[]): void {
    for (const { events } of commits)
      for (const event of events)
        if (event.type === 'put' && event.key.startsWith(MEMBER_PREFIX)) this.#store(event.key, event.value);
  }

  #store(key: string, value: Uint8Array): void {
    this.#rows.set(Number(key.slice(MEMBER_PREFIX.length)), memberCodec.decode(value, key));
  }
}

/** `host:port`, also `[::1]:9646`. */
export function addressOf(text: string | undefined): Address | undefined {
  const match = /^(?:\[(.+)\]|([^:]+)):(\d+)$/.exec(text ?? '');
  return match === null ? undefined : { host: match[1] ?? match[2] ?? '', port: Number(match[3]) };
}
