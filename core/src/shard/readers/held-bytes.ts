import type { Clock } from '../../runtime/world.ts';
import type { Topic } from '../../topic.ts';

/** Longer than the time between two checks of a shard. One that has moved or was deleted is then forgotten. */
const LIFETIME_MS = 25 * 60_000;

export interface Held {
  readonly topicId: string;
  readonly reader: string;
  readonly bytes: number;
}

/** The bytes that this node's shards and work queues would have deleted but for a reader, for `status`. */
export class HeldBytes {
  readonly #clock: Clock;
  readonly #byShard = new Map<string, { readonly held: readonly Held[]; readonly at: number }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Replaces what this source has said of the shard. */
  set(source: string, topic: Topic, shard: number, bytesByReader: Iterable<readonly [string, number]>): void {
    const key = `${source}/${topic.id}/${shard}`;
    const held = [...bytesByReader].map(([reader, bytes]) => ({ topicId: topic.id, reader, bytes }));
    if (held.length === 0) this.#byShard.delete(key);
    else this.#byShard.set(key, { held, at: this.#clock.monotonic() });
  }

  /** The sum for each topic and reader, the largest first. */
  list(): Held[] {
    const sums = new Map<string, Held>();
    for (const [key, { held, at }] of this.#byShard) {
      if (this.#clock.monotonic() - at > LIFETIME_MS) this.#byShard.delete(key);
      else
        for (const one of held) {
          const name = `${one.topicId}/${one.reader}`;
          sums.set(name, { ...one, bytes: one.bytes + (sums.get(name)?.bytes ?? 0) });
        }
    }
    return [...sums.values()].sort((a, b) => b.bytes - a.bytes);
  }
}
