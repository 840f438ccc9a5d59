import type { TopicSettings } from '../adapter.ts';
import { getTopicHold, holdAnnotations } from '../topics/hold.ts';
import { mergeOverrides } from '../topics/settings.ts';
import type { TopicRow } from '../topics/table.ts';
import { datedSince } from './ages.ts';
import { hasOwnRetentionTime } from './settings.ts';
import type { MirrorHead, TopicMirror } from './state.ts';

/** The row of a mirror after its promotion at `at`. The source's settings become its own. */
export function promotedRow(
  row: TopicRow,
  mirror: TopicMirror,
  settings: TopicSettings,
  heads: readonly MirrorHead[],
  at: number,
): TopicRow {
  const { source, clusterId, topicId, taken, details } = mirror;
  const hold = getTopicHold(taken);
  // the source's queue may have advanced past the copied records
  const from = heads.map(({ end = 0, sourceStart = 0 }, shard) =>
    Math.min(end, Math.max(sourceStart, hold?.from?.[shard] ?? 0)),
  );
  const overrides = mergeOverrides(taken, row.overrides);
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
      ...(details && { kind: details.kind }),
    },
  };
}
