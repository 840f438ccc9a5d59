import type { Topic, TopicSettings } from '../adapter.ts';

const ANNOTATION = 'robust.hold';

/**
 * Records that a reader still needs. Retention, compaction and the removal of expired records skip them, whatever the
 * topic's settings are. A hold is an annotation, so it applies on every node and before any broker has started.
 */
export interface TopicHold {
  /** The id of the reader. */
  readonly id: string;
  /** The reader as operators know it, such as `AMQP queue 'orders'`. */
  readonly name: string;
  /** For each shard, the first offset that is held. A shard without an entry is held from its start. */
  readonly from?: readonly number[];
  /** Replaces `from`: records are held for as long as this retention would keep them. */
  readonly retention?: TopicSettings['retention'];
}

export function holdOn({ annotations }: Pick<Topic, 'annotations'>): TopicHold | undefined {
  const text = annotations?.[ANNOTATION];
  return text === undefined ? undefined : JSON.parse(text);
}

/** The annotations that set a hold, or with `undefined` release it. */
export function holdAnnotations(hold: TopicHold | undefined): Readonly<Record<string, string | null>> {
  return { [ANNOTATION]: hold === undefined ? null : JSON.stringify(hold) };
}
