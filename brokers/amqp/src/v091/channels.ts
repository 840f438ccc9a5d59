import type { TimeBudget } from '@robustmq/broker-common/internal/net';
import type { Random } from '@robustmq/core';
import type { MemoryShare } from '@robustmq/core/internal/runtime';
import { AmqpError } from '../errors.ts';
import type { Message } from '../model/message.ts';
import type { HostSession, PublishSink } from '../model/port.ts';
import { Channel } from './channel.ts';
import type { ChannelHandle, ChannelPort } from './channel-port.ts';
import type { Client } from './classes/connection.ts';
import type { Method, MethodName } from './codec/method.ts';
import type { Command } from './commands.ts';
import { dispatch } from './dispatch.ts';
import type { Transport } from './transport.ts';

export interface ChannelsOptions
  extends Pick<ChannelPort, 'host' | 'client' | 'uncommitted' | 'budget' | 'now' | 'fail'> {
  readonly limits: ChannelPort['limits'] & { readonly maxChannels: number };
  readonly random: Random;
  readonly transport: Transport;
}

/** The channels of one connection, and what they share. */
export class Channels implements ChannelPort {
  readonly host: HostSession;
  readonly client: Client;
  readonly uncommitted: MemoryShare;
  readonly budget: TimeBudget;
  readonly limits: ChannelsOptions['limits'];
  readonly used: ChannelPort['used'] = { consumers: 0, transactionBytes: 0, waitingBytes: 0 };
  backpressure: Promise<void> | undefined;
  overdueAt: number = Number.POSITIVE_INFINITY;
  readonly #options: ChannelsOptions;
  readonly #transport: Transport;
  readonly #channels = new Map<number, Channel>();
  readonly #unflushed = new Set<ChannelHandle>();

  constructor(options: ChannelsOptions) {
    this.#options = options;
    this.#transport = options.transport;
    this.host = options.host;
    this.client = options.client;
    this.uncommitted = options.uncommitted;
    this.budget = options.budget;
    this.limits = options.limits;
  }

  get isWritable(): boolean {
    return this.#transport.isWritable;
  }

  all(): Channel[] {
    return [...this.#channels.values()];
  }

  isClosing(id: number): boolean {
    return this.#channels.get(id)?.isClosing === true;
  }

  /** Called when a message starts to arrive. @throws CHANNEL_ERROR */
  expect(id: number): void {
    if (!this.#channels.has(id)) throw notOpen();
  }

  receive(id: number, command: Command): void {
    const channel = this.#channels.get(id);
    const { name } = command.method;
    const { maxChannels } = this.limits;
    if (channel !== undefined) channel.receive(command);
    else if (name === 'channel.close-ok')
      return; // both sides closed the channel simultaneously
    else if (name !== 'channel.open') this.fail(notOpen(), name);
    else if (this.#channels.size >= maxChannels) {
      const why = `number of channels opened (${maxChannels}) has reached the negotiated channel_max (${maxChannels})`;
      this.fail(new AmqpError('NOT_ALLOWED', why), name);
    } else {
      const opened = new Channel(id, this, dispatch);
      this.#channels.set(id, opened);
      opened.open(this.host.admission?.openChannel());
    }
  }

  /** Called when the socket is writable again. */
  pump(): void {
    const channels = this.all();
    const [first] = channels;
    if (first === undefined) return;
    // rotate, so that another channel goes first next time
    this.#channels.delete(first.id);
    this.#channels.set(first.id, first);
    for (const channel of channels) channel.pump();
  }

  /** Closes channels with a consumer that may no longer read its queue. */
  checkRights(): void {
    for (const channel of this.all())
      try {
        for (const { queue } of channel.consumers.values()) this.host.checkRead(queue);
      } catch (error) {
        channel.fail(error);
      }
  }

  /** Closes channels whose delivery acknowledgement timed out, with RabbitMQ's error text. */
  closeOverdue(now: number): void {
    this.overdueAt = Number.POSITIVE_INFINITY;
    for (const channel of this.all()) {
      const ms = channel.unacked.overdue(now);
      if (ms === undefined) continue;
      const what = `delivery acknowledgement on channel ${channel.id} timed out. Timeout value used: ${ms} ms`;
      channel.fail(new AmqpError('PRECONDITION_FAILED', `${what}. Raise x-consumer-timeout or consumerTimeoutMs`));
    }
  }

  now(): number {
    return this.#options.now();
  }

  async finished(): Promise<void> {
    await Promise.all(this.all().map((channel) => channel.finished()));
  }

  async abandon(): Promise<void> {
    const channels = this.all();
    // silence all first, so that no channel receives what another requeues
    for (const channel of channels) channel.silence();
    await Promise.all(channels.map((channel) => channel.abandon()));
  }

  send(channel: number, method: Method, content?: Message): void {
    this.#transport.send(channel, method, content);
  }

  publish(message: Message, sink: PublishSink, token: number): void {
    const wait = this.host.publish(message, sink, token);
    if (wait === undefined) return;
    this.backpressure = wait
      .catch((error: unknown) => this.fail(error, 'basic.publish'))
      .then(() => {
        this.backpressure = undefined;
      });
    this.#transport.onPublishingBlocked(this.backpressure);
  }

  newConsumerTag(): string {
    return `amq.ctag-${Buffer.from(this.#options.random.uuid().replaceAll('-', ''), 'hex').toString('base64url')}`;
  }

  flushSoon(channel: ChannelHandle): void {
    if (this.#unflushed.size === 0) queueMicrotask(() => this.flush());
    this.#unflushed.add(channel);
  }

  flush(): void {
    const channels = [...this.#unflushed];
    this.#unflushed.clear();
    try {
      for (const channel of channels) channel.flush();
    } catch (error) {
      this.fail(error);
    }
  }

  progressed(): void {
    this.#transport.progressed();
  }

  ended(channel: ChannelHandle, rest: readonly Command[]): void {
    if (this.#channels.get(channel.id) === channel) {
      this.#channels.delete(channel.id);
      this.host.admission?.closeChannel();
    }
    for (const command of rest) this.receive(channel.id, command);
  }

  refused(error: AmqpError): void {
    const { log, peer } = this.#transport;
    log.info(
      { peer: `${peer.host}:${peer.port}`, why: error.message },
      'an AMQP channel was closed because of an error',
    );
  }

  fail(error: unknown, cause?: MethodName): void {
    this.#options.fail(error, cause);
  }
}

function notOpen(): AmqpError {
  return new AmqpError('CHANNEL_ERROR', "expected 'channel.open'");
}
