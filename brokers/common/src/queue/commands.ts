/**
 * The commands of the queue state machine, each as a request and a response. They are plain values, which any node can
 * send to the owner.
 */
import type { QueueTotals, RecordToWrite, RobustError } from '@robustmq/core';
import type { Reply } from '../state/reply.ts';
import type { LetterPlace, Retried } from './entries.ts';
import type { OffsetRange } from './offset-ranges.ts';
import type { Member } from './queue-state.ts';
import type { DispatcherEpoch, Source } from './records.ts';
import type { QueueChanges, QueueSettings } from './settings.ts';
import type { Advance, ChangedHeaders, DeadReason, DeliverableRange, LettersRead, Outcome, Taken } from './window.ts';

interface Commands {
  /** Creates the queue if it does not exist. */
  alter: [{ readonly changes: QueueChanges }, QueueSettings | 'full'];
  /** Sets the queue's start offsets in a topic, unless they are already set. */
  begin: [{ readonly topicId: string; readonly starts: readonly number[] }, 'done' | 'full'];
  look: [
    {
      readonly sources: readonly Source[];
      readonly consumer?: string | undefined;
      readonly poller?: string | undefined;
    },
    Outlook,
  ];
  take: [TakeRequest, { readonly taken: readonly Taken[]; readonly expired: number }];
  /** Applies a consumer's outcomes to its messages. Returns the offsets that the consumer does not hold. */
  settle: [Source & { readonly consumer: string; readonly settlements: readonly Settlement[] }, readonly number[]];
  release: [Source & { readonly consumer: string }, null];
  /** Counts a failed delivery. Returns whether the message becomes a dead letter. */
  count: [
    Source & { readonly offset: number; readonly reason: DeadReason; readonly maxDeliveries: number },
    boolean | 'full',
  ];
  /** Dead-letters a message, or drops it without `letter`. `readFrom` is its earlier letter, if it was retried. */
  bury: [
    Source & {
      readonly offset: number;
      readonly readFrom: LetterPlace | undefined;
      readonly letter: DeadLetterRecord | undefined;
      /** Its record is removed, and an undo would bring it back. */
      readonly isKept?: boolean;
    },
    boolean | RobustError,
  ];
  /**
   * This command and the next five are for queues with a single dispatcher. Begins a new dispatcher epoch and returns
   * it with the state that the previous dispatcher left, or null if the queue has not started in the topic.
   */
  takeTurn: [{ readonly topicId: string }, DispatcherEpoch | null];
  endTurn: [{ readonly topicId: string; readonly turn: DispatcherEpoch }, null];
  resume: [Source, Resumed | null];
  /** Returns the changed headers of the first of these messages, as many as fit in one answer. Needs format 2. */
  headers: [Source & { readonly offsets: readonly number[] }, readonly ChangedHeaders[]];
  /** Stores the dispatcher's progress. Returns the ack floor. */
  advance: [Source & Advance, number | null];
  /** Finishes messages atomically with their dead letters. Returns the offsets that are now finished. */
  forward: [
    Source & {
      readonly messages: readonly { readonly offset: number; readonly letters: readonly DeadLetterRecord[] }[];
    },
    readonly number[] | RobustError,
  ];
  /** Keeps a member alive, and returns its topics. If `topics` is null, the member keeps its previous ones. */
  heartbeat: [{ readonly member: Omit<Member, 'topics'>; readonly topics: Member['topics'] | null }, HeartbeatResult];
  leave: [{ readonly member: string }, null];
  describe: [object, StoredDetails | null];
  /**
   * Lists the queues of a shard. With `needing`, lists those of every kind that need records of these shards. With
   * `retriesWith`, lists those with unfinished retries that read that topic or have their letter in it.
   */
  list: [
    {
      readonly reading?: string;
      readonly needing?: readonly AskedShard[];
      readonly retriesWith?: string;
    },
    readonly QueueSummary[],
  ];
  /**
   * The figures of one queue, or of the shard's queues if `queue` is empty. Undefined stands for other state. This
   * command and the next are never sent to another node.
   */
  figures: [{ readonly ofDispatchers?: boolean }, Iterable<QueueFigures | undefined>];
  /** Finishes the ready messages below `end`. Returns the number of entries removed, and the previous `next`. */
  purge: [
    Source & { readonly end: number; readonly logStart?: number },
    { readonly removed: number; readonly next: number } | null,
  ];
  reset: [Source & { readonly offset: number }, 'done' | 'active' | 'unknown'];
  /** Deletes the queue's state for one topic, or the whole queue. `more`: repeat the command. */
  delete: [{ readonly topicId?: string | undefined }, 'done' | 'more' | 'active' | 'unknown'];
  /** The ids of all topics that this shard has state for. */
  topics: [object, readonly string[]];
  /** Removes all queues' state for a deleted topic. `more`: repeat the command. */
  forget: [{ readonly topicId: string }, 'done' | 'more'];
  /** The pages of dead letters that were retried or dropped, each with its bitmap in hexadecimal. */
  handled: [Source, readonly (readonly [page: number, marks: string])[]];
  /**
   * Marks a dead letter as handled, and publishes `letter` atomically with that. Returns false if it was already
   * marked.
   */
  handle: [HandleRequest, boolean | RobustError];
  /**
   * Returns a dead letter to its queue, once. `unread`: the queue has not read as far as that offset. `unfinished`: it
   * has the message at that offset already.
   */
  retry: [RetryRequest, 'done' | 'repeated' | 'unknown' | 'unread' | 'unfinished' | 'full'];
}

export type CommandType = keyof Commands;
export type RequestOf<Type extends CommandType> = Commands[Type][0];
export type AnswerOf<Type extends CommandType> = Commands[Type][1];
export type CommandOf<Type extends CommandType> = RequestOf<Type> & {
  readonly type: Type;
  /** The queue's id. */
  readonly queue: string;
  readonly to: Reply<AnswerOf<Type>>;
};
export type QueueCommand = { [Type in CommandType]: CommandOf<Type> }[CommandType];

/**
 * Sends a command to the node that coordinates the queue.
 * @throws NOT_COORDINATOR, COORDINATOR_LOADING, BACKPRESSURE, NODE_DOWN, META_UNAVAILABLE
 */
export type Ask<Types extends CommandType = Exclude<CommandType, 'figures' | 'purge'>> = <Type extends Types>(
  queue: string,
  type: Type,
  request: RequestOf<Type>,
) => Promise<AnswerOf<Type>>;

/** A queue's settings and its current state in each requested shard. */
export interface Outlook {
  readonly settings: QueueSettings;
  /** One for each source. Null if the queue has not started in its topic. */
  readonly windows: readonly (WindowOutlook | null)[];
}

export interface WindowOutlook {
  /** The offset to read from next, or null while nothing can be taken. */
  readonly wanted: number | null;
  readonly next: number;
  /** Some messages are unfinished, and may become available later. */
  readonly isBusy: boolean;
  /** Read from `next` first, and from `wanted` if that yields nothing. */
  readonly prefersNew?: boolean;
  /** The first retried letters that can be delivered. */
  readonly retried?: readonly Retried[];
}

export interface Resumed {
  readonly floor: number;
  readonly next: number;
  /** The unfinished messages in ascending offset order, excluding those waiting to be dead-lettered. */
  readonly unfinished: readonly (readonly [offset: number, deliveries: number])[];
  /** Those of them that the dispatcher has yet to dead-letter itself. */
  readonly held?: Advance['held'];
  /** The offsets of those whose headers have changed, in ascending order. */
  readonly modified?: readonly number[];
  readonly backlog?: Advance['backlog'];
  readonly skipped?: readonly OffsetRange[];
}

export interface TakeRequest extends Source {
  readonly stretch: DeliverableRange;
  /** If set, these are taken instead of `stretch`. */
  readonly retried?: LettersRead;
  readonly consumer: string;
  readonly max: number;
  readonly maxDeliveries: number;
  /** Overrides the queue's visibility timeout. */
  readonly visibilityMs?: number | undefined;
}

export interface Settlement {
  readonly offset: number;
  readonly outcome: Outcome;
  /** For `release`: the delay before redelivery. For `renew`: overrides the queue's visibility timeout. */
  readonly delayMs?: number | undefined;
}

export interface DeadLetterRecord extends Source {
  readonly record: RecordToWrite;
}

export interface HandleRequest extends Source {
  readonly offset: number;
  readonly letter: DeadLetterRecord | undefined;
  /** Marks below this offset are discarded. */
  readonly logStart: number;
  /** Marks all these letters of the offset's page, as a bitmap in hexadecimal. */
  readonly marks?: string;
}

export interface RetryRequest extends Source {
  readonly offset: number;
  /** A hash of the message's key. */
  readonly key: number | undefined;
  readonly letter: LetterPlace;
  /** Of the letter's shard. */
  readonly logStart: number;
}

export type HeartbeatResult = Member['topics'] | 'unknown' | 'full';

export interface QueueSummary {
  readonly name: string;
  readonly members: number;
  readonly needs?: { readonly kind: string; readonly all: readonly QueueNeed[] };
  readonly retries?: readonly Retries[];
}

/** The unfinished messages of a topic that were retried from one dead-letter topic. */
export interface Retries {
  readonly topicId: string;
  readonly letterTopicId: string;
  readonly count: number;
}

/** The records of a shard below `before`. */
export interface AskedShard extends Source {
  readonly before: number;
}

export interface QueueNeed extends Source {
  /** `letters`: messages whose dead letters wait to be written, and letters that were retried. */
  readonly what: 'backlog' | 'letters';
  readonly from: number;
  /** If set, no other record is needed. */
  readonly offsets?: readonly number[];
  /** Of a backlog: offsets that it needs too, as far as they are in the log. */
  readonly skipped?: readonly OffsetRange[];
}

export interface QueueFigures {
  readonly name: string;
  readonly hasOwnDeadLetterTopic: boolean;
  readonly members: number;
  readonly pollers: number;
  readonly hasHold: boolean;
  readonly totals: QueueTotals;
  readonly shards: readonly (Source & {
    readonly next: number;
    /** The number of messages below `next` that are available for delivery. */
    readonly available: number;
    /** The first messages below `next` that are available for delivery. */
    readonly waiting: Resumed['unfinished'];
    /** The other unfinished messages below `next`. */
    readonly held: number;
    readonly skipped?: readonly OffsetRange[];
  })[];
}

export interface QueueDetails {
  readonly name: string;
  readonly settings: QueueSettings;
  /** The settings that are set explicitly. */
  readonly own: Partial<QueueSettings>;
  readonly members: readonly Member[];
  readonly positions: readonly QueuePosition[];
}

/** As the machine reports them, which does not know whether skipped offsets are in the log again. */
export interface StoredDetails extends QueueDetails {
  readonly positions: readonly (QueuePosition & { readonly skipped?: readonly OffsetRange[] })[];
  /** The consumers that send no heartbeats. */
  readonly pollers?: number;
}

export interface QueuePosition extends Source {
  /** The ack floor: everything below it is finished. */
  readonly floor: number;
  /** Nothing at or above this offset has been delivered. */
  readonly next: number;
  /** Counts between `floor` and `next`: held by consumers, available for delivery, and waiting to be dead-lettered. */
  readonly taken: number;
  readonly available: number;
  readonly dying: number;
  /** Offsets that were deleted before the queue had finished them. */
  readonly lost?: number;
  /** The unfinished messages that are retried dead letters, if there are any. */
  readonly retried?: number;
}

/** Messages that the queue state machine asks its host to dead-letter. */
export interface PendingDeadLetters extends Source {
  readonly queue: string;
  /** The queue's own dead-letter topic, which overrides the topic's setting. */
  readonly deadLetterTopic?: string | undefined;
  /** The queue keeps dead letters even without a dead-letter topic. */
  readonly isHttp?: boolean | undefined;
  readonly messages: readonly {
    readonly offset: number;
    readonly deliveries: number;
    readonly reason: DeadReason;
    readonly letter?: LetterPlace | undefined;
  }[];
}

/** The kind of reader: a queue, the dispatcher of an AMQP queue, or consumers that keep their own position. */
export type ReaderKind = 'queue' | 'amqp' | 'group' | 'subscription';

export function idOf(kind: ReaderKind, name: string): string {
  return `${kind}:${name}`;
}

export function partsOf(id: string): { readonly kind: string; readonly name: string } {
  const colon = id.indexOf(':');
  return { kind: id.slice(0, colon), name: id.slice(colon + 1) };
}
