import { withMember } from '@robustmq/broker-common/internal/runtime';
import type { Connack } from '../codec/packet/connack.ts';
import type { Connect } from '../codec/packet/connect.ts';
import type { Properties } from '../codec/properties.ts';
import { REASON } from '../codec/reason-codes.ts';
import { ConnectRefused } from '../errors.ts';
import { toMessage } from '../session/message-packets.ts';
import type { DelayedWill, FoundSession } from '../session/port.ts';
import type { Client, Session } from '../session/session.ts';

/**
 * The expiry interval of a session that never expires. An MQTT 5 client sends this value; an MQTT 3 client sets Clean
 * Session to 0.
 */
const NEVER_EXPIRES = 0xffff_ffff;

/** Starts authentication and the session lookup. {@link onOpened} continues from there. */
export function onConnect(session: Session, packet: Connect): void {
  const { port, limits } = session;
  const { version, cleanStart, properties } = packet;
  if (properties.authenticationMethod !== undefined)
    throw new ConnectRefused(
      5,
      REASON.badAuthenticationMethod,
      5,
      'enhanced authentication is not supported [MQTT-4.12.0-1]',
    );
  const id = packet.clientId === '' ? port.newClientId() : packet.clientId;
  const requested = version === 5 ? (properties.sessionExpiry ?? 0) : cleanStart ? 0 : NEVER_EXPIRES;
  const expiry = Math.min(requested, Math.floor(limits.maxSessionExpiryMs / 1000));
  const keepAlive = keepAliveOf(packet, Math.floor(limits.maxKeepAliveMs / 1000));
  const client: Client = { id, version, connect: packet, keepAlive, expiry, will: willOf(session, packet) };
  session.opening(client);
  const { username: user, password } = packet;
  port.open({ clientId: id, user, password, cleanStart, expiry, will: client.will });
}

/**
 * Called by the `SessionPort` once the session is open; sends the CONNACK. `found` is the client's previous session, if
 * there is one [MQTT-3.2.2-2, 3.2.2-3].
 */
export function onOpened(session: Session, found: FoundSession | undefined): void {
  if (session.closed) return;
  const { client } = session;
  const connack: Connack = {
    type: 'connack',
    sessionPresent: found !== undefined && client.version > 3, // MQTT 3.1 has no such flag
    code: REASON.success,
    properties: client.version === 5 ? connackProperties(session) : {},
  };
  if (!session.fits(connack)) {
    session.end("the CONNACK exceeds the client's maximum packet size"); // [MQTT-3.1.2-24]
    return;
  }
  session.start();
  for (const packetId of found?.received ?? []) session.received = withMember(session.received, packetId);
  for (const flight of found?.inFlight ?? []) session.outbox.restore(flight);
  session.port.send(connack);
}

/** The CONNACK properties: values that differ from the client's request or from the specification's defaults. */
function connackProperties({ client, limits }: Session): Properties {
  const { clientId, properties } = client.connect;
  return {
    ...(limits.topicAliasMaximum === 0 ? undefined : { topicAliasMaximum: limits.topicAliasMaximum }),
    maximumPacketSize: limits.maxPacketBytes,
    receiveMaximum: limits.receiveMaximum,
    // [MQTT-3.2.2-21]
    ...(client.expiry === (properties.sessionExpiry ?? 0) ? undefined : { sessionExpiry: client.expiry }),
    // [MQTT-3.2.2-22]
    ...(client.keepAlive === client.connect.keepAlive ? undefined : { serverKeepAlive: client.keepAlive }),
    ...(clientId === '' ? { assignedClientId: client.id } : undefined), // [MQTT-3.2.2-16]
  };
}

/** Only MQTT 5 lets the server override the client's keep alive. */
function keepAliveOf({ version, keepAlive }: Connect, limit: number): number {
  if (version !== 5 || limit === 0) return keepAlive;
  return keepAlive === 0 ? limit : Math.min(keepAlive, limit);
}

function willOf({ clock }: Session, { will }: Connect): DelayedWill | undefined {
  if (will === undefined) return undefined;
  // the decoder has copied the bytes, and a pooled copy would pin its slab for as long as the client is connected
  const message = toMessage(will, will.topic, clock.wall(), (bytes) => bytes);
  return { message, delay: will.properties.willDelay ?? 0 };
}
