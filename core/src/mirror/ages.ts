/** The age of copied records. Kafka counts it from their timestamps, and a source of ours from their arrival. */

import type { BatchHeader } from '../batch/header.ts';
import type { TopicMirror } from '../broker/mirrored.ts';
import type { SegmentRow } from '../chain/chain.ts';
import type { ChainView } from '../shard/chain-view.ts';
import { bytesOf } from '../shard/upkeep/grouping.ts';
import type { Arrival } from '../shard.ts';
import type { Topic } from '../topic.ts';
import { hasOwnRetentionTime } from '../topics/mirrored/settings.ts';

/** On a former mirror that was restored from an archive: wall time in ms. */
const RETAINED_SINCE = 'robust.retained-since';
/** A copy starts at most this many segments in one retention period because of their age. */
const MAX_SEGMENTS = 8;

export interface CopyDate {
  /** The time that stands for the batch's append. */
  readonly date: number;
  /** The batch is so much newer that it would keep those before it from expiring. */
  readonly startsSegment: boolean;
}

/** Dates the batches of one shard, in order. */
export class CopyDates {
  #segmentDate: number | undefined;

  next({ settings, mirror }: Topic, header: BatchHeader, arrivals: readonly Arrival[], now: number): CopyDate {
    const told =
      mirror?.details?.kind === 'robustmq'
        ? (arrivals.find(({ end }) => end > header.baseOffset)?.at ?? now)
        : header.maxTimestamp;
    const date = told > 0 ? Math.min(told, now) : now;
    const { retention, segment, cleanup } = settings;
    if (cleanup === 'compact' || retention.ms < 0) return { date, startsSegment: false };
    const spanMs = Math.max(Math.min(segment.ms, retention.ms), retention.ms / MAX_SEGMENTS);
    // records that expired long ago need no segments of their own
    const counted = Math.max(date, now - retention.ms - spanMs);
    this.#segmentDate ??= counted;
    const startsSegment = counted > this.#segmentDate + spanMs;
    if (startsSegment) this.#segmentDate = counted;
    return { date, startsSegment };
  }
}

/** Returns the time from which retention counts for a segment of this log. */
export function retentionDates({ topic, index, rows }: ChainView): (row: SegmentRow) => number {
  const { promoted, settings } = topic;
  const since = retainedSince(topic);
  if (promoted?.hadOwnRetention !== false) return (row) => Math.max(row.appendMaxTs, since);
  const isCopied = (row: SegmentRow): boolean => row.base < (promoted.ends[index] ?? 0);
  // Kafka keeps a record whose timestamp is in the future
  const dateOf = (row: SegmentRow): number =>
    Math.max(row.appendMaxTs, since, promoted.kind === 'kafka' ? Math.min(row.maxTs, promoted.at) : 0);
  // If the source still had expired records, they shared a segment with newer ones there, and expire with those.
  const live = rows.find((row) => !isCopied(row) || dateOf(row) + settings.retention.ms >= promoted.at);
  const earliest = live !== undefined && isCopied(live) ? dateOf(live) : 0;
  return (row) => (isCopied(row) ? Math.max(dateOf(row), earliest) : row.appendMaxTs);
}

/** A source keeps up to a segment more than its size limit. Its copies may too, until new records fill the limit. */
export function allowedExcess({ topic: { promoted }, index, rows, open }: ChainView, limit: number): number {
  if (promoted?.sizeLimit?.bytes !== limit) return 0;
  const written = bytesOf(rows.filter(({ base }) => base >= (promoted.ends[index] ?? 0))) + (open?.stats.bytes ?? 0);
  return written <= limit ? promoted.sizeLimit.excess : 0;
}

/** Carries the start of the retention through an archive, whose restore makes a mirror an ordinary topic. */
export function retentionAnnotations(topic: Topic, now: number): Topic['annotations'] {
  const since =
    topic.mirror === undefined ? retainedSince(topic) : datedSince(topic.mirror, topic.settings, Math.floor(now));
  return since > 0 ? { [RETAINED_SINCE]: String(since) } : undefined;
}

/** Copies from before this time may be dated earlier than their source counts, so their retention starts here. */
export function datedSince(mirror: TopicMirror, settings: Topic['settings'], now: number): number {
  return hasOwnRetentionTime(mirror, settings) ? 0 : (mirror.details?.datedSince ?? now);
}

function retainedSince({ promoted, annotations }: Topic): number {
  if (promoted?.hadOwnRetention === false) return promoted.datedSince ?? promoted.at;
  return Number(annotations?.[RETAINED_SINCE]) || 0;
}
