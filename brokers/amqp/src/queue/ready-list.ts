import type { Message } from '../model/message.ts';
import { Fifo } from './fifo.ts';

/** A queue message held in memory. */
export interface Item {
  /** The index of the message's ready list. */
  readonly listIndex: number;
  readonly offset: number;
  message: Message;
  /** Approximate memory use in bytes. */
  weight: number;
  /** Wall times in ms. */
  readonly timestamp: number;
  /** Includes the queue's TTL only in an in-memory queue. See `expiryOf`. */
  readonly expiresAt: number;
  /** How many times consumers have requeued the message. */
  returns: number;
  isRedelivered: boolean;
  /** Set once the message is requeued on this node. See {@link failuresOf}. */
  failures?: number;
  /** A consumer has added headers, so the message differs from its record. */
  isModified?: boolean;
  /** The headers have changed since they were last reported to the progress log. */
  hasUnreportedHeaders?: boolean;
}

/**
 * How many deliveries of the message failed. Only `returns` is stored, so after a restart every earlier return counts
 * as a failure, and a message that may have been delivered has at least one.
 */
export function failuresOf(item: Item): number {
  return item.failures ?? Math.max(item.returns, Number(item.isRedelivered));
}

/** Memory overhead of an item, in addition to its bytes. */
export const ITEM_OVERHEAD_BYTES = 256;

/** The ready messages of one priority, oldest first: requeued messages, then those never delivered. */
export class ReadyList {
  /** `count` and `bytes` include messages that are not in memory. `bytes` counts bodies only. */
  count = 0;
  bytes = 0;
  protected readonly fresh: Fifo<Item> = new Fifo();
  /** Requeued messages, oldest last. */
  readonly #returned: Item[] = [];
  #isSorted = true;

  /** True if the next message is known to exist but is not in memory yet. */
  get isStarved(): boolean {
    return false;
  }

  get hasReturned(): boolean {
    return this.#returned.length > 0;
  }

  get first(): Item | undefined {
    if (!this.#isSorted) this.#returned.sort((a, b) => b.offset - a.offset);
    this.#isSorted = true;
    return this.#returned.at(-1) ?? this.fresh.first;
  }

  /** The first messages that are in memory. */
  peek(limit: number): Item[] {
    // reading `first` sorts the requeued messages
    if (this.first === undefined) return [];
    const returned = this.#returned.slice(-limit).reverse();
    return [...returned, ...this.fresh.peek(limit - returned.length)];
  }

  push(item: Item): void {
    this.fresh.push(item);
    this.#count(item, 1);
  }

  /** Requeues the item at its original position. */
  requeue(item: Item): void {
    if (item.offset > (this.#returned.at(-1)?.offset ?? item.offset)) this.#isSorted = false;
    this.#returned.push(item);
    this.#count(item, 1);
  }

  /** Removes and returns `first`. */
  shift(): Item | undefined {
    const item = this.first;
    if (item === undefined) return undefined;
    if (this.#returned.pop() === undefined) this.takeFresh(item);
    this.#count(item, -1);
    return item;
  }

  /** Called when an item is removed for the first time. */
  protected takeFresh(_item: Item): void {
    this.fresh.shift();
  }

  #count({ message }: Item, sign: number): void {
    this.count += sign;
    this.bytes += sign * message.body.length;
  }
}
