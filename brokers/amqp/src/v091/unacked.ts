import { InFlightMap } from '@robustmq/core/internal/runtime';
import { AmqpError } from '../errors.ts';
import type { Delivery } from '../model/port.ts';
import type { ChannelConsumer } from './consumer.ts';

export type Outcome = Parameters<Delivery['settle']>[0];

export interface UnackedEntry {
  readonly tag: number;
  readonly delivery: Delivery;
  /** Undefined after `basic.get`. */
  readonly consumer: ChannelConsumer | undefined;
  /** Undefined if there is no acknowledgement timeout. `at` is monotonic time. */
  readonly timeout: { readonly ms: number; readonly at: number } | undefined;
}

/** The deliveries of a channel that its client has not settled. */
export class UnackedDeliveries {
  readonly #entries = new InFlightMap<number, UnackedEntry>();
  /** The lowest tag that may still be unacknowledged. */
  #oldest = 1;
  #newest = 0;
  readonly #connection: { overdueAt: number };

  /**
   * As deliveries are added, `connection.overdueAt` is lowered to the earliest time at which one of them can time out.
   */
  constructor(connection: { overdueAt: number }) {
    this.#connection = connection;
  }

  get size(): number {
    return this.#entries.size;
  }

  nextTag(): number {
    return ++this.#newest;
  }

  add(held: UnackedEntry): void {
    this.#entries.set(held.tag, held);
    if (held.tag < this.#oldest) this.#oldest = held.tag;
    if (held.timeout !== undefined) this.#lowerDeadline(held.timeout.at);
  }

  /** @returns the timeout in ms of a delivery that has timed out, or undefined if none has */
  overdue(now: number): number | undefined {
    for (const { timeout } of this.#entries.values()) {
      if (timeout === undefined) continue;
      if (timeout.at <= now) return timeout.ms;
      this.#lowerDeadline(timeout.at);
    }
    return undefined;
  }

  /**
   * Removes and returns the delivery with this tag. With `multiple`, it takes all deliveries up to the tag, oldest
   * first, and tag 0 means all.
   * @throws PRECONDITION_FAILED
   */
  take(tag: number, multiple: boolean): UnackedEntry[] {
    if (multiple && tag === 0) return this.#takeUpTo(this.#newest);
    const held = this.#entries.get(tag);
    if (held === undefined) throw new AmqpError('PRECONDITION_FAILED', `unknown delivery tag ${tag}`);
    if (multiple) return this.#takeUpTo(tag);
    this.#entries.delete(tag);
    if (tag === this.#oldest) this.#oldest++;
    return [held];
  }

  #lowerDeadline(at: number): void {
    this.#connection.overdueAt = Math.min(this.#connection.overdueAt, at);
  }

  #takeUpTo(last: number): UnackedEntry[] {
    const taken: UnackedEntry[] = [];
    // iterating over the tag range is cheaper than scanning the map, unless one old delivery has made the range sparse
    if (last - this.#oldest > this.#entries.size) {
      for (const held of this.#entries.values()) if (held.tag <= last) taken.push(held);
      taken.sort((a, b) => a.tag - b.tag);
    } else
      for (let tag = this.#oldest; tag <= last; tag++) {
        const held = this.#entries.get(tag);
        if (held !== undefined) taken.push(held);
      }
    if (taken.length === this.#entries.size) this.#entries.clear();
    else for (const { tag } of taken) this.#entries.delete(tag);
    this.#oldest = last + 1;
    return taken;
  }
}
