import { crc32 } from 'node:zlib';
import { filterMatches, filtersMeet } from '@robustmq/broker-common/internal/topics';
import type { Publish } from '../codec/packet/publish.ts';
import type { Filters } from './topic-rules.ts';

/** AWS IoT Core ends the connection at a SUBSCRIBE with more. */
const MAX_FILTERS_PER_REQUEST = 8;
const MAX_IDENTIFIER = 268_435_455;

export interface SubscribeRequest {
  readonly filters: Filters;
  readonly identifier?: number;
}

/**
 * The subscriptions of one connection to the other broker, which may send a copy of a message for each one that matches
 * (MQTT 5, section 3.3.4). The copy of the subscription that was granted first is kept.
 *
 * An identifier is a checksum of the filter and of the overlapping ones that were granted before it. A message that was
 * queued under other rules thus has an unknown identifier, and is never discarded for a copy that does not exist.
 */
export class Subscriptions {
  /** The highest QoS first, because the other broker may not queue the copy with QoS 0. */
  readonly #filters: readonly string[];
  readonly #granted: string[] = [];
  /** By identifier: the filters that take precedence. */
  readonly #earlier = new Map<number, readonly string[]>();

  /** `subscribed`: what the session at the other broker was last known to have. Its queue precedes any SUBACK. */
  constructor(configured: Filters, subscribed: Filters) {
    this.#filters = [...configured].sort(([, a], [, b]) => b - a).map(([filter]) => filter);
    for (const granted of [this.#filters, this.#filters.filter((filter) => subscribed.has(filter))])
      for (const filter of granted) this.#identify(filter, granted);
  }

  /** Splits filters into SUBSCRIBE packets. Each must be answered, and passed to {@link granted}, before the next. */
  *requests(wanted: Filters, hasIdentifiers: boolean): Generator<SubscribeRequest> {
    const ordered = [...wanted].sort(([a], [b]) => this.#filters.indexOf(a) - this.#filters.indexOf(b));
    const overlaps = (filter: string): boolean =>
      hasIdentifiers && this.#filters.some((other) => other !== filter && filtersMeet(filter, other));
    for (const part of inRequests(ordered.filter(([filter]) => !overlaps(filter)))) yield { filters: new Map(part) };
    for (const [filter, qos] of ordered)
      if (overlaps(filter))
        yield { filters: new Map([[filter, qos]]), identifier: this.#identify(filter, this.#granted) };
  }

  granted(filter: string): void {
    if (!this.#granted.includes(filter)) this.#granted.push(filter);
  }

  /** Whether the other broker sends this message for another subscription too, whose copy is kept. */
  isExtraCopy({ topic, properties: { subscriptionIdentifiers } }: Publish): boolean {
    const yields = (id: number): boolean => !!this.#earlier.get(id)?.some((filter) => filterMatches(filter, topic));
    return subscriptionIdentifiers?.every(yields) === true;
  }

  #identify(filter: string, granted: readonly string[]): number {
    const before = granted.includes(filter) ? granted.slice(0, granted.indexOf(filter)) : granted;
    const earlier = before.filter((other) => filtersMeet(filter, other));
    const identifier = 1 + (crc32(JSON.stringify([filter, earlier])) % MAX_IDENTIFIER);
    this.#earlier.set(identifier, earlier);
    return identifier;
  }
}

/** Splits the filters of a SUBSCRIBE or UNSUBSCRIBE into parts that every broker takes. */
export function* inRequests<Filter>(filters: readonly Filter[]): Generator<Filter[]> {
  for (let at = 0; at < filters.length; at += MAX_FILTERS_PER_REQUEST)
    yield filters.slice(at, at + MAX_FILTERS_PER_REQUEST);
}
