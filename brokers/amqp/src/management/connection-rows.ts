/** This node's connections, channels and consumers in RabbitMQ's JSON. */
import type { BrokerContext, ConnectedClient } from '@robustmq/core';
import type { ChannelDetails, ConnectionDetails } from '../model/connection-details.ts';
import type { ClientConnection } from '../services.ts';
import { type Json, tableToJson } from './json.ts';

export type RowKind = 'connections' | 'channels' | 'consumers';

/** Each field that is set narrows the selection. */
export interface ConnectionFilter {
  readonly user?: string;
  readonly vhost?: string;
  /** The connection's name. */
  readonly name?: string;
}

export interface OpenConnection {
  readonly name: string;
  readonly client: ConnectedClient;
  readonly details: ConnectionDetails;
}

export function nodeNameOf(id: number): string {
  return `robustmq@${id}`;
}

/** The id of the node in the name of a node or connection. */
export function nodeIdIn(name: string): number | undefined {
  const id = /robustmq@(\d{1,15})$/.exec(name)?.[1];
  return id === undefined ? undefined : Number(id);
}

/** Returns undefined if the connection is not open or does not match the filter. */
export function selectConnection(
  { node }: BrokerContext,
  connection: ClientConnection,
  filter: ConnectionFilter,
): OpenConnection | undefined {
  const client = connection.describe();
  if (client === undefined || (filter.user ?? client.user) !== client.user) return undefined;
  const name = `${client.peer} -> ${nodeNameOf(node.id)}`;
  const details = (filter.name ?? name) === name ? connection.inspect() : undefined;
  return details !== undefined && (filter.vhost ?? details.vhost) === details.vhost
    ? { name, client, details }
    : undefined;
}

export function* rowsOf(ctx: BrokerContext, kind: RowKind, { name, client, details }: OpenConnection): Generator<Json> {
  const { user, peer, clientId, connectedMs } = client;
  const { vhost, channels } = details;
  const node = nodeNameOf(ctx.node.id);
  const colon = peer.lastIndexOf(':');
  const address = { peer_host: peer.slice(0, colon), peer_port: Number(peer.slice(colon + 1)) };
  const common = { node, user, vhost, state: details.isBlocked ? 'blocked' : 'running' };
  if (kind === 'connections') {
    yield {
      name,
      ...common,
      ...address,
      host: details.endpoint.host,
      port: details.endpoint.port,
      ssl: client.transport === 'tls' || client.transport === 'wss',
      type: 'network',
      protocol: details.protocol,
      channels: channels.length,
      timeout: details.heartbeatSeconds,
      connected_at: Math.round(ctx.clock.wall() - connectedMs),
      client_properties: { ...(details.properties && tableToJson(details.properties)), connection_name: clientId },
    };
    return;
  }
  for (const channel of channels) {
    const identity = { name: `${name} (${channel.number})`, number: channel.number };
    if (kind === 'channels')
      yield { ...identity, ...common, ...channelCounts(channel), connection_details: { name, ...address } };
    else
      for (const consumer of channel.consumers)
        yield {
          consumer_tag: consumer.tag,
          queue: { name: consumer.queue, vhost },
          ack_required: !consumer.noAck,
          exclusive: consumer.exclusive,
          prefetch_count: consumer.prefetch,
          arguments: tableToJson(consumer.arguments),
          channel_details: { ...identity, ...address, connection_name: name, node, user },
        };
  }
}

function channelCounts({ consumers, settings }: ChannelDetails): Json {
  return {
    consumer_count: consumers.length,
    confirm: settings?.isConfirmMode,
    transactional: settings?.isTransactional,
    prefetch_count: settings?.prefetch,
    global_prefetch_count: settings?.globalPrefetch,
    messages_unacknowledged: settings?.unacknowledged,
  };
}
