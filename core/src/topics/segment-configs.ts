import { segmentIdPrefix, topicKeyOfSegment } from '../chain/chain.ts';
import type { SegmentConfigs } from '../engine.ts';
import { configOn } from '../settings/tiers.ts';
import type { Topic } from '../topic.ts';
import type { TopicView } from './table.ts';

/** @returns a function that gives an instance the current settings of its segments */
export function followSegmentConfigs(table: TopicView): (instance: string) => SegmentConfigs {
  let revision = 0;
  /** Built lazily, on an engine's first lookup. */
  let byKey: Map<string, Topic> | undefined;
  table.listen(({ type, topic }) => {
    if (type === 'altered') revision++;
    if (type === 'deleted') byKey?.delete(segmentIdPrefix(topic.id));
    else byKey?.set(segmentIdPrefix(topic.id), topic);
  });
  return (instance) => ({
    revision,
    of: (id) => {
      byKey ??= new Map([...table.all()].map((topic) => [segmentIdPrefix(topic.id), topic]));
      const topic = byKey.get(topicKeyOfSegment(id));
      return topic && configOn(instance, topic);
    },
  });
}
