import type { Shard } from '@robustmq/core';
import { shardKey } from '../log/shard-key.ts';
import type { Publication } from './machine.ts';
import { sizeOf } from './target.ts';

/** Maximum steps per transaction. Their records go into one atomic append. */
const MAX_STEPS_PER_TRANSACTION = 50;
const MAX_TRANSACTION_BYTES = 1024 * 1024;
/** Limits for each group. */
const MAX_WAITING_MESSAGES = 5000;
const MAX_WAITING_BYTES = 4 * 1024 * 1024;

export interface QueuedPublication<Out> {
  readonly publication: Publication<Out>;
  /** Names the engine instances that it writes to. Only publications of one group share a transaction. */
  readonly group: string;
  /** The {@link shardKey} of each target. */
  readonly shards: readonly string[];
  readonly bytes: number;
}

interface GroupSize {
  publications: number;
  messages: number;
  bytes: number;
}

/** The publications that wait for a transaction. One may overtake another only if they have no shard in common. */
export class PublicationQueue<Out> {
  #waiting: QueuedPublication<Out>[] = [];
  readonly #sizes = new Map<string, GroupSize>();

  has(group: string): boolean {
    return this.#sizes.has(group);
  }

  /** Whether a publication to these shards has to wait. Without `targets`, whether any publication has to. */
  isFull(targets?: readonly Shard[]): boolean {
    for (const [group, { messages, bytes }] of this.#sizes) {
      if (messages < MAX_WAITING_MESSAGES && bytes < MAX_WAITING_BYTES) continue;
      if (targets === undefined || group === groupOf(targets)) return true;
    }
    return false;
  }

  /** @returns the publication's group */
  add(publication: Publication<Out>): string {
    const targets = [...new Set(publication.messages.map(({ shard }) => shard))];
    const bytes = publication.messages.reduce((sum, { record }) => sum + sizeOf(record), 0);
    const queued = { publication, group: groupOf(targets), shards: targets.map(shardKey), bytes };
    this.#waiting.push(queued);
    this.#count(queued, 1);
    return queued.group;
  }

  /** Removes the publications for the group's next transaction, which must not write to the `busy` shards. */
  takeNext(group: string, busy: Iterable<string>): QueuedPublication<Out>[] {
    const blocked = new Set(busy);
    const limit = Math.min(this.#sizes.get(group)?.publications ?? 0, MAX_STEPS_PER_TRANSACTION);
    const taken: QueuedPublication<Out>[] = [];
    const skipped: QueuedPublication<Out>[] = [];
    let bytes = 0;
    for (const queued of this.#waiting) {
      if (queued.group !== group || queued.shards.some((key) => blocked.has(key))) {
        for (const key of queued.shards) blocked.add(key);
        skipped.push(queued);
        continue;
      }
      bytes += queued.bytes;
      if (taken.length > 0 && bytes > MAX_TRANSACTION_BYTES) break;
      this.#count(queued, -1);
      if (taken.push(queued) === limit) break;
    }
    this.#waiting = skipped.concat(this.#waiting.slice(skipped.length + taken.length));
    return taken;
  }

  takeWhere(matches: (queued: QueuedPublication<Out>) => boolean): QueuedPublication<Out>[] {
    const taken = this.#waiting.filter(matches);
    this.#waiting = this.#waiting.filter((queued) => !matches(queued));
    for (const queued of taken) this.#count(queued, -1);
    return taken;
  }

  /** Returns publications from {@link takeNext} to the front of the queue. */
  putBack(taken: readonly QueuedPublication<Out>[]): void {
    this.#waiting.unshift(...taken);
    for (const queued of taken) this.#count(queued, 1);
  }

  #count({ group, publication, bytes }: QueuedPublication<Out>, sign: 1 | -1): void {
    const size = this.#sizes.get(group) ?? { publications: 0, messages: 0, bytes: 0 };
    size.publications += sign;
    size.messages += sign * publication.messages.length;
    size.bytes += sign * bytes;
    if (size.publications === 0) this.#sizes.delete(group);
    else this.#sizes.set(group, size);
  }
}

function groupOf(targets: readonly Shard[]): string {
  return [...new Set(targets.map(({ topic }) => topic.settings.engine))].sort().join();
}
