/** A queue on the node that serves it: who gets which message, and which ones expire or are pushed out. Where they lie is its backing's business. */
import type { Timer } from '@robustmq/core';
import { AmqpError } from '../errors.ts';
import type { Message } from '../model/message.ts';
import type { Consumer, Delivery, PublishSink, QueueCounts, Subscription } from '../model/port.ts';
import type { Backing, QueueSpec, Shared } from './backing.ts';
import { Consumers } from './consumers.ts';
import { Handed, type Outcome } from './handed.ts';
import type { Item, Line } from './line.ts';
import { NEVER } from './rules.ts';

/** A message that finds a consumer waiting is delivered although it has expired on its way through the log, up to so long ago. */
const GRACE_MS = 1000;
/** How long a count waits for messages that are being dropped: under load there may always be some. */
const DROP_PATIENCE_MS = 250;
/** A step of the wall clock is noticed after this. */
const MAX_SLEEP_MS = 60_000;

/** A queue as a node reaches it: its dispatcher, or a relay to that. */
export interface Server {
  counts(flush?: boolean): Promise<QueueCounts>;
  renew(): void;
  purge(): Promise<number>;
  get(options: {
    readonly noAck: boolean;
  }): Promise<{ readonly delivery: Delivery; readonly left: number } | undefined>;
  consume(consumer: Consumer): Promise<Subscription>;
  enqueue(message: Message, sink: PublishSink, token: number): Promise<void> | undefined;
  /** Its consumers hear nothing, and what they settle from now on is ignored. Never rejects. */
  stop(): Promise<void>;
}

export class Dispatcher {
  readonly backing: Backing;
  readonly #shared: Shared;
  readonly #spec: QueueSpec;
  readonly #consumers: Consumers;
  #held = 0;
  #dropped = 0;
  /** Wall time since when a consumer has had credit and nothing to take. */
  #waitingSince = NEVER;
  #usedAt: number;
  #timer: Timer | undefined;
  #wakeAt = NEVER;
  /** While it has work left and lets others have their turn. */
  #paused: Promise<void> | undefined;
  #isScheduled = false;
  #isWorking = false;
  /** What its last consumer gives back ends with the queue, and pushes out no dead letters. */
  #isBeingDeleted = false;
  #isStopped = false;

  constructor(shared: Shared, spec: QueueSpec, backing: Backing) {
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

  /** As far as it is known now. */
  get ready(): { readonly count: number; readonly bytes: number } {
    const sum = { count: 0, bytes: 0 };
    for (const { count, bytes } of this.backing.lines) {
      sum.count += count;
      sum.bytes += bytes;
    }
    return sum;
  }

  /** Resolves when all that was stored before has been delivered, has been dropped or is ready. */
  async settled(): Promise<void> {
    const { clock } = this.#shared;
    const giveUpAt = clock.monotonic() + DROP_PATIENCE_MS;
    for (let isDropping = true; isDropping; ) {
      const dropped = this.#dropped;
      await this.backing.sync(true);
      if (this.#paused !== undefined) await this.#paused;
      if (this.#isStopped) throw stopped(this.#spec);
      this.work();
      isDropping = (dropped !== this.#dropped || this.#paused !== undefined) && clock.monotonic() < giveUpAt;
    }
  }

  async counts(): Promise<QueueCounts> {
    await this.settled();
    const { count, bytes } = this.ready;
    const counts = { messages: count, unacknowledged: this.#held, consumers: this.#consumers.size };
    return this.#spec.rules.maxBytes < NEVER ? { ...counts, bytes } : counts;
  }

  renew(): void {
    this.#usedAt = this.#shared.clock.monotonic();
  }

  async purge(): Promise<number> {
    await this.settled();
    return await this.backing.purge();
  }

  async get({ noAck }: { readonly noAck: boolean }): Promise<{ delivery: Handed; left: number } | undefined> {
    this.renew();
    for (;;) {
      this.backing.demand();
      await this.settled();
      const line = this.#nextLine();
      // others have taken what was in memory
      if (line === undefined && this.backing.lines.some(({ isStarved }) => isStarved)) continue;
      if (line !== undefined && this.backing.isFull && !line.hasReturned)
        throw new AmqpError(
          'PRECONDITION_FAILED',
          `queue '${this.#spec.identity.name}' has too many unacknowledged messages`,
        );
      // it waits for its dead letter's turn
      if ((line?.first?.expiresAt ?? 0) <= this.#shared.clock.wall()) return undefined;
      const item = line?.shift();
      this.#schedule();
      if (item === undefined) return undefined;
      const delivery = this.#handOut(item, noAck);
      // expired messages behind it are not counted. A failed read must not cost the message that was taken
      if (line?.isStarved) await this.settled().catch(() => {});
      else this.work();
      return { delivery, left: this.ready.count };
    }
  }

  /** `cancel` with `isReplaced`: the consumer comes again, so the queue is not unused. */
  async consume(consumer: Consumer): Promise<{ pump(): void; cancel(isReplaced?: boolean): Promise<void> }> {
    await this.backing.sync(false);
    if (this.#isStopped) throw stopped(this.#spec);
    const seat = this.#consumers.add(consumer);
    return {
      pump: () => {
        seat.isStarted = true;
        this.#schedule();
      },
      cancel: async (isReplaced) => {
        if (!this.#consumers.delete(seat) || this.#isStopped) return;
        this.renew();
        this.#schedule();
        if (this.#consumers.size > 0 || !this.#spec.identity.autoDelete || isReplaced === true) return;
        this.#isBeingDeleted = true;
        await this.#unused();
        this.#isBeingDeleted = false;
        this.#schedule();
      },
    };
  }

  stop(): Promise<void> {
    this.#isStopped = true;
    this.#timer?.cancel();
    return this.backing.stop();
  }

  /** Hands out and drops what can be now. */
  work(): void {
    if (this.#isStopped || this.#isWorking || this.#paused !== undefined) return;
    this.#isWorking = true;
    try {
      this.#work();
    } finally {
      this.#isWorking = false;
    }
  }

  /** A microtask later: what one socket event gives back is in its place by then. */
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
    const now = this.#shared.clock.wall();
    for (let steps = 1; !this.#isStopped && this.#paused === undefined && this.#step(now); steps++)
      // a queue with a single message to deliver never waits for busy ones
      if (steps > 1)
        this.#paused = this.#shared.budget.turn()?.then(() => {
          this.#paused = undefined;
          this.work();
        });
    if (this.#isStopped) return;
    let dueAt = NEVER;
    if (!backing.isBurying) for (const { first } of backing.lines) dueAt = Math.min(dueAt, first?.expiresAt ?? NEVER);
    const isWaiting = this.#consumers.next(false) !== undefined && !backing.isFull;
    this.#waitingSince = isWaiting ? Math.min(this.#waitingSince, now) : NEVER;
    backing.refill(this.#consumers.size > 0);
    this.#wakeIn(Math.min(dueAt - now, this.#unusedIn()));
  }

  /** @returns false when there was nothing to do */
  #step(now: number): boolean {
    const { backing } = this;
    const line = this.#nextLine();
    const item = line?.first;
    if (line !== undefined && item !== undefined) {
      const isAwaited = item.timestamp >= this.#waitingSince && item.returns === 0 && now < item.expiresAt + GRACE_MS;
      const mayLeave = (item.expiresAt > now || isAwaited) && (line.hasReturned || !backing.isFull);
      const consumer = mayLeave ? this.#consumers.next(true) : undefined;
      if (consumer !== undefined) {
        line.shift();
        consumer.deliver(this.#handOut(item, consumer.noAck));
        return true;
      }
    }
    if (backing.isBurying) return false;
    for (const each of backing.lines) if ((each.first?.expiresAt ?? NEVER) <= now) return this.#drop(each, 'expired');
    const { overflow, maxLength, maxBytes } = this.#spec.rules;
    if (line === undefined || overflow !== 'drop-head' || this.#isBeingDeleted) return false;
    const { count, bytes } = this.ready;
    return (count > maxLength || bytes > maxBytes) && this.#drop(line, 'maxlen');
  }

  /** The one with the highest priority, or in a topic's shards without priorities the oldest message. None while that may not be in memory yet. */
  #nextLine(): Line | undefined {
    const { lines } = this.backing;
    const hasPriorities = this.#spec.rules.maxPriority > 0;
    let oldest: Line | undefined;
    for (let at = lines.length - 1; at >= 0; at--) {
      const line = lines[at];
      const first = line?.first;
      if (hasPriorities && first !== undefined) return line;
      if (hasPriorities && line?.isStarved) return undefined;
      if (first !== undefined && first.timestamp <= (oldest?.first?.timestamp ?? NEVER)) oldest = line;
    }
    return oldest;
  }

  #drop(line: Line, reason: 'expired' | 'maxlen'): true {
    const item = line.shift();
    if (item !== undefined) this.backing.died(item, reason);
    this.#dropped++;
    return true;
  }

  #handOut(item: Item, noAck: boolean): Handed {
    if (noAck) this.backing.finished(item);
    else this.#held++;
    return new Handed(item, this.#spec.rules.type === 'quorum', noAck ? undefined : this.#settle);
  }

  readonly #settle = (item: Item, outcome: Outcome): void => {
    if (this.#isStopped) return;
    const { backing } = this;
    this.#held--;
    this.#schedule();
    if (outcome === 'ack') backing.finished(item);
    else if (outcome === 'reject') backing.died(item, 'rejected');
    else if (outcome === 'unsent') backing.lines[item.line]?.putBack(item);
    else if (item.returns >= Math.min(this.#spec.rules.deliveryLimit, backing.returnLimit))
      backing.died(item, 'delivery_limit');
    else {
      item.isRedelivered = true;
      item.returns++;
      backing.returned(item);
      backing.lines[item.line]?.putBack(item);
    }
  };

  /** In ms. */
  #unusedIn(): number {
    const { expiresMs } = this.#spec.rules;
    if (expiresMs === NEVER || this.#consumers.size > 0) return NEVER;
    return this.#usedAt + expiresMs - this.#shared.clock.monotonic();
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
      if (this.#unusedIn() <= 0) {
        // should it fail, it is tried again after as long
        this.renew();
        void this.#unused();
      }
      this.work();
    });
  }

  async #unused(): Promise<void> {
    const { surroundings, logger } = this.#shared;
    const { identity } = this.#spec;
    await surroundings.unused(identity).catch((err: unknown) => {
      logger.warn({ err, queue: identity.name }, 'an unused queue cannot be deleted');
    });
  }
}

/** For a call that is to be made again, of whoever serves the queue now. */
export class Moved extends Error {}

export function stopped({ identity }: QueueSpec): Moved {
  return new Moved(`queue '${identity.name}' is served here no more`);
}
