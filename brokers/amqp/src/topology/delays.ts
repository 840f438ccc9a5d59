import { storedPrincipal } from '@robustmq/broker-common';
import { type BrokerContext, type Counter, isStorageError, type Principal, type Timer } from '@robustmq/core';
import { wouldAllow } from '@robustmq/core/internal';
import { AmqpError } from '../errors.ts';
import { type Message, sizeInMemory } from '../model/message.ts';
import type { PublishSink } from '../model/port.ts';
import type { Catalog, KnownQueue } from './catalog.ts';

/** Of all messages that wait in this node's memory. */
const MAX_BYTES = 64 * 1024 * 1024;
/** Of those on their way to the disk: beyond it publishers wait. */
const MAX_SCHEDULING_BYTES = 8 * 1024 * 1024;
const BYTES_OF_A_MESSAGE = 1024;
/** The longest that a timer waits. */
const MAX_MEMORY_DELAY_MS = 2 ** 31 - 1;
/** When a message whose sender has lost the permission is tried again. */
const RETRY_MS = 1000;
const NOBODY: PublishSink = { published: () => {} };

/** Messages with `x-delay`. For a topic they wait on disk, in the node's service for later; for a queue in memory they wait in memory. */
export class Delays {
  readonly #ctx: BrokerContext;
  readonly #catalog: Catalog;
  readonly #timers = new Set<Timer>();
  readonly #refused: Counter;
  #bytes = 0;
  #scheduling = 0;

  constructor(ctx: BrokerContext, catalog: Catalog) {
    this.#ctx = ctx;
    this.#catalog = catalog;
    this.#refused = ctx.metrics.counter(
      'robust_amqp_delayed_messages_refused_total',
      'Delayed messages for queues in memory that were held because their sender lost the permission',
    );
  }

  enqueue(
    known: KnownQueue,
    message: Message,
    delayMs: number,
    sender: Principal,
    sink: PublishSink,
    token: number,
  ): Promise<void> | undefined {
    if (known.identity.node !== undefined)
      return void sink.published(
        token,
        this.#hold(known.id, message, delayMs, storedPrincipal(sender)) ? 'stored' : 'refused',
      );
    const scheduled = this.#schedule(known, message, delayMs, sender).then(
      () => sink.published(token, 'stored'),
      (error: unknown) => sink.published(token, refusalOf(error)),
    );
    const bytes = sizeInMemory(message) + BYTES_OF_A_MESSAGE;
    this.#scheduling += bytes;
    const done = scheduled.finally(() => (this.#scheduling -= bytes));
    return this.#scheduling > MAX_SCHEDULING_BYTES ? done : undefined;
  }

  close(): void {
    for (const timer of this.#timers) timer.cancel();
  }

  async #schedule(
    { resource, queue }: KnownQueue,
    message: Message,
    delayMs: number,
    author: Principal,
  ): Promise<void> {
    const { later, storage } = this.#ctx;
    const topic = storage.topic(resource.name);
    const stored = queue.recordOf?.(message, delayMs);
    if (later === undefined || topic === undefined || stored === undefined) throw new Error('nowhere to wait');
    await later.schedule([{ topic, ...stored, when: { delayMs }, author }]);
  }

  #hold(id: string, message: Message, delayMs: number, sender: Principal): boolean {
    const bytes = sizeInMemory(message) + BYTES_OF_A_MESSAGE;
    if (this.#bytes + bytes > MAX_BYTES || delayMs > MAX_MEMORY_DELAY_MS) return false;
    this.#bytes += bytes;
    // the body may be a view of all that a socket has read
    const copy = { ...message, body: new Uint8Array(message.body) };
    const deliver = (isRetry: boolean): void => {
      const known = this.#catalog.byId(id);
      if (known?.kind === 'queue' && !this.#mayDeliver(known, copy, sender)) {
        if (!isRetry) this.#refused.value++;
        this.#after(RETRY_MS, () => deliver(true));
        return;
      }
      this.#bytes -= bytes;
      if (known?.kind === 'queue') void known.queue.enqueue(copy, NOBODY, 0);
    };
    this.#after(delayMs, () => deliver(false));
    return true;
  }

  /** As when it was published, an exclusive queue accepts whoever may write to the exchange. */
  #mayDeliver({ identity, resource }: KnownQueue, { exchange }: Message, sender: Principal): boolean {
    const needed = identity.exclusive ? this.#catalog.resourceOf(identity.vhost, exchange) : resource;
    return wouldAllow(this.#ctx.authorizer, sender, 'write', needed);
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
