import {
  type Message,
  type MessageProperties,
  NO_PROPERTIES,
  secondsLeft,
} from '@robustmq/broker-common/internal/mqtt';
import type { Version, Will } from '../codec/packet/connect.ts';
import type { Publish } from '../codec/packet/publish.ts';
import type { Properties } from '../codec/properties.ts';
import type { Outbound } from './outbox.ts';

/**
 * Payloads up to this size are copied out of the socket's buffer, because a view would pin all of it until they are
 * stored.
 */
const MAX_COPIED_BYTES = 4096;

/** A PUBLISH (or will) as a message. `keep` is applied to its bytes; by default, large ones stay views. */
export function toMessage(
  packet: Pick<Publish | Will, 'qos' | 'retain' | 'payload' | 'properties'>,
  topic: string,
  timestamp: number,
  keep: (bytes: Uint8Array) => Uint8Array = copyIfSmall,
): Message {
  return {
    topic,
    payload: keep(packet.payload),
    qos: packet.qos,
    retain: packet.retain,
    timestamp,
    properties: toMessageProperties(packet.properties, keep),
  };
}

function toMessageProperties(from: Properties, keep: (bytes: Uint8Array) => Uint8Array): MessageProperties {
  if (Object.keys(from).length === 0) return NO_PROPERTIES;
  const { payloadFormat, messageExpiry, contentType, responseTopic, correlationData, user } = from;
  return {
    ...(payloadFormat === undefined ? undefined : { payloadFormat }),
    ...(messageExpiry === undefined ? undefined : { expiry: messageExpiry }),
    ...(contentType === undefined ? undefined : { contentType }),
    ...(responseTopic === undefined ? undefined : { responseTopic }),
    ...(correlationData === undefined ? undefined : { correlationData: keep(correlationData) }),
    ...(user === undefined ? undefined : { user }),
  };
}

function copyIfSmall(bytes: Uint8Array): Uint8Array {
  return bytes.length > MAX_COPIED_BYTES ? bytes : Buffer.from(bytes);
}

/** `undefined` when the message has expired by `now`, before its delivery began [MQTT-3.3.2-5, 4.3.3-7]. */
export function toPublish(
  { message, qos, retain, identifiers }: Outbound,
  packetId: number,
  version: Version,
  now: number,
  isRepeated = false,
): Publish | undefined {
  const left = secondsLeft(message, now);
  if (left !== undefined && left <= 0 && !isRepeated) return undefined;
  return {
    type: 'publish',
    qos,
    dup: isRepeated,
    retain,
    topic: message.topic,
    packetId,
    properties: version === 5 ? toProperties(message.properties, left, identifiers) : NO_PACKET_PROPERTIES,
    payload: message.payload,
  };
}

function toProperties(
  from: MessageProperties,
  left: number | undefined,
  subscriptionIdentifiers: readonly number[],
): Properties {
  const { expiry, ...rest } = from;
  return {
    ...rest,
    ...(left === undefined ? undefined : { messageExpiry: Math.max(left, 0) }), // [MQTT-3.3.2-6]
    ...(subscriptionIdentifiers.length === 0 ? undefined : { subscriptionIdentifiers }),
  };
}

const NO_PACKET_PROPERTIES: Properties = Object.freeze({});
