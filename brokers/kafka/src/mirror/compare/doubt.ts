import type { Topic } from '@robustmq/core';
import type { MirrorContext } from '../context.ts';
import { isCompactedAtSource, ttlAtSource } from './partition.ts';

/** Why equal bounds do not show that the topic has the source's records. */
export function doubtAbout({ storage }: MirrorContext, { id }: Topic): string | undefined {
  const topic = storage.topicById(id);
  if (topic?.mirror === undefined) return undefined;
  if (topic.mirror.hasDiffered) return 'its records differed when they were last compared';
  const { messageTtlMs = -1 } = topic.settings;
  const { shortestTtlMs = messageTtlMs } = topic.mirror;
  if (isCompactedAtSource(topic) && messageTtlMs === ttlAtSource(topic) && messageTtlMs === shortestTtlMs)
    return topic.mirror.keyCheck && 'it may have keys that the source has deleted';
  return topic.settings.cleanup === 'delete' && !topic.mirror.wasCompacted
    ? undefined
    : 'compaction may have removed records on only one side';
}
