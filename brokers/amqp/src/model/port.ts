/**
 * What a connection of either version of AMQP asks of the broker. Nothing here knows a frame. Each call checks permissions itself, and fails with an `AmqpError`
 * that has RabbitMQ's reply code and text.
 */
import type { Principal } from '@robustmq/core';
import type { AmqpError } from '../errors.ts';
import type { FieldTable, Message } from './message.ts';

export interface VirtualHosts {
  /** `user`: what an anonymous client has called itself, if not `guest`. @throws NOT_ALLOWED */
  open(name: string, principal: Principal, user?: string): Promise<HostSession>;
}

/** One connection's way into a virtual host. It owns the exclusive queues that it declares. */
export interface HostSession {
  declareExchange(exchange: ExchangeDeclaration): Promise<void>;
  /** A passive declaration. @throws NOT_FOUND */
  checkExchange(name: string): Promise<void>;
  deleteExchange(name: string, options: { readonly ifUnused: boolean }): Promise<void>;
  /** With an empty name the broker chooses one. */
  declareQueue(queue: QueueDeclaration): Promise<QueueCounts & { readonly name: string }>;
  /** @returns the messages that it held */
  deleteQueue(name: string, options: { readonly ifUnused: boolean; readonly ifEmpty: boolean }): Promise<number>;
  bind(binding: Binding): Promise<void>;
  unbind(binding: Binding): Promise<void>;
  /** For an operation that needs this permission on the queue. @throws NOT_FOUND, RESOURCE_LOCKED, ACCESS_REFUSED */
  queue(name: string, operation: 'describe' | 'read'): Promise<Queue>;
  /** Whether the user may still consume from this queue. @throws ACCESS_REFUSED */
  checkRead(queue: string): void;
  /** Whether the user still has a permission in the virtual host. @throws NOT_ALLOWED */
  checkHost(): void;
  /** The same user has logged in again, with a new token or password. */
  renew(principal: Principal): void;
  /**
   * Routes the message and stores it in each of its queues, in the order of the calls. Never throws; `sink` is told once, possibly before this returns. The caller
   * gives up the body's memory. @returns a promise when no further message may be published before it has resolved: stop reading the socket
   */
  publish(message: Message, sink: PublishSink, token: number): Promise<void> | undefined;
  /** Deletes its exclusive queues. Its consumers are cancelled and its deliveries settled before. */
  close(): Promise<void>;
}

export interface PublishSink {
  /** `stored`: as durable as the engine of each queue makes it. `refused`: a queue did not take it, which is a nack. An error ends the channel. */
  published(token: number, outcome: 'stored' | 'unroutable' | 'refused' | AmqpError): void;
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
  /** An exchange. */
  readonly source: string;
  readonly destination: string;
  readonly destinationType: 'queue' | 'exchange';
  readonly routingKey: string;
  readonly arguments: FieldTable;
}

export interface QueueCounts {
  /** Ready for delivery. */
  readonly messages: number;
  /** Of the ready messages' bodies, where the queue limits them. */
  readonly bytes?: number;
  readonly unacknowledged: number;
  readonly consumers: number;
}

/** A queue, on whichever node it is served. Each call sees what this node has published and settled before it. */
export interface Queue {
  /** Its `x-consumer-timeout`. */
  readonly consumerTimeoutMs?: number | undefined;
  /**
   * `x-expires` counts from now, unless `isUse` is false.
   * `flush`: it also waits, for a limited time, until earlier acknowledgements and dead letters are stored.
   */
  counts(options?: { readonly isUse?: boolean; readonly flush?: boolean }): Promise<QueueCounts>;
  /** @returns the messages that were ready */
  purge(): Promise<number>;
  get(options: {
    readonly noAck: boolean;
  }): Promise<{ readonly delivery: Delivery; readonly left: number } | undefined>;
  /** Nothing is delivered before the first {@link Subscription.pump}. @throws ACCESS_REFUSED where either is exclusive */
  consume(consumer: Consumer): Promise<Subscription>;
}

export interface Consumer {
  readonly tag: string;
  /** The sink with which its channel publishes: direct reply-to pairs the two. */
  readonly channel?: PublishSink;
  readonly noAck: boolean;
  readonly exclusive: boolean;
  /** False for one of 0-9-1 that takes whatever comes: a stream refuses it. */
  readonly hasPrefetch?: boolean;
  /** It means to leave the messages where they are: only a stream takes it. */
  readonly isBrowsing?: boolean;
  /** `x-priority`, `x-stream-offset`. */
  readonly arguments: FieldTable;
  /** How many more it takes now: by prefetch or link credit, and 0 while its socket is full. Asked again before each delivery. */
  credit(): number;
  deliver(delivery: Delivery): void;
  /** By the broker: the queue is gone. */
  cancelled(): void;
}

export interface Subscription {
  /** There is credit again. */
  pump(): void;
  /** Nothing is delivered after the call. What the consumer holds stays with it. */
  cancel(): Promise<void>;
}

export interface Delivery {
  readonly message: Message;
  readonly redelivered: boolean;
  /** Once; with `noAck` never. `reject`: dropped, or sent to the dead-letter exchange. */
  settle(outcome: 'ack' | 'requeue' | 'reject'): void;
}
