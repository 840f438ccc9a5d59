import { AmqpError } from '../../src/errors.ts';
import type { Message } from '../../src/model/message.ts';
import type { Consumer, Delivery, HostSession, PublishSink, Queue } from '../../src/model/port.ts';

type Outcome = Parameters<PublishSink['published']>[1];

/**
 * A virtual host with a single queue, which every queue name except `missing` resolves to. Tests can delay its
 * responses.
 */
export class ScriptedHost implements HostSession {
  readonly ready: Message[] = [];
  /** The settled deliveries, each as `outcome:body`. */
  readonly settled: string[] = [];
  readonly consumers: Set<Consumer> = new Set();
  /** Number of unsettled deliveries. */
  held = 0;
  isClosed = false;
  mayRead = true;
  /** While this is set, publishes wait in it until the test supplies their outcome. */
  unanswered: ((outcome: Outcome) => void)[] | undefined;
  backpressure: Promise<void> | undefined;
  declaring: Promise<void> | undefined;

  async declareExchange(): Promise<void> {}
  async checkExchange(): Promise<void> {}
  async deleteExchange(): Promise<void> {}
  async bind(): Promise<void> {}
  async unbind(): Promise<void> {}

  async declareQueue({ name }: { readonly name: string }): ReturnType<HostSession['declareQueue']> {
    await this.declaring;
    return { name: name || 'amq.gen-1', ...(await this.#queue.counts()) };
  }

  async deleteQueue(): Promise<number> {
    for (const consumer of this.consumers) consumer.cancelled();
    this.consumers.clear();
    return this.#queue.purge();
  }

  async queue(name: string): Promise<Queue> {
    if (name === 'missing') throw new AmqpError('NOT_FOUND', 'no such queue');
    this.checkRead();
    return this.#queue;
  }

  checkRead(): void {
    if (!this.mayRead) throw new AmqpError('ACCESS_REFUSED', 'not for you');
  }

  async purgeQueue(name: string): Promise<number> {
    return (await this.queue(name)).purge();
  }

  checkHost(): void {}
  renew(): void {}

  publish(message: Message, sink: PublishSink, token: number): Promise<void> | undefined {
    const answer = (outcome: Outcome): void => {
      if (outcome === 'stored') this.ready.push(message);
      sink.published(token, outcome);
      this.#pump();
    };
    if (this.unanswered !== undefined) this.unanswered.push(answer);
    else answer(message.routingKey === 'missing' ? 'unroutable' : 'stored');
    return this.backpressure;
  }

  async close(): Promise<void> {
    this.isClosed = true;
  }

  readonly #queue: Queue = {
    counts: async () => ({ messages: this.ready.length, unacknowledged: this.held, consumers: this.consumers.size }),
    purge: async () => this.ready.splice(0).length,
    get: async ({ noAck }) => {
      const delivery = this.#next(noAck);
      return delivery && { delivery, left: this.ready.length };
    },
    consume: async (consumer) => {
      this.consumers.add(consumer);
      return { pump: () => this.#pump(), cancel: async () => void this.consumers.delete(consumer) };
    },
  };

  #pump(): void {
    for (const consumer of this.consumers)
      while (consumer.credit() > 0) {
        const delivery = this.#next(consumer.noAck);
        if (delivery === undefined) return;
        consumer.deliver(delivery);
      }
  }

  #next(noAck: boolean): Delivery | undefined {
    const message = this.ready.shift();
    if (message === undefined) return undefined;
    let isSettled = noAck;
    if (!noAck) this.held++;
    const settle: Delivery['settle'] = (outcome) => {
      if (isSettled) throw new Error('settled twice');
      isSettled = true;
      this.held--;
      this.settled.push(`${outcome}:${Buffer.from(message.body.subarray(0, 8))}`);
    };
    return { message, redelivered: false, settle };
  }
}
