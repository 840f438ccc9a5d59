import {
  type Clock,
  isStorageError,
  type Logger,
  type SegmentCheckpoint,
  type SegmentId,
  StorageError,
} from '@robustmq/core';
import { higherEpoch } from '@robustmq/engine-segment-store';
import { isDamage } from './any-copy.ts';
import { type Gathered, gather } from './gather.ts';
import { GRACE_MS } from './limits.ts';
import type { Members } from './members.ts';
import { isAmong } from './placement.ts';
import { recruit } from './recruit.ts';
import type { FencedCopy, RaiseOptions } from './replica/port.ts';
import type { Disk, SegmentRow } from './rows.ts';
import { salvage, tailLost } from './salvage.ts';
import type { SegmentRows } from './segment-rows.ts';

export interface TakeoverOptions {
  readonly members: Members;
  readonly rows: SegmentRows;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Where the end can never be known, the longest copy that is left is sealed. */
  readonly acceptLoss?: boolean;
  /** The row says so: a writer on this node need not be told by its replicas. */
  fenced(id: SegmentId): void;
}

export interface TakenOver {
  readonly row: SegmentRow;
  readonly checkpoint?: SegmentCheckpoint;
}

interface Settling {
  readonly id: SegmentId;
  readonly row: SegmentRow;
  readonly goal: RaiseOptions;
  /** How many replicas have said that their own copy is damaged. */
  readonly damaged: number;
}

interface Answer extends FencedCopy {
  readonly disk: Disk;
}

/**
 * Ends a segment that somebody may still be writing: whoever it is gets nothing acknowledged any more, and all that was acknowledged is below the end.
 * @returns its row, sealed, and core's newest checkpoint, if it was still open
 * @throws FENCED when a higher epoch has it, SEGMENT_UNKNOWN, SEGMENT_LOST, CORRUPT; TIMEOUT while too few replicas answer
 */
export async function takeOver(options: TakeoverOptions, id: SegmentId, epoch: number): Promise<TakenOver> {
  const { rows } = options;
  for (;;) {
    const known = await rows.get(id);
    if (known === undefined)
      throw new StorageError('SEGMENT_UNKNOWN', 'There is no such segment', {
        where: `segment ${id}`,
        outcome: 'none',
      });
    const { row, revision } = known;
    if (epoch < row.epoch) throw higherEpoch(id, epoch, row.epoch);
    if (row.state === 'SEALED') {
      if (row.mayBeShort === true && options.acceptLoss !== true) throw tailLost(id, row);
      if (epoch === row.epoch || (await rows.put(id, { ...row, epoch }, revision)) !== undefined) return { row };
      continue;
    }
    const recovering: SegmentRow = { ...row, state: 'RECOVERING', epoch, term: row.term + 1 };
    const taken = await rows.put(id, recovering, revision);
    if (taken === undefined) continue;
    options.fenced(id);
    const sealed = await findEnd(options, id, recovering);
    const checkpoint = await rows.checkpoint(row);
    if (sealed !== undefined && (await rows.put(id, sealed, taken)) !== undefined)
      return { row: sealed, ...(checkpoint !== undefined && checkpoint.at <= sealed.end && { checkpoint }) };
    // somebody has taken it over meanwhile, or deleted it
  }
}

/** @returns `undefined` when a higher term has fenced the replicas */
async function findEnd(options: TakeoverOptions, id: SegmentId, row: SegmentRow): Promise<SegmentRow | undefined> {
  const { members, clock } = options;
  const { copy, term, replicas, quorum } = row;
  // any so many of the replicas have one among them that has synced what was acknowledged
  const enough = replicas.length - quorum + 1;
  const asked = replicas.map(async (disk): Promise<Answer> => {
    const answer = await members.of(disk.node).fence({ copy, storage: disk.storage }, { term });
    return { ...answer, disk };
  });
  // the more answer, the more disks are known to have it all
  const answers = await gather(clock, asked, { enough: Math.max(enough, quorum), graceMs: GRACE_MS });
  if (answers.failed.some((error) => isStorageError(error, 'FENCED'))) return undefined;
  try {
    return await settleEnd(options, id, row, answers);
  } catch (error) {
    if (options.acceptLoss !== true || !isStorageError(error, 'SEGMENT_LOST', 'CORRUPT')) throw error;
    const left = await salvage(members, id, row);
    if (left === undefined) throw error;
    return left;
  }
}

/** Takes the end from the answers, and brings `quorum` disks up to it. @returns as {@link findEnd} */
async function settleEnd(
  options: TakeoverOptions,
  id: SegmentId,
  row: SegmentRow,
  { came, failed }: Gathered<Answer>,
): Promise<SegmentRow | undefined> {
  const { members, clock, logger } = options;
  const { copy, term, replicas, quorum } = row;
  // one that was cut vouches for no end, as long as another may yet say more
  const isFinal = came.length + failed.filter(isDamage).length === replicas.length;
  // a restored one vouches for none until it was compared with all others, and a wiped disk can never be compared with
  const isCompared =
    came.length + failed.filter((error) => isStorageError(error, 'SEGMENT_UNKNOWN')).length === replicas.length;
  const certain = came.filter(({ mayBeShort, isRestored }) =>
    isRestored === true ? isCompared : isFinal || mayBeShort !== true,
  );
  // whoever does not answer may have it all: so many of the answers have what was acknowledged
  const counted = quorum - (replicas.length - certain.length);
  // the longest, though no other may reach it: a log that was cut short looks like one that lagged
  const last = counted > 0 ? came.toSorted((a, b) => b.end - a.end)[0] : undefined;
  if (last === undefined) throw tooFew(id, row, { came, failed, disks: await members.refresh() });
  const { end, bytes, disk: from } = last;
  const committed = Math.max(...came.map((answer) => answer.committed));
  if (end < committed)
    throw new StorageError('CORRUPT', `The replicas end at ${end}, and ${committed} was acknowledged`, {
      where: `segment ${id}`,
      hint: 'A disk has lost what it had synced. Start the other replicas, or keep what is left with `topic recover --accept-loss`',
    });
  const raised = came.map(async ({ disk, end: own }): Promise<Disk> => {
    if (own < end) await members.of(disk.node).raise({ copy, storage: disk.storage }, { term, end, bytes, from });
    return disk;
  });
  // only who has said to have it all counts as a whole copy
  const whole = await gather(clock, raised, { enough: quorum, graceMs: GRACE_MS });
  if (whole.failed.some((error) => isStorageError(error, 'FENCED'))) return undefined;
  // a tail that is damaged or finds no room must not keep the segment shut, when the others can tell the end without it
  const isStuck =
    whole.came.length < quorum && whole.failed.every((error) => isStorageError(error, 'DISK_FULL') || isDamage(error));
  if (isStuck && whole.failed.length > 0 && counted > 1)
    return await settleEnd(options, id, row, { came: came.filter((answer) => answer !== last), failed });
  const damaged = failed.filter(isUnusable).length;
  const holders = await reachQuorum(options, { id, row, damaged, goal: { term, end, bytes, from } }, whole);
  if (holders === undefined) return undefined;
  logger.info({ segment: id, end, replicas: holders.length }, 'a segment was taken over');
  return { ...row, state: 'SEALED', end, replicas: holders };
}

/**
 * Fewer than `quorum` answers can tell the end, but it may lie behind what the silent replicas have. Sealed like that, the segment would be lost with fewer disks
 * than were promised: so other nodes get a copy first.
 * @returns the disks that have all of it; `undefined` when a higher term has fenced one
 */
async function reachQuorum(
  options: TakeoverOptions,
  { id, row, goal, damaged }: Settling,
  whole: Gathered<Disk>,
): Promise<readonly Disk[] | undefined> {
  const { members } = options;
  const { copy, base, quorum, replicas } = row;
  if (whole.came.length >= quorum) return whole.came;
  const all = await members.refresh();
  const candidates = all.filter((member) => member.isJournal && !isAmong(member, replicas));
  const make = async ({ node, storage }: Disk): Promise<void> => {
    const state = await members.of(goal.from.node).state({ copy, storage: goal.from.storage });
    // one that was left out has a part of it
    await members
      .of(node)
      .create({ copy, storage }, { base, state })
      .catch((error: unknown) => {
        if (!isStorageError(error, 'SEGMENT_EXISTS')) throw error;
      });
    await members.of(node).raise({ copy, storage }, goal);
  };
  const { came, failed } = await recruit(options, { id, have: whole.came, candidates, wanted: quorum, quorum, make });
  if (failed.some((error) => isStorageError(error, 'FENCED'))) return undefined;
  // nobody waits for disks that the cluster does not have any more, or whose copy is damaged
  const possible = candidates.length + replicas.filter((disk) => isAmong(disk, all)).length - damaged;
  if (came.length >= Math.min(quorum, possible)) return came;
  const silent = [...replicas, ...candidates].filter((disk) => isAmong(disk, all) && !isAmong(disk, came));
  throw new StorageError(
    'TIMEOUT',
    `The segment is sealed once ${quorum} disks have all of it, and ${came.length} have`,
    {
      where: `segment ${id}`,
      hint: `Start nodes ${silent.map(({ node }) => node).join(', ')} again, or check their disks and the network`,
      cause: failed[0] ?? whole.failed[0],
    },
  );
}

/** The disk is the one that the row names, and its copy is damaged, or missing after a restore. */
function isUnusable(error: unknown): boolean {
  return isStorageError(error, 'CORRUPT', 'SEGMENT_UNKNOWN');
}

/** `disks`: those that there are. */
function tooFew(
  id: SegmentId,
  { replicas, quorum }: SegmentRow,
  { came, failed, disks }: Gathered<Answer> & { readonly disks: readonly Disk[] },
): StorageError {
  const enough = replicas.length - quorum + 1;
  const gone = failed.filter(isUnusable).length + replicas.filter((disk) => !isAmong(disk, disks)).length;
  const nodes = replicas.map(({ node }) => node).join(', ');
  const [cause] = failed;
  if (replicas.length - gone < enough)
    return new StorageError('SEGMENT_LOST', `Too few disks still have the segment: ${gone} of nodes ${nodes} do not`, {
      where: `segment ${id}`,
      hint: 'Put an old disk back, or keep what is left with `topic recover --accept-loss`',
      cause,
    });
  const restored = came.flatMap(({ disk, isRestored }) => (isRestored === true ? disk.node : [])).join(', ');
  // a disk may have answered and been wiped since: it counts once
  const answered = came.filter(({ disk }) => isAmong(disk, disks)).length;
  if (restored !== '' && answered + gone >= replicas.length)
    return new StorageError(
      'SEGMENT_LOST',
      `The end of the segment may be lost: ${gone} of nodes ${nodes} no longer have it, and the disk of node ${restored} was restored from a backup`,
      {
        where: `segment ${id}`,
        hint: 'Put an old disk back, or keep what is left with `topic recover --accept-loss`',
        cause,
      },
    );
  if (restored !== '')
    return new StorageError(
      'TIMEOUT',
      `The disk of node ${restored} was restored from a backup, so the end of the segment is known once all of nodes ${nodes} answer`,
      {
        where: `segment ${id}`,
        hint: 'Start these nodes. If one is lost for good, remove it with --accept-data-loss, then run `topic recover --accept-loss`',
        cause,
      },
    );
  return new StorageError('TIMEOUT', `Where the segment ends is known once ${enough} of nodes ${nodes} answer`, {
    where: `segment ${id}`,
    hint: 'Start these nodes again, or check the network between them',
    cause,
  });
}
