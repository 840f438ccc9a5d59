/**
 * Makes this node the owner of a shard: commits a new epoch to Meta and seals everything that an earlier owner left
 * open.
 */

import { isUnsealed, liveSegments, type SegmentRow } from '../../chain/chain.ts';
import { expiryOf } from '../../chain/removals.ts';
import type { EngineInstance } from '../../engine/instance.ts';
import type { Topic } from '../../topic.ts';
import type { ChainStore } from '../chain-store.ts';
import { remoteDiskOf, type ShardEnvironment } from '../environment.ts';
import type { ShardState } from '../state/shard-state.ts';
import type { ChainRecorder } from './chain-recorder.ts';
import { leadingLostSegments, recoverChain, stateAtEnd } from './recovery.ts';

export interface TakenOver {
  /** The sealed, lost and deleting rows. None is unsealed. */
  readonly rows: readonly SegmentRow[];
  readonly logStart: number;
  /** The shard state at the end of the chain. */
  readonly state: ShardState;
}

interface Parts {
  readonly environment: ShardEnvironment;
  readonly store: ChainStore;
  readonly recorder: ChainRecorder;
  readonly topic: Topic;
  readonly where: string;
}

interface TakeOverOptions {
  readonly epoch: number;
  readonly logStart: number;
  readonly acceptLoss: boolean;
  /** The instance for the first append, if one is waiting. Its segment's row is included in the same commit. */
  readonly next: EngineInstance | undefined;
}

/** Whether any of the segments must be recovered before the shard can be read. */
export function needsRecovery(environment: ShardEnvironment, rows: readonly SegmentRow[]): boolean {
  return rows.some((row) => isUnsealed(row) || isGone(environment, row));
}

/** @throws the error that prevents recovery; the call can be retried with the same rows */
export async function takeOver(
  parts: Parts,
  rows: readonly SegmentRow[],
  options: TakeOverOptions,
): Promise<TakenOver> {
  const { environment, store, recorder } = parts;
  const { expiry = expiryOf(parts.topic.settings) } = store.head;
  const head = { epoch: options.epoch, owner: environment.nodeId, expiry };
  if (!needsRecovery(environment, rows)) {
    const live = liveSegments(rows);
    const row = options.next === undefined ? undefined : recorder.newRow(options.next, options.epoch);
    await recorder.takeOver(head, endOf(live, options.logStart), row);
    return { rows, logStart: options.logStart, state: await stateAtEnd(environment, rows, options) };
  }
  const recovering = rows.map((row) => (row.state === 'OPEN' ? { ...row, state: 'RECOVERING' as const } : row));
  await store.commit({ head, puts: recovering.filter((row) => row.state === 'RECOVERING') });
  return recover(parts, recovering, options);
}

async function recover(parts: Parts, rows: readonly SegmentRow[], options: TakeOverOptions): Promise<TakenOver> {
  const { environment, store, recorder } = parts;
  const { isDatedByRecords, afterLoss } = environment.originOf(parts.topic);
  environment.counters.recoveries.value++;
  const recovered = await recoverChain(environment, rows, store.head, {
    ...options,
    isDatedByRecords: isDatedByRecords?.(parts.topic) === true,
    takeSeq: () => recorder.takeSeq(),
  });
  const lost = leadingLostSegments(recovered.rows, options.logStart);
  const logStart = lost.at(-1)?.end ?? options.logStart;
  const kept = recovered.rows.filter((row) => !lost.includes(row));
  const live = liveSegments(kept);
  if (recovered.lostOffsets > 0) {
    environment.counters.lostOffsets.value += recovered.lostOffsets;
    environment.logger.warn({ shard: parts.where, logStart }, 'records were lost with their storage');
  }
  const isTailLost = (row: SegmentRow): boolean =>
    row.state === 'LOST' && !rows.some(({ id, state }) => id === row.id && state === 'SEALED');
  if (afterLoss && recovered.changed.some(isTailLost)) await store.commit({ head: afterLoss(store.head) });
  const puts = recovered.changed.filter((row) => kept.includes(row));
  const deletes = [...recovered.dropped, ...lost];
  const next = options.next === undefined ? undefined : recorder.newRow(options.next, options.epoch);
  await recorder.recovered({ head: { logStart }, puts, deletes, next }, endOf(live, logStart));
  // a replicating engine would try forever to repair an abandoned segment
  const isReplicated = (row: SegmentRow): boolean =>
    environment.engines.get(row.instance)?.engine.replication !== undefined;
  const givenUp = recovered.changed.filter((row) => row.state === 'LOST' && isReplicated(row));
  for (const row of [...recovered.dropped, ...givenUp]) await recorder.deleteUnused(row);
  return {
    rows: kept,
    logStart,
    state: await stateAtEnd(environment, kept, { ...options, endStates: recovered.endStates }),
  };
}

/** Whether the segment was on a non-durable instance that has restarted, or on the disk of a removed node. */
function isGone(environment: ShardEnvironment, row: SegmentRow): boolean {
  if (row.state === 'LOST' || row.state === 'DELETING') return false;
  const node = remoteDiskOf(environment, row);
  if (node !== undefined) return environment.cluster?.stateOf(node) === 'removed';
  const instance = environment.engines.get(row.instance);
  return instance?.capabilities.durability === 'none' && instance.engine.incarnation !== row.incarnation;
}

function endOf(rows: readonly SegmentRow[], logStart: number): number {
  return rows.reduce((end, row) => Math.max(end, row.end), logStart);
}
