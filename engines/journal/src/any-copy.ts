import { isStorageError, type SegmentRead, StorageError } from '@robustmq/core';
import type { Allocate } from '@robustmq/core/internal/engine';
import type { Members } from './members.ts';
import { isAmong } from './placement.ts';
import { splitBatches } from './replica/batches.ts';
import type { ReadOptions, ReplicaPort, Target } from './replica/port.ts';
import type { Disk } from './rows.ts';

export interface Copies {
  readonly members: Members;
  readonly copy: string;
  readonly replicas: readonly Disk[];
  damaged?(disk: Disk, error: StorageError): void;
}

export type ReplicaCall<T> = (replica: ReplicaPort, target: Target) => Promise<T>;

/**
 * Returns the first successful response, trying this node first and recently unresponsive nodes last.
 * @throws a corruption error only if no unresponsive disk could still have the data
 */
export async function callAnyReplica<T>(
  { members, copy, replicas, damaged }: Copies,
  call: ReplicaCall<T>,
): Promise<T> {
  const rank = ({ node }: Disk): number => (node === members.self.node ? 0 : members.isAvoided(node) ? 2 : 1);
  let unreachable: unknown;
  let damage: unknown;
  for (const disk of replicas.toSorted((a, b) => rank(a) - rank(b)))
    try {
      return await call(members.of(disk.node), { copy, storage: disk.storage });
    } catch (error) {
      if (isDamage(error)) {
        damage ??= error;
        damaged?.(disk, error);
      } else if (isAmong(disk, members.known)) unreachable ??= error;
      if (isStorageError(error, 'NODE_DOWN', 'TIMEOUT')) members.avoid(disk.node);
    }
  throw (
    unreachable ??
    damage ??
    new StorageError('SEGMENT_LOST', 'All disks that had the segment were wiped, or their nodes removed', {
      where: `copy ${copy}`,
      hint: 'Restore one of the old disks, or abandon the segment with `topic recover --accept-loss`',
    })
  );
}

/**
 * Reads and validates batches, so that corruption is detected while another replica can still be tried.
 * @throws CORRUPT
 */
export async function readChecked(
  replica: ReplicaPort,
  target: Target,
  options: ReadOptions,
  allocate?: Allocate,
): Promise<SegmentRead> {
  const where = `copy ${target.copy}`;
  try {
    const read = await replica.read(target, options, allocate);
    splitBatches(read.bytes);
    if (read.next > options.at) return read;
    throw new StorageError(
      'CORRUPT',
      `A copy of the segment ends at ${read.next}, but the segment ends at ${options.to}`,
      {
        where,
      },
    );
  } catch (cause) {
    if (!isStorageError(cause, 'BATCH_INVALID')) throw cause;
    throw new StorageError('CORRUPT', 'A copy of the segment is damaged', { where, cause });
  }
}

/** Whether the disk responded but its copy is missing or corrupt. */
export function isDamage(error: unknown): error is StorageError {
  return isStorageError(error, 'CORRUPT', 'BATCH_INVALID', 'SEGMENT_LOST', 'SEGMENT_UNKNOWN');
}
