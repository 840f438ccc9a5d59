/** Remoting, the protocol of RocketMQ 4's clients and of `mqadmin`: name server and broker on one port. */
import { ConnectionSet, DeadlineSweep, TickBudget } from '@robustmq/broker-common/internal/net';
import type { Frontend, Services } from '../frontend.ts';
import { groupAdmin } from './admin-groups.ts';
import { topicAdmin } from './admin-topics.ts';
import { AllClients } from './all-clients.ts';
import { Connection, type SharedServices } from './connection.ts';
import { groupHandlers } from './groups.ts';
import { nameServer } from './name-server.ts';
import { pullHandlers } from './pull.ts';
import { sending } from './send.ts';

/** The limit on received bytes processed in one event loop turn. */
const BYTES_PER_TICK = 262_144;
const SWEEP_MS = 1000;

export function openRemoting({ ctx, model, responses }: Services): Frontend {
  const connections = new ConnectionSet<Connection>();
  const shared: SharedServices = {
    ctx,
    model,
    handlers: { ...nameServer, ...sending, ...pullHandlers, ...groupHandlers, ...topicAdmin, ...groupAdmin },
    cluster: new AllClients(ctx, connections),
    sweep: new DeadlineSweep(ctx.clock, SWEEP_MS),
    reading: new TickBudget(BYTES_PER_TICK),
    responses,
    closed: (connection) => connections.delete(connection),
  };
  ctx.authenticator.onChange(() => {
    for (const connection of connections) connection.checkLogin();
  });
  return {
    accept: (stream, peer, log) => connections.add(new Connection(stream, peer, log, shared)),
    list: () => connections.list(),
    disconnect: (clientId) => connections.disconnect(clientId, (connection) => connection.destroy()),
    drain: async () => void (await Promise.all([...connections].map((connection) => connection.stop()))),
    close: async () => {
      shared.cluster.close();
      for (const connection of connections) connection.destroy();
    },
  };
}
