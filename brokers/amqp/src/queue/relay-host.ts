/** The serving node's end of relays: see relay-protocol.ts. */
import { decodeValue, encodeValue } from '@robustmq/broker-common';
import type { Timer } from '@robustmq/core';
import { AmqpError } from '../errors.ts';
import type { PublishSink } from '../model/port.ts';
import { toMessage, toRecord } from '../record/record.ts';
import { decodeTable } from '../v091/codec/field-table.ts';
import type { Shared } from './backing.ts';
import type { Handed } from './handed.ts';
import {
  bytesOf,
  LISTEN_MS,
  type Order,
  RELAY_BYTES,
  RELAY_SERVICE,
  type RelayAnswer,
  type RelayEvent,
  type Relayed,
  type RelayRequest,
  refusalOf,
  SILENCE_MS,
  takeSome,
} from './relay-protocol.ts';
import type { ServedQueue } from './served.ts';

/** `served`: the queue of an id, if this node serves it. @returns what ends it */
export function serveRelays(shared: Shared, served: (queue: string) => ServedQueue | undefined): () => void {
  /** A node has one session with a queue. */
  const sessions = new Map<string, Session>();
  const answer = async ({ queue, session: id, isFirst, orders }: RelayRequest, from: number): Promise<RelayAnswer> => {
    const key = `${from}/${queue}`;
    const target = isFirst === true ? served(queue) : undefined;
    if (target !== undefined) {
      sessions.get(key)?.end(true);
      sessions.set(key, new Session(shared, id, target, () => sessions.delete(key)));
    }
    const session = sessions.get(key);
    if (session?.id !== id) return null;
    return await (orders === undefined ? session.listen() : session.tell(orders));
  };
  const unserve = shared.nodes?.serve(
    RELAY_SERVICE,
    async (request, from) => encodeValue(await answer(decodeValue(request) as RelayRequest, from)), // as a relay has made it
  );
  return () => {
    unserve?.();
    for (const session of sessions.values()) session.end(true);
  };
}

interface Remote {
  limit: number;
  sent: number;
  subscription?: Awaited<ReturnType<ServedQueue['consume']>>;
}

class Session {
  readonly id: string;
  readonly #shared: Shared;
  readonly #queue: ServedQueue;
  readonly #ended: () => void;
  readonly #consumers = new Map<number, Remote>();
  readonly #held = new Map<number, Handed>();
  readonly #events: RelayEvent[] = [];
  #eventBytes = 0;
  #deliveries = 0;
  #wake: (() => void) | undefined;
  #silence: Timer;
  #isEnded = false;

  constructor(shared: Shared, id: string, queue: ServedQueue, ended: () => void) {
    this.id = id;
    this.#shared = shared;
    this.#queue = queue;
    this.#ended = ended;
    this.#silence = shared.clock.timer(SILENCE_MS, () => this.end(false));
  }

  async tell(orders: readonly Order[]): Promise<RelayAnswer> {
    for (const order of orders) {
      if (this.#isOver()) return null;
      const room = this.#obey(order);
      if (room !== undefined) await room;
    }
    return [];
  }

  async listen(): Promise<RelayAnswer> {
    const { clock } = this.#shared;
    this.#silence.cancel();
    this.#silence = clock.timer(SILENCE_MS, () => this.end(false));
    if (this.#events.length === 0 && !this.#isOver()) {
      const timer = clock.timer(LISTEN_MS, () => this.#wake?.());
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
      timer.cancel();
    }
    // the answer to the last order of a queue that has ended by it still goes
    if (this.#events.length === 0 && this.#isOver()) return null;
    const wasFull = this.#eventBytes >= RELAY_BYTES;
    const events = takeSome(this.#events);
    for (const event of events) this.#eventBytes -= bytesOf(event);
    if (wasFull) for (const { subscription } of this.#consumers.values()) subscription?.pump();
    return events;
  }

  /** `isReplaced`: its consumers come again. */
  end(isReplaced: boolean): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#silence.cancel();
    this.#ended();
    for (const { subscription } of this.#consumers.values()) void subscription?.cancel(isReplaced);
    for (const delivery of this.#held.values()) delivery.settle('requeue');
    this.#wake?.();
  }

  #isOver(): boolean {
    return this.#isEnded || this.#queue.isStopped;
  }

  /** @returns what the next order has to wait for */
  #obey(order: Order): Promise<void> | undefined {
    const queue = this.#queue;
    switch (order.type) {
      case 'enqueue':
        return queue.enqueue(toMessage(order.record, ''), this.#sink, order.id);
      case 'settle':
        this.#held.get(order.delivery)?.settle(order.outcome);
        return void this.#held.delete(order.delivery);
      case 'credit': {
        const remote = this.#consumers.get(order.consumer);
        if (remote !== undefined) remote.limit = order.limit;
        return void remote?.subscription?.pump();
      }
      case 'counts':
        return this.#answer(order.id, queue.counts(order.flush));
      case 'purge':
        return this.#answer(order.id, queue.purge());
      case 'get':
        return this.#answer(order.id, this.#get());
      case 'consume':
        return this.#answer(order.id, this.#consume(order));
      case 'cancel': {
        const cancelled = this.#consumers.get(order.consumer)?.subscription?.cancel();
        this.#consumers.delete(order.consumer);
        return this.#answer(order.id, Promise.resolve(cancelled));
      }
      case 'renew':
        return void queue.renew();
      case 'end':
        return void this.end(true);
    }
  }

  readonly #sink: PublishSink = {
    published: (id, outcome) =>
      this.#say(outcome instanceof AmqpError ? { id, refusal: refusalOf(outcome) } : { id, answer: outcome }),
  };

  #answer(id: number, answered: Promise<unknown>): undefined {
    answered.then(
      (answer) => this.#say({ id, answer }),
      (error: unknown) => this.#say({ id, refusal: refusalOf(error) }),
    );
    return undefined;
  }

  async #get(): Promise<(Relayed & { readonly left: number }) | undefined> {
    const got = await this.#queue.get({ noAck: false });
    if (this.#isEnded) got?.delivery.settle('unsent');
    return got && { ...this.#hold(got.delivery), left: got.left };
  }

  /** Also what needs no acknowledgement is held until it has reached its consumer. */
  async #consume({ id, exclusive, arguments: table }: Order & { readonly type: 'consume' }): Promise<void> {
    const remote: Remote = { limit: 0, sent: 0 };
    remote.subscription = await this.#queue.consume({
      ...{ tag: '', noAck: false, exclusive, arguments: decodeTable(table), cancelled() {} },
      credit: () => (this.#eventBytes >= RELAY_BYTES ? 0 : remote.limit - remote.sent),
      deliver: (delivery) => {
        remote.sent++;
        this.#say({ consumer: id, ...this.#hold(delivery as Handed) }); // a dispatcher has made it
      },
    });
    if (this.#isEnded) await remote.subscription.cancel(true);
    else this.#consumers.set(id, remote);
  }

  #hold(held: Handed): Relayed {
    this.#held.set(++this.#deliveries, held);
    return { delivery: this.#deliveries, record: toRecord(held.message, '', 0), redelivered: held.redelivered };
  }

  #say(event: RelayEvent): void {
    this.#events.push(event);
    this.#eventBytes += bytesOf(event);
    this.#wake?.();
  }
}
