import type { Steps } from '@robustmq/broker-common';
import { Pace, type Timer } from '@robustmq/core';
import { type Message, sizeInMemory } from '../model/message.ts';
import type { PublishSink } from '../model/port.ts';
import { copyOf, ttlOf } from '../record/record.ts';
import type { Backing, QueueSpec, Shared } from './backing.ts';
import { enqueueLetter, isRefusal, MAX_DYING, retryDelayMs } from './dead-letters.ts';
import { type DeadLetter, type DeathReason, deadLetterOf } from './death.ts';
import { Fifo } from './fifo.ts';
import { InFlight } from './in-flight.ts';
import { ITEM_BYTES, type Item, Line } from './line.ts';
import { NEVER } from './rules.ts';

/** A queue may hold so many times the memory that it leaves free, so a backlog never takes the room of other queues. */
const HELD_PER_FREE_BYTE = 4;

interface Dying {
  readonly item: Item;
  readonly reason: DeathReason;
  readonly wasRefused: boolean;
}

/** The messages of a queue that ends with its node. One that finds no room in the node's share is refused. */
export class MemoryBacking implements Backing {
  readonly lines: readonly Line[];
  readonly letters: InFlight = new InFlight();
  readonly isFull = false;
  readonly returnLimit: number = NEVER;
  readonly #shared: Shared;
  readonly #spec: QueueSpec;
  /** Messages whose dead letters are to be sent, and those whose letters wait for a permission. */
  readonly #dying = new Fifo<Dying>();
  readonly #held: Dying[] = [];
  #retry: Timer | undefined;
  #isSending = false;
  /** A promise while letters wait for their turn. */
  #sent: unknown;
  #changed = (): void => {};
  #next = 0;
  #weight = 0;
  #isStopped = false;

  constructor(shared: Shared, spec: QueueSpec) {
    this.#shared = shared;
    this.#spec = spec;
    this.lines = Array.from({ length: spec.rules.maxPriority + 1 }, () => new Line());
  }

  get isBurying(): boolean {
    return this.#dying.size + this.#held.length >= MAX_DYING;
  }

  start(changed: () => void): void {
    this.#changed = changed;
  }

  enqueue(message: Message, sink: PublishSink, token: number): undefined {
    const { clock, queueMemory, losses } = this.#shared;
    const { properties } = message;
    const weight = ITEM_BYTES + sizeInMemory(message);
    if (this.#isStopped) return void sink.published(token, 'refused');
    const freeBytes = queueMemory.limit - queueMemory.used - weight;
    if (this.#weight > HELD_PER_FREE_BYTE * freeBytes || !queueMemory.tryTake(weight)) {
      losses.outOfMemory(this.#spec.identity);
      return void sink.published(token, 'refused');
    }
    this.#weight += weight;
    const timestamp = clock.wall();
    const line = Math.min(properties.priority ?? 0, this.lines.length - 1);
    this.lines[line]?.push({
      line,
      offset: this.#next++,
      message: kept(message),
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

  finished({ weight }: Item): void {
    if (this.#isStopped) return;
    this.#weight -= weight;
    this.#shared.queueMemory.give(weight);
  }

  died(item: Item, reason: DeathReason): void {
    if (this.#spec.rules.deadLetterExchange === undefined) {
      this.#shared.losses.discarded(this.#spec.identity, reason);
      this.finished(item);
    } else {
      this.#dying.push({ item, reason, wasRefused: false });
      this.#send();
    }
  }

  async purge(): Promise<number> {
    const pace = new Pace(this.#shared.clock);
    const end = this.#next;
    let count = 0;
    for (const line of this.lines)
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

  #send(): void {
    if (this.#isSending) return;
    this.#isSending = true;
    this.#sent = this.#shared.budget.run(this.#sendAll());
  }

  /** Never throws. */
  *#sendAll(): Steps {
    const { surroundings, clock, logger } = this.#shared;
    yield;
    for (let dying = this.#dying.shift(); dying !== undefined; dying = this.#dying.shift()) {
      const { item, reason } = dying;
      let letter: DeadLetter | undefined;
      try {
        letter = yield* deadLetterOf(item.message, reason, this.#spec, surroundings, clock.wall());
      } catch (err) {
        if (isRefusal(err)) this.#shared.losses.letterRefused(this.#spec.identity, err, !dying.wasRefused);
        else logger.error({ err, queue: this.#spec.identity.name }, 'a dead letter could not be routed');
        this.#hold(dying);
        yield;
        continue;
      }
      this.finished(item);
      if (letter?.targets.length === 0) this.#shared.losses.discarded(this.#spec.identity, 'no_dead_letter_route');
      if (letter !== undefined) yield* enqueueLetter(letter.message, letter.targets, this.letters);
      this.#changed();
      yield;
    }
    this.#isSending = false;
  }

  #hold(dying: Dying): void {
    if (this.#isStopped) return;
    this.#held.push({ ...dying, wasRefused: true });
    this.#retry ??= this.#shared.clock.timer(retryDelayMs(this.#held.length + this.#dying.size), () => {
      this.#retry = undefined;
      for (const held of this.#held.splice(0)) this.#dying.push(held);
      this.#send();
    });
  }
}

/** The queues of a fanout share one copy. */
const copies = new WeakMap<Message, Message>();

/** A view would keep all that the socket has read with it. */
function kept(message: Message): Message {
  const { body, properties, sections } = message;
  if (body.buffer.byteLength <= 2 * body.length) return message;
  const known = copies.get(message);
  if (known !== undefined) return known;
  const hasViews = sections !== undefined || (properties.headers?.size ?? 0) > 0;
  const copy = hasViews ? copyOf(message) : { ...message, body: Buffer.from(body) };
  if (message.exchange !== '') copies.set(message, copy);
  return copy;
}
