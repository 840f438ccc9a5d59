import type { Topic } from '../adapter.ts';
import { tableSettingsOf } from '../topics/table-settings.ts';
import type { AppendFences } from './append-fences.ts';

/** How far each shard has been copied into its topic's Iceberg table. The log keeps the rest. */
export class TablePositions {
  /** Until the tables have been loaded, nothing counts as copied. */
  source: (topic: Topic, shard: number) => number = () => 0;
  /** Calls `remove`, which deletes the topic, once its table has caught up or has stopped advancing. */
  deleteWhenCopied: (topic: Topic, remove: () => Promise<void>) => Promise<void> = (_, remove) => remove();
  /** Runs before a topic is created, so that the table of an earlier topic stops answering under its name. */
  beforeCreate: ((name: string) => Promise<void>) | undefined;
  readonly fences: AppendFences;

  constructor(fences: AppendFences) {
    this.fences = fences;
  }

  /** The first offset that the table lacks. Infinity if the topic has no table. */
  of(topic: Topic, shard: number): number {
    return tableSettingsOf(topic.settings) === undefined ? Number.POSITIVE_INFINITY : this.source(topic, shard);
  }
}
