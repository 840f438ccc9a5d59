import type { Duplex } from 'node:stream';
import {
  ClientLog,
  inTime,
  LogLimit,
  type OpenListener,
  openListeners,
  type Peer,
  watchIsolation,
} from '@robustmq/broker-common';
import type { Broker, BrokerContext, ConnectedClients, Counter, Listener } from '@robustmq/core';
import type { Front, Services } from './front.ts';
import { type OpenModel, openModel } from './model/model.ts';
import type { RocketSettings } from './settings.ts';

/** How long requests may take to be answered, and then the protocols to close, when the node stops. */
const GOODBYE_MS = 3000;

type Protocol = 'grpc' | 'remoting';

const FRONTS: Record<Protocol, (services: Services) => Promise<Front>> = {
  grpc: async (services) => (await import('./grpc/front.ts')).openGrpc(services),
  remoting: async (services) => (await import('./remoting/front.ts')).openRemoting(services),
};

/** All RocketMQ connections of a node. */
export class RocketBroker implements Broker {
  readonly #ctx: BrokerContext<RocketSettings>;
  readonly #model: OpenModel;
  readonly #fronts: Front[] = [];
  readonly #listeners: OpenListener[] = [];
  readonly #streams = new Set<Duplex>();
  readonly #logLimit: LogLimit;
  readonly #refused: Counter;
  readonly #unwatchIsolation: () => void;
  #closing: Promise<void> | undefined;

  private constructor(ctx: BrokerContext<RocketSettings>) {
    this.#ctx = ctx;
    this.#model = openModel(ctx);
    this.#logLimit = new LogLimit(ctx.clock);
    this.#refused = ctx.metrics.counter(
      'robust_rocketmq_connections_refused_total',
      'Connections closed at once because there were too many',
    );
    ctx.metrics.gauge('robust_rocketmq_connections', 'Open connections', () => this.#streams.size);
    this.#unwatchIsolation = watchIsolation(ctx, () => {
      for (const stream of this.#streams) stream.destroy();
    });
  }

  /** @throws PORT_IN_USE, BIND_FAILED, TLS_INVALID */
  static async open(ctx: BrokerContext<RocketSettings>): Promise<RocketBroker> {
    const broker = new RocketBroker(ctx);
    try {
      await broker.#listen('grpc');
      await broker.#listen('remoting');
    } catch (error) {
      await broker.close();
      throw error;
    }
    return broker;
  }

  listeners(): readonly Listener[] {
    return this.#listeners;
  }

  readonly clients: ConnectedClients = {
    list: () => this.#fronts.flatMap((front) => [...front.list()]),
    disconnect: (clientId) => this.#fronts.reduce((sum, front) => sum + front.disconnect(clientId), 0),
  };

  async drain(): Promise<void> {
    for (const listener of this.#listeners) listener.stop();
    await inTime(this.#ctx.clock, GOODBYE_MS, Promise.allSettled(this.#fronts.map((front) => front.drain())));
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    this.#unwatchIsolation();
    for (const listener of this.#listeners) listener.stop();
    const closed = Promise.allSettled(this.#fronts.map((front) => front.close()));
    for (const stream of this.#streams) stream.destroy();
    await inTime(this.#ctx.clock, GOODBYE_MS, closed);
    await this.#model.close();
  }

  async #listen(protocol: Protocol): Promise<void> {
    const ctx = this.#ctx;
    const { config, instance, clock, logger, metrics } = ctx;
    const front = await FRONTS[protocol]({ ctx, model: this.#model });
    this.#fronts.push(front);
    const setting = `brokers.${instance}`;
    const own =
      protocol === 'grpc'
        ? { protocol: 'rocketmq', setting, settings: config, alpn: 'h2' }
        : {
            protocol: 'rocketmq-remoting',
            setting: `${setting}.remoting`,
            settings: { host: config.host, ...config.remoting },
          };
    const connection = (stream: Duplex, peer: Peer): void => this.#accept(front, stream, peer);
    this.#listeners.push(...(await openListeners({ ...own, clock, logger, metrics, connection })));
  }

  #accept(front: Front, stream: Duplex, peer: Peer): void {
    // a node's routes name only itself, and clients change their name server or endpoint only when its connection fails
    if (this.#ctx.storage.isIsolated?.() === true) {
      stream.destroy();
      return;
    }
    if (this.#streams.size >= this.#ctx.config.maxConnections) {
      this.#refused.value++;
      stream.destroy();
      return;
    }
    this.#streams.add(stream);
    stream.once('close', () => this.#streams.delete(stream));
    front.accept(stream, peer, new ClientLog(this.#logLimit, this.#ctx.logger, peer.host));
  }
}
