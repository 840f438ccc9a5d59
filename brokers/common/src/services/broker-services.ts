import type { StorageAdapter } from '@robustmq/core';
import { servicesOf } from '@robustmq/core/internal/storage';
import type { CatchAllNames } from './catch-all-names.ts';
import type { LateRouters } from './late-router.ts';
import type { OmissionWatch } from './omission.ts';
import type { QueueLookup } from './queue-lookup.ts';

/**
 * What a node and its brokers share without importing each other. A member is absent until its provider has set it.
 * Two more are declared beside their classes, which are in higher layers: see `Queues.of` and `Bridge.of`.
 */
export interface BrokerServices {
  /**
   * The topics that MQTT is configured to use, each with the shards that its mappings ask for, or 0. Set before any
   * broker opens, if the node has an MQTT broker.
   */
  mappedTopics?: Map<string, number>;
  /** Created on first use, because a delayed message may be due before the MQTT broker has opened. */
  lateRouters?: LateRouters;
  /** Set by the MQTT broker. */
  catchAllNames?: CatchAllNames;
  /** Set by the default AMQP broker. */
  queueLookup?: QueueLookup;
  /** Set by the node, which counts omissions and warns of them. */
  omissionWatch?: OmissionWatch;
  /** Set by the node: the id by which other systems know this cluster, if it has taken over from another. */
  firstClusterId?: string | undefined;
}

export function brokerServicesOf(storage: StorageAdapter): BrokerServices {
  return servicesOf(storage).brokers;
}
