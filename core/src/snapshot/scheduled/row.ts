/** The Meta row that names the node that takes scheduled snapshots, and its latest result. */
import type { Meta } from '../../meta/port.ts';
import { rowCodec } from '../../meta/row.ts';
import type { Random } from '../../runtime/world.ts';

const KEY = 'cluster/snapshots';

export interface ScheduleRow extends Neighborhood {
  readonly node: number;
  /** Absent if the store is not known to have one. */
  readonly newest?: NewestSnapshot | undefined;
  /** Why the last attempt to take or verify one failed. */
  readonly error?: string | undefined;
  /** Why expired snapshots could not be deleted. */
  readonly unpruned?: string | undefined;
  /** How many files of the kept snapshots are missing or damaged. */
  readonly damagedFiles?: number;
  /** The first few of them. */
  readonly damaged?: readonly string[];
}

/** The other clusters in the store: neighbors.ts. */
export interface Neighborhood {
  /** This cluster started empty, and has not yet looked into the store. */
  readonly isNew?: boolean;
  readonly successor?: string | undefined;
  readonly predecessors?: readonly Predecessor[];
  /** The warning about them. */
  readonly conflict?: string | undefined;
}

export interface Predecessor {
  readonly cluster: string;
  /** Of its last snapshot. */
  readonly takenAt: number;
}

export interface NewestSnapshot {
  readonly name: string;
  readonly takenAt: number;
  readonly bytes: number;
  readonly newBytes: number;
  /** It needs a damaged file, so its restore would fail. */
  readonly isDamaged?: boolean;
  /** Names the data that no snapshot has. */
  readonly omits?: string | undefined;
  readonly staleShards: number;
  /** The first few of those shards, the furthest behind first. */
  readonly stale: readonly StaleShard[];
}

export interface StaleShard {
  readonly topic: string;
  readonly shard: number;
  /** The wall time as of which the snapshot has it; 0: not at all. */
  readonly savedAt: number;
  readonly problem: string;
}

export interface StoredSchedule {
  readonly row: ScheduleRow | undefined;
  readonly revision: number;
}

// only `putSchedule` writes it
const codec = rowCodec<ScheduleRow>('s', 1, (json) => json as unknown as ScheduleRow);

export async function readSchedule(meta: Meta): Promise<StoredSchedule> {
  const found = await meta.get(KEY);
  return { row: found && codec.decode(found.value, KEY), revision: found?.revision ?? 0 };
}

/** @returns undefined if the row has changed since `revision` */
export async function putSchedule(
  { meta, random }: { readonly meta: Meta; readonly random: Random },
  row: ScheduleRow,
  revision: number,
): Promise<StoredSchedule | undefined> {
  const puts = [{ key: KEY, value: codec.encode(row) }];
  const result = await meta.commit({ id: random.uuid(), guards: [{ key: KEY, revision }], puts });
  return result.ok ? { row, revision: result.revision } : undefined;
}
