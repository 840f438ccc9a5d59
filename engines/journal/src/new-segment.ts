import { type Clock, isStorageError, type SegmentId, StorageError } from '@robustmq/core';
import type { Members } from './members.ts';
import { acceptsCopies, chooseAcrossZones, type Member, maxReplicas, safeFor } from './placement.ts';
import { recruit } from './recruit.ts';
import { type Disk, isSameDisk, type SegmentRow } from './rows.ts';
import { type JournalSettings, type ReplicationSettings, replicationOf, writeQuorumOf } from './settings.ts';

export interface PlacementOptions {
  readonly members: Members;
  readonly clock: Clock;
  readonly settings: Pick<JournalSettings, 'replicas' | 'quorum'>;
}

export interface NewSegment {
  readonly id: SegmentId;
  readonly copy: string;
  readonly config: Partial<ReplicationSettings>;
  /** See `RecruitOptions.graceMs`. */
  readonly graceMs?: number;
  /** Creates the copy on a disk. */
  make(disk: Disk): Promise<unknown>;
}

/**
 * Creates the copies of a new segment: a local one if this node has room for it, and up to the configured number on
 * nodes that respond, at least `quorum` in total.
 * @throws NODE_DOWN, NOT_SUPPORTED, or a disk's error
 */
export async function placeSegment(
  options: PlacementOptions,
  { id, copy, config, graceMs, make }: NewSegment,
): Promise<Pick<SegmentRow, 'replicas' | 'quorum' | 'wanted'>> {
  const { members } = options;
  const { replicas: wanted, quorum } = await replicationFor(options, config);
  const candidates = safeFor(wanted, members.known);
  const attempted: Disk[] = [];
  const attempt = (disk: Disk): Promise<unknown> => {
    attempted.push(disk);
    return make(disk);
  };
  const have = wantsLocalCopy(members, id, wanted) ? [members.self] : [];
  const localCreation = Promise.all(have.map(attempt));
  localCreation.catch(() => {}); // awaited below
  try {
    const { succeeded: created, failed } = await recruit(options, {
      id,
      have,
      candidates,
      wanted,
      quorum,
      graceMs,
      make: attempt,
    });
    await localCreation;
    if (created.length >= quorum) return { replicas: created, quorum, wanted };
    throw tooFewReplicasError(copy, `${created.length} of ${quorum}`, failed);
  } catch (error) {
    await localCreation.catch(() => {});
    await dropCopies(members, copy, attempted);
    throw error;
  }
}

/** Best effort: if a copy cannot be deleted now, its node later removes it as an orphan. */
export async function dropCopies(members: Members, copy: string, disks: readonly Disk[]): Promise<void> {
  await Promise.allSettled(disks.map(async ({ node, storage }) => await members.of(node).delete({ copy, storage })));
}

/** A nearly full node keeps a copy of its own segment only if it would be chosen for another node's. */
function wantsLocalCopy(members: Members, id: SegmentId, wanted: number): boolean {
  const eligible = safeFor(wanted, members.known).filter(acceptsCopies);
  const self = eligible.find((member) => isSameDisk(member, members.self));
  if (self?.isNearlyFull !== true) return self !== undefined;
  const rank = ({ node }: Member): number => Number(members.isAvoided(node));
  return chooseAcrossZones(eligible, { id, count: wanted, rank, byFreeSpace: true }).includes(self);
}

/** Reports a disk error in preference to NODE_DOWN: a node whose disk rejected the copy is not down. */
function tooFewReplicasError(copy: string, count: string, failed: readonly unknown[]): StorageError {
  const where = `copy ${copy}`;
  const cause = failed.find((error) => isStorageError(error, 'DISK_FULL', 'IO_ERROR', 'WRITER_FAILED'));
  if (isStorageError(cause))
    return new StorageError(cause.code, `Only ${count} required disks accepted the new segment`, {
      where,
      outcome: 'none',
      hint: 'Check the disks of the nodes that have the role journal',
      cause,
    });
  return new StorageError('NODE_DOWN', `Only ${count} nodes required for a new segment responded`, {
    where,
    hint: 'Start the nodes that have the role journal, or check the network between them',
    cause: failed[0],
  });
}

/**
 * The configured replication, limited by the number of machines with a journal node. With too few, a majority of the
 * existing ones counts as a quorum.
 */
async function replicationFor(
  { members, settings }: PlacementOptions,
  topic: Partial<ReplicationSettings>,
): Promise<ReplicationSettings> {
  const wanted = replicationOf(settings, topic);
  if (maxReplicas(await members.all()) >= wanted.replicas) return wanted;
  // Reduce the replicas and the quorum only on the basis of a fresh member list, because a node may just have joined.
  const machines = maxReplicas(await members.refresh());
  const quorum = writeQuorumOf(settings, topic, machines);
  if (machines >= quorum || (topic.quorum ?? settings.quorum) === undefined) return { ...wanted, quorum };
  throw new StorageError(
    'NOT_SUPPORTED',
    `The write quorum is ${quorum}, but the journal has only ${machines} machines`,
    {
      hint: 'Add nodes with the role journal, or set a lower quorum. Nodes with the same node.machine count as one',
    },
  );
}
