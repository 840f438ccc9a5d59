/**
 * The broker operations that the gRPC and remoting frontends call. Names are RocketMQ's (`%RETRY%g`), and times are
 * wall-clock milliseconds. Any node accepts any call. Each call checks the caller's permissions, resolves once its
 * effect is durable, and throws only {@link RocketError}.
 */
import type { Peer } from '@robustmq/broker-common/internal/net';
import type { QueueSettings } from '@robustmq/broker-common/internal/queue';
import type { Principal } from '@robustmq/core';

export interface Model {
  /** Called for every request, and cheap for cached credentials. @throws UNAUTHENTICATED */
  login(credentials: Credentials, peer: Peer, clientId?: string): Promise<Caller>;

  /** Creates the topic if `create` is set and the settings allow it. @throws TOPIC_NOT_FOUND */
  route(caller: Caller, topic: string, options?: { readonly create?: boolean }): Promise<Route>;
  topics(caller: Caller): readonly Route[];
  /** Creates the topic or adds queues to it. */
  setTopic(caller: Caller, topic: string, queues: number): Promise<Route>;
  deleteTopic(caller: Caller, topic: string): Promise<void>;
  /** The messages sent to a topic, or delivered from it to `group`, in the last minute, hour and day. */
  traffic(caller: Caller, topic: string, group?: string): Promise<readonly TrafficCount[]>;
  /** Messages per second from or to all clients, over the last minute. */
  totalRate(direction: 'in' | 'out'): Promise<number>;

  /**
   * Stores messages in one topic, in order. Those that are neither delayed nor half messages are written atomically as
   * one batch to the queue of the first. Calls from one caller keep their order. Waits out quota throttling.
   */
  send(caller: Caller, topic: string, messages: readonly OutgoingMessage[]): Promise<readonly SendResult[]>;
  /** Whether the login is still valid, and may write the topic. Logs no refusal. */
  maySend(caller: Caller, topic: string): boolean;
  /** Applies the permission, limits and quota of `send` to a reply, which is not stored. */
  admitReply(caller: Caller, topic: string, bodyBytes: number, propertyBytes: number): Promise<void>;
  /** A transaction's id is its message's id. Ending a finished or unknown transaction does nothing. */
  endTransaction(caller: Caller, id: string, outcome: 'commit' | 'rollback'): Promise<void>;
  /**
   * Registers a producer for checks of half messages in topics that its caller may write.
   * @returns a function that unregisters it
   */
  addProducer(producer: Producer): () => void;

  /** Waits up to `maxWaitMs` for the first message. */
  receive(caller: Caller, request: ReceiveRequest): Promise<readonly Delivery[]>;
  /** @returns for each handle whether it was still valid */
  ack(caller: Caller, group: string, topic: string, handles: readonly string[]): Promise<readonly boolean[]>;
  /**
   * Redelivers the message `invisibleMs` from now unless it is acknowledged. The handle stays valid.
   * @throws HANDLE_INVALID
   */
  changeInvisible(caller: Caller, group: string, topic: string, handle: string, invisibleMs: number): Promise<void>;
  /**
   * Reports a processing failure. The message is redelivered after `delayMs`, and the handle becomes invalid.
   * @throws HANDLE_INVALID
   */
  release(caller: Caller, group: string, topic: string, handle: string, delayMs: number): Promise<void>;
  /** Moves the message to `%DLQ%group`. @throws HANDLE_INVALID */
  deadLetter(caller: Caller, group: string, topic: string, handle: string): Promise<void>;
  /** @throws FILTER_INVALID */
  checkFilter(filter: Filter): void;

  pull(caller: Caller, request: PullRequest): Promise<PullResult>;
  bounds(caller: Caller, queue: Queue): Promise<CountedBounds>;
  /** The number of messages from an offset on. Beyond the first `maxBytes`, markers count as messages. */
  countFrom(caller: Caller, queue: Queue, offset: number, maxBytes: number): Promise<number>;
  /** The offset of the first message stored at or after `time`, or else the end offset. */
  offsetAt(caller: Caller, queue: Queue, time: number): Promise<number>;
  /**
   * Finds a message by {@link StoredMessage.locator}. If the locator points to a retry topic, the retry topic of
   * `group` is used.
   */
  find(caller: Caller, topic: string, locator: bigint, group?: string): Promise<StoredMessage>;
  /** Searches a bounded part of the topic; newest first. @throws BUSY if it reaches a bound before it finds anything */
  lookUp(caller: Caller, request: LookupRequest): Promise<readonly StoredMessage[]>;
  /**
   * Reports a pull consumer's failure. The message is redelivered through `%RETRY%group` or moved to `%DLQ%group`.
   * @throws MESSAGE_NOT_FOUND
   */
  sendBack(caller: Caller, request: SendBackRequest): Promise<void>;

  commitOffset(caller: Caller, group: string, queue: Queue, offset: number): Promise<void>;
  /** Moves the consumers of both protocols in one topic, for an operator and with an audit entry. */
  resetOffsets(caller: Caller, group: string, offsets: readonly (readonly [Queue, number])[]): Promise<void>;
  /**
   * Returns the offsets in existing topics that the caller may see, or only in `topic` if given. With `queue`, the
   * topic's other queues may be left out.
   */
  offsets(caller: Caller, group: string, topic?: string, queue?: number): Promise<readonly GroupPosition[]>;

  /** Any group name can be used. A group that was never configured has the default settings. */
  group(caller: Caller, group: string): Promise<GroupSettings>;
  setGroup(caller: Caller, group: string, changes: GroupChanges): Promise<GroupSettings>;
  /** Also deletes the group's offsets and delivery state, unless `keepsPositions` is set. */
  deleteGroup(caller: Caller, group: string, keepsPositions?: boolean): Promise<void>;
  /** Lists the groups that have settings, offsets or members. Those that do not read `topic` may be left out. */
  groups(caller: Caller, topic?: string): Promise<readonly string[]>;

  /**
   * Registers a consumer that rebalances on the client side as connected to this node, until `leave`. It is visible to
   * the whole cluster.
   */
  join(caller: Caller, group: string, member: Member, changed: () => void): Promise<Membership>;
  /** The members on all nodes, sorted by client id. */
  members(caller: Caller, group: string): Promise<readonly Member[]>;
  /** Like `join` and `members`, for gRPC consumers. Operators see them, but they take no part in rebalancing. */
  addReceiver(caller: Caller, group: string, member: Member): Promise<Membership>;
  receivers(caller: Caller, group: string): Promise<readonly Member[]>;
  /**
   * Locks queues for a minute, or until `unlock`. If `signal` reports a disconnect, other clients may take the newly
   * acquired locks.
   * @returns the queues that the client now holds
   */
  lock(
    caller: Caller,
    group: string,
    clientId: string,
    queues: readonly Queue[],
    signal?: AbortSignal,
  ): Promise<readonly Queue[]>;
  unlock(caller: Caller, group: string, clientId: string, queues: readonly Queue[]): Promise<void>;
}

/**
 * The access key is one of: a user who signs requests, `user:password`, or a user whose password is the security token.
 */
export interface Credentials {
  readonly accessKey?: string | undefined;
  readonly securityToken?: string | undefined;
  /** Whether the signature is valid, or `undefined` if the access key has no secret key. */
  readonly isSigned?: boolean | undefined;
}

export interface Caller {
  readonly principal: Principal;
}

export interface Route {
  readonly topic: string;
  readonly queues: number;
  readonly mayRead: boolean;
  readonly mayWrite: boolean;
}

export interface TrafficCount {
  readonly sum: number;
  /** Per second. */
  readonly tps: number;
}

export interface Queue {
  readonly topic: string;
  readonly queue: number;
}

export interface Message {
  readonly id: string;
  readonly body: Uint8Array;
  readonly tag?: string | undefined;
  readonly keys: readonly string[];
  /** Set for a FIFO message. Remoting calls it `__SHARDINGKEY`. */
  readonly messageGroup?: string | undefined;
  /** All properties that have no field of their own here. */
  readonly properties: ReadonlyMap<string, string>;
  readonly bornAt?: number | undefined;
  readonly bornHost?: string | undefined;
  readonly traceContext?: string | undefined;
  /** Remoting's application-defined integer. */
  readonly flag?: number | undefined;
  /** The number of deliveries before this copy was stored: remoting's `reconsumeTimes`. */
  readonly retries?: number | undefined;
  /** The time at which a delayed message is, or was, due. */
  readonly deliverAt?: number | undefined;
  /** 1 to 18. Overrides `deliverAt` when a message is sent. */
  readonly delayLevel?: number | undefined;
  /** Set for a transactional message. */
  readonly producerGroup?: string | undefined;
}

export interface OutgoingMessage extends Omit<Message, 'id' | 'producerGroup'> {
  /** Generated by the broker if missing. */
  readonly id?: string | undefined;
  /** If missing or negative, the message group selects the queue, or else any queue is used. */
  readonly queue?: number | undefined;
  /** The compression of the body, which is stored decompressed. */
  readonly compression?: 'gzip' | 'zlib' | 'lz4' | 'zstd' | undefined;
  /** If set, the message is a half (transactional) message. */
  readonly transaction?:
    | { readonly producerGroup?: string | undefined; readonly checkAfterMs?: number | undefined }
    | undefined;
  /**
   * For a message to `%RETRY%g`: once `retries` reaches this, it goes to `%DLQ%g` instead. Defaults to the group's
   * setting.
   */
  readonly maxRetries?: number | undefined;
}

export interface SendResult {
  readonly id: string;
  readonly queue: number;
  /** This and `locator` are 0 for delayed and half messages, which have no offset yet. */
  readonly offset: number;
  readonly locator: bigint;
}

export interface StoredMessage extends Message, Queue {
  readonly offset: number;
  readonly storedAt: number;
  /** The substitute for RocketMQ's commit log offset. Always below 2^63. */
  readonly locator: bigint;
  /** For a dead letter or a retry, the topic that it was originally sent to. */
  readonly originalTopic?: string | undefined;
}

export interface Producer {
  readonly caller: Caller;
  /**
   * Called before each check. A half message with a producer group goes to producers of that group, and any other to
   * producers of its topic.
   */
  serves(topic: string, producerGroup: string | undefined): boolean;
  /** Sends a transaction check, which the client answers with `endTransaction`. `checks` counts from 1. */
  check(message: StoredMessage, about: { readonly producerGroup: string | undefined; readonly checks: number }): void;
}

export interface Filter {
  readonly type: 'tag' | 'sql';
  /** For tags: `a || b`, or empty or `*` for all. */
  readonly expression: string;
}

export interface ReceiveRequest {
  readonly clientId?: string;
  readonly group: string;
  readonly topic: string;
  /** All queues if missing or negative. */
  readonly queue?: number | undefined;
  readonly filter?: Filter | undefined;
  readonly max: number;
  readonly invisibleMs: number;
  readonly maxWaitMs: number;
  readonly signal?: AbortSignal | undefined;
  /** Awaited before each attempt to take messages. The function that it returns is called if the attempt takes none. */
  readonly beforeRead?: ((instances: string) => Promise<() => void>) | undefined;
}

export interface Delivery extends StoredMessage {
  /** Valid on any node and across restarts until the message becomes visible again. Contains no spaces. */
  readonly handle: string;
  /** Counts from 1. */
  readonly attempt: number;
}

export interface PullRequest extends Queue {
  readonly group: string;
  readonly offset: number;
  readonly filter?: Filter | undefined;
  readonly max: number;
  readonly maxBytes?: number | undefined;
  readonly maxWaitMs: number;
  readonly signal?: AbortSignal | undefined;
  /** Awaited before reading messages that are already stored on this engine instance. */
  beforeRead?(instance: string): Promise<void>;
}

export interface Bounds {
  readonly min: number;
  /** The offset after the last readable message. */
  readonly max: number;
}

export interface CountedBounds extends Bounds {
  /** The number of offsets between them, without those that were lost or that a restore skipped. */
  readonly count: number;
  /** Where a group without an offset starts, if a restore may have lost its offset. */
  readonly restoredStart: number | undefined;
}

export interface PullResult extends Bounds {
  /**
   * `none`: there are no new messages. `skipped`: nothing matched up to `next`. `moved`: the offset is outside the
   * queue.
   */
  readonly status: 'found' | 'none' | 'skipped' | 'moved';
  readonly messages: readonly StoredMessage[];
  readonly next: number;
}

export interface LookupRequest {
  readonly topic: string;
  readonly by: 'key' | 'id';
  readonly value: string;
  /** The inclusive range of store timestamps. */
  readonly from: number;
  readonly to: number;
  readonly max: number;
}

export interface SendBackRequest {
  readonly group: string;
  /** The topic that the consumer reports as `originTopic`. */
  readonly topic: string;
  readonly locator: bigint;
  /** 0: derive the level from the retry count. Negative: dead-letter immediately. */
  readonly delayLevel: number;
  readonly maxRetries?: number | undefined;
}

export interface GroupSettings {
  /** Whether messages of one message group are delivered one at a time. */
  readonly fifo: boolean;
  /** The number of redeliveries before a message is dead-lettered. */
  readonly maxRetries: number;
  readonly retryPolicy?: RetryPolicy;
}

export type RetryPolicy = NonNullable<QueueSettings['retryPolicy']>;

export interface GroupChanges extends Partial<Omit<GroupSettings, 'retryPolicy'>> {
  /** Null restores the default. */
  readonly retryPolicy?: RetryPolicy | null;
}

export interface GroupPosition extends Queue {
  /** The group has finished every message below this offset. */
  readonly offset: number;
  /** Set if gRPC consumers have read further: up to `next`, with this many messages left to acknowledge. */
  readonly delivered?: { readonly next: number; readonly unfinished: number };
}

export interface Member {
  readonly clientId: string;
  /** Protocol-specific metadata shared with other nodes, at most 64 KiB. */
  readonly about: string;
  readonly topics?: readonly string[];
  /** Whether it will commit offsets in its topics. */
  readonly commits?: boolean;
}

export interface Membership {
  leave(): void;
}
