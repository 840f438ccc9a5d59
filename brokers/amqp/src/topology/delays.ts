import { Access, type AmqpAuthor } from '@robustmq/broker-common/internal/access';
import type { Publish } from '@robustmq/broker-common/internal/state';
import {
  type BrokerContext,
  type Counter,
  type DelayedDelivery,
  type DelayedMessage,
  isStorageError,
  type Principal,
  type Timer,
} from '@robustmq/core';
import { type MemoryShare, openShare } from '@robustmq/core/internal/runtime';
import { AmqpError } from '../errors.ts';
import { type Message, sizeInMemory } from '../model/message.ts';
import type { PublishSink } from '../model/port.ts';
import type { DeadLetterTarget } from '../model/stored-queue.ts';
import { isSubscriptionQueue } from '../model/subscription-name.ts';
import { detached } from '../record/detached.ts';
import { type AmqpSettings, DEFAULT_DELAYED_BYTES } from '../settings.ts';
import type { Catalog, KnownQueue } from './catalog.ts';
import { authorOf, through } from './rights.ts';

/** Limit for messages being written to disk. Above it, publishers wait. */
const MAX_SCHEDULING_BYTES = 8 * 1024 * 1024;
const MESSAGE_OVERHEAD_BYTES = 1024;
/** The longest delay that a timer supports. */
const MAX_MEMORY_DELAY_MS = 2 ** 31 - 1;
/** Retry interval for a message whose sender has lost the permission. */
const RETRY_MS = 1000;
const NULL_SINK: PublishSink = { published: () => {} };

/**
 * Messages with `x-delay`. Those for a topic-backed queue wait on disk, in the node's delayed delivery service; those
 * for an in-memory queue wait in memory.
 */
export class Delays {
  /** Counts the due messages in memory whose sender has lost the permission, by queue id. */
  readonly overdue: Map<string, number> = new Map();
  readonly #ctx: BrokerContext;
  readonly #catalog: Catalog;
  readonly #timers = new Set<Timer>();
  readonly #refused: Counter;
  readonly #memory: MemoryShare;
  #schedulingBytes = 0;

  constructor(ctx: BrokerContext<Pick<AmqpSettings, 'maxDelayedBytes'>>, catalog: Catalog) {
    this.#memory = openShare(ctx, 'delayed', ctx.config.maxDelayedBytes ?? DEFAULT_DELAYED_BYTES);
    this.#ctx = ctx;
    this.#catalog = catalog;
    this.#refused = ctx.metrics.counter(
      'robust_amqp_delayed_messages_refused_total',
      'Delayed messages for in-memory queues that were held because their sender lost the permission',
    );
  }

  enqueue(
    known: KnownQueue,
    message: Message,
    delayMs: number,
    sender: Principal | undefined,
    sink: PublishSink,
    token: number,
  ): Promise<void> | undefined {
    const author = sender && this.#authorOf(known, message, sender);
    if (known.identity.node !== undefined)
      return void sink.published(token, this.#hold(known.id, message, delayMs, author) ? 'stored' : 'refused');
    const scheduled = this.#schedule(known, message, delayMs, author).then(
      () => sink.published(token, 'stored'),
      (error: unknown) => sink.published(token, refusalOf(error)),
    );
    const bytes = sizeInMemory(message) + MESSAGE_OVERHEAD_BYTES;
    this.#schedulingBytes += bytes;
    const done = scheduled.finally(() => (this.#schedulingBytes -= bytes));
    return this.#schedulingBytes > MAX_SCHEDULING_BYTES ? done : undefined;
  }

  /** A dead letter has no sender: its route is authorized when the message leaves its queue. */
  deadLetterTarget(known: KnownQueue, delayMs: number): DeadLetterTarget {
    return {
      identity: known.identity,
      queue: {
        counts: (options) => known.queue.counts(options),
        enqueue: (message, sink, token) => this.enqueue(known, message, delayMs, undefined, sink, token),
      },
      delayed: (message) => this.prepare(known, message, delayMs),
    };
  }

  /** The record that schedules a message for a topic-backed queue, for a caller that stores it in a transaction. */
  async prepare(known: KnownQueue, message: Message, delayMs: number, sender?: Principal): Promise<Publish> {
    const [later, delayed] = this.#toDelayed(known, message, delayMs, sender && this.#authorOf(known, message, sender));
    return await later.prepare(delayed);
  }

  close(): void {
    for (const timer of this.#timers) timer.cancel();
  }

  /** A RabbitMQ permission is checked against the exchange, so the exchange is stored with the sender. */
  #authorOf({ identity: { vhost }, resource }: KnownQueue, { exchange }: Message, sender: Principal): AmqpAuthor {
    const permission = Access.of(this.#ctx.accessControl)?.store.amqp.get(sender.name)?.in(vhost);
    const { amqp } = this.#catalog.resourceOf(vhost, 'exchange', exchange || 'amq.default');
    const author = authorOf(this.#ctx, 'message', sender, amqp);
    if (permission === undefined) return author;
    return resource.isForeign?.()
      ? { ...author, grant: { ...author.grant, byPermission: false } }
      : { ...author, amqp };
  }

  async #schedule(known: KnownQueue, message: Message, delayMs: number, author: Principal | undefined): Promise<void> {
    const [later, delayed] = this.#toDelayed(known, message, delayMs, author);
    await later.schedule([delayed]);
  }

  #toDelayed(
    { topicName, queue, identity, resource }: KnownQueue,
    message: Message,
    delayMs: number,
    author: Principal | undefined,
  ): [DelayedDelivery, DelayedMessage] {
    const { later, storage } = this.#ctx;
    const topic = storage.topic(topicName);
    const stored = queue.recordOf?.(message, delayMs);
    if (topic === undefined || stored === undefined) throw new Error('delayed delivery is unavailable for this queue');
    // a subscription needs only the right to the exchange
    const named =
      message.exchange !== '' && isSubscriptionQueue(identity.name)
        ? { queue: this.#catalog.resourceOf(identity.vhost, 'exchange', message.exchange).name }
        : identity.separateTopic !== undefined && { queue: resource.name };
    return [later, { topic, ...stored, when: { delayMs }, ...(author && { author: { ...author, ...named } }) }];
  }

  #hold(id: string, message: Message, delayMs: number, sender: Principal | undefined): boolean {
    const bytes = sizeInMemory(message) + MESSAGE_OVERHEAD_BYTES;
    if (delayMs > MAX_MEMORY_DELAY_MS || !this.#memory.tryTake(bytes)) return false;
    const copy = detached(message);
    const deliver = (isRetry: boolean): void => {
      const known = this.#catalog.byId(id);
      if (known?.kind === 'queue' && sender !== undefined && !this.#mayDeliver(known, copy, sender)) {
        if (!isRetry) {
          this.#refused.value++;
          this.#addOverdue(id, 1);
        }
        this.#after(RETRY_MS, () => deliver(true));
        return;
      }
      if (isRetry) this.#addOverdue(id, -1);
      this.#memory.give(bytes);
      if (known?.kind === 'queue') void known.queue.enqueue(copy, NULL_SINK, 0);
    };
    this.#after(delayMs, () => deliver(false));
    return true;
  }

  /**
   * Whether the sender still has permission. As at publish time, an exclusive queue accepts messages from any user who
   * may write to the exchange.
   */
  #mayDeliver({ identity, resource }: KnownQueue, { exchange }: Message, sender: Principal): boolean {
    const first = this.#catalog.resourceOf(identity.vhost, 'exchange', exchange || 'amq.default');
    const needed = identity.exclusive ? first : through(first, resource);
    return this.#ctx.authorizer.wouldAllow(sender, 'write', needed);
  }

  #addOverdue(id: string, change: number): void {
    const count = (this.overdue.get(id) ?? 0) + change;
    if (count > 0) this.overdue.set(id, count);
    else this.overdue.delete(id);
  }

  #after(delayMs: number, run: () => void): void {
    const timer = this.#ctx.clock.timer(delayMs, () => {
      this.#timers.delete(timer);
      run();
    });
    this.#timers.add(timer);
  }
}

function refusalOf(error: unknown): AmqpError | 'refused' {
  return isStorageError(error, 'INVALID_ARGUMENT')
    ? new AmqpError('PRECONDITION_FAILED', `invalid x-delay: ${error.message}`)
    : 'refused';
}
