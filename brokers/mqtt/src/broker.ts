import type { Duplex } from 'node:stream';
import { identify } from '@robustmq/broker-common/internal/access';
import { idempotentAppends, Publisher } from '@robustmq/broker-common/internal/log';
import { Bridge, MappingHistory, TopicMapping, TopicRouter } from '@robustmq/broker-common/internal/mqtt';
import {
  ConnectionGate,
  ConnectionSet,
  DeadlineSweep,
  type OpenListener,
  openListeners,
  type Peer,
  TickBudget,
  watchIsolation,
} from '@robustmq/broker-common/internal/net';
import { Queues } from '@robustmq/broker-common/internal/queue';
import { brokerServicesOf } from '@robustmq/broker-common/internal/services';
import { addLateRouter, reserveTopics } from '@robustmq/broker-common/internal/topics';
import type { Broker, BrokerContext, ConnectedClients, Listener, Principal, RetainedStore } from '@robustmq/core';
import { MAX_DECOMPRESSED_BYTES } from '@robustmq/core/internal/batch';
import { hasOtherStores } from '@robustmq/core/internal/cluster';
import { Pace, registerPools } from '@robustmq/core/internal/runtime';
import { servicesOf } from '@robustmq/core/internal/storage';
import { withAmqTopic } from './amq-topic.ts';
import { amqpRefusal } from './amqp-refusal.ts';
import { Bridges } from './bridges/bridges.ts';
import { REASON } from './codec/reason-codes.ts';
import { Connection, type ConnectionServices } from './connection.ts';
import { targetName } from './delayed.ts';
import { ClientEvents } from './events/client-events.ts';
import { matchesEvents } from './events/event.ts';
import { ClusterGroups } from './fanout/cluster-groups.ts';
import { GroupClaims } from './fanout/group-claims.ts';
import { GroupProgressStore } from './fanout/group-progress.ts';
import { LiveFeed } from './fanout/live-feed.ts';
import { SharedGroups } from './fanout/shared-groups.ts';
import { lateRouter } from './late-router.ts';
import { NameRights } from './name-rights.ts';
import { userOfName } from './name-users.ts';
import { PublishLimit } from './publish-limit.ts';
import { publishRefusal } from './publish-refusal.ts';
import { Publishing } from './publishing.ts';
import { Retained } from './retained.ts';
import { RetainedAdmin } from './retained-admin.ts';
import { SessionReaders } from './session/owed/session-readers.ts';
import { SessionHost } from './session/session-host.ts';
import type { MqttSettings } from './settings.ts';
import { sysTopics } from './sys-names.ts';
import { TakeoverRights } from './takeover-rights.ts';
import { countTraffic } from './traffic.ts';
import { Wills } from './wills.ts';

const PROTOCOL = 'mqtt';
/** Limit on the bytes waiting for one shard. Above it, publishers' sockets are not read. */
const MAX_PENDING_BYTES = 8_388_608;
const READ_BYTES = 262_144;
/** Closed connections cleaned up per event loop iteration. */
const DISCONNECTS_PER_TICK = 8;
/**
 * Received bytes processed per event loop iteration. A socket delivers up to 2 MB at once, which may be ten thousand
 * messages: other clients would wait for all of them, and V8 would treat them as long-lived objects.
 */
const BYTES_PER_TICK = 65_536;
/** How long a client's new connection on another node waits for the `disconnected` event of the old one. */
const TAKEOVER_EVENT_TIMEOUT_MS = 500;
/** How long a stopping node waits for its last client events. */
const LAST_EVENTS_TIMEOUT_MS = 5000;

/** All MQTT connections of a node. */
export class MqttBroker implements Broker {
  readonly retained: RetainedStore;
  readonly #readers: SessionReaders;
  readonly #ctx: BrokerContext<MqttSettings>;
  readonly #feed: LiveFeed;
  readonly #sweep: DeadlineSweep;
  readonly #services: ConnectionServices;
  readonly #connections = new ConnectionSet<Connection>();
  readonly #clients = new Map<string, Connection>();
  readonly #retained: Retained;
  readonly #groups: SharedGroups;
  readonly #clusterGroups: ClusterGroups | undefined;
  readonly #bridges: Bridges;
  readonly #gate: ConnectionGate;
  readonly #unwatchIsolation: () => void;
  #history: MappingHistory | undefined;
  #listeners: readonly OpenListener[] = [];
  #closing: Promise<void> | undefined;

  private constructor(ctx: BrokerContext<MqttSettings>, mapping: TopicMapping, retained: Retained) {
    const { config: settings, clock, logger, metrics, storage, memory } = ctx;
    this.#ctx = ctx;
    this.#retained = retained;
    this.#bridges = new Bridges(ctx);
    this.#sweep = new DeadlineSweep(clock);
    this.#feed = new LiveFeed({
      broker: ctx,
      protocol: PROTOCOL,
      storage,
      mapping,
      clock,
      logger,
      metrics,
      readBytes: READ_BYTES,
      maxDecompressedBytes: MAX_DECOMPRESSED_BYTES,
      nameIndexBytes: ctx.config.nameIndexBytes,
    });
    const publisher = new Publisher({
      protocol: PROTOCOL,
      clock,
      memory,
      metrics,
      maxPendingBytes: MAX_PENDING_BYTES,
      retryForMs: settings.publishRetryMs,
      appendOnce: idempotentAppends(ctx, settings.publishRetryMs),
      mayDrop: () => hasOtherStores({ storage }),
    });
    const unroutable = metrics.counter(
      'robust_mqtt_unroutable_total',
      'Messages for which no topic could be found or created',
    );
    const refused = metrics.counter(
      'robust_mqtt_connections_refused_total',
      'Connections closed at once because there were too many',
    );
    this.#gate = new ConnectionGate(ctx, refused);
    metrics.gauge('robust_mqtt_connections', 'Open connections', () => this.#connections.size);
    const queued = (): number => {
      let bytes = 0;
      for (const connection of this.#connections) bytes += connection.backlog;
      return bytes;
    };
    metrics.gauge(
      'robust_mqtt_queued_bytes',
      'Bytes held for slow clients, in queues and socket write buffers',
      queued,
    );
    registerPools(metrics, `brokers.${ctx.instance}`, { output: { used: queued } });
    const traffic = countTraffic(metrics);
    const rights = new NameRights(ctx, mapping);
    const router = new TopicRouter(storage, mapping, ctx.authorizer);
    const direct = new Publishing(router, publisher, retained, unroutable, ctx);
    addLateRouter(
      storage,
      lateRouter(mapping, (message) => direct.route(message)),
    );
    const mayPublish = (principal: Principal, name: string): boolean =>
      this.#services.authorize(principal, 'write', name);
    const publishing = withAmqTopic({ ctx, publishing: direct, router, mayPublish });
    const cluster = ctx.nodes && { nodes: ctx.nodes, node: ctx.node.id, broker: ctx.instance };
    const sys = sysTopics({ clock, traffic, feed: this.#feed, retained, clients: () => this.#connections.size });
    const events = new ClientEvents(ctx, sys);
    const wills = new Wills(publishing, sys, storage);
    const isDeleted = (user: string): boolean => ctx.authenticator.isDeleted(user);
    const takeovers = new TakeoverRights(ctx, mapping, (principal, operation, name, affectsOthers = false) =>
      ctx.authorizer.wouldAllow(principal, operation, {
        ...rights.resourceOf(principal, targetName(name)),
        affectsOthers,
      }),
    );
    const mayReplace = takeovers.mayReplace.bind(takeovers);
    const sessions = new SessionHost({
      storage,
      clock,
      random: ctx.random,
      logger,
      metrics,
      cluster,
      wills: {
        mayPublish,
        prepare: (...will) => wills.prepare(...will),
      },
      forgetMember: (group, filter, client) => this.#services.shared.forget(group, filter, client),
      isDeleted,
      mayReplace,
      released: () => events.relayed(TAKEOVER_EVENT_TIMEOUT_MS),
    });
    const queues = Queues.acquire(ctx);
    const progress = new GroupProgressStore({ meta: ctx.meta, storage, clock, random: ctx.random, logger });
    void progress.deleteExpired();
    this.#readers = new SessionReaders(ctx, { host: sessions, mapping, progress });
    servicesOf(storage).readers.register('session', this.#readers, ctx.instance);
    const groups = new SharedGroups(this.#feed, clock, queues, progress);
    this.#groups = groups;
    const mayReadFrom: ConnectionServices['mayReadFrom'] = (principal, name, topic, filters) =>
      rights.allowsIn(principal, 'read', name, topic, filters);
    if (cluster !== undefined)
      this.#clusterGroups = new ClusterGroups({
        groups,
        storage,
        clock,
        random: ctx.random,
        logger,
        nodes: cluster.nodes,
        node: cluster.node,
        service: `${cluster.broker}.share`,
        mayReadFrom,
      });
    this.retained = new RetainedAdmin({ retained, publishing: direct, clock, rights });
    // client events show the same addresses and user names as the list of clients, and need the same permission
    const mayReadEvents = (principal: Principal): boolean =>
      ctx.authorizer.wouldAllow(principal, 'describe', { type: 'cluster' });
    const hidesEvents = (principal: Principal, name: string): boolean =>
      matchesEvents(name) && !mayReadEvents(principal);
    this.#services = {
      settings,
      sessions,
      clock,
      memory,
      logger,
      feed: this.#feed,
      publishing,
      router,
      storage,
      shared: this.#clusterGroups ?? groups,
      claims: progress && new GroupClaims(progress, ctx),
      queues,
      retained,
      sys,
      events,
      wills,
      isDeleted,
      sweep: this.#sweep,
      leaving: new TickBudget(DISCONNECTS_PER_TICK),
      reading: new PublishLimit(ctx.clock, traffic.messages.received, BYTES_PER_TICK),
      readingAcks: new TickBudget(BYTES_PER_TICK),
      traffic,
      mayReplace,
      connectionOf: (clientId) => this.#clients.get(clientId),
      attach: (clientId, connection) => this.#attach(clientId, connection),
      detach: (clientId, connection) => {
        if (this.#clients.get(clientId) === connection) this.#clients.delete(clientId);
      },
      identify: (login) => {
        // RabbitMQ permissions apply only once the AMQP broker has started
        const bridge = (login.user ?? login.password ?? login.certificate) && Bridge.of(storage);
        return bridge && !bridge.isJoined ? bridge.joined.then(() => identify(ctx, login)) : identify(ctx, login);
      },
      isValid: (principal) => ctx.authenticator.isValid(principal),
      meter: (principal, clientId) => ctx.authenticator.meter(principal, { clientId, protocol: 'mqtt' }),
      authorize: (principal, operation, written, filters) => {
        const name = operation === 'write' ? targetName(written) : written;
        if (operation === 'read' && hidesEvents(principal, name))
          return ctx.authorizer.authorize(principal, 'describe', { type: 'cluster', about: 'client events' });
        return ctx.authorizer.authorize(principal, operation, rights.resourceOf(principal, name, filters));
      },
      authorizeShared: (principal, filter, filters) =>
        ctx.authorizer.authorize(principal, 'read', {
          ...rights.resourceOf(principal, filter, filters),
          affectsOthers: true,
        }),
      mayRead: (principal, name, filters) =>
        !hidesEvents(principal, name) &&
        ctx.authorizer.wouldAllow(principal, 'read', rights.resourceOf(principal, name, filters)),
      amqpRefusal: (principal, operation, name) =>
        amqpRefusal(ctx, principal, operation, rights.resourceOf(principal, targetName(name))),
      publishRefusal: (principal, name) => publishRefusal(ctx, rights, principal, targetName(name)),
      mayReadEvents,
      directPublishing: direct,
      rights,
      mayReadFrom,
      newClientId: () => `auto-${ctx.random.uuid()}`,
      hasReturned: this.#bridges.hasReturned,
      closed: (connection) => this.#connections.delete(connection),
    };
    this.#unwatchIsolation = watchIsolation(ctx, () => void this.#disconnectAll());
  }

  /** @throws PORT_IN_USE, BIND_FAILED, TLS_INVALID, MAPPING_INVALID */
  static async open(ctx: BrokerContext<MqttSettings>): Promise<MqttBroker> {
    const { config, storage, clock, logger, metrics } = ctx;
    const mapping = new TopicMapping(config.mappings, config.catchAll);
    reserveTopics(storage, mapping);
    const history = await MappingHistory.open(ctx, ctx.meta, mapping);
    const cluster = ctx.nodes && { nodes: ctx.nodes, broker: ctx.instance };
    const expired = (): void => void broker.#feed.expired.value++;
    const retained = new Retained({ storage, mapping, clock, logger, metrics, cluster, expired });
    const broker: MqttBroker = new MqttBroker(ctx, mapping, retained);
    broker.#history = history;
    history.onChange = () => broker.#feed.remap();
    brokerServicesOf(storage).catchAllNames = {
      topic: mapping.catchAll,
      mayHold: (topic, filter) => mapping.mayHold(topic, filter),
      userOf: (name) => userOfName(ctx, broker.#services, name),
    };
    try {
      ctx.authenticator.onChange(() => void broker.#recheckPermissions());
      await broker.#feed.loadKeptTopics();
      await broker.#bridges.start(broker.#services, broker.#readers);
      broker.#listeners = await openListeners({
        protocol: PROTOCOL,
        settings: config,
        setting: `brokers.${ctx.instance}`,
        clock,
        logger,
        metrics,
        subprotocols: ['mqtt', 'mqttv3.1'],
        quicAlpn: 'mqtt',
        maxPacketBytes: config.maxPacketBytes,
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

  readonly clients: ConnectedClients = {
    list: () => this.#connections.list(),
    bridges: () => this.#bridges.list(),
    sessions: async (query) => this.#bridges.marked(await this.#services.sessions.list(query)),
    session: async (clientId) => {
      const found = await this.#services.sessions.describe(clientId);
      return found && (await this.#bridges.marked([found]))[0];
    },
    // a bridge would lose the messages that it has yet to send
    deleteSession: async (clientId) =>
      !(await this.#bridges.usesSession(clientId)) &&
      this.#services.sessions.delete(clientId, () => this.#clients.get(clientId)?.takenOver(true, 'kicked')),
    disconnect: (clientId) => {
      const connection = this.#clients.get(clientId);
      connection?.session.kick(REASON.administrativeAction, 'disconnected by an operator');
      return connection === undefined ? 0 : 1;
    },
  };

  async drain(): Promise<void> {
    this.#services.wills.isStopping = true;
    this.#bridges.close();
    for (const listener of this.#listeners) listener.stop();
    for (const connection of this.#connections) connection.hold();
    await this.#services.publishing.drain();
    for (const { session } of this.#connections) session.kick(REASON.serverShuttingDown, 'the node is stopping');
    await this.#services.publishing.drain(); // wait for the wills of the clients that were just disconnected
    await this.#services.events.flushed(LAST_EVENTS_TIMEOUT_MS);
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    this.#unwatchIsolation();
    this.#services.wills.isStopping = true;
    this.#bridges.close();
    for (const listener of this.#listeners) listener.stop();
    for (const connection of this.#connections) connection.destroy();
    this.#services.claims?.close();
    this.#readers.close();
    await this.#history?.close();
    await Promise.all(this.#listeners.map((listener) => listener.close?.()));
    await Promise.all([this.#closeGroups(), this.#services.sessions.close()]);
    await this.#services.events.close();
    this.#clusterGroups?.close();
    this.#feed.close();
    this.#services.sys.close();
    await this.#retained.close();
    await this.#services.queues.release();
    this.#connections.clear();
  }

  async #closeGroups(): Promise<void> {
    await this.#clusterGroups?.drain();
    await this.#groups.close();
  }

  #accept(stream: Duplex, peer: Peer): void {
    const log = this.#gate.admit(stream, peer.host, this.#connections.size);
    if (log !== undefined) this.#connections.add(new Connection(stream, this.#services, log, peer));
  }

  async #disconnectAll(): Promise<void> {
    await new Pace(this.#ctx.clock).map([...this.#connections], ({ session }) =>
      session.kick(REASON.useAnotherServer, 'this node is isolated from its cluster'),
    );
  }

  async #recheckPermissions(): Promise<void> {
    await new Pace(this.#ctx.clock).map(this.#connections, (connection) => connection.recheckPermissions());
    await this.#services.sessions.usersChanged();
  }

  #attach(clientId: string, connection: Connection): void {
    this.#clients
      .get(clientId)
      ?.takenOver(true, connection.session.client.connect.cleanStart ? 'discarded' : 'takenover');
    this.#clients.set(clientId, connection);
  }
}
