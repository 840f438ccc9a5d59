import type { Clock, SegmentId } from '@robustmq/core';
import { type GatherResult, gather } from './gather.ts';
import { GRACE_MS } from './limits.ts';
import type { Members } from './members.ts';
import { chooseAcrossZones, isAmong, type Member, onOtherMachines } from './placement.ts';
import type { Disk } from './rows.ts';

export interface RecruitOptions {
  readonly id: SegmentId;
  /** Disks that already have the segment. */
  readonly have: readonly Disk[];
  readonly candidates: readonly Member[];
  readonly wanted: number;
  readonly quorum: number;
  /** How long to wait for the disks beyond the quorum. */
  readonly graceMs?: number | undefined;
  /** Creates the copy on a disk. */
  make(disk: Disk): Promise<unknown>;
}

/**
 * Finds disks for a segment: `wanted` if that many machines respond. Draining nodes are used only to reach `quorum`.
 * @returns the disks that have the segment, starting with `have`
 */
export async function recruit(
  { members, clock }: { readonly members: Members; readonly clock: Clock },
  { id, have, candidates, wanted, quorum, graceMs = GRACE_MS, make }: RecruitOptions,
): Promise<GatherResult<Disk>> {
  const succeeded = [...have];
  const failed: unknown[] = [];
  const rank = ({ node }: Member): number => Number(members.isAvoided(node));
  const createCopy = ({ node, storage }: Disk): Promise<Disk> =>
    make({ node, storage }).then(() => ({ node, storage }));
  let untried = candidates.filter(({ node, isJournal }) => isJournal && !have.some((disk) => disk.node === node));
  for (;;) {
    const holders = members.known.filter((member) => isAmong(member, succeeded));
    untried = onOtherMachines(untried, holders);
    const notDraining = untried.filter(({ isDraining }) => !isDraining);
    const [from, upTo] = notDraining.length > 0 ? [notDraining, wanted] : [untried, quorum];
    const next = chooseAcrossZones(from, {
      id,
      count: upTo - succeeded.length,
      alreadyChosen: holders,
      rank,
      byFreeSpace: true,
    });
    untried = untried.filter((member) => !next.includes(member));
    const round = await gather(clock, next.map(createCopy), { enough: quorum - succeeded.length, graceMs });
    succeeded.push(...round.succeeded);
    failed.push(...round.failed);
    // a node that refuses is replaced; a slow one is not, since that would add another wait to every new segment
    if (next.length === 0 || (succeeded.length >= quorum && round.failed.length === 0)) return { succeeded, failed };
  }
}
