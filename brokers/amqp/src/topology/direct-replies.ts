import { AmqpError } from '../errors.ts';
import { NO_FIELDS } from '../model/message.ts';
import type { Consumer, PublishSink, Queue, QueueDeclaration, Subscription } from '../model/port.ts';
import type { KnownQueue } from './catalog.ts';
import { REPLY_PREFIX, REPLY_TO } from './reply-names.ts';

interface OwnQueues {
  /** Adds an exclusive queue whose name starts with `prefix`. */
  add(prefix: string): Promise<KnownQueue>;
  delete(queue: KnownQueue): Promise<void>;
}

/**
 * Direct reply-to: the pseudo-queue {@link REPLY_TO} of one connection. Each channel gets an exclusive queue for as
 * long as it consumes from it.
 */
export class DirectReplies implements Queue {
  static readonly DECLARATION: Omit<QueueDeclaration, 'name'> = {
    durable: false,
    exclusive: true,
    autoDelete: false,
    arguments: NO_FIELDS,
  };
  readonly #queues: OwnQueues;
  readonly #byChannel = new Map<PublishSink | undefined, string>();

  constructor(queues: OwnQueues) {
    this.#queues = queues;
  }

  /** The queue name that replaces {@link REPLY_TO} in a request published on this channel. */
  addressOf(channel: PublishSink): string {
    const name = this.#byChannel.get(channel) ?? this.#byChannel.get(undefined);
    if (name === undefined) throw new AmqpError('PRECONDITION_FAILED', 'fast reply consumer does not exist');
    return name;
  }

  async consume(consumer: Consumer): Promise<Subscription> {
    const { channel } = consumer;
    if (!consumer.noAck) throw new AmqpError('PRECONDITION_FAILED', 'reply consumer cannot acknowledge');
    if (this.#byChannel.has(channel)) throw new AmqpError('PRECONDITION_FAILED', 'reply consumer already set');
    const known = await this.#queues.add(REPLY_PREFIX);
    const subscription = await known.queue.consume(consumer);
    this.#byChannel.set(channel, known.name);
    return {
      pump: () => subscription.pump(),
      cancel: async () => {
        if (this.#byChannel.get(channel) === known.name) this.#byChannel.delete(channel);
        await subscription.cancel();
        await this.#queues.delete(known);
      },
    };
  }

  async counts(): ReturnType<Queue['counts']> {
    return { messages: 0, unacknowledged: 0, consumers: 1 };
  }

  async purge(): Promise<number> {
    return 0;
  }

  async get(): Promise<undefined> {
    return undefined;
  }
}
