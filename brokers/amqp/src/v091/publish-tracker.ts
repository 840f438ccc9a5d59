import { Condition, InFlightMap } from '@robustmq/core/internal/runtime';
import { AmqpError, REPLY } from '../errors.ts';
import type { Message } from '../model/message.ts';
import type { PublishSink } from '../model/port.ts';
import { withoutBcc } from '../topology/bcc.ts';
import type { ChannelHandle, ChannelPort } from './channel-port.ts';
import type { Method, MethodName } from './codec/method.ts';

/** What publishing needs from its channel. */
interface PublisherChannel extends ChannelHandle {
  readonly port: ChannelPort;
  send(method: Method, content?: Message): void;
  fail(error: unknown, cause?: MethodName): void;
}

/** Tracks a channel's in-flight publishes, and sends their returns and confirms. */
export class PublishTracker implements PublishSink {
  /** How many messages a queue refused. */
  refused = 0;
  readonly #channel: PublisherChannel;
  /** In-flight publishes by token. The value is the message if it is mandatory, since it may have to be returned. */
  readonly #pending = new InFlightMap<number, Message | undefined>();
  #lastToken = 0;
  /** The newest token at `confirm.select`: delivery tags count from there. */
  #confirmsFrom = Number.POSITIVE_INFINITY;
  /** All tokens up to this one have been confirmed to the client. */
  #confirmedTo = 0;
  /** Tokens to confirm; negative for a nack. */
  #done: number[] = [];
  readonly #allAnswered = new Condition();

  constructor(channel: PublisherChannel) {
    this.#channel = channel;
  }

  get isConfirmMode(): boolean {
    return this.#confirmsFrom <= this.#lastToken;
  }

  confirm(): void {
    if (this.isConfirmMode) return;
    this.#confirmsFrom = this.#lastToken;
    this.#confirmedTo = this.#lastToken;
  }

  publish(message: Message, mandatory: boolean): void {
    const token = ++this.#lastToken;
    this.#pending.set(token, mandatory ? message : undefined);
    this.#channel.port.publish(message, this, token);
  }

  confirms(token: number): boolean {
    return token > this.#confirmsFrom;
  }

  published(token: number, outcome: 'stored' | 'unroutable' | 'refused' | AmqpError): void {
    const channel = this.#channel;
    const returned = outcome === 'unroutable' ? this.#pending.get(token) : undefined;
    this.#pending.delete(token);
    if (outcome === 'refused') this.refused++;
    if (returned !== undefined) {
      const { exchange, routingKey } = returned;
      channel.send(
        { name: 'basic.return', replyCode: REPLY.NO_ROUTE, replyText: 'NO_ROUTE', exchange, routingKey },
        withoutBcc(returned, []),
      );
    }
    if (outcome instanceof AmqpError) channel.fail(outcome, 'basic.publish');
    else if (this.confirms(token) && this.#done.push(outcome === 'refused' ? -token : token) === 1)
      channel.port.flushSoon(channel);
    if (this.#pending.size === 0) this.#allAnswered.notifyAll();
  }

  /** Resolves when no message is in flight. */
  async answered(): Promise<void> {
    if (this.#pending.size > 0) await this.#allAnswered.wait();
  }

  /**
   * Sends confirms. `multiple` never covers a tag that was already confirmed, because some clients would let it
   * override an earlier nack.
   */
  flush(): void {
    if (this.#done.length === 0) return;
    const done = this.#done.sort((a, b) => Math.abs(a) - Math.abs(b));
    this.#done = [];
    for (let at = 0; at < done.length; at++) {
      const first = done[at] ?? 0;
      const step = Math.sign(first);
      let last = first;
      if (Math.abs(first) === this.#confirmedTo + 1) {
        for (; done[at + 1] === last + step; at++) last += step;
        this.#confirmedTo = Math.abs(last);
      }
      const deliveryTag = Math.abs(last) - this.#confirmsFrom;
      const multiple = last !== first;
      this.#channel.send(
        step > 0
          ? { name: 'basic.ack', deliveryTag, multiple }
          : { name: 'basic.nack', deliveryTag, multiple, requeue: false },
      );
    }
    while (this.#confirmedTo < this.#lastToken && !this.#pending.has(this.#confirmedTo + 1)) this.#confirmedTo++;
  }
}
