import type { TopicMapping } from '@robustmq/broker-common/internal/mqtt';
import type { BrokerContext, Clock, Logger, Metrics, StorageAdapter } from '@robustmq/core';

export interface LiveFeedOptions {
  readonly protocol: string;
  readonly storage: StorageAdapter;
  readonly mapping: TopicMapping;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
  /** Size of one read, at the tail or at a subscriber's own cursor. */
  readonly readBytes: number;
  readonly maxDecompressedBytes: number;
  /** A subscriber that lags by more than this loses QoS 0 messages. Defaults to one minute. */
  readonly maxLagMs?: number;
  /** Memory for the index of offline sessions. Defaults to 64 MiB. */
  readonly nameIndexBytes?: number | undefined;
  /** Without it, the name index exists only in memory, and only for this node's shards. */
  readonly broker?: Pick<BrokerContext, 'instance' | 'meta' | 'nodes' | 'node' | 'random'>;
}
