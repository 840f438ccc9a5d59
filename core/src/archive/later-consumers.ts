/** Where the consumers start that a snapshot lacks, because they were created after its cut. Pure. */
import type { TopicOverrides } from '../adapter.ts';
import { getTopicHold, holdAnnotations } from '../topics/hold.ts';
import { restoreAnnotations, restoredStartOf } from '../topics/restored-start.ts';
import { mergeOverrides } from '../topics/settings.ts';
import type { ArchivedTopic } from './manifest.ts';
import { annotationsToRestore } from './queue-annotations.ts';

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
  // stored annotations contain no null
  const saved = { annotations: (overrides.annotations ?? {}) as Record<string, string> };
  // consumers may not have returned since an earlier restore
  const starts = cut.map(({ logStart, end }, shard) => restoredStartOf(saved, shard, logStart) ?? end);
  const marked = mergeOverrides(overrides, { annotations: restoreAnnotations(ends, starts) });
  const hold = getTopicHold(archived);
  if (hold === undefined || getTopicHold(saved) !== undefined) return marked;
  const from = cut.map(({ end }, shard) => Math.max(end, hold.from?.[shard] ?? 0));
  return mergeOverrides(marked, {
    annotations: { ...annotationsToRestore(archived), ...holdAnnotations({ ...hold, from }) },
  });
}
