import type { ReadyMessage } from '@robustmq/core';

/** The name of a queue's topic, or the ready messages of an in-memory queue. */
export type QueueContents = string | readonly ReadyMessage[];

/** A shared service of a node's storage, by which the test broker finds AMQP queues. It checks no permissions. */
export abstract class QueueLookup {
  abstract contentsOf(vhost: string, name: string): Promise<QueueContents>;
}
