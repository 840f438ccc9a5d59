/**
 * How far each procedure that continues after lost history skips ahead. Clients and disks may still have what the lost
 * history assigned, so none of it may be assigned again. docs/decisions/112-lost-history.md explains the sizes.
 */
import { MAX_OFFSET } from '../batch/check.ts';
import type { Procedure } from '../chain/chain.ts';
import { MIN_PEAK, PEAK_WINDOW_MS } from '../chain/peak.ts';
import { RESERVE_STEP } from '../shard/write/chain-recorder.ts';

export interface Skips {
  readonly procedure: Procedure;
  /** Every shard skips these, and more for its rate: see {@link offsetAfter}. */
  readonly offsets: number;
  /** How long the lost history may have lasted. */
  readonly ms: number;
  readonly epochs: number;
  readonly segments: number;
  readonly producerIds: number;
  /** The producer id counter is lost too, so ids also move to a random range. */
  readonly needsProducerRange: boolean;
  readonly schemaIds: number;
  readonly nodeIds: number;
}

/** {@link historyOfEpoch} relies on stored chains having this size. */
const RESTORE_EPOCHS = 10_000;
/** For a load that began after the backup. */
const MIN_OFFSETS = 500_000;
/** How many times faster than its peak a shard may have been. */
const RATE_MARGIN = 4;
/** With the margin, a million offsets per second. */
const MAX_ASSUMED_PEAK = 15_000_000;
/** If the time of the last known state is unknown. */
const UNBOUNDED_OFFSETS = 2 ** 40;

export interface LostHistory {
  /** More than 1 if it includes earlier skips. */
  readonly times?: number;
  /** How long it may have lasted. Infinite if that is unknown. */
  readonly ms?: number;
}

export function skipsFor(procedure: Procedure, { times = 1, ms = 0 }: LostHistory = {}): Skips {
  const none = { offsets: 0, epochs: 0, segments: 0, producerIds: 0, schemaIds: 0, nodeIds: 0 };
  // each earlier skip began at a reservation, and the history after it made a new one
  const offsets = times * MIN_OFFSETS + (times - 1) * RESERVE_STEP;
  const ids = { ...none, offsets, producerIds: times * 10 ** 9, schemaIds: times * 100_000 };
  const restore = { ...ids, epochs: times * RESTORE_EPOCHS, segments: 2 ** 20 };
  const lostCommits = { ...ids, epochs: times * 2 ** 20, segments: times * 10 ** 6, nodeIds: times * 10 ** 6 };
  const table = {
    archive: restore,
    // these grow with time, so that two restores of one snapshot share none
    snapshot: {
      ...restore,
      epochs: restore.epochs + Math.floor(ms / 10_000),
      producerIds: restore.producerIds + ms,
      schemaIds: restore.schemaIds + Math.round(ms / 1000),
    },
    // no store shows the producer ids, so it must not land where a recovery after the backup has
    takeover: { ...lostCommits, producerIds: times * 13 * 10 ** 8 },
    recover: lostCommits,
    // Meta is complete, so the gap ends at the offset that the shard had reserved
    disk: { ...none, epochs: restore.epochs },
  };
  return { ...table[procedure], procedure, ms: Math.max(0, ms), needsProducerRange: procedure === 'archive' };
}

/** A number that each procedure raises. `epoch` is a shard's. */
export function historyOfEpoch(epoch: number): number {
  return Math.floor(epoch / RESTORE_EPOCHS);
}

/**
 * An offset above all that a shard can have assigned since it ended at `end`. It grows steadily with time, so that a
 * second restore of one backup also passes what the first has assigned.
 * @param peak if it was never measured, the shard may have assigned all its offsets in one minute
 */
export function offsetAfter(end: number, peak: number | undefined, { offsets, ms }: Skips): number {
  if (offsets === 0) return end;
  const perMinute = RATE_MARGIN * Math.max(MIN_PEAK, peak ?? Math.min(end, MAX_ASSUMED_PEAK));
  const forRate = Number.isFinite(ms) ? Math.ceil(perMinute * (1 + ms / PEAK_WINDOW_MS)) : UNBOUNDED_OFFSETS;
  return Math.min(end + offsets + forRate, MAX_OFFSET);
}
