import type { Duplex } from 'node:stream';
import {
  ANONYMOUS,
  ClientLog,
  DeadlineSweep,
  FewATurn,
  LogLimit,
  type OpenListener,
  openListeners,
  type Peer,
  watchIsolation,
} from '@robustmq/broker-common';
import {
  type Broker,
  type BrokerContext,
  type ConnectedClient,
  type ConnectedClients,
  type Counter,
  type HttpRoute,
  type Listener,
  type Login,
  MemoryShare,
  Pace,
  type Principal,
} from '@robustmq/core';
import type { VirtualHosts } from './model/port.ts';
import { PendingConnection, type ProtocolVersion } from './pending-connection.ts';
import type { AmqpServices, ClientConnection } from './services.ts';
import type { AmqpSettings } from './settings.ts';
import { Connection } from './v091/connection.ts';

const PROTOCOL = 'amqp';
/** Received bytes processed per event loop iteration. */
const BYTES_PER_TICK = 262_144;
/** The shortest heartbeat timeout is one second, in which two heartbeats must be sent. */
const SWEEP_MS = 200;
/** How long clients get to disconnect after being notified of a shutdown. */
const DISCONNECT_GRACE_MS = 1000;
/** How long connections get to release their resources during shutdown. */
const CLOSE_MS = 5000;
/** Connections that may have `maxTransactionBytes` uncommitted at the same time. */
const FULL_TRANSACTIONS = 4;
/** The default user name and password of AMQP clients. */
const GUEST = 'guest';

type OpenHosts = VirtualHosts & { close(): Promise<void> };

/** All AMQP connections of a node. */
export class AmqpBroker implements Broker {
  routes: readonly HttpRoute[] = [];
  readonly #ctx: BrokerContext<AmqpSettings>;
  readonly #hosts: OpenHosts;
  readonly #services: AmqpServices;
  readonly #connections = new Set<ClientConnection>();
  readonly #logLimit: LogLimit;
  readonly #refused: Counter;
  readonly #unwatchIsolation: () => void;
  #listeners: readonly OpenListener[] = [];
  #onAllClosed: (() => void) | undefined;
  #closing: Promise<void> | undefined;

  private constructor(ctx: BrokerContext<AmqpSettings>, hosts: OpenHosts) {
    const { config: settings, clock, random, logger, metrics, memory, authenticator } = ctx;
    this.#ctx = ctx;
    this.#hosts = hosts;
    this.#logLimit = new LogLimit(clock);
    this.#refused = metrics.counter(
      'robust_amqp_connections_refused_total',
      'Connections closed at once because there were too many',
    );
    metrics.gauge('robust_amqp_connections', 'Open connections', () => this.#connections.size);
    this.#services = {
      settings,
      hosts,
      clock,
      random,
      logger,
      memory,
      clusterId: ctx.node.clusterId,
      uncommitted: new MemoryShare('uncommitted', FULL_TRANSACTIONS * settings.maxTransactionBytes),
      sweep: new DeadlineSweep(clock, SWEEP_MS),
      reading: new FewATurn(BYTES_PER_TICK),
      traffic: {
        messages: {
          received: metrics.counter('robust_amqp_messages_received_total', 'Messages received from clients'),
          sent: metrics.counter('robust_amqp_messages_sent_total', 'Messages sent to clients'),
        },
        bytes: {
          received: metrics.counter('robust_amqp_bytes_received_total', 'Frame bytes received from clients'),
          sent: metrics.counter('robust_amqp_bytes_sent_total', 'Frame bytes sent to clients'),
        },
      },
      identify: (login) => identify(ctx, login),
      isValid: (principal) => authenticator?.isValid?.(principal) ?? true,
      meter: (principal, clientId) => authenticator?.meter?.(principal, { clientId, protocol: PROTOCOL }),
      closed: (connection) => {
        this.#connections.delete(connection);
        if (this.#connections.size === 0) this.#onAllClosed?.();
      },
    };
    this.#unwatchIsolation = watchIsolation(ctx, () => {
      void new Pace(clock).map([...this.#connections], (each) => each.kick('this node is isolated from its cluster'));
    });
  }

  /**
   * The broker takes ownership of `hosts` and closes it, even if opening fails.
   * @throws PORT_IN_USE, BIND_FAILED, TLS_INVALID
   */
  static async open(ctx: BrokerContext<AmqpSettings>, hosts: OpenHosts): Promise<AmqpBroker> {
    const { config, clock, logger, metrics } = ctx;
    const broker = new AmqpBroker(ctx, hosts);
    try {
      ctx.authenticator?.onChange(() => void new Pace(clock).map(broker.#connections, (each) => each.checkRights()));
      broker.#listeners = await openListeners({
        protocol: PROTOCOL,
        settings: config,
        setting: `brokers.${ctx.instance}`,
        clock,
        logger,
        metrics,
        connection: (stream, peer) => broker.#accept(stream, peer),
      });
    } catch (error) {
      await broker.close();
      throw error;
    }
    return broker;
  }

  listeners(): readonly Listener[] {
    return this.#listeners;
  }

  get connections(): ReadonlySet<ClientConnection> {
    return this.#connections;
  }

  readonly clients: ConnectedClients = {
    list: () => this.#described(),
    disconnect: (clientId) => {
      const found = [...this.#connections].filter((connection) => connection.describe()?.clientId === clientId);
      for (const connection of found) connection.kick('disconnected by an operator');
      return found.length;
    },
  };

  async drain(): Promise<void> {
    for (const listener of this.#listeners) listener.stop();
    await Promise.all(
      [...this.#connections].map(async (connection) => {
        await connection.hold();
        connection.kick("broker forced connection closure with reason 'shutdown'");
      }),
    );
    if (this.#connections.size === 0) return;
    // a socket that is closed with unread bytes is reset, and the last confirms may be lost with it
    const gone = new Promise<void>((resolve) => {
      this.#onAllClosed = resolve;
    });
    await this.#waitAtMost(DISCONNECT_GRACE_MS, gone);
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    this.#unwatchIsolation();
    for (const listener of this.#listeners) listener.stop();
    const gone = Promise.all([...this.#connections].map((connection) => connection.destroy()));
    await this.#waitAtMost(CLOSE_MS, gone);
    await this.#hosts.close();
  }

  #waitAtMost(ms: number, work: Promise<unknown>): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.#ctx.clock.timer(ms, resolve);
      void work.then(() => {
        timer.cancel();
        resolve();
      });
    });
  }

  *#described(): Iterable<ConnectedClient> {
    for (const connection of this.#connections) {
      const client = connection.describe();
      if (client !== undefined) yield client;
    }
  }

  #accept(stream: Duplex, peer: Peer): void {
    // clients try their next address when a connection fails before the handshake
    if (this.#ctx.storage.isIsolated?.() === true) {
      stream.destroy();
      return;
    }
    if (this.#connections.size >= this.#ctx.config.maxConnections) {
      this.#refused.value++;
      stream.destroy();
      return;
    }
    const log = new ClientLog(this.#logLimit, this.#ctx.logger, peer.host);
    const speak = async (version: ProtocolVersion): Promise<void> => {
      try {
        const ConnectionClass = await connectionOf(version);
        if (stream.destroyed) return;
        this.#connections.add(new ConnectionClass(stream, this.#services, log, peer));
        arrival.handOver();
      } catch (error) {
        log.error({ err: error }, 'closing an AMQP connection because of an internal broker error');
        await arrival.destroy();
      }
    };
    const arrival = new PendingConnection(stream, this.#services, (version) => void speak(version));
    this.#connections.add(arrival);
  }
}

/** The AMQP 1.0 code is loaded on first use. */
async function connectionOf(
  version: ProtocolVersion,
): Promise<new (stream: Duplex, services: AmqpServices, log: ClientLog, peer: Peer) => ClientConnection> {
  return version === '1.0' ? (await import('./v10/connection.ts')).Connection : Connection;
}

async function identify(ctx: BrokerContext, login: Login): Promise<Principal | undefined> {
  const { authenticator, authorizer } = ctx;
  const isUnnamed = (login.user ?? login.password ?? login.token) === undefined || isGuest(ctx, login);
  if (authenticator !== undefined && !isUnnamed) return authenticator.login(login);
  const principal = authenticator === undefined ? ANONYMOUS : authenticator.unnamed(login);
  // fail like any other login: with an increasing delay, and logged
  if (principal === undefined) return authenticator?.login(login);
  return authorizer.authorize(principal, 'connect', { type: 'cluster' }) ? principal : undefined;
}

/** Clients send guest/guest when no user is configured, so it counts as no credentials unless a user `guest` exists. */
function isGuest({ accessControl }: BrokerContext, { user, password = '' }: Login): boolean {
  if (user !== GUEST || Buffer.from(password).toString() !== GUEST) return false;
  return ![...(accessControl?.users() ?? [])].some(({ name }) => name === GUEST);
}
