import type { Topic, TopicSettings } from '../adapter.ts';

const ANNOTATION = 'robust.hold';

/**
 * Protects the records that a reader still needs. Retention, compaction and expiry do not remove them, whatever the
 * topic's settings are. A hold is an annotation, so it applies on every node and before any broker has started.
 */
export interface TopicHold {
  /** The id of the reader. */
  readonly id: string;
  /** The reader's display name, such as `AMQP queue 'orders'`. */
  readonly name: string;
  /** For each shard, the first offset that is held. A shard without an entry is held from its start. */
  readonly from?: readonly number[];
  /** If set, `from` is ignored and records are held for as long as this retention would keep them. */
  readonly retention?: TopicSettings['retention'];
}

export function getTopicHold({ annotations }: Pick<Topic, 'annotations'>): TopicHold | undefined {
  const text = annotations?.[ANNOTATION];
  return text === undefined ? undefined : JSON.parse(text);
}

/** Returns the annotations that set a hold, or that release it if `hold` is undefined. */
export function holdAnnotations(hold: TopicHold | undefined): Readonly<Record<string, string | null>> {
  return { [ANNOTATION]: hold === undefined ? null : JSON.stringify(hold) };
}
