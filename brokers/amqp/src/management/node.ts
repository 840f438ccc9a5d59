/** Broker-wide endpoints: totals, virtual hosts, connections. */
import type { ClientConnection } from '../services.ts';
import { DEFAULT_HOST } from '../topology/catalog.ts';
import { RABBITMQ_VERSION } from '../version.ts';
import {
  badRequest,
  type Call,
  createdOrNoContent,
  type Endpoint,
  endpoint,
  NO_CONTENT,
  ok,
  requireFound,
} from './call.ts';
import { visibleExchanges } from './exchanges.ts';
import { type Json, parseName } from './json.ts';
import { listing, mapInBatches } from './listing.ts';
import { queueToJson, visibleQueues } from './queues.ts';

/** RabbitMQ's names for features that this broker has. */
const FEATURE_FLAGS = ['implicit_default_bindings', 'quorum_queue', 'stream_queue'];

export const nodeEndpoints: readonly Endpoint[] = [
  endpoint('GET overview', 'Totals over the objects visible to the user', async (call) => {
    const queues = await mapInBatches(call, visibleQueues(call), queueToJson);
    const sum = (name: string): number => queues.reduce((total, queue) => total + Number(queue[name] ?? 0), 0);
    const counts = ['messages', 'messages_ready', 'messages_unacknowledged'];
    return ok({
      product_name: 'RobustMQ',
      rabbitmq_version: RABBITMQ_VERSION,
      management_version: RABBITMQ_VERSION,
      cluster_name: call.managed.ctx.node.clusterId,
      node: nodeName(call),
      message_stats: {},
      disable_stats: false,
      queue_totals: Object.fromEntries(counts.map((name) => [name, sum(name)])),
      object_totals: {
        queues: queues.length,
        exchanges: visibleExchanges(call).length,
        consumers: sum('consumers'),
        connections: connectionsOf(call).length,
      },
    });
  }),
  endpoint('GET whoami', 'The authenticated user', async (call) =>
    ok({ name: call.request.principal.name, tags: [call.may('alter') ? 'administrator' : 'management'] }),
  ),
  endpoint('GET feature-flags', 'RabbitMQ feature flags that the node supports', async () =>
    ok(FEATURE_FLAGS.map((name) => ({ name, state: 'enabled', stability: 'stable', provided_by: 'rabbit' }))),
  ),
  endpoint('GET health/checks/alarms', 'Fails while the storage of a queue is full on this node', async (call) => {
    const { storage } = call.managed.ctx;
    const isFull = visibleQueues(call).some(({ identity, resource }) => {
      const topic = identity.node === undefined ? storage.topic(resource.name) : undefined;
      return topic !== undefined && storage.isFull?.(topic) === true;
    });
    if (!isFull) return ok({ status: 'ok' });
    const alarms = [{ node: nodeName(call), resource: 'disk' }];
    return { status: 503, body: { status: 'failed', reason: 'the storage of a queue is full', alarms } };
  }),
  endpoint('GET aliveness-test/{vhost}', 'Checks that the virtual host exists', async (call) => {
    visibleHost(call);
    return ok({ status: 'ok' });
  }),
  endpoint('GET vhosts', 'Virtual hosts', (call) =>
    listing(
      call,
      call.hosts.filter(({ name }) => maySee(call, name)),
      ({ name }) => ({ name }),
    ),
  ),
  endpoint('GET vhosts/{vhost}', 'One virtual host', async (call) => ok({ name: visibleHost(call) })),
  endpoint('PUT vhosts/{vhost}', 'Creates a virtual host', async (call) => {
    const name = parseHostName(call.param('vhost'));
    call.allow('alter', `make the vhost ${name}`);
    return createdOrNoContent(await call.addHost(name));
  }),
  endpoint('DELETE vhosts/{vhost}', 'Deletes a virtual host with all its queues and their messages', async (call) => {
    call.allow('alter', `delete the vhost ${call.param('vhost')}`);
    if (call.host.name === DEFAULT_HOST) throw badRequest('the vhost / cannot be deleted');
    await call.topology.deleteHost(call.host.name);
    call.changed(`delete the vhost ${call.param('vhost')}`);
    return NO_CONTENT;
  }),
  endpoint('GET connections', 'Connections to this node', (call) =>
    listing(call, connectionsOf(call), ({ json }) => json),
  ),
  endpoint('GET connections/{name}', 'One connection', async (call) => ok(connectionOf(call).json)),
  endpoint('DELETE connections/{name}', 'Closes a connection', async (call) => {
    call.allow('alter', `close the connection ${call.param('name')}`);
    connectionOf(call).connection.kick('Closed via management plugin');
    call.changed(`close the connection ${call.param('name')}`);
    return NO_CONTENT;
  }),
];

export function parseHostName(value: unknown): string {
  if (value === '') throw badRequest('a vhost needs a name');
  return parseName(value, 'the name of a vhost');
}

function maySee(call: Call, vhost: string): boolean {
  const { exchanges, queues } = requireFound(call.topology.catalog.host(vhost));
  return [...exchanges.values(), ...queues.values()].some(({ resource }) => call.may('describe', resource));
}

function visibleHost(call: Call): string {
  return requireFound(maySee(call, call.host.name) ? call.host.name : undefined);
}

function nodeName(call: Call): string {
  return `robustmq@${call.managed.ctx.node.id}`;
}

interface ListedConnection {
  readonly name: string;
  readonly json: Json;
  readonly connection: ClientConnection;
}

function connectionOf(call: Call): ListedConnection {
  return requireFound(connectionsOf(call).find(({ name }) => name === call.param('name')));
}

/** Operators see all connections; other users see only their own. */
function connectionsOf(call: Call): ListedConnection[] {
  const [node, seesAll, now] = [nodeName(call), call.may('alter'), call.managed.ctx.clock.wall()];
  return [...call.managed.connections()].flatMap((connection) => {
    const client = connection.describe();
    if (client === undefined || !(seesAll || client.user === call.request.principal.name)) return [];
    const { peer, user, clientId, connectedMs } = client;
    const [name, colon] = [`${peer} -> ${node}`, peer.lastIndexOf(':')];
    const json = {
      name,
      node,
      user,
      state: 'running',
      connected_at: Math.round(now - connectedMs),
      peer_host: peer.slice(0, colon),
      peer_port: Number(peer.slice(colon + 1)),
      client_properties: { connection_name: clientId },
    };
    return { name, json, connection };
  });
}
