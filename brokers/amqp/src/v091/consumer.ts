import type { FieldTable, Message } from '../model/message.ts';
import type { Consumer, Delivery, PublishSink, Subscription } from '../model/port.ts';
import type { ChannelPort } from './channel-port.ts';
import type { Method } from './codec/method.ts';

/** The credit of a consumer without a prefetch limit. Only its socket limits it. */
const UNLIMITED_CREDIT = 65_535;

/** What a consumer needs from its channel. */
interface ConsumerChannel {
  readonly port: ChannelPort;
  readonly isOpen: boolean;
  readonly publishes: PublishSink;
  readonly consumerPrefetch: number;
  readonly prefetch: number;
  readonly held: number;
  send(method: Method, content?: Message): void;
  hold(delivery: Delivery, noAck: boolean, timeoutMs: number | undefined, consumer: ChannelConsumer): number;
  remove(consumer: ChannelConsumer): boolean;
}

/** One `basic.consume`. */
export class ChannelConsumer implements Consumer {
  readonly tag: string;
  readonly queue: string;
  readonly channel: PublishSink;
  readonly noAck: boolean;
  readonly exclusive: boolean;
  readonly arguments: FieldTable;
  readonly prefetch: number;
  /** Set once the client has been sent `consume-ok`. */
  subscription: Subscription | undefined;
  /** The consumer's `x-consumer-timeout`, or else its queue's. */
  timeoutMs: number | undefined;
  /** The number of unsettled deliveries. */
  held = 0;
  lastDeliveryTag = 0;
  readonly #channel: ConsumerChannel;
  #isCancelled = false;

  constructor(channel: ConsumerChannel, tag: string, queue: string, method: Method<'basic.consume'>) {
    this.#channel = channel;
    this.prefetch = channel.consumerPrefetch;
    this.channel = channel.publishes;
    this.tag = tag;
    this.queue = queue;
    this.noAck = method.noAck;
    this.exclusive = method.exclusive;
    this.arguments = method.arguments;
  }

  get hasPrefetch(): boolean {
    return this.prefetch > 0;
  }

  start(subscription: Subscription): void {
    this.subscription = subscription;
    if (this.#isCancelled) this.cancelled();
    else subscription.pump();
  }

  credit(): number {
    const channel = this.#channel;
    if (this.subscription === undefined || !channel.isOpen || !channel.port.isWritable) return 0;
    if (this.noAck) return UNLIMITED_CREDIT;
    const consumerCredit = this.prefetch === 0 ? UNLIMITED_CREDIT : this.prefetch - this.held;
    return Math.max(
      0,
      channel.prefetch === 0 ? consumerCredit : Math.min(consumerCredit, channel.prefetch - channel.held),
    );
  }

  deliver(delivery: Delivery): void {
    const channel = this.#channel;
    const { message, redelivered } = delivery;
    const { exchange, routingKey } = message;
    const deliveryTag = channel.hold(delivery, this.noAck, this.timeoutMs, this);
    this.lastDeliveryTag = deliveryTag;
    channel.send(
      { name: 'basic.deliver', consumerTag: this.tag, deliveryTag, redelivered, exchange, routingKey },
      message,
    );
  }

  cancelled(): void {
    const channel = this.#channel;
    this.#isCancelled = true;
    if (this.subscription === undefined || !channel.remove(this)) return;
    if (channel.port.client.capabilities.has('consumer_cancel_notify'))
      channel.send({ name: 'basic.cancel', consumerTag: this.tag, noWait: true });
  }
}
