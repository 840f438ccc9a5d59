import type { Queues } from '@robustmq/broker-common/internal/queue';
import type { AccessControl, BrokerContext, DelayedDelivery, MetaQuorum, SchemaCheck } from '@robustmq/core';
import type { ValidationThreads } from '@robustmq/core/internal/batch';
import type { FramePool, MemoryShare } from '@robustmq/core/internal/runtime';
import type { FetchReadAhead } from './fetch/read-ahead.ts';
import type { FilteredTopics } from './filtered/filtered-topics.ts';
import type { GroupCoordinator } from './groups/commands.ts';
import type { TopicPatterns } from './groups/consumer/topic-patterns.ts';
import type { KafkaMetrics } from './metrics.ts';
import type { OutputAccount } from './output-account.ts';
import type { TurnBatch } from './produce/turn-batch.ts';
import type { KafkaSettings } from './settings.ts';
import type { TransactionHost } from './transactions/transaction-host.ts';

/** What all connections of the broker share. */
export interface Services
  extends Pick<BrokerContext, 'storage' | 'authorizer' | 'node' | 'memory' | 'clock' | 'random' | 'logger'> {
  readonly apis: ServedVersions;
  readonly groups: GroupCoordinator;
  readonly transactions: TransactionHost;
  readonly queues: Queues;
  readonly accessControl: AccessControl;
  readonly later: DelayedDelivery;
  readonly schemas: SchemaCheck;
  readonly quorum?: (() => Promise<MetaQuorum>) | undefined;
  readonly output: OutputAccount;
  readonly frames: FramePool;
  readonly validation: Pick<ValidationThreads, 'validate' | 'hasSpareCores'>;
  readonly readAhead: FetchReadAhead;
  readonly fetchSessionMemory: MemoryShare;
  readonly turnBatch: TurnBatch;
  readonly filtered: FilteredTopics;
  readonly patterns: TopicPatterns;
  readonly settings: KafkaSettings;
  readonly metrics: KafkaMetrics;
}

/** The version range of each API, by API key in ascending order. */
export type ServedVersions = ReadonlyMap<
  number,
  { readonly min: number; readonly max: number; readonly api: { readonly isUnsupported?: boolean } }
>;

export interface Endpoint {
  readonly host: string;
  readonly port: number;
}
