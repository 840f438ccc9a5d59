/**
 * Opens the segment for the next appends: its row is stored in Meta, the engine creates it, and then it is marked as
 * open in Meta.
 */

import { isDeepStrictEqual } from 'node:util';
import { type SegmentRow, SegmentStats } from '../../chain/chain.ts';
import type { EngineInstance } from '../../engine/instance.ts';
import type { SegmentWriter } from '../../engine.ts';
import { deletionTime } from '../../runtime/deletion-clock.ts';
import { reserveFor } from '../../settings/internal.ts';
import type { ChainView } from '../chain-view.ts';
import type { ShardEnvironment } from '../environment.ts';
import { asStorageError } from '../failure.ts';
import type { ShardState } from '../state/shard-state.ts';
import type { ChainRecorder } from './chain-recorder.ts';
import { OpenSegment } from './open-segment.ts';

export interface NextSegmentHost extends Pick<ChainView, 'topic' | 'index' | 'where' | 'committed' | 'rows'> {
  readonly environment: ShardEnvironment;
  readonly recorder: ChainRecorder;
  readonly epoch: number;
  lostOwnership(error: unknown): void;
}

interface NextSegmentOptions {
  readonly state: ShardState;
  /** See {@link OpenSegment.isForMarkers}. */
  readonly isForMarkers: boolean;
  isWanted(): boolean;
}

/** @returns `undefined` if the segment is no longer needed */
export async function openNextSegment(
  host: NextSegmentHost,
  instance: EngineInstance,
  options: NextSegmentOptions,
): Promise<OpenSegment | undefined> {
  const { environment, recorder, topic } = host;
  const row = await recorder.takePrepared(instance, host.epoch);
  const writer = await create(host, instance, row, options);
  const opened: SegmentRow = {
    ...row,
    state: 'OPEN',
    base: host.committed,
    epoch: host.epoch,
    ...environment.tiers.openingMarks(topic),
  };
  const isShared = environment.cluster !== undefined && instance.capabilities.placement === 'cluster';
  // another owner may have looked for the segment before it existed, and would then never find what is appended to it
  const isRefused = isShared && !(await isRecorded(host, opened));
  if (isRefused || !options.isWanted()) {
    // the topic was deleted or the node is stopping: the next owner looks for this segment only if Meta has its row
    await writer.close();
    if (isRefused || !isShared) await recorder.deleteUnused(row);
    return undefined;
  }
  const open = new OpenSegment(opened, writer, instance, {
    clock: environment.clock,
    stats: new SegmentStats(topic.internal),
  });
  open.isForMarkers = options.isForMarkers;
  // the topic was altered while the engine was creating the segment
  if (!isDeepStrictEqual(topic.settings.engineSettings, host.topic.settings.engineSettings)) open.mustRoll = true;
  if (!isShared) open.recorded = recorder.record({ puts: [opened] });
  open.recorded.catch((error: unknown) => host.lostOwnership(error));
  return open;
}

/** @returns false if Meta definitely did not store the row */
async function isRecorded(host: NextSegmentHost, row: SegmentRow): Promise<boolean> {
  try {
    await host.recorder.record({ puts: [row] });
    return true;
  } catch (error) {
    host.lostOwnership(error);
    // the reply was lost and the node is stopping: the next owner may look for the segment
    return asStorageError(error, host.where).outcome !== 'none';
  }
}

async function create(
  host: NextSegmentHost,
  instance: EngineInstance,
  row: SegmentRow,
  { state, isForMarkers }: NextSegmentOptions,
): Promise<SegmentWriter> {
  const { environment, recorder, topic, epoch, committed, where } = host;
  try {
    return await instance.engine.create(row.id, {
      ...(instance.engine.shelf?.listed && { label: await environment.tiers.label(host, instance.name) }),
      base: committed,
      epoch,
      config: topic.settings.engineSettings,
      state: state.encode(deletionTime(environment.clock)),
      ...(isForMarkers ? { mayUseReserve: true } : reserveFor(topic)),
    });
  } catch (error) {
    // if the segment was definitely not created, reuse the row; otherwise the segment may exist
    if (asStorageError(error, where).outcome === 'none') recorder.returnPrepared(row);
    else recorder.markUnused(row);
    throw error;
  }
}
