/** Client events, with the topic names, JSON fields and reason words that EMQX uses. */

import { type Message, NO_PROPERTIES } from '@robustmq/broker-common/internal/mqtt';
import type { Peer } from '@robustmq/broker-common/internal/net';
import { filtersMeet, topicNameProblem } from '@robustmq/broker-common/internal/topics';
import { REASON } from '../codec/reason-codes.ts';
import type { SessionEnd, SubscriptionRequest } from '../session/port.ts';
import type { Client } from '../session/session.ts';
import type { TakeoverCause } from '../session/session-channel.ts';
import { writtenFilter } from '../session/shared-filter.ts';

export type ClientEvent = PresenceEvent | SubscriptionEvent;
export type PresenceEvent = ConnectedEvent | DisconnectedEvent;

interface CommonFields {
  readonly node: number;
  readonly clientid: string;
  readonly username: string;
  readonly protocol: 'mqtt';
  readonly ts: number;
}

interface ConnectionFields extends CommonFields {
  /** Unique across nodes and restarts; see `connection-id.ts`. */
  readonly connection: string;
  readonly ipaddress: string;
  readonly sockport: number;
  readonly proto_name: string;
  readonly proto_ver: number;
  readonly connected_at: number;
}

export interface ConnectedEvent extends ConnectionFields {
  readonly event: 'connected';
  readonly keepalive: number;
  readonly clean_start: boolean;
  readonly expiry_interval: number;
}

export interface DisconnectedEvent extends ConnectionFields {
  readonly event: 'disconnected';
  readonly reason: string;
  readonly disconnected_at: number;
}

interface SubscriptionEvent extends CommonFields {
  readonly event: 'subscribed' | 'unsubscribed';
  readonly topic: string;
  readonly subopts?: { readonly qos: number; readonly nl: number; readonly rap: number; readonly rh: number };
}

/** An accepted connection. */
export interface EventSource {
  readonly client: Client;
  readonly peer: Peer;
  readonly user: string;
  readonly connectedAt: number;
  /** Counts the connections of this process. 0 until its `connected` event is due. */
  number: number;
  hasEnded: boolean;
}

/** Reasons by the code that the broker disconnects with. Where EMQX has no word, the code's name is used. */
const REASON_WORDS: ReadonlyMap<number, string> = new Map([
  [REASON.administrativeAction, 'kicked'],
  [REASON.keepAliveTimeout, 'keepalive_timeout'],
  [REASON.notAuthorized, 'not_authorized'],
  [REASON.sessionTakenOver, 'takenover'],
  [REASON.malformedPacket, 'malformed_packet'],
  [REASON.protocolError, 'protocol_error'],
  [REASON.topicNameInvalid, 'topic_name_invalid'],
  [REASON.topicFilterInvalid, 'topic_filter_invalid'],
  [REASON.topicAliasInvalid, 'topic_alias_invalid'],
  [REASON.receiveMaximumExceeded, 'receive_maximum_exceeded'],
  [REASON.packetTooLarge, 'frame_too_large'],
  [REASON.quotaExceeded, 'quota_exceeded'],
  [REASON.payloadFormatInvalid, 'payload_format_invalid'],
  [REASON.serverBusy, 'server_busy'],
  [REASON.serverShuttingDown, 'server_shutting_down'],
  [REASON.useAnotherServer, 'use_another_server'],
]);

/** Whether a topic name is that of an event, or a filter matches some. */
export function matchesEvents(filter: string): boolean {
  return filter.startsWith('$SYS/') && filtersMeet('$SYS/brokers/+/clients/+/+', filter);
}

/** Returns `undefined` if the client id is too long for a topic name. */
export function eventMessage(event: ClientEvent): Message | undefined {
  // the client id must stay one level, or a client could choose an id that looks like another client's event
  const level = event.clientid.replaceAll(/[%/+#]/g, encodeURIComponent);
  const topic = `$SYS/brokers/${event.node}/clients/${level}/${event.event}`;
  if (topicNameProblem(topic) !== undefined) return undefined;
  const payload = Buffer.from(JSON.stringify(event));
  return { topic, payload, qos: 0, retain: false, timestamp: event.ts, properties: NO_PROPERTIES };
}

/** An estimate of the event's size in memory and as JSON. */
export function eventBytes(event: ClientEvent): number {
  return 400 + 2 * (event.clientid.length + event.username.length + ('topic' in event ? event.topic.length : 0));
}

export function connectedEvent(source: EventSource, node: number, connection: string): ConnectedEvent {
  const { client, peer, connectedAt } = source;
  return {
    event: 'connected',
    ...commonFields(source, node, connectedAt),
    connection,
    ipaddress: peer.host,
    sockport: peer.endpoint.port,
    proto_name: client.version === 3 ? 'MQIsdp' : 'MQTT',
    proto_ver: client.version,
    connected_at: connectedAt,
    keepalive: client.keepAlive,
    clean_start: client.connect.cleanStart,
    expiry_interval: client.expiry,
  };
}

export function disconnectedEvent(connected: ConnectedEvent, reason: string, now: number): DisconnectedEvent {
  const { keepalive: _, clean_start: __, expiry_interval: ___, ...fields } = connected;
  return { ...fields, event: 'disconnected', ts: now, reason, disconnected_at: now };
}

export function subscribedEvent(
  source: EventSource,
  node: number,
  { subscription: { filter, qos, noLocal, retainAsPublished }, group, retainHandling }: SubscriptionRequest,
  now: number,
): ClientEvent {
  const subopts = { qos, nl: Number(noLocal), rap: Number(retainAsPublished), rh: retainHandling };
  return { event: 'subscribed', ...commonFields(source, node, now), topic: writtenFilter(group, filter), subopts };
}

export function unsubscribedEvent(source: EventSource, node: number, topic: string, now: number): ClientEvent {
  return { event: 'unsubscribed', ...commonFields(source, node, now), topic };
}

export function disconnectReason({ isGraceful, reason }: SessionEnd, takeover: TakeoverCause | undefined): string {
  if (takeover !== undefined) return takeover;
  if (isGraceful) return 'normal';
  return reason === undefined ? 'tcp_closed' : (REASON_WORDS.get(reason) ?? 'internal_error');
}

function commonFields({ client, user }: EventSource, node: number, ts: number): CommonFields {
  return { node, clientid: client.id, username: user, protocol: 'mqtt', ts };
}
