/** The serving node's side of a relay. See relay-protocol.ts. */

import type { Timer } from '@robustmq/core';
import { InFlightMap } from '@robustmq/core/internal/runtime';
import { AmqpError } from '../errors.ts';
import type { PublishSink } from '../model/port.ts';
import { toMessage, toRecord } from '../record/record.ts';
import { decodeTable } from '../v091/codec/field-table.ts';
import type { QueueServices } from './backing.ts';
import {
  bytesOf,
  LISTEN_TIMEOUT_MS,
  MAX_RELAY_BYTES,
  type RelayCommand,
  type RelayEvent,
  type RelayedDelivery,
  type RelayRequest,
  type RelayResponse,
  relayService,
  SESSION_TIMEOUT_MS,
  takeBatch,
  toRelayError,
} from './relay-protocol.ts';
import type { ServedQueue } from './served.ts';
import type { UnackedDelivery } from './unacked-delivery.ts';

/** `served` looks up a queue by id, if this node serves it. @returns a function that stops serving */
export function serveRelays(shared: QueueServices, served: (queue: string) => ServedQueue | undefined): () => void {
  /** Each remote node has one session per queue. */
  const sessions = new Map<string, RelaySession>();
  const isUp = livenessOf(shared);
  const handleRequest = async (
    { queue, session: id, isFirst, orders }: RelayRequest,
    from: number,
  ): Promise<RelayResponse> => {
    const key = `${from}/${queue}`;
    const target = isFirst === true ? served(queue) : undefined;
    if (target !== undefined) {
      sessions.get(key)?.end(true);
      sessions.set(
        key,
        new RelaySession(
          shared,
          id,
          target,
          () => isUp(from),
          () => sessions.delete(key),
        ),
      );
    }
    const session = sessions.get(key);
    if (session?.id !== id) return null;
    return await (orders === undefined ? session.listen() : session.executeAll(orders));
  };
  const unregister = relayService(shared.nodes).serve(handleRequest);
  return () => {
    unregister();
    for (const session of sessions.values()) session.end(true);
  };
}

/** Whether a node is up. Every delivery asks, so a burst of them shares one list of the nodes. */
function livenessOf({ storage }: QueueServices): (node: number) => boolean {
  let up: readonly number[] | undefined;
  return (node) => {
    if (up === undefined) {
      up = storage.placement.nodes().map(({ id }) => id);
      queueMicrotask(() => {
        up = undefined;
      });
    }
    return up.includes(node);
  };
}

interface RemoteConsumer {
  limit: number;
  sent: number;
  subscription?: Awaited<ReturnType<ServedQueue['consume']>>;
}

class RelaySession {
  readonly id: string;
  readonly #shared: QueueServices;
  readonly #queue: ServedQueue;
  readonly #isNodeUp: () => boolean;
  readonly #onEnded: () => void;
  readonly #consumers = new Map<number, RemoteConsumer>();
  readonly #held = new InFlightMap<number, UnackedDelivery>();
  readonly #events: RelayEvent[] = [];
  #eventBytes = 0;
  #deliveries = 0;
  #wake: (() => void) | undefined;
  #idleTimer: Timer;
  #isEnded = false;
  #wasUpAtLastListen: boolean;
  #isSuspended = false;

  constructor(shared: QueueServices, id: string, queue: ServedQueue, isNodeUp: () => boolean, ended: () => void) {
    this.id = id;
    this.#shared = shared;
    this.#queue = queue;
    this.#isNodeUp = isNodeUp;
    this.#wasUpAtLastListen = isNodeUp();
    this.#onEnded = ended;
    this.#idleTimer = shared.clock.timer(SESSION_TIMEOUT_MS, () => this.end(false));
  }

  async executeAll(orders: readonly RelayCommand[]): Promise<RelayResponse> {
    for (const command of orders) {
      if (this.#isOver()) return null;
      const backpressure = this.#execute(command);
      if (backpressure !== undefined) await backpressure;
    }
    return [];
  }

  async listen(): Promise<RelayResponse> {
    const { clock } = this.#shared;
    this.#idleTimer.cancel();
    this.#idleTimer = clock.timer(SESSION_TIMEOUT_MS, () => this.end(false));
    this.#wasUpAtLastListen = this.#isNodeUp();
    if (this.#isSuspended) {
      this.#isSuspended = false;
      this.#pumpAll();
    }
    if (this.#events.length === 0 && !this.#isOver()) {
      const timer = clock.timer(LISTEN_TIMEOUT_MS, () => this.#wake?.());
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
      timer.cancel();
    }
    // if the last command ended the queue, its reply is still sent
    if (this.#events.length === 0 && this.#isOver()) return null;
    const wasFull = this.#eventBytes >= MAX_RELAY_BYTES;
    const events = takeBatch(this.#events);
    for (const event of events) this.#eventBytes -= bytesOf(event);
    if (wasFull) this.#pumpAll();
    return events;
  }

  /**
   * Ends the session and requeues its unacknowledged messages. `isReplaced` means that its consumers will reattach in a
   * new session.
   */
  end(isReplaced: boolean): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#idleTimer.cancel();
    this.#onEnded();
    for (const { subscription } of this.#consumers.values()) void subscription?.cancel(isReplaced);
    for (const delivery of [...this.#held.values()]) delivery.settle('requeue');
    this.#wake?.();
  }

  #pumpAll(): void {
    for (const { subscription } of this.#consumers.values()) subscription?.pump();
  }

  /**
   * A node that is declared down gets no messages until it listens again. Its session stays, because the node may be
   * alive, and ending the session would delete its auto-delete queues.
   */
  #creditOf({ limit, sent }: RemoteConsumer): number {
    this.#isSuspended ||= this.#wasUpAtLastListen && !this.#isNodeUp();
    return this.#isSuspended || this.#eventBytes >= MAX_RELAY_BYTES ? 0 : limit - sent;
  }

  #isOver(): boolean {
    return this.#isEnded || this.#queue.isStopped;
  }

  /** @returns a promise that the next command must wait for */
  #execute(command: RelayCommand): Promise<void> | undefined {
    const queue = this.#queue;
    switch (command.type) {
      case 'enqueue':
        return queue.enqueue(toMessage(command.record, ''), this.#sink, command.id);
      case 'settle': {
        const { delivery, outcome, details, consumer } = command;
        const headers = details?.headers && decodeTable(details.headers);
        const refused =
          consumer === undefined ? undefined : (headersRefused: string) => this.#emit({ consumer, headersRefused });
        this.#held.get(delivery)?.settle(outcome, details && { ...details, headers, refused });
        return void this.#held.delete(delivery);
      }
      case 'credit': {
        const remote = this.#consumers.get(command.consumer);
        if (remote !== undefined) remote.limit = command.limit;
        return void remote?.subscription?.pump();
      }
      case 'counts':
        return this.#reply(command.id, queue.counts(command.flush));
      case 'purge':
        return this.#reply(command.id, queue.purge());
      case 'get':
        return this.#reply(command.id, this.#get());
      case 'consume':
        return this.#reply(command.id, this.#consume(command));
      case 'cancel': {
        const cancelled = this.#consumers.get(command.consumer)?.subscription?.cancel();
        this.#consumers.delete(command.consumer);
        return this.#reply(command.id, Promise.resolve(cancelled));
      }
      case 'renew':
        return void queue.renew();
      case 'end':
        return void this.end(true);
    }
  }

  readonly #sink: PublishSink = {
    published: (id, outcome) =>
      this.#emit(outcome instanceof AmqpError ? { id, refusal: toRelayError(outcome) } : { id, answer: outcome }),
  };

  #reply(id: number, answered: Promise<unknown>): undefined {
    answered.then(
      (result) => this.#emit({ id, answer: result }),
      (error: unknown) => this.#emit({ id, refusal: toRelayError(error) }),
    );
    return undefined;
  }

  async #get(): Promise<(RelayedDelivery & { readonly left: number }) | undefined> {
    const got = await this.#queue.get({ noAck: false });
    if (this.#isEnded) got?.delivery.settle('unsent');
    return got && { ...this.#hold(got.delivery), left: got.left };
  }

  /**
   * Adds a consumer for the remote node. It always uses acknowledgements, so that even `noAck` deliveries are held here
   * until they have reached the client's consumer.
   */
  async #consume({ id, exclusive, arguments: table }: RelayCommand & { readonly type: 'consume' }): Promise<void> {
    const remote: RemoteConsumer = { limit: 0, sent: 0 };
    remote.subscription = await this.#queue.consume({
      tag: '',
      noAck: false,
      exclusive,
      arguments: decodeTable(table),
      cancelled() {},
      credit: () => this.#creditOf(remote),
      deliver: (delivery) => {
        remote.sent++;
        this.#emit({ consumer: id, ...this.#hold(delivery as UnackedDelivery) }); // created by a dispatcher
      },
    });
    if (this.#isEnded) await remote.subscription.cancel(true);
    else this.#consumers.set(id, remote);
  }

  #hold(held: UnackedDelivery): RelayedDelivery {
    this.#held.set(++this.#deliveries, held);
    const { message, redelivered, failures } = held;
    const relayed = { delivery: this.#deliveries, record: toRecord(message, '', 0), redelivered };
    return redelivered ? { ...relayed, failures } : relayed;
  }

  #emit(event: RelayEvent): void {
    this.#events.push(event);
    this.#eventBytes += bytesOf(event);
    this.#wake?.();
  }
}
