import { type LRUCache, lruCache } from '@robustmq/core/internal/runtime';
import type { Position } from './records.ts';

const PROGRESS_INTERVAL_MS = 60_000;
const MAX_PARTITIONS = 4096;

/**
 * Finds the resets among one connection's commits without a member. A consumer that assigns its own partitions sends
 * the same request as a tool that resets offsets, but it repeats it and moves forward.
 */
export class OffsetResets {
  #group: string | undefined;
  #last: LRUCache<string, { readonly offset: number; readonly at: number }> | undefined;

  among<P extends Position & { readonly offset: number }>(group: string, committed: readonly P[], now: number): P[] {
    if (this.#last === undefined || group !== this.#group) this.#last = lruCache(MAX_PARTITIONS);
    this.#group = group;
    const last = this.#last;
    return committed.filter(({ topicId, partition, offset }) => {
      const key = `${topicId} ${partition}`;
      const before = last.get(key);
      last.set(key, { offset, at: now });
      return before === undefined || offset < before.offset || now - before.at > PROGRESS_INTERVAL_MS;
    });
  }
}
