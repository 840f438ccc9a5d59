/**
 * A queue on its serving node. The dispatcher decides which consumer gets which message, and which messages expire or
 * are dropped on overflow. Its backing stores the messages.
 */
import type { QueueTotals, Timer } from '@robustmq/core';
import { AmqpError } from '../errors.ts';
import type { Message } from '../model/message.ts';
import type { Consumer, OutcomeDetails, PublishSink, Queue, QueueCounts } from '../model/port.ts';
import { addHeaders } from './added-headers.ts';
import type { Backing, QueueServices } from './backing.ts';
import { Consumers } from './consumers.ts';
import { expiryOf } from './expiry.ts';
import { failuresOf, type Item, type ReadyList } from './ready-list.ts';
import { NEVER, type QueueRules } from './rules.ts';
import type { QueueSpec } from './spec.ts';
import { topicOfQueue } from './topics.ts';
import { type Outcome, UnackedDelivery } from './unacked-delivery.ts';

/** Messages that all queues together handle in one event loop turn before they check their time budget. */
const STEPS_PER_BUDGET_CHECK = 1024;
/**
 * A message that expired between being published and being read from the log is still delivered if a consumer was
 * already waiting for it, up to this long after its expiry.
 */
const EXPIRY_GRACE_MS = 1000;
/**
 * How long a request for the queue's counts waits for expired and overflowing messages to be dropped. Under load,
 * dropping may never finish.
 */
const DROP_TIMEOUT_MS = 250;
/** Bounds how long a jump of the wall clock goes unnoticed. */
const MAX_SLEEP_MS = 60_000;
/** How often an expired queue checks whether its topic is still protected. */
const PROTECTION_CHECK_MS = 5000;

/** A node's access to a queue: either the local dispatcher or a relay to a remote one. */
export interface QueueServer extends Pick<Queue, 'purge' | 'get' | 'consume'> {
  counts(flush?: boolean): Promise<QueueCounts>;
  renew(): void;
  enqueue(message: Message, sink: PublishSink, token: number): Promise<void> | undefined;
  /** Consumers are not notified, and their later settlements are ignored. Never rejects. */
  stop(): Promise<void>;
}

export class QueueDispatcher {
  readonly backing: Backing;
  readonly #shared: QueueServices;
  readonly #spec: QueueSpec;
  readonly #consumers: Consumers;
  #unacked = 0;
  #dropped = 0;
  /** Wall time since which a consumer has had credit but no message. */
  #waitingSince = NEVER;
  #usedAt: number;
  #timer: Timer | undefined;
  #wakeAt = NEVER;
  /** Set while the dispatcher has work left but is yielding to the event loop. */
  #paused: Promise<void> | undefined;
  #isScheduled = false;
  #isWorking = false;
  /**
   * Set during auto-deletion. Messages requeued by the last consumer are deleted with the queue, and must not cause an
   * overflow that dead-letters other messages.
   */
  #isBeingDeleted = false;
  #isLeaving = false;
  #isStopped = false;

  constructor(shared: QueueServices, spec: QueueSpec, backing: Backing) {
    this.backing = backing;
    this.#shared = shared;
    this.#spec = spec;
    this.#consumers = new Consumers(spec);
    this.#usedAt = shared.clock.monotonic();
    backing.start(this.#schedule);
    this.#schedule();
  }

  get isStopped(): boolean {
    return this.#isStopped;
  }

  get hasPriorities(): boolean {
    return this.#spec.rules.maxPriority > 0;
  }

  get unacknowledged(): number {
    return this.#unacked;
  }

  get consumers(): number {
    return this.#consumers.size;
  }

  get totals(): QueueTotals {
    return { ...this.backing.counters, published: this.backing.published };
  }

  /** The ready messages known so far. */
  get ready(): { readonly count: number; readonly bytes: number } {
    const sum = { count: 0, bytes: 0 };
    for (const { count, bytes } of this.backing.readyLists) {
      sum.count += count;
      sum.bytes += bytes;
    }
    return sum;
  }

  /** Resolves when every message stored before the call is delivered, dropped or ready. */
  async settled(): Promise<void> {
    const { clock } = this.#shared;
    const giveUpAt = clock.monotonic() + DROP_TIMEOUT_MS;
    for (let isDropping = true; isDropping;) {
      const dropped = this.#dropped;
      await this.backing.sync(true);
      if (this.#paused !== undefined) await this.#paused;
      if (this.#isStopped) throw queueMovedError(this.#spec);
      this.work();
      isDropping = (dropped !== this.#dropped || this.#paused !== undefined) && clock.monotonic() < giveUpAt;
    }
  }

  async counts(): Promise<QueueCounts> {
    await this.settled();
    return this.knownCounts;
  }

  /** Whether the dispatcher has nothing to deliver or drop right now. */
  protected get isSettled(): boolean {
    return !this.#isStopped && !this.#isScheduled && this.#paused === undefined;
  }

  protected get knownCounts(): QueueCounts {
    const { count, bytes } = this.ready;
    const { held } = this.backing;
    const counts = {
      messages: count,
      unacknowledged: this.#unacked,
      consumers: this.#consumers.size,
      totals: this.totals,
      ...(held.count > 0 && { held: { ...held } }),
    };
    return this.#spec.rules.maxBytes < NEVER ? { ...counts, bytes } : counts;
  }

  renew(): void {
    this.#usedAt = this.#shared.clock.monotonic();
  }

  rulesChanged(before: QueueRules): void {
    // as in RabbitMQ, the time for which the queue was unused before does not count
    if (before.expiresMs !== this.#spec.rules.expiresMs) this.renew();
    this.backing.demand();
    // a new length limit needs a count. If this fails, the backing retries by itself
    this.backing.sync(false)?.catch(() => {});
    this.#schedule();
  }

  async purge(): Promise<number> {
    await this.settled();
    return await this.backing.purge();
  }

  async get({ noAck }: { readonly noAck: boolean }): Promise<{ delivery: UnackedDelivery; left: number } | undefined> {
    this.renew();
    for (;;) {
      this.backing.demand();
      await this.settled();
      if (this.#isLeaving) throw queueMovedError(this.#spec);
      const readyList = this.#nextReadyList();
      // other consumers took the messages that were in memory
      if (readyList === undefined && this.backing.readyLists.some(({ isStarved }) => isStarved)) continue;
      if (readyList !== undefined && this.backing.isFull && !readyList.hasReturned)
        throw new AmqpError(
          'PRECONDITION_FAILED',
          `queue '${this.#spec.identity.name}' has too many unacknowledged messages`,
        );
      // the first message has expired and is waiting to be dead-lettered
      if (readyList === undefined || this.#expiryOf(readyList.first) <= this.#shared.clock.wall()) return undefined;
      const item = readyList.shift();
      this.#schedule();
      if (item === undefined) return undefined;
      const delivery = this.#createDelivery(item, noAck);
      // drop the expired messages that follow, so that `left` does not count them. If that read fails, the message
      // already taken must not be lost
      if (readyList.isStarved) await this.settled().catch(() => {});
      else this.work();
      return { delivery, left: this.ready.count };
    }
  }

  /**
   * Adds a consumer. Calling the result's `cancel` with `isReplaced` means that the consumer will reattach, so an
   * auto-delete queue is not deleted.
   */
  async consume(consumer: Consumer): Promise<{ pump(): void; cancel(isReplaced?: boolean): Promise<void> }> {
    await (this.backing.syncUnlessLate?.() ?? this.backing.sync(false));
    if (this.#isStopped) throw queueMovedError(this.#spec);
    const entry = this.#consumers.add(consumer);
    return {
      pump: () => {
        entry.isStarted = true;
        this.#schedule();
      },
      cancel: async (isReplaced) => {
        if (!this.#consumers.delete(entry) || this.#isStopped) return;
        this.renew();
        this.#schedule();
        if (this.#consumers.size > 0 || !this.#spec.identity.autoDelete || isReplaced === true) return;
        if (this.#isProtected()) return;
        this.#isBeingDeleted = true;
        await this.#deleteUnused();
        this.#isBeingDeleted = false;
        this.#schedule();
      },
    };
  }

  /** Stops delivering before a planned move. Messages and acknowledgements are accepted until `stop`. Never rejects. */
  async leave(): Promise<void> {
    this.#isLeaving = true;
    await this.backing.leave?.();
  }

  stop(): Promise<void> {
    this.#isStopped = true;
    this.#timer?.cancel();
    return this.backing.stop();
  }

  /** Delivers and drops all messages that it can right now. */
  work(): void {
    if (this.#isStopped || this.#isWorking || this.#paused !== undefined) return;
    this.#isWorking = true;
    try {
      this.#work();
    } finally {
      this.#isWorking = false;
    }
  }

  /** Runs in a microtask, so that all messages requeued by one socket event are back in order first. */
  readonly #schedule = (): void => {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    queueMicrotask(() => {
      this.#isScheduled = false;
      this.work();
    });
  };

  #work(): void {
    const { backing } = this;
    if (this.#isLeaving) {
      backing.refill(false);
      return;
    }
    const now = this.#shared.clock.wall();
    for (let steps = 1; !this.#isStopped && this.#paused === undefined && this.#step(now); steps++)
      // the first step skips the budget check, so a queue with a single message to deliver never waits for busy queues
      if (steps > 1)
        this.#paused = this.#shared.budget.step(STEPS_PER_BUDGET_CHECK)?.then(() => {
          this.#paused = undefined;
          this.work();
        });
    if (this.#isStopped) return;
    let dueAt = NEVER;
    if (!backing.hasDeadLetterBacklog)
      for (const { first } of backing.readyLists) dueAt = Math.min(dueAt, this.#expiryOf(first));
    const isWaiting = this.#consumers.next(false) !== undefined && !backing.isFull;
    this.#waitingSince = isWaiting ? Math.min(this.#waitingSince, now) : NEVER;
    backing.refill(this.#consumers.size > 0);
    this.#wakeIn(Math.min(dueAt - now, this.#msUntilQueueExpiry()));
  }

  /** Delivers or drops one message. @returns false if there was nothing to do */
  #step(now: number): boolean {
    const { backing } = this;
    const readyList = this.#nextReadyList();
    const item = readyList?.first;
    if (readyList !== undefined && item !== undefined) {
      const expiresAt = this.#expiryOf(item);
      const isAwaited = item.timestamp >= this.#waitingSince && item.returns === 0 && now < expiresAt + EXPIRY_GRACE_MS;
      const isDeliverable = (expiresAt > now || isAwaited) && (readyList.hasReturned || !backing.isFull);
      const consumer = isDeliverable ? this.#consumers.next(true) : undefined;
      if (consumer !== undefined) {
        readyList.shift();
        consumer.deliver(this.#createDelivery(item, consumer.noAck));
        return true;
      }
    }
    if (backing.hasDeadLetterBacklog) return false;
    for (const each of backing.readyLists) if (this.#expiryOf(each.first) <= now) return this.#drop(each, 'expired');
    const { overflow, maxLength, maxBytes } = this.#spec.rules;
    if (readyList === undefined || overflow !== 'drop-head' || this.#isBeingDeleted) return false;
    const { count, bytes } = this.ready;
    return (count > maxLength || bytes > maxBytes) && this.#drop(readyList, 'maxlen');
  }

  /**
   * The ready list with the highest priority or, without priorities, the shard with the oldest message. Undefined while
   * the next message may not be in memory yet.
   */
  #nextReadyList(): ReadyList | undefined {
    const { readyLists: lists } = this.backing;
    const { hasPriorities } = this;
    let oldest: ReadyList | undefined;
    for (let at = lists.length - 1; at >= 0; at--) {
      const readyList = lists[at];
      const first = readyList?.first;
      if (hasPriorities && first !== undefined) return readyList;
      if (hasPriorities && readyList?.isStarved) return undefined;
      if (first !== undefined && first.timestamp <= (oldest?.first?.timestamp ?? NEVER)) oldest = readyList;
    }
    return oldest;
  }

  #expiryOf(item: Item | undefined): number {
    return item === undefined ? NEVER : expiryOf(this.#spec, item);
  }

  #drop(readyList: ReadyList, reason: 'expired' | 'maxlen'): true {
    const item = readyList.shift();
    if (item !== undefined) this.backing.deadLetter(item, reason);
    this.#dropped++;
    return true;
  }

  #createDelivery(item: Item, noAck: boolean): UnackedDelivery {
    const { counters } = this.backing;
    counters.delivered++;
    if (item.isRedelivered) counters.redelivered++;
    if (noAck) counters.acknowledged++;
    if (noAck) this.backing.finished(item);
    else this.#unacked++;
    return new UnackedDelivery(item, this.#spec.rules.type === 'quorum', noAck ? undefined : this.#settle);
  }

  readonly #settle = (item: Item, outcome: Outcome, details?: OutcomeDetails): void => {
    if (this.#isStopped) return;
    const { backing } = this;
    const refusal = details?.headers && addHeaders(item, details.headers, backing);
    if (refusal !== undefined) {
      this.#settle(item, 'requeue', { isReleased: true });
      details?.refused?.(refusal);
      return;
    }
    this.#unacked--;
    this.#schedule();
    if (outcome === 'ack') backing.counters.acknowledged++;
    if (outcome === 'ack') backing.finished(item);
    else if (outcome === 'reject') backing.deadLetter(item, 'rejected');
    else if (outcome === 'unsent') backing.readyLists[item.listIndex]?.requeue(item);
    else if (item.returns >= Math.min(this.#spec.rules.deliveryLimit, backing.returnLimit))
      backing.deadLetter(item, 'delivery_limit');
    else {
      item.failures = failuresOf(item) + (details?.isReleased ? 0 : 1);
      item.isRedelivered = true;
      item.returns++;
      backing.returned(item);
      backing.readyLists[item.listIndex]?.requeue(item);
    }
  };

  /** Milliseconds until `x-expires` deletes the queue. */
  #msUntilQueueExpiry(): number {
    const { expiresMs } = this.#spec.rules;
    if (expiresMs === NEVER || this.#consumers.size > 0) return NEVER;
    const left = this.#usedAt + expiresMs - this.#shared.clock.monotonic();
    return left <= 0 && this.#isProtected() ? PROTECTION_CHECK_MS : left;
  }

  #isProtected(): boolean {
    const { identity } = this.#spec;
    const topic = identity.node === undefined ? this.#shared.storage.topic(topicOfQueue(identity)) : undefined;
    return topic?.settings.protected === true;
  }

  #wakeIn(delayMs: number): void {
    if (delayMs === NEVER) return;
    const { clock } = this.#shared;
    const sleepMs = Math.min(Math.max(0, delayMs), MAX_SLEEP_MS);
    if (clock.monotonic() + sleepMs >= this.#wakeAt) return;
    this.#timer?.cancel();
    this.#wakeAt = clock.monotonic() + sleepMs;
    this.#timer = clock.timer(sleepMs, () => {
      this.#wakeAt = NEVER;
      if (this.#msUntilQueueExpiry() <= 0) {
        // if the deletion fails, it is retried after another expiry period
        this.renew();
        void this.#deleteUnused();
      }
      this.work();
    });
  }

  async #deleteUnused(): Promise<void> {
    const { topology: topologyCallbacks, logger } = this.#shared;
    const { identity } = this.#spec;
    await topologyCallbacks.unused(identity).catch((err: unknown) => {
      logger.warn({ err, queue: identity.name }, 'failed to delete an unused queue');
    });
  }
}

/** The call must be retried on the node that serves the queue now. */
export class QueueMovedError extends Error {}

export function queueMovedError({ identity }: QueueSpec): QueueMovedError {
  return new QueueMovedError(`queue '${identity.name}' is no longer served by this node`);
}
