/**
 * The end of an open segment is only in memory and in its store. Once the store has failed, Meta gets it too, so that a
 * later process or owner notices if the store has gone back in time, and does not assign those offsets again.
 */
import type { SegmentRow } from '../../chain/chain.ts';
import { StorageError } from '../../runtime/errors.ts';
import type { LogView } from '../log-view.ts';
import type { OpenSegment } from './open-segment.ts';

/** A copy's row is left as it is, because the same records are fetched again. */
export function withAcknowledged({ origin, committed }: LogView, row: SegmentRow): SegmentRow {
  return origin.isCopy ? row : { ...row, acknowledged: committed };
}

/** Call it only before the segment is sealed or recovered. Never rejects: only a stopped shard cannot commit. */
export function recordAcknowledged(log: LogView, open: OpenSegment): Promise<void> {
  return log.store.commit({ puts: [withAcknowledged(log, open.row)] }).catch(() => {});
}

/** A store that has lost one segment's records may have lost those of idle shards too. */
export function recordAllOn(instance: string, logs: Iterable<LogView>): void {
  for (const log of logs) {
    const { open } = log;
    if (open?.instance.name !== instance || log.phase !== 'ready' || open.recordedEnd === log.committed) continue;
    open.recordedEnd = log.committed;
    void recordAcknowledged(log, open);
  }
}

export function shortSegmentError(where: string, end: number, acknowledged: number): StorageError {
  return new StorageError('CORRUPT', `the segment ends at offset ${end}, but ${acknowledged} was acknowledged`, {
    where,
    hint: 'The store has lost appends, as after a failover to a replica that lags. Put its newer data back and restart the node, or serve the rest: robust-server topic recover TOPIC --accept-loss',
  });
}
