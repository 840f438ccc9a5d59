/**
 * The broker interface used by connections of both AMQP versions. It is independent of framing. Each call checks
 * permissions itself, and fails with an `AmqpError` that has RabbitMQ's reply code and text.
 */
import type { Principal, QueueTotals } from '@robustmq/core';
import type { AmqpError } from '../errors.ts';
import type { FieldTable, Message } from './message.ts';

export interface VirtualHosts {
  /**
   * Opens a session in the named virtual host. `user` is the name that an anonymous client gave, unless that is
   * `guest`.
   * @throws NOT_ALLOWED
   */
  open(name: string, principal: Principal, user?: string): Promise<HostSession>;
  /** The name that an operator has given the cluster. */
  clusterName?(): string | undefined;
}

/** Counts one connection and its channels towards the limits of its virtual host and user. */
export interface Admission {
  /** @returns a promise only if a limit must be checked. It rejects with NOT_ALLOWED. */
  openChannel(): Promise<void> | undefined;
  closeChannel(): void;
  /** Stops counting the connection and its channels. */
  release(): void;
}

/** One connection's session in a virtual host. It owns the exclusive queues that it declares. */
export interface HostSession {
  /** Whether it has used queues on several engine instances. */
  readonly usesSeveralInstances?: boolean;
  /** Released when the session closes. */
  readonly admission?: Admission | undefined;
  declareExchange(exchange: ExchangeDeclaration): Promise<void>;
  /** A passive declaration. @throws NOT_FOUND */
  checkExchange(name: string): Promise<void>;
  deleteExchange(name: string, options: { readonly ifUnused: boolean }): Promise<void>;
  /** With an empty name the broker chooses one. */
  declareQueue(queue: QueueDeclaration): Promise<QueueCounts & { readonly name: string }>;
  /** Declares a durable queue with this binding. If the queue is bound differently, an empty one replaces it. */
  declareSubscription(binding: Binding): Promise<void>;
  /** @returns the number of messages that the queue held */
  deleteQueue(name: string, options: { readonly ifUnused: boolean; readonly ifEmpty: boolean }): Promise<number>;
  /** @returns the number of messages that were removed */
  purgeQueue(name: string): Promise<number>;
  bind(binding: Binding): Promise<void>;
  unbind(binding: Binding): Promise<void>;
  /** Looks up a queue and checks this permission on it. @throws NOT_FOUND, RESOURCE_LOCKED, ACCESS_REFUSED */
  queue(name: string, operation: 'describe' | 'read'): Promise<Queue>;
  /** Checks that the user may still consume from this queue. @throws ACCESS_REFUSED */
  checkRead(queue: string): void;
  /** Checks that the user still has some permission in the virtual host. @throws NOT_ALLOWED */
  checkHost(): void;
  /** Replaces the principal after the same user has logged in again with a new token or password. */
  renew(principal: Principal): void;
  /**
   * Routes the message and stores it in each destination queue, in call order. Never throws; `sink` is notified once,
   * possibly before this returns. Takes ownership of the body's memory.
   * @returns a promise to signal backpressure: stop reading the socket and publish nothing until it resolves
   */
  publish(message: Message, sink: PublishSink, token: number): Promise<void> | undefined;
  /** Deletes the session's exclusive queues. Its consumers must be cancelled and its deliveries settled first. */
  close(): Promise<void>;
}

export interface PublishSink {
  /**
   * `stored`: as durable as each queue's engine guarantees. `refused`: a queue rejected the message, which becomes a
   * nack. An error closes the channel.
   */
  published(token: number, outcome: 'stored' | 'unroutable' | 'refused' | AmqpError): void;
  /** Whether the client would be told that this message was refused. */
  confirms?(token: number): boolean;
}

export interface ExchangeDeclaration {
  readonly name: string;
  readonly type: string;
  readonly durable: boolean;
  readonly autoDelete: boolean;
  readonly internal: boolean;
  readonly arguments: FieldTable;
}

export interface QueueDeclaration {
  readonly name: string;
  readonly durable: boolean;
  readonly exclusive: boolean;
  readonly autoDelete: boolean;
  readonly arguments: FieldTable;
}

export interface Binding {
  /** The name of the source exchange. */
  readonly source: string;
  readonly destination: string;
  readonly destinationType: 'queue' | 'exchange';
  readonly routingKey: string;
  readonly arguments: FieldTable;
}

export interface QueueCounts {
  /** The number of messages that are ready for delivery. */
  readonly messages: number;
  /** Total body size of the ready messages, if the queue has a byte limit. */
  readonly bytes?: number;
  readonly unacknowledged: number;
  /** The messages that wait to be dead-lettered, if there are any, and the size of their bodies. */
  readonly held?: { readonly count: number; readonly bytes: number };
  readonly consumers: number;
  /** Only if asked for. */
  readonly totals?: QueueTotals;
}

/** A queue, whichever node serves it. Each call observes everything that this node published and settled earlier. */
export interface Queue {
  readonly isStream?: boolean;
  /** The queue's `x-consumer-timeout`. */
  readonly consumerTimeoutMs?: number | undefined;
  /**
   * Returns the queue's counts and, unless `isUse` is false, restarts its `x-expires` timer.
   * With `flush` it also waits, for a limited time, until earlier acknowledgements and dead letters are stored.
   */
  counts(options?: {
    readonly isUse?: boolean;
    readonly flush?: boolean;
    /** Waits briefly for open transactions. A write of dead letters succeeds before its transaction has ended. */
    readonly afterTransactions?: boolean;
    readonly withTotals?: boolean;
  }): Promise<QueueCounts>;
  /** @returns the number of ready messages removed */
  purge(): Promise<number>;
  get(options: {
    readonly noAck: boolean;
  }): Promise<{ readonly delivery: Delivery; readonly left: number } | undefined>;
  /**
   * Nothing is delivered before the first {@link Subscription.pump}.
   * @throws ACCESS_REFUSED if this consumer or an existing one is exclusive
   */
  consume(consumer: Consumer): Promise<Subscription>;
}

export interface Consumer {
  readonly tag: string;
  /** The publish sink of the consumer's channel. Direct reply-to uses it to pair publisher and consumer. */
  readonly channel?: PublishSink;
  readonly noAck: boolean;
  readonly exclusive: boolean;
  /** False for a 0-9-1 consumer without a prefetch limit, which a stream rejects. */
  readonly hasPrefetch?: boolean;
  /** The consumer wants to read without removing messages, which only a stream allows. */
  readonly isBrowsing?: boolean;
  /** `x-priority`, `x-stream-offset`. */
  readonly arguments: FieldTable;
  /**
   * How many more messages the consumer accepts now, by prefetch or link credit; 0 while its socket is full. Called
   * before each delivery.
   */
  credit(): number;
  deliver(delivery: Delivery): void;
  /** Called when the broker cancels the consumer because the queue is gone. */
  cancelled(): void;
}

export interface Subscription {
  /** Call this when the consumer has credit again. */
  pump(): void;
  /** Nothing is delivered after the call. The consumer keeps its unacknowledged deliveries. */
  cancel(): Promise<void>;
}

export interface Delivery {
  readonly message: Message;
  readonly redelivered: boolean;
  /** How many earlier deliveries from this queue failed. Absent if unknown. */
  readonly failures?: number | undefined;
  /** Call exactly once, and never with `noAck`. `reject` drops the message or sends it to the dead-letter exchange. */
  settle(outcome: 'ack' | 'requeue' | 'reject', details?: OutcomeDetails): void;
}

/** What an AMQP 1.0 receiver can add to `requeue` and `reject`. */
export interface OutcomeDetails {
  /** The delivery does not count as failed. It still counts towards the queue's delivery limit. */
  readonly isReleased: boolean;
  /** Headers to set on the message. */
  readonly headers?: FieldTable | undefined;
  /** Called if there is no room for the headers. The message is then released unchanged, whatever the outcome. */
  readonly refused?: ((reason: string) => void) | undefined;
}
