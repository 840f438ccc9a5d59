/**
 * The interface between the topology, which tracks which queues exist, and the queue implementations. No permissions
 * are checked here.
 */

import type { StoredPrincipal } from '@robustmq/broker-common/internal/access';
import type { Steps } from '@robustmq/broker-common/internal/net';
import type { HeldMessage, QueueSource, RecordToWrite } from '@robustmq/core';
import type { FieldTable, Message } from './message.ts';
import type { PublishSink, Queue, QueueCounts, QueueDeclaration } from './port.ts';
import type { TtlHistory } from './ttl-history.ts';
import type { UnappliedLog } from './unapplied-log.ts';

/** What the rights of a queue's declarer decide about its topic. */
export interface TopicChoice {
  /** Set if the messages are not stored in the topic that {@link QueueStore.topicOf} names. */
  readonly separateTopic?: string | undefined;
}

export interface QueueIdentity extends QueueDeclaration, TopicChoice {
  readonly vhost: string;
  /** Never reused: a queue that is deleted and declared again gets a new id. */
  readonly id: string;
  /** The node that holds an in-memory queue. Undefined if the messages are stored in a topic. */
  readonly node: number | undefined;
  /**
   * The user whose permissions apply to the queue's dead letters; another user may take over the dead-letter route.
   * Without one, dead letters are not checked.
   */
  deadLetterUser?: StoredPrincipal | undefined;
  /** The dead-letter exchange comes from a policy, so no user's permissions apply to it. */
  hasPolicyRoute?: boolean;
  /** The declared arguments, merged with those of the queue's policies. Replaced when a policy changes. */
  arguments: FieldTable;
  /** Topic-backed queues only. Replaced before a policy changes the queue's TTL. */
  ttlHistory?: TtlHistory | undefined;
  /** Set if the queue continues the progress of a deleted queue, which has this name in `__queues`. Needs format 2. */
  readonly progress?: string | undefined;
}

export interface QueueStore {
  readonly source?: QueueSource;
  readonly undo?: QueueUndo;
  readonly unapplied: UnappliedLog;
  /** Validates a declaration before the queue is created. @throws PRECONDITION_FAILED for invalid arguments */
  check(queue: QueueDeclaration): void;
  /** What access rules call a queue. Unless it has a separate topic, the topic of this name holds its messages. */
  topicOf(vhost: string, queue: string): string;
  /**
   * Whether the queue's topic already exists, and declaring the queue would override the topic's retention or reject
   * records from the topic's producers.
   */
  restrictsTopic(vhost: string, queue: QueueDeclaration): Promise<boolean>;
  /** Whether the topic exists and was not created for a queue, or is one that MQTT is configured to use. */
  isForeignTopic(topic: string): boolean;
  /** Whether the last queue with the topic's name had a separate topic. The next one may then have one too. */
  leavesQueueName(topic: string): boolean;
  /** Counts and logs a message that was routed to no queue. */
  unroutable(vhost: string, exchange: string): void;
  /** Counts and logs a message that was refused before it reached its queue. */
  refused(queue: QueueIdentity): void;
  heldElsewhere(): Promise<HeldCounts>;
  /** By queue id: the counts that need no read. Queues whose topics have grown within `idleMs` are left out. */
  idleCounts(idleMs: number): Promise<ReadonlyMap<string, QueueCounts>>;
  /** Creates the queue's storage. Idempotent. */
  create(queue: QueueIdentity): Promise<void>;
  /**
   * Returns a handle to the queue. Every node calls this for every queue, so the serving node expires messages even
   * without consumers.
   */
  open(queue: QueueIdentity): StoredQueue;
  /**
   * Removes the queue's messages. Idempotent. With `kept`, its progress stays if its topic is deleted too.
   * @returns whether the progress stays
   */
  destroy(queue: QueueIdentity, kept?: { readonly isOrphan: boolean }): Promise<boolean>;
  /**
   * Releases the topics that deleted queues still claim. `readQueueIds` must return the id of every queue that is not
   * deleted and whose declaration began before `readQueueIds` was called.
   */
  releaseAbandoned(readQueueIds: () => Promise<ReadonlySet<string>>): Promise<void>;
  /** Deletes the queues whose topics were deleted while no node was watching. */
  deleteOrphans?(): Promise<void>;
  close(): Promise<void>;
}

/** What the topology needs to keep a deleted queue for as long as its topic is kept. */
export interface QueueUndo {
  /** Whether a topic that is deleted now may be kept. */
  isOn(): Promise<boolean>;
  /** What has become of a deleted queue's topic. */
  outcomeOf(queue: QueueIdentity): Promise<'kept' | 'restored' | 'gone'>;
  /** Deletes the queue's progress. Idempotent. */
  forget(queue: QueueIdentity): Promise<void>;
}

export interface StoredQueue extends Queue {
  /** Like `HostSession.publish`, but for this queue alone. */
  enqueue(message: Message, sink: PublishSink, token: number): Promise<void> | undefined;
  /**
   * Topic-backed queues only: the record that `enqueue` would append after this delay, and its shard. Used for schemas
   * and delayed delivery.
   */
  recordOf?(message: Message, delayMs: number): { readonly shard: number; readonly record: RecordToWrite };
  /** Called when a policy has replaced the arguments in the queue's identity. */
  argumentsChanged(): void;
  /** Called when the queue is gone. Cancels its consumers on this node. */
  close(): void;
}

export interface DeadLetterTarget {
  readonly identity: QueueIdentity;
  readonly queue: Pick<StoredQueue, 'enqueue' | 'counts'>;
  /**
   * Set if the dead letter passed through a delayed exchange, so that `enqueue` only schedules it. For a topic-backed
   * queue, it returns the record that does the same.
   */
  readonly delayed?: (message: Message) => Promise<HeldMessage>;
}

/** What the queue store needs from the topology. */
export interface TopologyCallbacks {
  /** The queues that a dead letter goes to. @throws ACCESS_REFUSED */
  route(source: QueueIdentity, letter: Message): Steps<readonly DeadLetterTarget[]>;
  /** Counts the due messages that this node holds back from in-memory queues, by queue id. */
  overdue(): ReadonlyMap<string, number>;
  /** Called when an auto-delete queue has lost its last consumer, `x-expires` has passed, or the topic is deleted. */
  unused(queue: QueueIdentity, isOrphan?: boolean): Promise<void>;
  /** Called when the removals of a topic may have been undone. */
  restored(topic: string): void;
}

/** The held messages that a queue's own counts leave out. */
export interface HeldCounts {
  of(queue: QueueIdentity): number;
  /** The nodes that did not answer, so that their held messages are not counted. */
  readonly incomplete: readonly number[];
}
