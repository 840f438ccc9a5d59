import { withEntry, withMember } from '@robustmq/broker-common/internal/runtime';
import type { Publish } from '../codec/packet/publish.ts';
import { REASON } from '../codec/reason-codes.ts';
import { protocolError } from '../errors.ts';
import { toMessage } from '../session/message-packets.ts';
import { FAILURE, type Session } from '../session/session.ts';

/**
 * A message from the client. It is acknowledged once stored: QoS 1 with a PUBACK, QoS 2 with a PUBREC, after which its
 * packet id identifies this message until the client releases it.
 */
export function onPublish(session: Session, packet: Publish): void {
  const { port, acks, arriving, received } = session;
  const { qos, packetId } = packet;
  const topic = resolveTopicName(session, packet);
  if (qos === 2 && arriving.has(packetId)) return; // its PUBREC is still pending
  if (qos === 2 && received.has(packetId)) {
    port.send({ type: 'pubrec', packetId, reason: REASON.success }); // [MQTT-4.3.3-10]
    return;
  }
  if (qos > 0 && session.client.version === 5 && acks.length + received.size >= session.limits.receiveMaximum)
    throw protocolError(
      'more unacknowledged messages than the receive maximum (section 3.3.4)',
      REASON.receiveMaximumExceeded,
    );
  const token = qos === 0 ? 0 : acks.add(packetId, qos);
  if (qos === 2) {
    session.arriving = withMember(arriving, packetId);
    session.refused.delete(packetId);
  }
  if (isServerOnly(topic) || !port.authorize('write', topic)) {
    port.publishDenied(topic);
    if (token !== 0) onStored(session, token, REASON.notAuthorized);
    return;
  }
  port.publish(toMessage(packet, topic, session.clock.wall()), token, packetId);
}

/**
 * Called by the `SessionPort` when a message is stored or refused. `reason` is success or a failure code. MQTT 3 has no
 * failure codes, so such a client is disconnected and resends the message. The exception is an unauthorized message: it
 * would be resent forever, so it is acknowledged [MQTT-3.3.5-2].
 */
export function onStored(session: Session, token: number, reason: number): void {
  if (!session.connected) return;
  const isMqtt5 = session.client.version === 5;
  if (reason >= FAILURE && reason !== REASON.notAuthorized && !isMqtt5) {
    session.end('a message could not be stored, and MQTT 3 has no reason codes', false, reason);
    return;
  }
  session.acks.settle(token, isMqtt5 ? reason : REASON.success, ({ packetId, qos }, why) => {
    if (qos === 1) {
      session.port.send({ type: 'puback', packetId, reason: why });
      return;
    }
    session.arriving.delete(packetId);
    if (why < FAILURE) session.received = withMember(session.received, packetId);
    else session.refused = withMember(session.refused, packetId);
    session.port.send({ type: 'pubrec', packetId, reason: why < FAILURE ? REASON.success : why });
  });
}

/** Returns the packet's topic name, resolving or recording its topic alias [MQTT-3.3.2-12]. */
function resolveTopicName(session: Session, { topic, properties }: Publish): string {
  const { aliases, limits } = session;
  const { topicAlias } = properties;
  if (topicAlias === undefined) return topic;
  if (topicAlias > limits.topicAliasMaximum)
    throw protocolError(`topic alias ${topicAlias} above the maximum [MQTT-3.3.2-9]`, REASON.topicAliasInvalid);
  if (topic !== '') {
    session.aliases = withEntry(aliases, topicAlias, topic);
    return topic;
  }
  const known = aliases.get(topicAlias);
  if (known === undefined) throw protocolError(`topic alias ${topicAlias} is not defined`, REASON.protocolError);
  return known;
}

/**
 * Clients may not publish to `$SYS` or to shared subscription names (section 4.7.2). The exception is the topic where a
 * bridge reports its own state.
 */
export function isServerOnly(topic: string): boolean {
  if (!topic.startsWith('$')) return false;
  if (/^\$SYS\/broker\/connection\/[^/]+\/state$/.test(topic)) return false;
  return /^\$(SYS|share|queue)(\/|$)/.test(topic);
}
