import type { Shard } from '../../shard.ts';
import { LogShard } from '../shard.ts';
import type { Deadlines, Expiring } from './deadlines.ts';
import { Waiter, WaitSet } from './waiter.ts';

/**
 * Tells a reader of many local shards which of them have changed. Shards stay watched between waits, so a wait costs
 * the same however many are idle.
 */
export class ShardWatch<Item> {
  readonly #waiters = new WaitSet();
  #deadlines: Deadlines | undefined;
  /** The array is reused, since a busy reader fills it for each request. */
  readonly #woken: (WatchEntry<Item> | undefined)[] = [];
  #wokenCount = 0;
  #watched = 0;

  /** Whether nothing is watched or woken. */
  get isEmpty(): boolean {
    return this.#watched === 0 && this.#wokenCount === 0;
  }

  get hasWatched(): boolean {
    return this.#watched > 0;
  }

  /** Wakes the entry once, when the shard's offsets change or it stops. The caller has just seen it idle. */
  add(entry: WatchEntry<Item>, shard: Shard): void {
    if (entry.isWoken || entry.waitsIn !== undefined) return;
    if (!(shard instanceof LogShard)) throw new Error('only a local shard can be watched');
    this.#deadlines = shard.log.environment.deadlines;
    entry.waitsIn = shard.log.waiters;
    entry.waitsIn.add(entry);
    this.#watched++;
  }

  remove(entry: WatchEntry<Item>): void {
    if (entry.waitsIn !== undefined) this.#watched--;
    entry.waitsIn?.delete(entry);
    entry.waitsIn = undefined;
    entry.isWoken = false;
  }

  wake(entry: WatchEntry<Item>): void {
    if (entry.isWoken) return;
    this.remove(entry);
    entry.isWoken = true;
    this.#woken[this.#wokenCount++] = entry;
    this.#waiters.wake();
  }

  /** The woken items, in the order in which they woke. They are no longer watched. */
  take(): Item[] {
    const items = new Array<Item>(this.#wokenCount);
    const count = this.clear(items);
    if (count < items.length) items.length = count;
    return items;
  }

  /** Like {@link take}, for a caller that needs no items or has an array for them. @returns their number */
  clear(items?: Item[]): number {
    let count = 0;
    for (let at = 0; at < this.#wokenCount; at++) {
      const entry = this.#woken[at];
      this.#woken[at] = undefined;
      if (!entry?.isWoken) continue;
      entry.isWoken = false;
      if (items !== undefined) items[count] = entry.item;
      count++;
    }
    this.#wokenCount = 0;
    return count;
  }

  /** Ends when an entry is woken, the time is over or the signal aborts. The watch must not be empty. */
  wait(maxWaitMs: number, signal: AbortSignal): Promise<void> {
    if (this.#wokenCount > 0 || this.#deadlines === undefined) return Promise.resolve();
    return new Waiter([this.#waiters], this.#deadlines, maxWaitMs, signal).done;
  }
}

/** An item's state in a {@link ShardWatch}, which alone changes it. */
export class WatchEntry<Item> implements Expiring {
  readonly item: Item;
  waitsIn: WaitSet | undefined;
  isWoken = false;
  readonly watch: ShardWatch<Item>;

  constructor(watch: ShardWatch<Item>, item: Item) {
    this.watch = watch;
    this.item = item;
  }

  expire(): void {
    this.watch.wake(this);
  }
}
