import type { Metrics } from '../runtime/world.ts';
import type { ShardCounters } from '../shard/environment.ts';

export function storageCounters(metrics: Metrics): ShardCounters {
  const counter = (name: string, help: string) => metrics.counter(name, help);
  return {
    appendedBytes: counter('robust_append_bytes_total', 'Bytes of batches appended and committed'),
    appendedRecords: counter('robust_append_records_total', 'Records appended and committed'),
    appendedBatches: counter('robust_append_batches_total', 'Batches appended and committed'),
    duplicateBatches: counter(
      'robust_append_duplicates_total',
      'Batches that idempotent producers sent again; they are stored once',
    ),
    forwarded: counter('robust_append_forwarded_total', 'Appends sent to the nodes that own their shards'),
    forwardedAgain: counter(
      'robust_append_forwarded_again_total',
      'Appends resent to an owner because they were rejected or got no reply',
    ),
    readBytes: counter('robust_read_bytes_total', 'Bytes of batches read by brokers'),
    heldReads: counter(
      'robust_cold_reads_held_seconds_total',
      "Total time that reads of archived segments were delayed in favour of appends and reads on the topic's own engine",
    ),
    rolls: counter('robust_segment_rolls_total', 'Segments sealed'),
    recoveries: counter(
      'robust_segment_recoveries_total',
      'Recoveries of unsealed segments, after a restart or a failed writer',
    ),
    redispatched: counter(
      'robust_append_redispatched_total',
      'Appends dispatched again after a refusal or a failed writer',
    ),
    lostOffsets: counter(
      'robust_lost_offsets_total',
      'Offsets whose records were lost with their storage, or dropped to free memory',
    ),
    rewrittenBytes: counter('robust_rewritten_bytes_total', 'Bytes rewritten to merge, move or compact segments'),
    movedSegments: counter(
      'robust_moved_segments_total',
      'Segments archived, restored, or moved to the new engine of their topic',
    ),
    movedBytes: counter(
      'robust_moved_bytes_total',
      'Bytes of segments archived, restored, or moved to the new engine of their topic',
    ),
    failedMoves: counter('robust_move_failures_total', 'Segment moves that failed and will be retried'),
    deletedSegments: counter('robust_segments_deleted_total', 'Segments deleted'),
  };
}
