/** One session with a queue that another node serves: see relay-protocol.ts. */
import { decodeValue, encodeValue, inTime } from '@robustmq/broker-common';
import { AmqpError } from '../errors.ts';
import type { Message } from '../model/message.ts';
import type { Consumer, Delivery, PublishSink, QueueCounts, Subscription } from '../model/port.ts';
import { toMessage, toRecord } from '../record/record.ts';
import { encodeTable } from '../v091/codec/field-table.ts';
import type { Shared } from './backing.ts';
import { Moved, type Server } from './dispatcher.ts';
import { Fifo } from './fifo.ts';
import {
  bytesOf,
  type Order,
  RELAY_BYTES,
  RELAY_SERVICE,
  type RelayAnswer,
  type RelayEvent,
  type Relayed,
  type RelayRequest,
  takeSome,
} from './relay-protocol.ts';

/** Deliveries that may be on their way to one consumer. */
const MAX_CREDIT = 256;
const STOP_PATIENCE_MS = 2000;

interface Local {
  readonly consumer: Consumer;
  /** They came when its credit had gone to another consumer of its channel, or its socket was full. */
  readonly early: Fifo<Relayed>;
  delivered: number;
  limit: number;
}

export class Relay implements Server {
  readonly node: number;
  /** The session then ends with the queue. Ending it earlier would hand what it holds to other consumers. */
  isQueueDeleted = false;
  readonly #shared: Shared;
  readonly #address: Pick<RelayRequest, 'queue' | 'session'>;
  readonly #lost: () => void;
  readonly #over = new AbortController();
  readonly #asked = new Map<number, { resolve(answer: unknown): void; reject(error: unknown): void }>();
  readonly #consumers = new Map<number, Local>();
  /** Those whose credit may have changed. */
  readonly #pumped = new Set<number>();
  readonly #orders: Order[] = [];
  #orderBytes = 0;
  #ids = 0;
  #held = 0;
  #isFirst = true;
  #isStopping = false;
  #telling: Promise<void> | undefined;
  #room: Promise<void> | undefined;
  #hasRoom = (): void => {};

  /** `lost`: the session has ended by itself. */
  constructor(shared: Shared, queue: string, node: number, lost: () => void) {
    this.node = node;
    this.#shared = shared;
    this.#address = { queue, session: shared.random.uuid() };
    this.#lost = lost;
  }

  counts(flush?: boolean): Promise<QueueCounts> {
    return this.#ask({ type: 'counts', id: ++this.#ids, flush: flush === true });
  }

  renew(): void {
    this.#order({ type: 'renew' });
  }

  purge(): Promise<number> {
    return this.#ask({ type: 'purge', id: ++this.#ids });
  }

  async get({ noAck }: { readonly noAck: boolean }): Promise<{ delivery: Delivery; left: number } | undefined> {
    const got = await this.#ask<(Relayed & { left: number }) | undefined>({ type: 'get', id: ++this.#ids });
    return got && { delivery: this.#deliveryOf(got, noAck), left: got.left };
  }

  async consume(consumer: Consumer): Promise<Subscription> {
    const id = ++this.#ids;
    await this.#ask({ type: 'consume', id, exclusive: consumer.exclusive, arguments: encodeTable(consumer.arguments) });
    if (this.#over.signal.aborted) throw ended();
    const local: Local = { consumer, early: new Fifo(), delivered: 0, limit: 0 };
    this.#consumers.set(id, local);
    return {
      pump: () => this.#pump(id),
      cancel: async () => {
        if (!this.#consumers.delete(id)) return;
        const cancelled = this.#ask({ type: 'cancel', id: ++this.#ids, consumer: id });
        for (let one = local.early.shift(); one !== undefined; one = local.early.shift()) this.#unsent(one);
        // without the session there is no consumer, either
        await cancelled.catch(() => {});
      },
    };
  }

  enqueue(message: Message, sink: PublishSink, token: number): Promise<void> | undefined {
    if (this.#over.signal.aborted) return void sink.published(token, 'refused');
    const id = ++this.#ids;
    this.#asked.set(id, {
      resolve: (outcome) => sink.published(token, outcome === 'stored' ? outcome : 'refused'),
      reject: (error) => sink.published(token, error instanceof AmqpError ? error : 'refused'),
    });
    this.#order({ type: 'enqueue', id, record: toRecord(message, '', 0) });
    if (this.#orderBytes < 2 * RELAY_BYTES) return undefined;
    this.#room ??= new Promise((resolve) => {
      this.#hasRoom = resolve;
    });
    return this.#room;
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    this.#consumers.clear();
    if (!this.#isFirst && !this.isQueueDeleted) this.#order({ type: 'end' });
    await inTime(this.#shared.clock, STOP_PATIENCE_MS, Promise.resolve(this.#telling));
    this.#end();
  }

  #ask<Answer>(order: Order & { readonly id: number }): Promise<Answer> {
    if (this.#over.signal.aborted) return Promise.reject(ended());
    this.#order(order);
    // the other end answers each type with its own
    return new Promise((resolve, reject) => this.#asked.set(order.id, { resolve: resolve as () => void, reject }));
  }

  #order(order: Order): void {
    if (this.#over.signal.aborted) return;
    this.#orders.push(order);
    this.#orderBytes += bytesOf(order);
    this.#telling ??= this.#tell();
  }

  #pump(id: number): void {
    this.#pumped.add(id);
    if (!this.#over.signal.aborted) this.#telling ??= this.#tell();
  }

  /** Never rejects. */
  async #tell(): Promise<void> {
    await undefined; // what one socket event brought in shares the request
    for (this.#grant(); this.#orders.length > 0; this.#grant()) {
      const orders = takeSome(this.#orders);
      for (const order of orders) this.#orderBytes -= bytesOf(order);
      this.#makeRoom();
      const isFirst = this.#isFirst;
      this.#isFirst = false;
      if ((await this.#call({ ...this.#address, isFirst, orders })) === null) break;
      if (isFirst) void this.#listen();
    }
    this.#telling = undefined;
  }

  /** Never rejects. */
  async #listen(): Promise<void> {
    for (let events = await this.#call(this.#address); events !== null; events = await this.#call(this.#address)) {
      for (const event of events) this.#hear(event);
      const uses = this.#consumers.size + this.#asked.size + this.#held + events.length;
      if (uses > 0 || this.#telling !== undefined || this.#isStopping) continue;
      // an idle session would cost a call every few seconds
      this.#lost();
      return await this.stop();
    }
  }

  async #call(request: RelayRequest): Promise<RelayAnswer> {
    const { nodes, logger } = this.#shared;
    const { signal } = this.#over;
    try {
      const bytes = await nodes?.call(this.node, RELAY_SERVICE, encodeValue(request), { signal });
      const answer = bytes === undefined ? null : (decodeValue(bytes) as RelayAnswer); // as the host has made it
      if (answer !== null && !signal.aborted) return answer;
    } catch (err) {
      logger.debug({ err, node: this.node }, 'the node of a queue does not answer');
    }
    this.#end();
    return null;
  }

  #hear(event: RelayEvent): void {
    if ('id' in event) {
      const asked = this.#asked.get(event.id);
      this.#asked.delete(event.id);
      const { refusal } = event;
      if (refusal === undefined) asked?.resolve(event.answer);
      else asked?.reject(refusal.reply ? new AmqpError(refusal.reply, refusal.text) : new Moved(refusal.text));
      return;
    }
    const local = this.#consumers.get(event.consumer);
    if (local === undefined) this.#unsent(event);
    else {
      local.early.push(event);
      this.#deliver(event.consumer, local);
      this.#pump(event.consumer);
    }
  }

  #grant(): void {
    for (const id of this.#pumped) {
      this.#pumped.delete(id);
      const local = this.#consumers.get(id);
      if (local === undefined) continue;
      this.#deliver(id, local);
      const limit = local.delivered + Math.min(local.consumer.credit(), MAX_CREDIT);
      if (limit !== local.limit) this.#order({ type: 'credit', consumer: id, limit });
      local.limit = limit;
    }
  }

  #deliver(id: number, local: Local): void {
    const { consumer, early } = local;
    for (let one = early.first; one && this.#consumers.has(id) && consumer.credit() > 0; one = early.first) {
      early.shift();
      local.delivered++;
      consumer.deliver(this.#deliveryOf(one, consumer.noAck, id));
    }
  }

  #deliveryOf({ delivery, record, redelivered }: Relayed, noAck: boolean, consumer?: number): Delivery {
    let isHeld = true;
    this.#held++;
    const settle: Delivery['settle'] = (outcome) => {
      if (!isHeld) return;
      isHeld = false;
      this.#held--;
      this.#order({ type: 'settle', delivery, outcome });
      // the credit goes in the same request, or a requeued message would pass to a consumer of a lower priority
      if (consumer !== undefined && outcome === 'requeue') this.#pump(consumer);
    };
    if (noAck) settle('ack');
    return { message: toMessage(record, ''), redelivered, settle };
  }

  #unsent({ delivery }: Relayed): void {
    this.#order({ type: 'settle', delivery, outcome: 'unsent' });
  }

  #makeRoom(): void {
    this.#room = undefined;
    this.#hasRoom();
  }

  #end(): void {
    if (this.#over.signal.aborted) return;
    this.#over.abort();
    this.#consumers.clear();
    this.#orders.length = 0;
    this.#makeRoom();
    if (!this.#isStopping) this.#lost();
    for (const { reject } of this.#asked.values()) reject(ended());
    this.#asked.clear();
  }
}

function ended(): Moved {
  return new Moved('the node that serves it does not answer');
}
