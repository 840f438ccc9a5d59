/** The two sides of a queue's dispatcher: where its messages lie, and what the node gives it. */
import type { Publisher, Queues, TurnBudget } from '@robustmq/broker-common';
import type { BrokerContext, MemoryShare } from '@robustmq/core';
import type { Message } from '../model/message.ts';
import type { PublishSink } from '../model/port.ts';
import type { QueueIdentity, QueueSurroundings } from '../model/stored-queue.ts';
import type { DeathReason } from './death.ts';
import type { InFlight } from './in-flight.ts';
import type { LateClaims } from './late-claims.ts';
import type { Item, Line } from './line.ts';
import type { Losses } from './losses.ts';
import type { QueueRules } from './rules.ts';

/** What all queues of a node share. */
export interface Shared
  extends Pick<BrokerContext, 'storage' | 'node' | 'nodes' | 'clock' | 'random' | 'logger' | 'metrics'> {
  readonly surroundings: QueueSurroundings;
  readonly queues: Queues;
  readonly publisher: Publisher;
  /** For the messages of queues that lie in memory. */
  readonly queueMemory: MemoryShare;
  /** What unfinished messages of all queues on the log take of memory. */
  readonly unfinished: { weight: number };
  /** For deliveries, expiry and dead letters. */
  readonly budget: TurnBudget;
  readonly losses: Losses;
  readonly claims: LateClaims;
  readonly keepAcknowledgedMs: number;
}

export interface QueueSpec {
  readonly identity: QueueIdentity;
  readonly rules: QueueRules;
}

export interface Backing {
  /** By priority, where the queue has priorities. */
  readonly lines: readonly Line[];
  /** Dead letters that were sent to their queues, and are not stored there yet. */
  readonly letters: InFlight;
  /** So much is unfinished that no further message may leave its line for the first time. */
  readonly isFull: boolean;
  /** So many dead letters wait that no further message may expire or be pushed out. */
  readonly isBurying: boolean;
  /** How often a message may be given back, beside what the queue's arguments say. */
  readonly returnLimit: number;
  /** Calls `changed` whenever the dispatcher may have something to do. */
  start(changed: () => void): void;
  enqueue(message: Message, sink: PublishSink, token: number): Promise<void> | undefined;
  /** Lines may have room; `isWanted`: somebody consumes. */
  refill(isWanted: boolean): void;
  /** A client is about to take a message without being a consumer. */
  demand(): void;
  /** Resolves when the lines know all that was stored before; `isCounted`: their counts are exact, too. */
  sync(isCounted: boolean): Promise<void> | undefined;
  /** These three are of an item that has left its line. */
  returned(item: Item): void;
  finished(item: Item): void;
  died(item: Item, reason: DeathReason): void;
  /** Empties the lines, durably. @returns how many there were */
  purge(): Promise<number>;
  /** Resolves when the messages that are done so far are stored as done, and their dead letters are sent. */
  flush(): Promise<void>;
  /** Stores what it can of what is not stored yet. Never rejects. */
  stop(): Promise<void>;
}

/** For messages whose fate nobody asks for. */
export const NOBODY: PublishSink = { published() {} };
