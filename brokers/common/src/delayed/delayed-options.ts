import type { Authorizer, Clock, Logger, Metrics, Nodes, Random, SchemaCheck, StorageAdapter } from '@robustmq/core';

export interface DelayedMessagesOptions {
  readonly storage: StorageAdapter;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly metrics: Metrics;
  /** This node's id and, in a cluster, the transport to the other nodes. */
  readonly node: number;
  readonly nodes?: Nodes | undefined;
  readonly schemas?: SchemaCheck | undefined;
  /** Checks the author of each message when it is due. */
  readonly authorizer?: Authorizer | undefined;
  /** The name of the intake topic. */
  readonly topic?: string | undefined;
  /** Maximum waiting messages in the cluster. Defaults to 10 million. */
  readonly maxMessages?: number | undefined;
}
