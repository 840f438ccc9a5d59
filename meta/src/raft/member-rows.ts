/**
 * Who belongs to the cluster, as rows of Meta: `member/<id>`. The leader makes Raft's own list of members follow them, so an operator asks for a
 * change by one commit, at any member, and no later leader forgets it.
 */
import { type RowCodec, rowCodec } from '@robustmq/core';
import type { Address } from '@robustmq/proto';
import type { ToldCommit } from './entries.ts';
import type { Members, Replica } from './replica.ts';

export interface MemberRow {
  /** `host:port` where the other members reach it. Empty: a node without the role meta, whose row only holds its id. */
  readonly address: string;
  /** Of its data directory: another one with the same id is somebody else. */
  readonly disk: string;
  /** For good: the id is never used again. */
  readonly isRemoved?: boolean;
}

export const MEMBERS = 'member/';

export const memberCodec: RowCodec<MemberRow> = rowCodec('E', 1, ({ address, disk, isRemoved }) => {
  if (typeof address !== 'string' || typeof disk !== 'string') throw new Error('address or disk is missing');
  return { address, disk, ...(isRemoved === true && { isRemoved }) };
});

/** It belongs among Raft's members. */
export function isInRaft({ address, isRemoved }: MemberRow): boolean {
  return address !== '' && isRemoved !== true;
}

export type MemberChange = readonly [kind: 'add' | 'learner' | 'remove', id: number];

/** More voters make each commit slower, and a cluster hardly safer. */
const MAX_VOTERS = 5;

/**
 * The next change of Raft's members, one at a time. A new member has no vote before it has the log; and since two voters survive no more failures than
 * one, the second one is let in when the third is ready, too. For the same reason, one of four voters becomes a learner again.
 * @param spare the voter to demote, if one has to be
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

/** The rows as this member has them: they may be behind. */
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
    const { entries } = await replica.list({ prefix: MEMBERS });
    for (const { key, value } of entries) this.#take(key, value);
  }

  follow(commits: readonly ToldCommit[]): void {
    for (const { events } of commits)
      for (const event of events)
        if (event.type === 'put' && event.key.startsWith(MEMBERS)) this.#take(event.key, event.value);
  }

  #take(key: string, value: Uint8Array): void {
    this.#rows.set(Number(key.slice(MEMBERS.length)), memberCodec.decode(value, key));
  }
}

/** `host:port`, also `[::1]:9646`. */
export function addressOf(text: string | undefined): Address | undefined {
  const match = /^(?:\[(.+)\]|([^:]+)):(\d+)$/.exec(text ?? '');
  return match === null ? undefined : { host: match[1] ?? match[2] ?? '', port: Number(match[3]) };
}
