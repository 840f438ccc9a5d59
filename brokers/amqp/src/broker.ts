import type { Duplex } from 'node:stream';
import { identify } from '@robustmq/broker-common/internal/access';
import {
  type ClientLog,
  ConnectionGate,
  ConnectionSet,
  DeadlineSweep,
  type OpenListener,
  openListeners,
  type Peer,
  TickBudget,
  watchIsolation,
} from '@robustmq/broker-common/internal/net';
import type {
  Broker,
  BrokerContext,
  BrokerWarning,
  ConnectedClients,
  HttpRoute,
  Listener,
  Login,
  QueueSource,
} from '@robustmq/core';
import { openShare, Pace, settlesWithin } from '@robustmq/core/internal/runtime';
import type { VirtualHosts } from './model/port.ts';
import { PendingConnection, type ProtocolVersion } from './pending-connection.ts';
import type { AmqpServices, ClientConnection } from './services.ts';
import type { AmqpSettings } from './settings.ts';
import { Connection } from './v091/connection.ts';

const PROTOCOL = 'amqp';
/** Received bytes processed per event loop iteration. */
const BYTES_PER_TICK = 262_144;
/**
 * Interval between deadline checks. It is short because the minimum heartbeat timeout is one second, and two heartbeats
 * must be sent in that time.
 */
const SWEEP_INTERVAL_MS = 200;
/** How long clients get to disconnect after being notified of a shutdown. */
const DISCONNECT_GRACE_MS = 1000;
/** How long connections get to release their resources during shutdown. */
const CLOSE_TIMEOUT_MS = 5000;
/** How many connections may each hold `maxTransactionBytes` of uncommitted messages at the same time. */
const MAX_FULL_TRANSACTIONS = 4;
/** The default user name and password of AMQP clients. */
const GUEST = 'guest';

type OpenHosts = VirtualHosts & { readonly source?: QueueSource | undefined; close(): Promise<void> };

/** All AMQP connections of a node. */
export class AmqpBroker implements Broker {
  readonly queues?: QueueSource;
  /** Closed with the broker. */
  management: { readonly routes: readonly HttpRoute[]; close(): Promise<void> } | undefined;
  statusWarnings?: () => readonly BrokerWarning[];
  readonly #ctx: BrokerContext<AmqpSettings>;
  readonly #hosts: OpenHosts;
  readonly #services: AmqpServices;
  readonly #connections = new ConnectionSet<ClientConnection>();
  readonly #gate: ConnectionGate;
  readonly #unwatchIsolation: () => void;
  #listeners: readonly OpenListener[] = [];
  #closing: Promise<void> | undefined;

  private constructor(ctx: BrokerContext<AmqpSettings>, hosts: OpenHosts) {
    const { config: settings, clock, random, logger, metrics, memory, authenticator } = ctx;
    this.#ctx = ctx;
    this.#hosts = hosts;
    if (hosts.source !== undefined) this.queues = hosts.source;
    const refused = metrics.counter(
      'robust_amqp_connections_refused_total',
      'Connections closed at once because there were too many',
    );
    this.#gate = new ConnectionGate(ctx, refused);
    metrics.gauge('robust_amqp_connections', 'Open connections', () => this.#connections.size);
    this.#services = {
      settings,
      hosts,
      clock,
      random,
      logger,
      memory,
      clusterId: ctx.node.clusterId,
      uncommitted: openShare(
        ctx,
        'uncommitted',
        settings.maxUncommittedBytes ?? MAX_FULL_TRANSACTIONS * settings.maxTransactionBytes,
      ),
      partlyReceived: { bytes: 0 },
      sweep: new DeadlineSweep(clock, SWEEP_INTERVAL_MS),
      reading: new TickBudget(BYTES_PER_TICK),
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
      identify: async (login) => identify(ctx, login, isGuest(ctx, login)),
      isValid: (principal) => authenticator.isValid(principal),
      meter: (principal, clientId) => authenticator.meter(principal, { clientId, protocol: PROTOCOL }),
      closed: (connection) => this.#connections.delete(connection),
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
      ctx.authenticator.onChange(() => void new Pace(clock).map(broker.#connections, (each) => each.checkRights()));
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

  get routes(): readonly HttpRoute[] {
    return this.management?.routes ?? [];
  }

  get connections(): Iterable<ClientConnection> {
    return this.#connections;
  }

  readonly clients: ConnectedClients = {
    list: () => this.#connections.list(),
    disconnect: (clientId) =>
      this.#connections.disconnect(clientId, (each) => each.kick('disconnected by an operator')),
  };

  async drain(): Promise<void> {
    for (const listener of this.#listeners) listener.stop();
    await Promise.all(
      [...this.#connections].map(async (connection) => {
        await connection.hold();
        connection.kick("broker forced connection closure with reason 'shutdown'");
      }),
    );
    // a socket that is closed with unread bytes is reset, and the last confirms may be lost with it
    await settlesWithin(this.#ctx.clock, DISCONNECT_GRACE_MS, this.#connections.allClosed());
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    this.#unwatchIsolation();
    for (const listener of this.#listeners) listener.stop();
    const gone = Promise.all([...this.#connections].map((connection) => connection.destroy()));
    await settlesWithin(this.#ctx.clock, CLOSE_TIMEOUT_MS, gone);
    await this.management?.close();
    await this.#hosts.close();
  }

  #accept(stream: Duplex, peer: Peer): void {
    const log = this.#gate.admit(stream, peer.host, this.#connections.size);
    if (log === undefined) return;
    const startProtocol = async (version: ProtocolVersion): Promise<void> => {
      try {
        const ConnectionClass = await loadConnectionClass(version);
        if (stream.destroyed) return;
        this.#connections.add(new ConnectionClass(stream, this.#services, log, peer));
        pending.handOver();
      } catch (error) {
        log.error({ err: error }, 'closing an AMQP connection because of an internal broker error');
        await pending.destroy();
      }
    };
    const pending = new PendingConnection(stream, this.#services, (version) => void startProtocol(version));
    this.#connections.add(pending);
  }
}

/** The AMQP 1.0 code is loaded on first use. */
async function loadConnectionClass(
  version: ProtocolVersion,
): Promise<new (stream: Duplex, services: AmqpServices, log: ClientLog, peer: Peer) => ClientConnection> {
  return version === '1.0' ? (await import('./v10/connection.ts')).Connection : Connection;
}

/**
 * Whether the login is guest/guest and no user `guest` exists. Clients send guest/guest when no user is configured, so
 * such a login counts as anonymous.
 */
function isGuest({ accessControl }: BrokerContext, { user, password = '' }: Login): boolean {
  if (user !== GUEST || Buffer.from(password).toString() !== GUEST) return false;
  return ![...accessControl.users()].some(({ name }) => name === GUEST);
}
