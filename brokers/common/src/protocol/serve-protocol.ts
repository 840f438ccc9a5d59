import type { Broker, BrokerContext, Timer } from '@robustmq/core';
import { Pace, settlesWithin } from '@robustmq/core/internal/runtime';
import { idempotentAppends } from '../log/idempotent-appends.ts';
import { Publisher } from '../log/publisher.ts';
import { ConnectionGate } from '../net/connection-gate.ts';
import { ConnectionSet } from '../net/connection-set.ts';
import { watchIsolation } from '../net/isolation-watch.ts';
import { openListeners } from '../net/listeners.ts';
import { followTopics } from '../topics/follow-topics.ts';
import { DISCONNECT_GRACE_MS } from './frame-socket.ts';
import type { Protocol } from './protocol.ts';
import { ProtocolConnection, type ProtocolServices } from './protocol-connection.ts';
import type { ProtocolSettings } from './settings.ts';

const MAX_PENDING_BYTES = 8_388_608;
/** Long enough for a shard to fail over. */
const RETRY_FOR_MS = 15_000;
const WATCH_RETRY_MS = 1000;
const SHUTDOWN = 'the node is shutting down';

/**
 * Opens a broker for a publish and subscribe protocol, with the node's listeners, users, permissions, limits and
 * metrics. Its definition should set `reportsChanges`.
 * @throws PORT_IN_USE, BIND_FAILED, TLS_INVALID
 */
export async function serveProtocol(ctx: BrokerContext<ProtocolSettings>, protocol: Protocol): Promise<Broker> {
  const { config, clock, logger, metrics, memory } = ctx;
  const connections = new ConnectionSet<ProtocolConnection>();
  const labels = { protocol: ctx.instance };
  const services: ProtocolServices = {
    ctx,
    protocol,
    publisher: new Publisher({
      ...labels,
      clock,
      memory,
      metrics,
      maxPendingBytes: MAX_PENDING_BYTES,
      retryForMs: RETRY_FOR_MS,
      appendOnce: idempotentAppends(ctx, RETRY_FOR_MS),
    }),
    readingAhead: new Set(),
    received: metrics.counter(
      'robust_protocol_messages_received_total',
      'Messages received from the clients of a broker plug-in',
      labels,
    ),
    sent: metrics.counter(
      'robust_protocol_messages_sent_total',
      'Messages sent to the clients of a broker plug-in',
      labels,
    ),
  };
  const refused = metrics.counter(
    'robust_protocol_connections_refused_total',
    'Connections to a broker plug-in closed at once because there were too many',
    labels,
  );
  metrics.gauge('robust_protocol_connections', 'Open connections of a broker plug-in', () => connections.size, labels);
  metrics.gauge(
    'robust_protocol_unsent_bytes',
    'Bytes buffered for the clients of a broker plug-in',
    () => [...connections].reduce((sum, { socket }) => sum + socket.backlog, 0),
    labels,
  );

  const gate = new ConnectionGate(ctx, refused);
  const listeners = await openListeners({
    protocol: protocol.name,
    subprotocols: protocol.subprotocols ?? [],
    acceptsText: true,
    setting: `brokers.${ctx.instance}`,
    settings: config,
    maxPacketBytes: config.maxFrameBytes,
    clock,
    logger,
    metrics,
    connection: (stream, peer) => {
      const log = gate.admit(stream, peer.host, connections.size);
      if (log === undefined) return;
      const connection = new ProtocolConnection(services, stream, peer, log);
      connections.add(connection);
      void connection.run().then(() => connections.delete(connection));
    },
  });
  const unwatch = watchNode(ctx, connections);

  return {
    listeners: () => listeners,
    clients: {
      list: () => connections.list(),
      disconnect: (clientId) => connections.disconnect(clientId, (each) => each.close('disconnected by an operator')),
    },
    async drain() {
      for (const listener of listeners) listener.stop();
      await Promise.all([...connections].map((each) => each.end(SHUTDOWN)));
      await services.publisher.drain();
      await settlesWithin(clock, DISCONNECT_GRACE_MS, connections.allClosed());
    },
    async close() {
      unwatch();
      for (const listener of listeners) listener.stop();
      for (const connection of connections) {
        connection.socket.destroy();
        connection.close(SHUTDOWN);
      }
    },
  };
}

/** Applies changes of users, rules, topics and isolation to connections. @returns a function that ends the watch */
function watchNode(ctx: BrokerContext, connections: Iterable<ProtocolConnection>): () => void {
  const pace = new Pace(ctx.clock);
  const stop = new AbortController();
  let scheduled: Timer | undefined;
  // a burst of changes shares one pass over the connections
  const recheck = (): void => {
    scheduled ??= ctx.clock.timer(0, () => {
      scheduled = undefined;
      void pace.map(connections, (each) => each.recheck());
    });
  };
  void followTopics(ctx, { signal: stop.signal, retryMs: WATCH_RETRY_MS }, recheck);
  ctx.authenticator.onChange(recheck);
  const unwatch = watchIsolation(ctx, () => {
    void pace.map(connections, (each) => each.close('this node is isolated from its cluster'));
  });
  return () => {
    stop.abort();
    scheduled?.cancel();
    unwatch();
  };
}
