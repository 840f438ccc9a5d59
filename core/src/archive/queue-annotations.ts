/** Carries a queue's claim on its topic through an archive, which has neither the queue nor its progress. Pure. */
import type { Topic } from '../adapter.ts';
import { getTopicHold, holdAnnotations } from '../topics/hold.ts';

/** The annotations that a restore gives the topic. Undefined if no queue holds it. */
export function annotationsToRestore(topic: Pick<Topic, 'annotations'>): Topic['annotations'] {
  const hold = getTopicHold(topic);
  if (hold === undefined) return undefined;
  const kept = Object.entries(topic.annotations ?? {}).filter(([name]) => hold.keeps?.includes(name));
  const held = Object.entries(holdAnnotations({ ...hold, isRestored: true }));
  return Object.fromEntries([...kept, ...held.map(([name, value]) => [name, String(value)])]);
}
