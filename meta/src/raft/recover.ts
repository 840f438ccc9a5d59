import { type Random, RobustError } from '@robustmq/core';
import { readFrame } from '@robustmq/raft-core';
import { encodeEntry, encodeMutations, entryOfMutations } from './entries.ts';
import { MemberDirectory } from './member-directory.ts';
import { isInRaft, MEMBER_PREFIX, memberCodec, readMembers } from './member-rows.ts';
import { type CommittedEntry, Replica } from './replica.ts';

const READ_BYTES: number = 4 * 1024 * 1024;

export interface Recovery {
  readonly id: number;
  /**
   * Term and index of the last entry in its log. The member with the highest term, then the highest index, is the most
   * up to date.
   */
  readonly term: number;
  readonly index: number;
  /** The members that were removed. */
  readonly lost: readonly number[];
  readonly tokenFile: string;
}

/** Implements `recoverRaftMember`. */
export async function recoverMember(
  paths: { readonly dir: string; readonly alone: string },
  { random, dryRun = false }: { readonly random: Random; readonly dryRun?: boolean },
): Promise<Recovery> {
  const directory = new MemberDirectory(paths.dir, paths.alone);
  if (!(await directory.isMember()))
    throw new RobustError('NOT_A_MEMBER', 'this data directory does not belong to a member of a cluster', {
      hint: 'Specify the data directory of a surviving node with the role meta',
    });
  const identity = await directory.identity();
  const { id } = identity;
  const log = await directory.openLog();
  const rows = await Replica.open(directory.rows.path);
  const { tokenFile } = directory;
  try {
    const lastTerm = log.term(log.last());
    const isAhead = rows.index > log.last(); // a copy was installed, but the log was not reset yet
    const term = isAhead || typeof lastTerm === 'string' ? rows.place.term : lastTerm;
    const index = Math.max(rows.index, log.last());
    const { voters, learners } = rows.place.members;
    const lost = [...voters, ...learners].filter((other) => other !== id);
    if (dryRun) return { id, term, index, lost, tokenFile };
    // change the token first, so that the others cannot reach this member even if the rest fails
    await directory.saveIdentity(
      { id, disk: identity.disk, seeds: {}, isRecovered: true },
      `${random.uuid()}${random.uuid()}`,
    );
    const members = { voters: [id], learners: [] };
    while (rows.index < log.last()) {
      const found = log.entries(rows.index + 1, log.last() + 1, READ_BYTES);
      if (typeof found === 'string') throw new Error(`entry ${rows.index + 1} of the log is ${found}`);
      await rows.apply(
        found.map(readFrame).map((entry) => ({ ...entry, members: entry.isChange ? members : undefined })),
      );
    }
    const next = Math.max(term, log.hardState?.term ?? 0) + 1;
    await rows.apply(await withoutOthers(rows, id, next, random));
    const place = { index: rows.index, term: next, members };
    await rows.moveTo({ ...place, isCopy: true });
    log.restart(place.index, next, { term: next, vote: 0, commit: place.index });
    return { id, term, index, lost, tokenFile };
  } finally {
    await rows.close();
    log.close();
  }
}

/** Entries that remove all other members. Nodes without the role meta stay in the cluster with their records. */
async function withoutOthers(rows: Replica, id: number, term: number, random: Random): Promise<CommittedEntry[]> {
  const puts = [...(await readMembers(rows))]
    .filter(([other, row]) => other !== id && isInRaft(row))
    .map(([other, { address, disk }]) => ({
      key: `${MEMBER_PREFIX}${other}`,
      value: memberCodec.encode({ address, disk, isRemoved: true }),
    }));
  const session = `${id}-recovery`;
  const mutation = { id: random.uuid(), puts };
  return [
    encodeEntry({ type: 'session-begun', session }),
    entryOfMutations([encodeMutations([{ session, number: 1, seen: 0, mutation }])]),
    encodeEntry({ type: 'session-ended', session }),
  ].map((data, at) => ({ index: rows.index + 1 + at, term, data, members: undefined }));
}
