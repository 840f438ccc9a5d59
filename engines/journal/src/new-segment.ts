import { type Clock, isStorageError, type SegmentId, StorageError } from '@robustmq/core';
import type { Members } from './members.ts';
import { isAmong, takesCopies } from './placement.ts';
import { recruit } from './recruit.ts';
import type { Disk, SegmentRow } from './rows.ts';
import { type JournalSettings, type ReplicationSettings, replicationOf, writeQuorumOf } from './settings.ts';

export interface PlacingOptions {
  readonly members: Members;
  readonly clock: Clock;
  readonly settings: Pick<JournalSettings, 'replicas' | 'quorum'>;
}

export interface NewSegment {
  readonly id: SegmentId;
  readonly copy: string;
  readonly config: Partial<ReplicationSettings>;
  /** Gives a disk its copy. */
  make(disk: Disk): Promise<unknown>;
}

/**
 * Makes the copies of a new segment: one here if this node takes any, and as many as there should be and answer, `quorum` at least.
 * @throws NODE_DOWN, NOT_SUPPORTED, and what the disks throw
 */
export async function placeSegment(
  options: PlacingOptions,
  { id, copy, config, make }: NewSegment,
): Promise<Pick<SegmentRow, 'replicas' | 'quorum' | 'wanted'>> {
  const { members } = options;
  const { replicas: wanted, quorum } = await replicationFor(options, config);
  const { self, known: candidates } = members;
  const asked: Disk[] = [];
  const ask = (disk: Disk): Promise<unknown> => {
    asked.push(disk);
    return make(disk);
  };
  const have = isAmong(self, candidates.filter(takesCopies)) ? [self] : [];
  const own = Promise.all(have.map(ask));
  own.catch(() => {}); // it is waited for below
  try {
    const { came, failed } = await recruit(options, { id, have, candidates, wanted, quorum, make: ask });
    await own;
    if (came.length >= quorum) return { replicas: came, quorum, wanted };
    throw tooFew(copy, `${came.length} of ${quorum}`, failed);
  } catch (error) {
    await own.catch(() => {});
    await dropCopies(members, copy, asked);
    throw error;
  }
}

/** Where a copy can't be deleted now, its node finds that no row names it. */
export async function dropCopies(members: Members, copy: string, disks: readonly Disk[]): Promise<void> {
  await Promise.allSettled(disks.map(async ({ node, storage }) => await members.of(node).delete({ copy, storage })));
}

/** A node whose disk has refused is not down. */
function tooFew(copy: string, count: string, failed: readonly unknown[]): StorageError {
  const where = `copy ${copy}`;
  const cause = failed.find((error) => isStorageError(error, 'DISK_FULL', 'IO_ERROR', 'WRITER_FAILED'));
  if (isStorageError(cause))
    return new StorageError(cause.code, `${count} disks that a new segment needs have taken it`, {
      where,
      outcome: 'none',
      hint: 'Check the disks of the nodes that have the role journal',
      cause,
    });
  return new StorageError('NODE_DOWN', `${count} nodes that a new segment needs answer`, {
    where,
    hint: 'Start the nodes that have the role journal, or check the network between them',
    cause: failed[0],
  });
}

/** What is configured, as far as there are nodes for it: a majority of what there is counts as one of what there should be. */
async function replicationFor(
  { members, settings }: PlacingOptions,
  topic: Partial<ReplicationSettings>,
): Promise<ReplicationSettings> {
  const wanted = replicationOf(settings, topic);
  if ((await members.all()).filter(({ isJournal }) => isJournal).length >= wanted.replicas) return wanted;
  // fewer copies are made, and less is promised, only by what is known now: a node may just have joined
  const nodes = (await members.refresh()).filter(({ isJournal }) => isJournal).length;
  const quorum = writeQuorumOf(settings, topic, nodes);
  if (nodes >= quorum || (topic.quorum ?? settings.quorum) === undefined) return { ...wanted, quorum };
  throw new StorageError('NOT_SUPPORTED', `An append is to be on ${quorum} disks, and there are ${nodes} nodes`, {
    hint: 'Let more nodes with the role journal join the cluster, or set a lower quorum',
  });
}
