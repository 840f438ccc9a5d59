import type { EngineContext } from '@robustmq/core';
import { openSegmentStore, type SegmentStore } from '@robustmq/engine-segment-store';
import type { LocalFileSettings } from './settings.ts';

/** Opens a segment store and registers its metrics. */
export async function openLocalFile(ctx: EngineContext<Partial<LocalFileSettings>>): Promise<SegmentStore> {
  const { metrics } = ctx;
  const labels = { instance: ctx.instance };
  const groups = metrics.counter('robust_local_file_wal_groups_total', HELP.groups, labels);
  const store = await openSegmentStore(ctx, { name: 'local-file', onGroup: () => void groups.value++ });
  metrics.gauge('robust_local_file_wal_bytes', HELP.wal, () => store.usage().walBytes, labels);
  metrics.gauge('robust_local_file_tail_bytes', HELP.tail, () => store.usage().tailBytes, labels);
  metrics.gauge('robust_local_file_open_segments', HELP.segments, () => store.usage().openSegments, labels);
  metrics.gauge('robust_local_file_open_files', HELP.files, () => store.usage().openFiles, labels);
  return store;
}

const HELP = {
  wal: 'Bytes of the write-ahead log that are not yet in synced segment files',
  groups: 'Group commits to the write-ahead log since startup',
  tail: 'Bytes of committed data in memory that are not yet written to segment files',
  segments: 'Segments that are open, or sealed but still in the write-ahead log',
  files: 'Segment files that are open',
} as const;
