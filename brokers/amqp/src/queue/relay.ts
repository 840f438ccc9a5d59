/** One session with a queue that another node serves. See relay-protocol.ts. */

import { settlesWithin } from '@robustmq/core/internal/runtime';
import { AmqpError } from '../errors.ts';
import type { Message } from '../model/message.ts';
import type { Consumer, Delivery, OutcomeDetails, PublishSink, QueueCounts, Subscription } from '../model/port.ts';
import { toMessage, toRecord } from '../record/record.ts';
import { encodeTable } from '../v091/codec/field-table.ts';
import type { QueueServices } from './backing.ts';
import { QueueMovedError, type QueueServer } from './dispatcher.ts';
import { Fifo } from './fifo.ts';
import {
  bytesOf,
  MAX_RELAY_BYTES,
  type RelayCommand,
  type RelayEvent,
  type RelayedDelivery,
  type RelayRequest,
  type RelayResponse,
  relayService,
  takeBatch,
} from './relay-protocol.ts';

/** Maximum deliveries in flight to one consumer. */
const MAX_CREDIT = 256;
const STOP_TIMEOUT_MS = 2000;

interface LocalConsumer {
  readonly consumer: Consumer;
  /**
   * Deliveries that arrived after the consumer's credit had gone to another consumer of its channel, or while its
   * socket was full.
   */
  readonly early: Fifo<RelayedDelivery>;
  delivered: number;
  limit: number;
  /** From its latest outcome with headers. */
  refused?: OutcomeDetails['refused'];
}

export class Relay implements QueueServer {
  readonly node: number;
  /**
   * If set, the session is left to end with the queue. Ending it earlier would requeue its unacknowledged messages for
   * other consumers.
   */
  isQueueDeleted = false;
  readonly #shared: QueueServices;
  readonly #address: Pick<RelayRequest, 'queue' | 'session'>;
  /** Empty for an in-memory queue. */
  readonly #topicName: string;
  readonly #onLost: () => void;
  readonly #abort = new AbortController();
  readonly #pendingRequests = new Map<number, { resolve(answer: unknown): void; reject(error: unknown): void }>();
  readonly #consumers = new Map<number, LocalConsumer>();
  /** Consumers whose credit may have changed. */
  readonly #creditChanged = new Set<number>();
  readonly #commands: RelayCommand[] = [];
  #commandBytes = 0;
  #lastId = 0;
  #unackedCount = 0;
  #isFirst = true;
  #isStopping = false;
  #sending: Promise<void> | undefined;
  #capacity: Promise<void> | undefined;
  #onCapacity = (): void => {};

  /** `lost` is called when the session ends without `stop`. */
  constructor(shared: QueueServices, queue: string, topicName: string, node: number, lost: () => void) {
    this.node = node;
    this.#shared = shared;
    this.#address = { queue, session: shared.random.uuid() };
    this.#topicName = topicName;
    this.#onLost = lost;
  }

  counts(flush?: boolean): Promise<QueueCounts> {
    return this.#request({ type: 'counts', id: ++this.#lastId, flush: flush === true });
  }

  renew(): void {
    this.#send({ type: 'renew' });
  }

  purge(): Promise<number> {
    return this.#request({ type: 'purge', id: ++this.#lastId });
  }

  async get({ noAck }: { readonly noAck: boolean }): Promise<{ delivery: Delivery; left: number } | undefined> {
    const got = await this.#request<(RelayedDelivery & { left: number }) | undefined>({
      type: 'get',
      id: ++this.#lastId,
    });
    return got && { delivery: this.#deliveryOf(got, noAck), left: got.left };
  }

  async consume(consumer: Consumer): Promise<Subscription> {
    const id = ++this.#lastId;
    await this.#request({
      type: 'consume',
      id,
      exclusive: consumer.exclusive,
      arguments: encodeTable(consumer.arguments),
    });
    if (this.#abort.signal.aborted) throw sessionEndedError();
    const local: LocalConsumer = { consumer, early: new Fifo(), delivered: 0, limit: 0 };
    this.#consumers.set(id, local);
    return {
      pump: () => this.#pump(id),
      cancel: async () => {
        if (!this.#consumers.delete(id)) return;
        const cancelled = this.#request({ type: 'cancel', id: ++this.#lastId, consumer: id });
        for (let delivery = local.early.shift(); delivery !== undefined; delivery = local.early.shift())
          this.#returnUnsent(delivery);
        // if the session has ended, the consumer is gone too
        await cancelled.catch(() => {});
      },
    };
  }

  enqueue(message: Message, sink: PublishSink, token: number): Promise<void> | undefined {
    if (this.#abort.signal.aborted) return void sink.published(token, 'refused');
    const id = ++this.#lastId;
    this.#pendingRequests.set(id, {
      resolve: (outcome) => sink.published(token, outcome === 'stored' ? outcome : 'refused'),
      reject: (error) => sink.published(token, error instanceof AmqpError ? error : 'refused'),
    });
    this.#send({ type: 'enqueue', id, record: toRecord(message, '', 0) });
    if (this.#commandBytes < 2 * MAX_RELAY_BYTES) return undefined;
    this.#capacity ??= new Promise((resolve) => {
      this.#onCapacity = resolve;
    });
    return this.#capacity;
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    this.#consumers.clear();
    if (!this.#isFirst && !this.isQueueDeleted) this.#send({ type: 'end' });
    await settlesWithin(this.#shared.clock, STOP_TIMEOUT_MS, Promise.resolve(this.#sending));
    this.#end();
  }

  #request<Answer>(command: RelayCommand & { readonly id: number }): Promise<Answer> {
    if (this.#abort.signal.aborted) return Promise.reject(sessionEndedError());
    this.#send(command);
    // the serving node replies to each command type with the matching result type
    return new Promise((resolve, reject) =>
      this.#pendingRequests.set(command.id, { resolve: resolve as () => void, reject }),
    );
  }

  #send(command: RelayCommand): void {
    if (this.#abort.signal.aborted) return;
    this.#commands.push(command);
    this.#commandBytes += bytesOf(command);
    this.#sending ??= this.#sendCommands();
  }

  #pump(id: number): void {
    this.#creditChanged.add(id);
    if (!this.#abort.signal.aborted) this.#sending ??= this.#sendCommands();
  }

  /** Never rejects. */
  async #sendCommands(): Promise<void> {
    await undefined; // batch the commands from one socket event into one request
    for (this.#grantCredit(); this.#commands.length > 0; this.#grantCredit()) {
      const orders = takeBatch(this.#commands);
      for (const command of orders) this.#commandBytes -= bytesOf(command);
      this.#signalCapacity();
      const isFirst = this.#isFirst;
      this.#isFirst = false;
      if ((await this.#call({ ...this.#address, isFirst, orders })) === null) break;
      if (isFirst) void this.#listen();
    }
    this.#sending = undefined;
  }

  /** Never rejects. */
  async #listen(): Promise<void> {
    for (let events = await this.#call(this.#address); events !== null; events = await this.#call(this.#address)) {
      for (const event of events) this.#receive(event);
      const uses = this.#consumers.size + this.#pendingRequests.size + this.#unackedCount + events.length;
      if (uses > 0 || this.#sending !== undefined || this.#isStopping) continue;
      // end an idle session, which would cost a call every few seconds
      this.#onLost();
      return await this.stop();
    }
  }

  async #call(request: RelayRequest): Promise<RelayResponse> {
    const { nodes, logger, storage } = this.#shared;
    const { signal } = this.#abort;
    const isStoring = request.orders?.some(({ type }) => type === 'enqueue');
    const instance = isStoring ? storage.topic(this.#topicName)?.settings.engine : undefined;
    try {
      const answer = await relayService(nodes).call(this.node, request, { signal, ...(instance && { instance }) });
      if (answer !== null && !signal.aborted) return answer;
    } catch (err) {
      logger.debug({ err, node: this.node }, 'the node that serves a queue does not answer');
    }
    this.#end();
    return null;
  }

  #receive(event: RelayEvent): void {
    if ('id' in event) {
      const pending = this.#pendingRequests.get(event.id);
      this.#pendingRequests.delete(event.id);
      const { refusal } = event;
      if (refusal === undefined) pending?.resolve(event.answer);
      else
        pending?.reject(refusal.reply ? new AmqpError(refusal.reply, refusal.text) : new QueueMovedError(refusal.text));
      return;
    }
    const local = this.#consumers.get(event.consumer);
    if ('headersRefused' in event) local?.refused?.(event.headersRefused);
    else if (local === undefined) this.#returnUnsent(event);
    else {
      local.early.push(event);
      this.#deliver(event.consumer, local);
      this.#pump(event.consumer);
    }
  }

  #grantCredit(): void {
    for (const id of this.#creditChanged) {
      this.#creditChanged.delete(id);
      const local = this.#consumers.get(id);
      if (local === undefined) continue;
      this.#deliver(id, local);
      const limit = local.delivered + Math.min(local.consumer.credit(), MAX_CREDIT);
      if (limit !== local.limit) this.#send({ type: 'credit', consumer: id, limit });
      local.limit = limit;
    }
  }

  #deliver(id: number, local: LocalConsumer): void {
    const { consumer, early } = local;
    for (
      let delivery = early.first;
      delivery && this.#consumers.has(id) && consumer.credit() > 0;
      delivery = early.first
    ) {
      early.shift();
      local.delivered++;
      consumer.deliver(this.#deliveryOf(delivery, consumer.noAck, id));
    }
  }

  #deliveryOf(
    { delivery, record, redelivered, failures }: RelayedDelivery,
    noAck: boolean,
    consumer?: number,
  ): Delivery {
    let isHeld = true;
    this.#unackedCount++;
    const settle: Delivery['settle'] = (outcome, given) => {
      if (!isHeld) return;
      isHeld = false;
      this.#unackedCount--;
      const details = given && { isReleased: given.isReleased, headers: given.headers && encodeTable(given.headers) };
      const local = consumer !== undefined && given?.refused ? this.#consumers.get(consumer) : undefined;
      if (local !== undefined) local.refused = given?.refused;
      this.#send({ type: 'settle', delivery, outcome, ...(details && { details }), ...(local && { consumer }) });
      // send the credit in the same request, or a requeued message would go to a lower-priority consumer
      if (consumer !== undefined && outcome === 'requeue') this.#pump(consumer);
    };
    if (noAck) settle('ack');
    return { message: toMessage(record, ''), redelivered, failures, settle };
  }

  #returnUnsent({ delivery }: RelayedDelivery): void {
    this.#send({ type: 'settle', delivery, outcome: 'unsent' });
  }

  #signalCapacity(): void {
    this.#capacity = undefined;
    this.#onCapacity();
  }

  #end(): void {
    if (this.#abort.signal.aborted) return;
    this.#abort.abort();
    this.#consumers.clear();
    this.#commands.length = 0;
    this.#signalCapacity();
    if (!this.#isStopping) this.#onLost();
    for (const { reject } of this.#pendingRequests.values()) reject(sessionEndedError());
    this.#pendingRequests.clear();
  }
}

function sessionEndedError(): QueueMovedError {
  return new QueueMovedError('the node that serves the queue does not respond');
}
