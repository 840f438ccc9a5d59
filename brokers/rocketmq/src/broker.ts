import type { Duplex } from 'node:stream';
import {
  ConnectionGate,
  type OpenListener,
  openListeners,
  type Peer,
  watchIsolation,
} from '@robustmq/broker-common/internal/net';
import type { Broker, BrokerContext, ConnectedClients, Listener, QueueSource } from '@robustmq/core';
import { registerPools, settlesWithin } from '@robustmq/core/internal/runtime';
import type { Frontend, Services } from './frontend.ts';
import { type OpenModel, openModel } from './model/model.ts';
import { ResponsePool } from './response-pool.ts';
import { type RocketSettings, responseBytesOf } from './settings.ts';

/**
 * The time limit for each of the two shutdown phases: answering in-flight requests, and closing the protocol frontends.
 */
const SHUTDOWN_TIMEOUT_MS = 3000;

type Protocol = 'grpc' | 'remoting';

const FRONTENDS: Record<Protocol, (services: Services) => Promise<Frontend>> = {
  grpc: async (services) => (await import('./grpc/front.ts')).openGrpc(services),
  remoting: async (services) => (await import('./remoting/front.ts')).openRemoting(services),
};

/** All RocketMQ connections of a node. */
export class RocketBroker implements Broker {
  readonly #ctx: BrokerContext<RocketSettings>;
  readonly #model: OpenModel;
  readonly #responses: ResponsePool;
  readonly #frontends: Frontend[] = [];
  readonly #listeners: OpenListener[] = [];
  readonly #streams = new Set<Duplex>();
  readonly #gate: ConnectionGate;
  readonly #unwatchIsolation: () => void;
  #closing: Promise<void> | undefined;

  private constructor(ctx: BrokerContext<RocketSettings>) {
    this.#ctx = ctx;
    this.#model = openModel(ctx);
    this.#responses = new ResponsePool(responseBytesOf(ctx.config));
    registerPools(ctx.metrics, `brokers.${ctx.instance}`, { responses: this.#responses });
    const refused = ctx.metrics.counter(
      'robust_rocketmq_connections_refused_total',
      'Connections closed immediately because the connection limit was reached',
    );
    this.#gate = new ConnectionGate(ctx, refused);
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

  get queues(): QueueSource {
    return this.#model.source;
  }

  readonly clients: ConnectedClients = {
    list: () => this.#frontends.flatMap((frontend) => [...frontend.list()]),
    disconnect: (clientId) => this.#frontends.reduce((sum, frontend) => sum + frontend.disconnect(clientId), 0),
  };

  async drain(): Promise<void> {
    for (const listener of this.#listeners) listener.stop();
    await settlesWithin(
      this.#ctx.clock,
      SHUTDOWN_TIMEOUT_MS,
      Promise.allSettled(this.#frontends.map((frontend) => frontend.drain())),
    );
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    this.#unwatchIsolation();
    for (const listener of this.#listeners) listener.stop();
    const closed = Promise.allSettled(this.#frontends.map((frontend) => frontend.close()));
    for (const stream of this.#streams) stream.destroy();
    await settlesWithin(this.#ctx.clock, SHUTDOWN_TIMEOUT_MS, closed);
    await this.#model.close();
  }

  async #listen(protocol: Protocol): Promise<void> {
    const ctx = this.#ctx;
    const { config, instance, clock, logger, metrics } = ctx;
    const frontend = await FRONTENDS[protocol]({ ctx, model: this.#model, responses: this.#responses });
    this.#frontends.push(frontend);
    const setting = `brokers.${instance}`;
    const own =
      protocol === 'grpc'
        ? { protocol: 'rocketmq', setting, settings: config, alpn: 'h2', needsSocket: true as const }
        : {
            protocol: 'rocketmq-remoting',
            setting: `${setting}.remoting`,
            settings: { host: config.host, ...config.remoting },
          };
    const connection = (stream: Duplex, peer: Peer): void => this.#accept(frontend, stream, peer);
    this.#listeners.push(...(await openListeners({ ...own, clock, logger, metrics, connection })));
  }

  #accept(frontend: Frontend, stream: Duplex, peer: Peer): void {
    // a node's routes list only itself, and clients switch name server or endpoint only when the connection fails
    const log = this.#gate.admit(stream, peer.host, this.#streams.size);
    if (log === undefined) return;
    this.#streams.add(stream);
    stream.once('close', () => this.#streams.delete(stream));
    frontend.accept(stream, peer, log);
  }
}
