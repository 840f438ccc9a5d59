import type { ReadyMessage } from '@robustmq/core';

/** The name of a queue's topic, or the ready messages of an in-memory queue. */
export type QueueContents = string | readonly ReadyMessage[];

/** Finds AMQP queues for the test broker. It checks no permissions. */
export interface QueueLookup {
  contentsOf(vhost: string, name: string): Promise<QueueContents>;
}
