/** An operator gives up the records of a topic that no copy can supply. */

import type { Clock } from '../runtime/world.ts';
import type { Shard } from '../shard.ts';
import type { Topic } from '../topic.ts';
import type { TopicChanges } from './changes.ts';

/** When that last happened, in wall time. Transactions that were open then may have lost records. */
const ANNOTATION = 'robust.loss-accepted-at';

interface LostRange {
  readonly shard: number;
  readonly base: number;
  readonly end: number;
}

export class LossAcceptance {
  readonly #changes: TopicChanges;
  readonly #clock: Clock;
  /** By topic id: what was given up by calls that then failed. The next one that succeeds reports it. */
  readonly #unreported = new Map<string, readonly LostRange[]>();

  constructor(changes: TopicChanges, clock: Clock) {
    this.#changes = changes;
    this.#clock = clock;
  }

  async accept(topic: Topic, shards: readonly Shard[]): Promise<readonly LostRange[]> {
    const lost = [...(this.#unreported.get(topic.id) ?? [])];
    try {
      for (const shard of shards)
        for (const gap of await shard.acceptLosses()) lost.push({ shard: shard.index, ...gap });
    } finally {
      if (lost.length > 0) this.#unreported.set(topic.id, lost);
      if (lost.length > 0 && !topic.internal)
        await this.#changes.annotate(topic, { [ANNOTATION]: String(Math.floor(this.#clock.wall())) });
    }
    this.#unreported.delete(topic.id);
    return lost;
  }
}

/** Both are wall times. The upper bound keeps a node whose clock was far ahead from blocking all later transactions. */
export function hasLostRecordsBetween(topic: Topic | undefined, from: number, to: number): boolean {
  const at = Number(topic?.annotations?.[ANNOTATION]);
  return from <= at && at <= to;
}
