/** Where the consumers start that a snapshot lacks, because they were created after its cut. Pure. */

import { getTopicHold, holdAnnotations } from '../settings/hold.ts';
import { withRetentionOrigin } from '../settings/retention-origin.ts';
import { mergeOverrides } from '../settings/settings.ts';
import type { TopicOverrides } from '../topic.ts';
import { restoreAnnotations, restoredStartOf } from '../topics/restored-start.ts';
import { claimAnnotations, retainedAnnotations } from './archived-annotations.ts';
import type { ArchivedTopic } from './manifest.ts';

/** Makes them start at the cut, if the archive has later records of the topic. `cut` has every shard. */
export function withStartAtCut(
  overrides: TopicOverrides,
  cut: readonly { readonly logStart: number; readonly end: number }[],
  archived: Pick<ArchivedTopic, 'annotations' | 'shards' | 'mirror'>,
): TopicOverrides {
  const lastEnds = new Map(archived.shards.map(({ shard, segments }) => [shard, segments.at(-1)?.end]));
  const ends = cut.map(({ end }, shard) => Math.max(end, lastEnds.get(shard) ?? 0));
  // a mirror's later records are not restored
  if (archived.mirror !== undefined || cut.every(({ end }, shard) => end === ends[shard])) return overrides;
  const saved = annotated(overrides);
  // consumers may not have returned since an earlier restore
  const starts = cut.map(({ logStart, end }, shard) => restoredStartOf(saved, shard, logStart) ?? end);
  const marked = mergeOverrides(withRetentionOrigin(overrides), {
    annotations: { ...retainedAnnotations(archived), ...restoreAnnotations(ends, starts) },
  });
  const hold = getTopicHold(archived);
  if (hold === undefined || getTopicHold(saved) !== undefined) return marked;
  const from = cut.map(({ end }, shard) => Math.max(end, hold.from?.[shard] ?? 0));
  return mergeOverrides(marked, {
    annotations: { ...claimAnnotations(archived), ...holdAnnotations({ ...hold, from }) },
  });
}

/** The annotations of a topic that has replaced one of the snapshot's, with the queue that was deleted in between. */
export function withReplacedQueue(
  archived: Pick<ArchivedTopic, 'annotations'>,
  replaced: TopicOverrides | undefined,
): TopicOverrides['annotations'] {
  const hold = getTopicHold(archived);
  const replaces = getTopicHold(annotated(replaced))?.id;
  if (hold === undefined || replaces === undefined || replaces === hold.id) return archived.annotations;
  return { ...archived.annotations, ...holdAnnotations({ ...hold, replaces }) };
}

function annotated(overrides: TopicOverrides | undefined): Pick<ArchivedTopic, 'annotations'> {
  // stored annotations contain no null
  return { annotations: (overrides?.annotations ?? {}) as Record<string, string> };
}
