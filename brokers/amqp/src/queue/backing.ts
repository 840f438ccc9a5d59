/** The two dependencies of a queue's dispatcher: its message storage, and the node's shared services. */
import type { Publisher } from '@robustmq/broker-common/internal/log';
import type { TimeBudget } from '@robustmq/broker-common/internal/net';
import type { QueueCounters, Queues } from '@robustmq/broker-common/internal/queue';
import type { BrokerContext } from '@robustmq/core';
import type { MemoryShare } from '@robustmq/core/internal/runtime';
import type { Message } from '../model/message.ts';
import type { PublishSink } from '../model/port.ts';
import type { TopologyCallbacks } from '../model/stored-queue.ts';
import type { UnappliedLog } from '../model/unapplied-log.ts';
import type { DeathReason } from './death.ts';
import type { InFlight } from './in-flight.ts';
import type { LateClaims } from './late-claims.ts';
import type { LeftoverTopics } from './leftover-topics.ts';
import type { LostMessageCounters } from './losses.ts';
import type { Item, ReadyList } from './ready-list.ts';

/** What all queues of a node share. */
export interface QueueServices
  extends Pick<BrokerContext, 'storage' | 'node' | 'nodes' | 'clock' | 'random' | 'logger' | 'metrics'> {
  readonly topology: TopologyCallbacks;
  readonly queues: Queues;
  readonly publisher: Publisher;
  /** Memory budget for the messages of in-memory queues. */
  readonly queueMemory: MemoryShare;
  /**
   * Memory used by the unfinished messages of all topic-backed queues. A message is unfinished from its first delivery
   * until it is acknowledged or dropped.
   */
  readonly unfinished: MemoryShare;
  /** Messages that were read but not delivered yet. Above the limit, a queue reads only when it has none left. */
  readonly readAhead: MemoryShare;
  /** Time budget for deliveries, expiry and dead-lettering. */
  readonly budget: TimeBudget;
  readonly losses: LostMessageCounters;
  readonly unapplied: UnappliedLog;
  readonly claims: LateClaims;
  readonly leftovers: LeftoverTopics;
  readonly keepAcknowledgedMs: number;
}

export interface Backing {
  /** The backing counts dead letters and drops, and the dispatcher counts the rest. */
  readonly counters: QueueCounters;
  /** The number of messages that were ever added. */
  readonly published: number;
  /** The ready lists, one per priority if the queue has priorities. */
  readonly readyLists: readonly ReadyList[];
  /** Dead letters that were sent to their target queues but are not stored there yet. */
  readonly letters: InFlight;
  /** The messages that wait to be dead-lettered. `bytes` counts their bodies, where a limit can apply to them. */
  readonly held: { readonly count: number; readonly bytes: number };
  /** True if too many messages are unfinished. Only requeued messages may then be taken from a ready list. */
  readonly isFull: boolean;
  /** Too many dead letters are pending, so no further message may expire or be dropped on overflow. */
  readonly hasDeadLetterBacklog: boolean;
  /** How many times a message may be requeued, in addition to any limit in the queue's arguments. */
  readonly returnLimit: number;
  /** Calls `changed` whenever the dispatcher may have something to do. */
  start(changed: () => void): void;
  enqueue(message: Message, sink: PublishSink, token: number): Promise<void> | undefined;
  /** Refills ready lists that have capacity. `isWanted` is true if the queue is being consumed. */
  refill(isWanted: boolean): void;
  /** Signals that a client is about to fetch a single message, as with `basic.get`. */
  demand(): void;
  /**
   * Resolves when the ready lists reflect everything stored before the call. With `isCounted`, their counts are exact
   * too.
   */
  sync(isCounted: boolean): Promise<void> | undefined;
  /** Like `sync(false)`, for a new consumer, whose channel must not wait for one of several stores. */
  syncUnlessLate?(): Promise<unknown>;
  /** Signals that the log starts of the queue's topic may fall, now or in a moment. */
  logMayHaveGrown?(): void;
  /** Whether `sync(true)` has nothing to do, and the queue's topic has not grown since this monotonic time. */
  isIdleSince?(time: number): boolean;
  /**
   * `returned` (requeued), `finished` and `deadLetter` each report what became of an item that was taken from its ready
   * list.
   */
  returned(item: Item): void;
  finished(item: Item): void;
  deadLetter(item: Item, reason: DeathReason): void;
  /**
   * Accounts for a change in a delivered item's weight. A queue that is full still has a reserve for this, so that its
   * consumers can go on settling. @returns false if that is used up too
   */
  resize(item: Item, growth: number): boolean;
  /** Durably empties the ready lists. @returns the number of messages removed */
  purge(): Promise<number>;
  /** Resolves when the progress of all messages finished so far is stored, and their dead letters are sent. */
  flush(): Promise<void>;
  /** Stores the outcomes so far, for the queue's next node. Nothing may be delivered afterwards. Never rejects. */
  leave?(): Promise<void>;
  /** Stores as much pending state as possible. Never rejects. */
  stop(): Promise<void>;
}

/** A sink for messages whose outcome is ignored. */
export const NULL_SINK: PublishSink = { published() {} };
