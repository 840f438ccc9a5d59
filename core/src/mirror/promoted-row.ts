import type { TopicMirror } from '../broker/mirrored.ts';
import type { MirrorHead } from '../chain/chain.ts';
import { getTopicHold, holdAnnotations } from '../settings/hold.ts';
import { withRetentionOrigin } from '../settings/retention-origin.ts';
import { mergeOverrides } from '../settings/settings.ts';
import type { TopicSettings } from '../topic.ts';
import { appliedRetention, hasOwnRetentionTime } from '../topics/mirrored/settings.ts';
import type { TopicRow } from '../topics/table.ts';
import { datedSince } from './ages.ts';

/** Kafka's default. */
const SOURCE_SEGMENT_BYTES = 2 ** 30;

/** The row of a mirror after its promotion at `at`. The source's settings become its own. */
export function promotedRow(
  row: TopicRow,
  mirror: TopicMirror,
  settings: TopicSettings,
  heads: readonly MirrorHead[],
  at: number,
  queueStarts: readonly number[] = [],
): TopicRow {
  const { source, clusterId, topicId, taken, details } = mirror;
  const hold = getTopicHold(taken);
  // the source's queue may have advanced past the copied records
  const from = heads.map(({ end = 0, sourceStart = 0 }, shard) =>
    Math.min(end, Math.max(sourceStart, hold?.from?.[shard] ?? 0, queueStarts[shard] ?? 0)),
  );
  const { bytes } = settings.retention;
  const excess = mirror.settings.segment?.bytes ?? SOURCE_SEGMENT_BYTES;
  const overrides = mergeOverrides(taken, withRetentionOrigin(row.overrides));
  return {
    ...row,
    overrides: hold ? mergeOverrides(overrides, { annotations: holdAnnotations({ ...hold, from }) }) : overrides,
    mirror: undefined,
    promoted: {
      source,
      clusterId,
      topicId,
      at,
      ends: heads.map(({ end = 0 }) => end),
      hadOwnRetention: hasOwnRetentionTime(mirror, settings),
      datedSince: datedSince(mirror, settings, at),
      ...(mirror.promotion?.isForced && { wasForced: true as const }),
      ...(bytes !== appliedRetention({ settings, mirror }).bytes && { sizeLimit: { bytes, excess } }),
      ...(details && { kind: details.kind }),
    },
  };
}
