import type { Duplex } from 'node:stream';
import {
  ClientLog,
  ConnectionSet,
  LogLimit,
  loginFrom,
  openListeners,
  type Peer,
  watchIsolation,
} from '@robustmq/broker-common/internal/net';
import type { Broker, BrokerContext, ConnectedClient, Principal, Timer } from '@robustmq/core';
import { ValidationThreads } from '@robustmq/core/internal/batch';
import { FramePool, MemoryShare, Pace, registerPools, spareThreads } from '@robustmq/core/internal/runtime';
import { Identity } from './access/identity.ts';
import { apis } from './api/registry.ts';
import { Connection, type ConnectionServices } from './connection.ts';
import { Coordinators } from './coordinator/coordinators.ts';
import { FetchReadAhead } from './fetch/read-ahead.ts';
import { FilteredTopics } from './filtered/filtered-topics.ts';
import { TopicPatterns } from './groups/consumer/topic-patterns.ts';
import { consumerGroups } from './groups/consumer-groups.ts';
import { createMetrics } from './metrics.ts';
import { type ClientStream, SocketPort } from './net/socket-port.ts';
import { TurnWriter } from './net/turn-writer.ts';
import { OutputAccount } from './output-account.ts';
import { TurnBatch } from './produce/turn-batch.ts';
import type { KafkaSettings } from './settings.ts';

/** The size of the pool of reusable request buffers, enough for the in-flight batches of a few producers. */
const FREE_FRAME_BYTES = 16 * 1024 * 1024;

/** The interval of the shared timer that checks for idle and stalled connections, and for idle buffers. */
const SWEEP_MS = 1000;

/** Opens the listeners and creates a connection for each accepted socket. */
export async function openKafkaBroker(ctx: BrokerContext<KafkaSettings>): Promise<Broker> {
  const { config } = ctx;
  const output = new OutputAccount(config.maxResponseBytes);
  const frames = new FramePool(FREE_FRAME_BYTES);
  const validation = new ValidationThreads(ctx.clock, spareThreads(), (err) =>
    ctx.logger.warn(
      { err },
      'a validation thread failed, so the connections of its Kafka requests are closed, and their clients send them again',
    ),
  );
  const readAhead = new FetchReadAhead(ctx.clock, config.maxResponseBytes / 4);
  const fetchSessionMemory = new MemoryShare('fetch sessions', Math.floor(config.maxResponseBytes / 4));
  registerPools(ctx.metrics, `brokers.${ctx.instance}`, {
    responses: { limit: config.maxResponseBytes, used: () => output.held },
    'response-buffers': { used: () => output.pool.freeBytes },
    buffers: frames.memory,
    'read-ahead': readAhead.memory,
    'fetch-sessions': { limit: fetchSessionMemory.limit, used: () => fetchSessionMemory.used },
  });
  const filtered = new FilteredTopics(
    ctx.storage,
    ctx.nodes && { nodes: ctx.nodes, node: ctx.node.id, service: `${ctx.instance}.filtered` },
  );
  const patterns = new TopicPatterns(ctx.storage, ctx.clock, ctx.logger);
  const open = new ConnectionSet<Client>();
  const coordinators = Coordinators.acquire({ ...ctx, settings: config });
  const { groups, transactions, queues } = coordinators;
  const services: ConnectionServices = {
    apis,
    storage: ctx.storage,
    authorizer: ctx.authorizer,
    accessControl: ctx.accessControl,
    later: ctx.later,
    schemas: ctx.schemas,
    quorum: ctx.quorum,
    node: ctx.node,
    memory: ctx.memory,
    output,
    frames,
    validation,
    readAhead,
    fetchSessionMemory,
    turnBatch: new TurnBatch(),
    filtered,
    patterns,
    settings: config,
    clock: ctx.clock,
    random: ctx.random,
    logger: ctx.logger,
    groups,
    transactions,
    queues,
    metrics: createMetrics(ctx.metrics, { connections: () => open.size, outputBytes: () => output.held }),
  };
  const writer = new TurnWriter();
  const logLimit = new LogLimit(ctx.clock);

  function accept(socket: ClientStream, from: Peer): void {
    const { host } = from;
    const login = loginFrom('kafka', from);
    const { authenticator, random } = ctx;
    const principal = authenticator.unnamed(login);
    if (!mayConnect(host, principal)) {
      socket.destroy();
      return;
    }
    const port = new SocketPort(socket, services, writer);
    const peer = `${host}:${from.port}`;
    const identity = new Identity(principal, { login, authenticator, random });
    const connection = new Connection(services, port, {
      identity,
      endpoint: from.endpoint,
      listener: from.listener,
      host,
      log: new ClientLog(logLimit, ctx.logger.child({ peer }), host),
    });
    const since = ctx.clock.monotonic();
    const describe = (): ConnectedClient => ({
      protocol: 'kafka',
      clientId: connection.clientId,
      user: identity.principal?.name ?? '',
      peer,
      transport: from.transport ?? 'tcp',
      connectedMs: Math.round(ctx.clock.monotonic() - since),
    });
    const client: Client = { connection, socket: port.attach(connection), identity, describe };
    open.add(client);
    client.socket.once('close', () => open.delete(client));
  }

  function mayConnect(host: string, principal: Principal | undefined): boolean {
    const refused =
      open.size >= config.maxConnections
        ? 'limit'
        : principal === undefined || ctx.authorizer.authorize(principal, 'connect', { type: 'cluster' })
          ? undefined
          : 'refused';
    if (refused === undefined) return true;
    services.metrics.disconnects[refused].value++;
    new ClientLog(logLimit, ctx.logger, host).warn({ peer: host, reason: refused }, 'refused a Kafka connection');
    return false;
  }

  let sweep: Timer | undefined;
  function scheduleSweep(): void {
    sweep = ctx.clock.timer(SWEEP_MS, () => {
      const now = ctx.clock.monotonic();
      // paced, because thousands of connections can time out together
      void new Pace(ctx.clock).map(open, ({ connection }) => connection.expire(now));
      frames.sweep();
      output.pool.sweep();
      scheduleSweep();
    });
  }

  ctx.authenticator.onChange(() => {
    for (const { connection, identity } of open)
      if (identity.principal !== undefined && !ctx.authenticator.isValid(identity.principal))
        connection.close('refused', 'its login is no longer valid');
  });

  const listeners = await openListeners({
    protocol: 'kafka',
    settings: config,
    setting: `brokers.${ctx.instance}`,
    clock: ctx.clock,
    logger: ctx.logger,
    metrics: ctx.metrics,
    // Kafka listeners never use WebSocket
    connection: (stream, peer) => accept(stream as ClientStream, peer),
  }).catch(async (error: unknown) => {
    filtered.close();
    await coordinators.release();
    throw error;
  });
  const stop = (): void => {
    for (const listener of listeners) listener.stop();
  };
  scheduleSweep();
  coordinators.start();
  const unwatchIsolation = watchIsolation(ctx, () => {
    for (const { connection } of open) connection.isolated();
  });
  let released: Promise<void> | undefined;
  const close = async (): Promise<void> => {
    sweep?.cancel();
    unwatchIsolation();
    readAhead.close();
    filtered.close();
    stop();
    for (const { connection, socket } of open) {
      connection.close('shutdown');
      socket.destroy();
    }
    released ??= coordinators.release();
    await Promise.all([released, validation.close(), patterns.close()]);
  };
  ctx.signal.addEventListener('abort', () => void close(), { once: true });

  return {
    listeners: () => listeners,
    async drain() {
      stop();
      for (const { connection } of open) connection.drain();
      await open.allClosed();
    },
    close,
    groups: consumerGroups(groups, ctx.storage),
    clients: {
      list: () => open.list(),
      disconnect: (clientId) =>
        open.disconnect(clientId, ({ connection }) => connection.close('refused', 'disconnected by an operator')),
    },
  };
}

interface Client {
  readonly connection: Connection;
  readonly socket: Duplex;
  readonly identity: Identity;
  describe(): ConnectedClient;
}
