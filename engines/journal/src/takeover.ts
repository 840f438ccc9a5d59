import {
  type Clock,
  isStorageError,
  type Logger,
  type SegmentCheckpoint,
  type SegmentId,
  StorageError,
} from '@robustmq/core';
import { countMachines } from '@robustmq/core/internal/broker';
import { higherEpoch } from '@robustmq/engine-segment-store';
import { isDamage } from './any-copy.ts';
import { type GatherResult, gather } from './gather.ts';
import { GRACE_MS } from './limits.ts';
import type { Members } from './members.ts';
import { isAmong, onOtherMachines } from './placement.ts';
import { recruit } from './recruit.ts';
import type { FencedCopy, RaiseOptions } from './replica/port.ts';
import type { Disk, SegmentRow } from './rows.ts';
import { salvage, tailLostError } from './salvage.ts';
import type { SegmentRows } from './segment-rows.ts';

export interface TakeoverOptions {
  readonly members: Members;
  readonly rows: SegmentRows;
  readonly clock: Clock;
  readonly logger: Logger;
  /**
   * If the true end can never be determined, seal at the end of the longest remaining copy. If other disks are too full
   * for a copy, seal with fewer than `quorum`.
   */
  readonly acceptLoss?: boolean;
  /**
   * Called once the row records the takeover, so that a writer on this node fails without waiting for its replicas to
   * reject it.
   */
  fenced(id: SegmentId): void;
}

export interface TakeoverResult {
  readonly row: SegmentRow;
  readonly checkpoint?: SegmentCheckpoint;
}

interface SealPlan {
  readonly id: SegmentId;
  readonly row: SegmentRow;
  readonly goal: RaiseOptions;
  readonly damaged: readonly Disk[];
}

interface FenceResponses extends GatherResult<FenceResponse> {
  /** The replicas that reported their own copy as damaged. */
  readonly damaged: readonly Disk[];
}

interface FenceResponse extends FencedCopy {
  readonly disk: Disk;
}

/**
 * Fences and seals a segment that may still have a writer. That writer gets no further acknowledgements, and every
 * acknowledged append is below the end offset.
 * @returns the sealed row and, if the segment was still open, core's latest checkpoint
 * @throws FENCED if a higher epoch owns it, SEGMENT_UNKNOWN, SEGMENT_LOST, CORRUPT; TIMEOUT while too few replicas
 * respond
 */
export async function takeOver(options: TakeoverOptions, id: SegmentId, epoch: number): Promise<TakeoverResult> {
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
      if (row.mayBeShort === true && options.acceptLoss !== true) throw tailLostError(id, row);
      if (epoch === row.epoch || (await rows.put(id, { ...row, epoch }, revision)) !== undefined) return { row };
      continue;
    }
    const recovering: SegmentRow = { ...row, state: 'RECOVERING', epoch, term: row.term + 1 };
    const newRevision = await rows.put(id, recovering, revision);
    if (newRevision === undefined) continue;
    options.fenced(id);
    const sealed = await findEnd(options, id, recovering);
    const checkpoint = await rows.checkpoint(row);
    if (sealed !== undefined && (await rows.put(id, sealed, newRevision)) !== undefined)
      return { row: sealed, ...(checkpoint !== undefined && checkpoint.at <= sealed.end && { checkpoint }) };
    // the segment was taken over or deleted concurrently
  }
}

/** @returns `undefined` when a higher term has fenced the replicas */
async function findEnd(options: TakeoverOptions, id: SegmentId, row: SegmentRow): Promise<SegmentRow | undefined> {
  const { members, clock } = options;
  const { copy, term, replicas, quorum } = row;
  // any set of this many replicas includes one that has synced every acknowledged append
  const enough = replicas.length - quorum + 1;
  const damaged: Disk[] = [];
  const fenceCalls = replicas.map(async (disk): Promise<FenceResponse> => {
    try {
      return { ...(await members.of(disk.node).fence({ copy, storage: disk.storage }, { term })), disk };
    } catch (error) {
      if (isUnusable(error)) damaged.push(disk);
      throw error;
    }
  });
  // the more replicas respond, the more disks are known to have a complete copy
  const responses = await gather(clock, fenceCalls, { enough: Math.max(enough, quorum), graceMs: GRACE_MS });
  if (responses.failed.some((error) => isStorageError(error, 'FENCED'))) return undefined;
  const succeeded = await withoutCutOff(members, row, responses.succeeded);
  try {
    return await resolveEnd(options, id, row, { ...responses, succeeded, damaged });
  } catch (error) {
    if (options.acceptLoss !== true || !isStorageError(error, 'SEGMENT_LOST', 'CORRUPT')) throw error;
    const left = await salvage(members, id, row);
    if (left === undefined) throw error;
    return left;
  }
}

/**
 * A node that is cut off may answer the fence, but be unable to send or receive the tail. Its response is treated as
 * lost if the others are sure to have every acknowledged append, and a quorum can be reached without it.
 */
async function withoutCutOff(
  members: Members,
  { replicas, quorum }: SegmentRow,
  responses: readonly FenceResponse[],
): Promise<readonly FenceResponse[]> {
  const enough = replicas.length - quorum + 1;
  if (responses.length <= enough || responses.every(({ end }) => end === responses[0]?.end)) return responses;
  const reachable = (await members.recent()).filter(({ isCutOff }) => isCutOff !== true);
  const rest = responses.filter(({ disk }) => isAmong(disk, reachable));
  const committed = Math.max(...responses.map((response) => response.committed));
  const isSufficient =
    rest.filter(({ mayBeShort, isRestored }) => mayBeShort !== true && isRestored !== true).length >= enough &&
    rest.some(({ end }) => end >= committed) &&
    countMachines(reachable.filter(({ isJournal }) => isJournal)) >= quorum;
  return isSufficient ? rest : responses;
}

/**
 * Determines the end offset from the fence responses and catches `quorum` disks up to it.
 * @param longer intact replicas whose unacknowledged tail was given up, because no other disk has space for it
 * @returns the same as {@link findEnd}
 */
async function resolveEnd(
  options: TakeoverOptions,
  id: SegmentId,
  row: SegmentRow,
  { succeeded: responded, failed, damaged }: FenceResponses,
  longer: readonly Disk[] = [],
): Promise<SegmentRow | undefined> {
  const { members, clock, logger } = options;
  const { copy, term, replicas, quorum } = row;
  // A truncated replica is not trusted for the end offset while another replica may still report a higher one.
  const isFinal = responded.length + failed.filter(isDamage).length === replicas.length;
  // a restored replica is not trusted until it has been compared with all others, which is impossible if a disk was
  // wiped
  const isCompared =
    responded.length + failed.filter((error) => isStorageError(error, 'SEGMENT_UNKNOWN')).length === replicas.length;
  const trusted = responded.filter(({ mayBeShort, isRestored }) =>
    isRestored === true ? isCompared : isFinal || mayBeShort !== true,
  );
  // The replicas without a trusted response may belong to an append's write quorum, so only this many of the trusted
  // responses are sure to have any given acknowledged append.
  const counted = quorum - (replicas.length - trusted.length);
  // take the longest copy even if no other replica reaches its end: a truncated log looks the same as a lagging one
  const longest = counted > 0 ? responded.toSorted((a, b) => b.end - a.end)[0] : undefined;
  if (longest === undefined)
    throw tooFewReplicasError(id, row, { succeeded: responded, failed, disks: await members.refresh() });
  const { end, bytes, disk: from } = longest;
  const committed = Math.max(...responded.map((response) => response.committed));
  if (end < committed)
    throw new StorageError('CORRUPT', `The replicas end at ${end}, but ${committed} was acknowledged`, {
      where: `segment ${id}`,
      hint: 'A disk has lost data that it had synced. Start the other replicas, or keep what is left with `topic recover --accept-loss`',
    });
  // A tail that may be acknowledged cannot be given up, and retention frees no space until the segment is sealed.
  const goal = { term, end, bytes, from, mayUseReserve: counted === 1 && longer.length === 0 };
  const catchUps = responded.map(async ({ disk, end: replicaEnd }): Promise<Disk> => {
    if (replicaEnd < end) await members.of(disk.node).raise({ copy, storage: disk.storage }, goal);
    return disk;
  });
  // only a replica that confirms having everything counts as a complete copy
  const complete = await gather(clock, [...catchUps, ...longer.map(async (disk) => disk)], {
    enough: quorum,
    graceMs: GRACE_MS,
  });
  if (complete.failed.some((error) => isStorageError(error, 'FENCED'))) return undefined;
  // a tail that is damaged or does not fit on disk must not block recovery if the other replicas can determine the end
  // without it
  const isStuck =
    complete.succeeded.length < quorum &&
    complete.failed.every((error) => isStorageError(error, 'DISK_FULL') || isDamage(error));
  if (isStuck && complete.failed.length > 0 && counted > 1) {
    const shorter = { succeeded: responded.filter((response) => response !== longest), failed, damaged };
    return await resolveEnd(options, id, row, shorter, complete.failed.some(isDamage) ? longer : [...longer, from]);
  }
  const holders = await reachQuorum(options, { id, row, damaged, goal }, complete);
  if (holders === undefined) return undefined;
  logger.info({ segment: id, end, replicas: holders.length }, 'a segment was taken over');
  return { ...row, state: 'SEALED', end, replicas: holders };
}

/**
 * Makes sure that `quorum` disks have a complete copy. Fewer than `quorum` responses can determine the end offset, but
 * that offset may be beyond what the unresponsive replicas have. Sealed in that state, the segment would tolerate fewer
 * disk failures than promised, so it is copied to other nodes first.
 * @returns the disks that have a complete copy; `undefined` if a higher term has fenced one of them
 */
async function reachQuorum(
  options: TakeoverOptions,
  { id, row, goal, damaged }: SealPlan,
  complete: GatherResult<Disk>,
): Promise<readonly Disk[] | undefined> {
  const { members } = options;
  const { copy, base, quorum, replicas } = row;
  if (complete.succeeded.length >= quorum) return complete.succeeded;
  const all = await members.refresh();
  const candidates = all.filter((member) => member.isJournal && !isAmong(member, replicas));
  const make = async ({ node, storage }: Disk): Promise<void> => {
    const state = await members.of(goal.from.node).state({ copy, storage: goal.from.storage });
    // a replica that was dropped from the segment earlier already has a partial copy
    await members
      .of(node)
      .create({ copy, storage }, { base, state, mayUseReserve: goal.mayUseReserve === true })
      .catch((error: unknown) => {
        if (!isStorageError(error, 'SEGMENT_EXISTS')) throw error;
      });
    await members.of(node).raise({ copy, storage }, goal);
  };
  const { succeeded: responded, failed } = await recruit(options, {
    id,
    have: complete.succeeded,
    candidates,
    wanted: quorum,
    quorum,
    make,
  });
  if (failed.some((error) => isStorageError(error, 'FENCED'))) return undefined;
  // do not wait for disks that are no longer in the cluster, whose copy is damaged, or whose machine already has one
  const possible = [...all.filter((member) => isAmong(member, replicas) && !isAmong(member, damaged)), ...candidates];
  if (responded.length >= Math.min(quorum, countMachines(possible))) return responded;
  const lacksSpace = [...complete.failed, ...failed].some((error) => isStorageError(error, 'DISK_FULL'));
  // retention can then free space, and the missing copies are made later
  if (lacksSpace && options.acceptLoss === true) return responded;
  const remedy = lacksSpace
    ? 'free disk space, or continue with fewer copies with `topic recover --accept-loss`'
    : 'or check their disks and the network';
  const holders = all.filter((member) => isAmong(member, responded));
  const silent = onOtherMachines(possible, holders);
  throw new StorageError(
    'TIMEOUT',
    `Sealing the segment requires a complete copy on ${quorum} disks, but only ${responded.length} have one`,
    {
      where: `segment ${id}`,
      hint: `Start nodes ${silent.map(({ node }) => node).join(', ')} again, ${remedy}`,
      cause: failed[0] ?? complete.failed[0],
    },
  );
}

/**
 * Whether the error means that the disk is the one listed in the segment's row, but its copy is damaged or missing
 * after a restore.
 */
function isUnusable(error: unknown): boolean {
  return isStorageError(error, 'CORRUPT', 'SEGMENT_UNKNOWN');
}

/** `disks`: the disks currently in the cluster. */
function tooFewReplicasError(
  id: SegmentId,
  { replicas, quorum }: SegmentRow,
  { succeeded: responded, failed, disks }: GatherResult<FenceResponse> & { readonly disks: readonly Disk[] },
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
  const restored = responded.flatMap(({ disk, isRestored }) => (isRestored === true ? disk.node : [])).join(', ');
  // a disk that responded and was wiped afterwards counts only once
  const answered = responded.filter(({ disk }) => isAmong(disk, disks)).length;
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
  return new StorageError(
    'TIMEOUT',
    `The end of the segment cannot be determined until ${enough} of nodes ${nodes} answer`,
    {
      where: `segment ${id}`,
      hint: 'Start these nodes again, or check the network between them',
      cause,
    },
  );
}
