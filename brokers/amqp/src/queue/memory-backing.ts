import type { Steps } from '@robustmq/broker-common/internal/net';
import { newQueueCounters, type QueueCounters } from '@robustmq/broker-common/internal/queue';
import type { Timer } from '@robustmq/core';
import { Pace } from '@robustmq/core/internal/runtime';
import { type Message, sizeInMemory } from '../model/message.ts';
import type { PublishSink } from '../model/port.ts';
import { detached } from '../record/detached.ts';
import { ttlOf } from '../record/record.ts';
import type { Backing, QueueServices } from './backing.ts';
import { enqueueDeadLetter, isAccessRefused, MAX_PENDING_DEAD_LETTERS, retryDelayMs } from './dead-letters.ts';
import { type DeadLetter, type DeathReason, deadLetterOf } from './death.ts';
import { Fifo } from './fifo.ts';
import { InFlight } from './in-flight.ts';
import { ITEM_OVERHEAD_BYTES, type Item, ReadyList } from './ready-list.ts';
import { NEVER } from './rules.ts';
import type { QueueSpec } from './spec.ts';

/**
 * A queue may hold at most this multiple of the memory that remains free, so one backlog never starves other queues.
 */
const MAX_USED_TO_FREE_RATIO = 4;

interface PendingDeadLetter {
  readonly item: Item;
  readonly reason: DeathReason;
  readonly wasRefused: boolean;
}

/**
 * The backing of an in-memory queue, which is lost when its node stops. A message that does not fit in the node's
 * memory share is refused.
 */
export class MemoryBacking implements Backing {
  readonly readyLists: readonly ReadyList[];
  readonly letters: InFlight = new InFlight();
  readonly counters: QueueCounters = newQueueCounters();
  readonly isFull = false;
  readonly returnLimit: number = NEVER;
  readonly #shared: QueueServices;
  readonly #spec: QueueSpec;
  /**
   * Messages waiting to be dead-lettered. Those in `#awaitingRetry` could not be routed, usually for lack of a
   * permission.
   */
  readonly #pendingDeadLetters = new Fifo<PendingDeadLetter>();
  readonly #awaitingRetry: PendingDeadLetter[] = [];
  #retry: Timer | undefined;
  #isSending = false;
  /** A promise while dead letters are waiting for the time budget. */
  #sent: unknown;
  #changed = (): void => {};
  #heldCount = 0;
  #next = 0;
  #weight = 0;
  #isStopped = false;

  constructor(shared: QueueServices, spec: QueueSpec) {
    this.#shared = shared;
    this.#spec = spec;
    this.readyLists = Array.from({ length: spec.rules.maxPriority + 1 }, () => new ReadyList());
  }

  get published(): number {
    return this.#next;
  }

  get hasDeadLetterBacklog(): boolean {
    return this.#heldCount >= MAX_PENDING_DEAD_LETTERS;
  }

  get held(): Backing['held'] {
    return { count: this.#heldCount, bytes: 0 };
  }

  start(changed: () => void): void {
    this.#changed = changed;
  }

  enqueue(message: Message, sink: PublishSink, token: number): undefined {
    const { clock, losses } = this.#shared;
    const { properties } = message;
    const weight = ITEM_OVERHEAD_BYTES + sizeInMemory(message);
    if (this.#isStopped) return void sink.published(token, 'refused');
    if (!this.#reserve(weight)) {
      losses.outOfMemory(this.#spec.identity);
      return void sink.published(token, 'refused');
    }
    const timestamp = clock.wall();
    const line = Math.min(properties.priority ?? 0, this.readyLists.length - 1);
    this.readyLists[line]?.push({
      listIndex: line,
      offset: this.#next++,
      message: detached(message),
      weight,
      timestamp,
      expiresAt: timestamp + Math.min(ttlOf(properties) ?? NEVER, this.#spec.rules.messageTtlMs),
      returns: 0,
      isRedelivered: false,
    });
    sink.published(token, 'stored');
    this.#changed();
    return undefined;
  }

  refill(): void {}

  demand(): void {}

  sync(): undefined {
    return undefined;
  }

  returned(): void {}

  resize(_item: Item, growth: number): boolean {
    if (growth > 0) return this.#take(growth);
    this.finished({ weight: -growth });
    return true;
  }

  finished({ weight }: Pick<Item, 'weight'>): void {
    if (this.#isStopped) return;
    this.#weight -= weight;
    this.#shared.queueMemory.give(weight);
  }

  deadLetter(item: Item, reason: DeathReason): void {
    if (this.#spec.rules.deadLetterExchange === undefined) {
      this.#shared.losses.discarded(this.#spec.identity, reason);
      this.counters.dropped++;
      this.finished(item);
    } else {
      this.#heldCount++;
      this.#pendingDeadLetters.push({ item, reason, wasRefused: false });
      this.#send();
    }
  }

  async purge(): Promise<number> {
    const pace = new Pace(this.#shared.clock);
    const end = this.#next;
    let count = 0;
    for (const line of this.readyLists)
      for (let item = line.first; item !== undefined && item.offset < end; item = line.first) {
        line.shift();
        this.finished(item);
        count++;
        const turn = pace.step();
        if (turn !== undefined) await turn;
      }
    return count;
  }

  async flush(): Promise<void> {
    await this.#sent;
  }

  async stop(): Promise<void> {
    if (!this.#isStopped) this.#shared.queueMemory.give(this.#weight);
    this.#isStopped = true;
    this.#retry?.cancel();
  }

  #reserve(weight: number): boolean {
    const { queueMemory } = this.#shared;
    const freeBytes = queueMemory.limit - queueMemory.used - weight;
    return this.#weight <= MAX_USED_TO_FREE_RATIO * freeBytes && this.#take(weight);
  }

  #take(weight: number): boolean {
    if (!this.#shared.queueMemory.tryTake(weight)) return false;
    this.#weight += weight;
    return true;
  }

  #send(): void {
    if (this.#isSending) return;
    this.#isSending = true;
    this.#sent = this.#shared.budget.run(this.#sendAll());
  }

  /** Never throws. */
  *#sendAll(): Steps {
    const { topology: topologyCallbacks, clock, logger } = this.#shared;
    yield;
    for (
      let pending = this.#pendingDeadLetters.shift();
      pending !== undefined;
      pending = this.#pendingDeadLetters.shift()
    ) {
      const { item, reason } = pending;
      let letter: DeadLetter | undefined;
      try {
        letter = yield* deadLetterOf(item.message, reason, this.#spec, topologyCallbacks, clock.wall());
      } catch (err) {
        if (isAccessRefused(err)) this.#shared.losses.deadLetterRefused(this.#spec.identity, err, !pending.wasRefused);
        else logger.error({ err, queue: this.#spec.identity.name }, 'a dead letter could not be routed');
        this.#retryLater(pending);
        yield;
        continue;
      }
      this.#heldCount--;
      this.finished(item);
      this.counters[letter?.targets.length ? 'deadLettered' : 'dropped']++;
      if (letter?.targets.length === 0) this.#shared.losses.discarded(this.#spec.identity, 'no_dead_letter_route');
      if (letter !== undefined) yield* enqueueDeadLetter(letter.message, letter.targets, this.letters);
      this.#changed();
      yield;
    }
    this.#isSending = false;
  }

  #retryLater(pending: PendingDeadLetter): void {
    if (this.#isStopped) return;
    this.#awaitingRetry.push({ ...pending, wasRefused: true });
    this.#retry ??= this.#shared.clock.timer(
      retryDelayMs(this.#awaitingRetry.length + this.#pendingDeadLetters.size),
      () => {
        this.#retry = undefined;
        for (const held of this.#awaitingRetry.splice(0)) this.#pendingDeadLetters.push(held);
        this.#send();
      },
    );
  }
}
