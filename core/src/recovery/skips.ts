/**
 * How far each procedure that continues after lost history skips ahead. Clients and disks may still have what the lost
 * history assigned, so none of it may be assigned again. docs/decisions/112-lost-history.md explains the sizes.
 */
import { MAX_OFFSET } from '../batch/check.ts';

export interface Skips {
  readonly offsets: number;
  /** The next offset is rounded up to a multiple of this. */
  readonly offsetStep: number;
  readonly epochs: number;
  readonly segments: number;
  readonly producerIds: number;
  /** The producer id counter is lost too, so ids also move to a random range. */
  readonly needsProducerRange: boolean;
  readonly schemaIds: number;
  readonly nodeIds: number;
}

/** `rewind` is the restore of a manual snapshot by its name alone. */
export type Procedure = 'archive' | 'snapshot' | 'rewind' | 'takeover' | 'recover' | 'disk';

/** Stored chains have these two sizes, and stored/unmarked-skips.ts recognizes them. */
export const RESTORE_OFFSET_STEP: number = 2 ** 20;
export const RESTORE_EPOCHS = 10_000;
/** An upper bound on a shard's append rate. */
const MAX_OFFSETS_PER_MS = 1000;

export interface LostHistory {
  /** More than 1 if it includes earlier skips. */
  readonly times?: number;
  /** How long it may have lasted. */
  readonly ms?: number;
}

export function skipsFor(procedure: Procedure, { times = 1, ms = 0 }: LostHistory = {}): Skips {
  const none = { offsets: 0, offsetStep: 1, epochs: 0, segments: 0, producerIds: 0, schemaIds: 0, nodeIds: 0 };
  const ids = { ...none, producerIds: times * 10 ** 9, schemaIds: times * 100_000 };
  const restore = {
    ...ids,
    offsets: Math.max(RESTORE_OFFSET_STEP, ms * MAX_OFFSETS_PER_MS),
    offsetStep: RESTORE_OFFSET_STEP,
    epochs: times * RESTORE_EPOCHS,
    segments: 2 ** 20,
  };
  const lostCommits = {
    ...ids,
    offsets: times * 2 ** 40,
    epochs: times * 2 ** 20,
    segments: times * 10 ** 6,
    nodeIds: times * 10 ** 6,
  };
  const table = {
    archive: restore,
    // these grow with time, so that two restores of one snapshot share none
    snapshot: {
      ...restore,
      epochs: restore.epochs + Math.floor(ms / 10_000),
      producerIds: restore.producerIds + ms,
      schemaIds: restore.schemaIds + Math.round(ms / 1000),
    },
    rewind: { ...none, epochs: restore.epochs, producerIds: restore.producerIds },
    // no store shows the producer ids, so it must not land where a recovery after the backup has
    takeover: { ...lostCommits, producerIds: times * 13 * 10 ** 8 },
    recover: lostCommits,
    // Meta is complete, so the gap ends at the offset that the shard had reserved
    disk: none,
  };
  return { ...table[procedure], needsProducerRange: procedure === 'archive' };
}

/** A number that each procedure raises, except for a restored disk. `epoch` is a shard's. */
export function historyOfEpoch(epoch: number): number {
  return Math.floor(epoch / RESTORE_EPOCHS);
}

/** An offset above all that a shard can have assigned since it ended at `end`. */
export function offsetAfter(end: number, { offsets, offsetStep }: Skips): number {
  return Math.min(Math.ceil((end + offsets) / offsetStep) * offsetStep, MAX_OFFSET);
}
