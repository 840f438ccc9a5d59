/** Between the topology, which knows what queues there are, and the queues themselves. No permission is asked here. */
import type { Steps, StoredPrincipal } from '@robustmq/broker-common';
import type { RecordToWrite } from '@robustmq/core';
import type { Message } from './message.ts';
import type { PublishSink, Queue, QueueDeclaration } from './port.ts';

export interface QueueIdentity extends QueueDeclaration {
  readonly vhost: string;
  /** Never given twice: a queue that is declared anew is another one. */
  readonly id: string;
  /** Of a queue that lies in memory: on which node. Else its messages lie in a topic. */
  readonly node: number | undefined;
  /** Whose rights its dead letters have; another user may take the route over. Earlier releases stored none. */
  deadLetterUser?: StoredPrincipal | undefined;
}

export interface QueueStore {
  /** Before a queue is made. @throws PRECONDITION_FAILED for wrong arguments */
  check(queue: QueueDeclaration): void;
  /** The name of the topic that holds, or would hold, a queue's messages: rules of access speak of it. */
  topicOf(vhost: string, queue: string): string;
  /** Whether the queue's topic exists, and the queue would override its retention or refuse records of its writers. */
  restrictsTopic(vhost: string, queue: QueueDeclaration): Promise<boolean>;
  /** Counts and logs a message that was routed to no queue. */
  unroutable(vhost: string, exchange: string): void;
  /** Makes what holds its messages. Idempotent. */
  create(queue: QueueIdentity): Promise<void>;
  /** Each node is told of each queue that there is, and gets its way to it: the node that serves it lets messages expire also without consumers. */
  open(queue: QueueIdentity): StoredQueue;
  /** Removes its messages. Idempotent. */
  destroy(queue: QueueIdentity): Promise<void>;
  close(): Promise<void>;
}

export interface StoredQueue extends Queue {
  /** As `HostSession.publish`, for this queue alone. */
  enqueue(message: Message, sink: PublishSink, token: number): Promise<void> | undefined;
  /** Of a queue that is a topic: what `enqueue` would append after so long, and where. For schemas and delays. */
  recordOf?(message: Message, delayMs: number): { readonly shard: number; readonly record: RecordToWrite };
  /** The queue is gone: its consumers on this node are cancelled. */
  close(): void;
}

export interface DeadLetterTarget {
  readonly identity: QueueIdentity;
  readonly queue: StoredQueue;
}

/** What the store asks of the topology. */
export interface QueueSurroundings {
  /** The queues that a dead letter goes to. @throws ACCESS_REFUSED */
  route(source: QueueIdentity, letter: Message): Steps<readonly DeadLetterTarget[]>;
  /** An auto-delete queue has lost its last consumer, or `x-expires` has passed. */
  unused(queue: QueueIdentity): Promise<void>;
}
