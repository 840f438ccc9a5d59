import type { Topic } from '@robustmq/core';

/** What the node's MQTT broker knows about the names in its catch-all topic. */
export interface CatchAllNames {
  readonly topic: string;
  /** Whether a subscription with this filter reads from the topic. */
  readonly mayHold: (topic: Pick<Topic, 'name' | 'internal' | 'annotations'>, filter: string) => boolean;
  /** What uses the name in the catch-all topic, such as "a retained message". Undefined if a topic may take it. */
  readonly userOf: (name: string) => Promise<string | undefined>;
}
