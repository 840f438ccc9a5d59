/** Gives the MQTT broker the members of a live feed that the published types leave out. */
import type { BrokerContext } from '@robustmq/core';
import { LiveFeed } from './live-feed.ts';
import type { LiveFeedOptions } from './live-feed-options.ts';

/** A live feed whose name index is stored, and shared by the broker's nodes. */
export function indexedFeed(
  broker: Pick<BrokerContext, 'instance' | 'meta' | 'nodes' | 'node' | 'random'>,
  options: LiveFeedOptions,
): LiveFeed {
  return new LiveFeed({ ...options, broker });
}

export function holdFilters(feed: LiveFeed, filters: Iterable<string>, forMs: number): void {
  feed.holdFilters(filters, forMs);
}
