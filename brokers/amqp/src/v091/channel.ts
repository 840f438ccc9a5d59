/**
 * One channel: runs its commands in order and tracks its deliveries. It has no direct access to the socket or the
 * clock.
 */
import type { Steps } from '@robustmq/broker-common/internal/net';
import { STEPS_PER_YIELD } from '../limits.ts';
import type { Message } from '../model/message.ts';
import type { Delivery } from '../model/port.ts';
import type { ChannelPort } from './channel-port.ts';
import { closeFields, isChannelError } from './closing.ts';
import type { Method, MethodName } from './codec/method.ts';
import type { Command } from './commands.ts';
import type { ChannelConsumer } from './consumer.ts';
import { PublishTracker } from './publish-tracker.ts';
import type { Transaction } from './transaction.ts';
import type { Outcome } from './unacked.ts';
import { UnackedDeliveries, type UnackedEntry } from './unacked.ts';

/** Runs one command. Returns a promise if the channel's later commands must wait for it. */
type Dispatch = (channel: Channel, command: Command) => Promise<void> | undefined;

export class Channel {
  readonly id: number;
  readonly port: ChannelPort;
  readonly consumers: Map<string, ChannelConsumer> = new Map();
  readonly unacked: UnackedDeliveries;
  readonly publishes: PublishTracker = new PublishTracker(this);
  transaction: Transaction | undefined;
  /** The queue that an empty queue name refers to. */
  lastQueue: string | undefined;
  /** The prefetch limit of each consumer created from now on; 0: no limit. */
  consumerPrefetch = 0;
  /** `prefetch` is the limit shared by all consumers of the channel; `held` counts their unacknowledged deliveries. */
  prefetch = 0;
  held = 0;
  /**
   * `releasing`: the channel delivers nothing, but still sends confirms. `closing`: the broker has sent
   * `channel.close`, or the connection is ending.
   */
  #state: 'open' | 'releasing' | 'closing' = 'open';
  #waiting: Command[] = [];
  /** The current command, while it is waiting. It never rejects. */
  #busy: Promise<void> | undefined;
  #released: Promise<unknown> | undefined;
  /**
   * The number of settled deliveries that still count in `held`. They stop counting when their credit is offered to the
   * consumers round-robin.
   */
  #freed = 0;
  readonly #credited = new Set<ChannelConsumer>();
  readonly #dispatch: Dispatch;

  constructor(id: number, port: ChannelPort, dispatch: Dispatch) {
    this.#dispatch = dispatch;
    this.id = id;
    this.port = port;
    this.unacked = new UnackedDeliveries(port);
  }

  get isOpen(): boolean {
    return this.#state === 'open';
  }

  get isClosing(): boolean {
    return this.#state === 'closing';
  }

  /** Answers `channel.open`. The channel's commands wait until it is admitted. */
  open(admitted: Promise<void> | undefined): void {
    const confirm = (): void => this.send({ name: 'channel.open-ok' });
    if (admitted === undefined) confirm();
    else this.#waitFor(admitted.then(confirm), 'channel.open');
  }

  receive(command: Command): void {
    if (this.isClosing) this.#whileClosing(command.method);
    else if (this.#busy !== undefined || !this.#start(command)) {
      this.#waiting.push(command);
      this.port.used.waitingBytes += command.bytes;
    }
  }

  send(method: Method, content?: Message): void {
    if (!this.isClosing) this.port.send(this.id, method, content);
  }

  /** Registers a delivery. `timeoutMs` overrides the node's consumer timeout. @returns its delivery tag */
  hold(delivery: Delivery, noAck: boolean, timeoutMs: number | undefined, consumer?: ChannelConsumer): number {
    const tag = this.unacked.nextTag();
    if (noAck) return tag;
    if (!this.isOpen) {
      delivery.settle('requeue');
      return tag;
    }
    const ms = timeoutMs ?? this.port.limits.consumerTimeoutMs;
    this.unacked.add({ tag, delivery, consumer, timeout: ms ? { ms, at: this.port.now() + ms } : undefined });
    if (consumer !== undefined) {
      consumer.held++;
      this.held++;
      // queues on other nodes must be notified that the channel's other consumers now have less credit
      if (this.prefetch > 0 && this.consumers.size > 1) {
        this.#credited.add(consumer);
        this.port.flushSoon(this);
      }
    }
    return tag;
  }

  /** Settles the deliveries. @returns a promise if there are too many for one event loop iteration */
  settle(settled: readonly UnackedEntry[], outcome: Outcome): Promise<void> | undefined {
    return this.port.budget.run(this.#settle(settled, outcome));
  }

  /** @returns whether the consumer was still registered */
  remove(consumer: ChannelConsumer): boolean {
    if (this.consumers.get(consumer.tag) !== consumer) return false;
    this.consumers.delete(consumer.tag);
    this.port.used.consumers--;
    return true;
  }

  /** Sends confirms and offers new credit, once per event. */
  flush(): void {
    this.publishes.flush();
    const credited = [...this.#credited];
    this.#credited.clear();
    // offer the credit only after the queues woken by these acknowledgements have run, or those queues would always get
    // it first
    if (this.#freed > 0) queueMicrotask(() => this.#offerFreed());
    else if (this.prefetch > 0 && credited.length > 0) this.pump();
    else
      for (const consumer of credited) if (this.consumers.get(consumer.tag) === consumer) consumer.subscription?.pump();
  }

  /**
   * Offers credit to all consumers. They share a prefetch limit and a socket, so the one that has waited longest goes
   * first.
   */
  pump(): void {
    const consumers = [...this.consumers.values()].sort((a, b) => a.lastDeliveryTag - b.lastDeliveryTag);
    for (const consumer of consumers) consumer.subscription?.pump();
  }

  /** Resolves when all commands so far are done and their messages are answered. */
  async finished(): Promise<void> {
    while (this.#busy !== undefined) await this.#busy;
    await this.publishes.answered();
    this.publishes.flush();
  }

  fail(error: unknown, cause?: MethodName): void {
    if (this.isClosing) return;
    this.publishes.flush();
    if (!isChannelError(error)) {
      this.port.fail(error, cause);
      return;
    }
    this.port.refused(error);
    this.send({ name: 'channel.close', ...closeFields(error, cause) });
    const waiting = this.#takeWaiting();
    void this.abandon();
    for (const { method } of waiting) this.#whileClosing(method);
    this.port.progressed();
  }

  /** Handles the client's `channel.close`. */
  async close(): Promise<void> {
    await Promise.all([this.#release(), this.publishes.answered()]);
    this.publishes.flush();
    if (this.isClosing) {
      this.#whileClosing({ name: 'channel.close' });
      return;
    }
    this.send({ name: 'channel.close-ok' });
    this.#state = 'closing';
    this.port.ended(this, this.#takeWaiting());
  }

  /** Stops the channel from processing or sending anything. */
  silence(): void {
    this.#state = 'closing';
    this.#takeWaiting();
  }

  /** Resolves when all consumers and deliveries are released. */
  async abandon(): Promise<void> {
    this.silence();
    await this.#release();
    await this.#busy;
  }

  *#settle(settled: readonly UnackedEntry[], outcome: Outcome): Steps<undefined> {
    let steps = 0;
    for (const { delivery, consumer } of settled) {
      if (consumer !== undefined) {
        consumer.held--;
        if (this.prefetch > 0 && this.consumers.size > 1) this.#freed++;
        else this.held--;
        this.#credited.add(consumer);
      }
      delivery.settle(outcome);
      if (++steps % STEPS_PER_YIELD === 0) yield;
    }
    this.port.flushSoon(this);
  }

  #offerFreed(): void {
    this.held -= this.#freed;
    this.#freed = 0;
    this.pump();
  }

  #release(): Promise<unknown> {
    if (this.#released !== undefined) return this.#released;
    if (this.isOpen) this.#state = 'releasing';
    const consumers = [...this.consumers.values()];
    for (const consumer of consumers) this.remove(consumer);
    // cancel first, or requeued messages would be delivered here again
    const cancelled = consumers.map((consumer) => consumer.subscription?.cancel());
    this.transaction?.rollBack();
    this.#released = Promise.allSettled([...cancelled, this.settle(this.unacked.take(0, true), 'requeue')]);
    return this.#released;
  }

  #whileClosing({ name }: Pick<Method, 'name'>): void {
    if (name === 'channel.close') this.port.send(this.id, { name: 'channel.close-ok' });
    if (name === 'channel.close' || name === 'channel.close-ok') this.port.ended(this, []);
  }

  /** @returns false if the command must wait because of backpressure */
  #start(command: Command): boolean {
    const { backpressure } = this.port;
    const { name } = command.method;
    if (backpressure !== undefined && name === 'basic.publish') {
      this.#waitFor(backpressure, name);
      return false;
    }
    try {
      const work = this.#dispatch(this, command);
      if (work !== undefined) this.#waitFor(work, name);
    } catch (error) {
      this.fail(error, name);
    }
    return true;
  }

  #waitFor(work: Promise<void>, cause: MethodName): void {
    this.#busy = work.catch((error: unknown) => this.fail(error, cause)).then(() => this.#resume());
  }

  #resume(): void {
    this.#busy = undefined;
    while (this.#busy === undefined) {
      const command = this.#waiting[0];
      if (command === undefined) break;
      const turn = this.port.budget.turn();
      if (turn !== undefined) {
        this.#waitFor(turn, command.method.name);
        break;
      }
      this.#waiting.shift();
      this.port.used.waitingBytes -= command.bytes;
      if (this.#start(command)) continue;
      this.#waiting.unshift(command);
      this.port.used.waitingBytes += command.bytes;
    }
    this.port.progressed();
  }

  #takeWaiting(): Command[] {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const { bytes } of waiting) this.port.used.waitingBytes -= bytes;
    return waiting;
  }
}
