/** Converts messages between MQTT and AMQP. docs/reference/protocols/amqp-mqtt.md has the table. */

import { RESERVED_PREFIX, utf8Text } from '@robustmq/broker-common';
import type { Message as MqttMessage, UserProperty } from '@robustmq/broker-common/internal/mqtt';
import { topicNameProblem } from '@robustmq/broker-common/internal/topics';
import { type FieldValue, type Message, NO_FIELDS, type Properties } from '../model/message.ts';
import { ttlOf } from '../record/record.ts';
import { isReplyQueue } from '../topology/reply-names.ts';
import { KEY_HEADERS } from '../topology/route.ts';
import { tryParseAddress } from '../v10/address.ts';
import { isShortString } from '../v10/field-values.ts';
import { ENCODED_BODY } from '../v10/read-message.ts';
import { publishedReplyTo } from '../v10/reply-to.ts';
import { bytesOf, textOf } from '../v091/codec/text.ts';
import { REPLY_TOPIC_HEADER, swapSeparators, TOPIC_EXCHANGE } from './names.ts';

const CORRELATION_HEADER = 'x-correlation-id';
/** RabbitMQ's content type for a body that is encoded as AMQP 1.0 sections. */
const ENCODED_CONTENT_TYPE = 'message/vnd.rabbitmq.amqp';
const MAX_SHORT_STRING_BYTES = 255;
const MAX_MQTT_STRING_BYTES = 65_535;
const MAX_EXPIRY_SECONDS = 2 ** 32 - 1;

export function toAmqp({ topic, payload, qos, properties: given }: MqttMessage): Message {
  const properties: { -readonly [Name in keyof Properties]: Properties[Name] } = { deliveryMode: qos === 0 ? 1 : 2 };
  const headers = new Map<string, FieldValue>();
  for (const [name, value] of given.user ?? [])
    if (isCopied(name) && isShortString(name) && !headers.has(name))
      headers.set(name, { type: 'S', value: Buffer.from(value) });
  if (given.contentType !== undefined && isShortString(given.contentType)) properties.contentType = given.contentType;
  if (given.expiry !== undefined) properties.expiration = String(given.expiry * 1000);
  if (given.responseTopic !== undefined) {
    const key = swapSeparators(given.responseTopic);
    if (isShortString(key)) properties.replyTo = key;
    headers.set(REPLY_TOPIC_HEADER, { type: 'S', value: Buffer.from(key) });
  }
  if (given.correlationData !== undefined) {
    const value = given.correlationData;
    const fits = value.length <= MAX_SHORT_STRING_BYTES;
    if (fits) properties.correlationId = textOf(Buffer.from(value));
    // some client libraries decode correlation_id as text, which damages other bytes
    if (!fits || utf8Text(value) === undefined) headers.set(CORRELATION_HEADER, { type: 'x', value });
  }
  if (headers.size > 0) properties.headers = headers;
  const routingKey = swapSeparators(topic);
  // A direct reply-to queue cannot be bound, so replies go through the default exchange.
  return { exchange: isReplyQueue(routingKey) ? '' : TOPIC_EXCHANGE, routingKey, properties, body: payload };
}

export function toMqtt(message: Message, topic: string, timestamp: number): MqttMessage {
  const { headers = NO_FIELDS, deliveryMode, correlationId } = message.properties;
  const { payload, contentType, isText } = payloadOf(message);
  const ttl = ttlOf(message.properties);
  const responseTopic = responseTopicOf(message);
  const correlation =
    bytesIn(headers.get(CORRELATION_HEADER)) ?? (correlationId === undefined ? undefined : bytesOf(correlationId));
  const user: UserProperty[] = [];
  for (const [name, field] of headers) {
    const value = isCopied(name) && isMqttString(name) ? propertyValueOf(field) : undefined;
    if (value !== undefined && isMqttString(value)) user.push([name, value]);
  }
  const properties = {
    ...(isText && { payloadFormat: 1 as const }),
    // at least 1 second: with 0 the message would expire before any subscriber gets it
    ...(ttl !== undefined && { expiry: Math.min(Math.max(Math.ceil(ttl / 1000), 1), MAX_EXPIRY_SECONDS) }),
    ...(contentType !== undefined && isMqttString(contentType) && { contentType }),
    ...(responseTopic !== undefined && { responseTopic }),
    ...(correlation !== undefined && correlation.length <= MAX_MQTT_STRING_BYTES && { correlationData: correlation }),
    ...(user.length > 0 && { user }),
  };
  return { topic, payload, qos: deliveryMode === 2 ? 1 : 0, retain: false, timestamp, properties };
}

/**
 * Whether a header is copied between the protocols. Two kinds are not: headers that would set the routing, delay or key
 * of the copy, and headers that stand for an MQTT property.
 */
function isCopied(name: string): boolean {
  if (name === REPLY_TOPIC_HEADER || name === CORRELATION_HEADER) return false;
  return !name.startsWith(RESERVED_PREFIX) && !KEY_HEADERS.some((header) => header === name);
}

/** Converts an AMQP body to an MQTT payload. An AMQP 1.0 body that is a single string or binary value is unwrapped. */
function payloadOf({ body, properties }: Message): { payload: Uint8Array; contentType?: string; isText?: boolean } {
  const { type, contentType } = properties;
  const given = contentType === undefined ? {} : { contentType };
  if (type !== ENCODED_BODY) return { payload: body, ...given };
  // amqp-value (0x00 0x53 0x77), then vbin8 0xa0, str8 0xa1, vbin32 0xb0 or str32 0xb1 with its size
  const [described, smallUlong, section, code = 0] = body;
  if (described === 0 && smallUlong === 0x53 && section === 0x77 && (code & 0xee) === 0xa0)
    return { payload: body.subarray(code < 0xb0 ? 5 : 8), isText: (code & 1) === 1, ...given };
  return { payload: body, contentType: ENCODED_CONTENT_TYPE };
}

function responseTopicOf(message: Message): string | undefined {
  const { headers } = message.properties;
  const replyTo = publishedReplyTo(message);
  const header = bytesIn(headers?.get(REPLY_TOPIC_HEADER));
  const key = header === undefined ? replyTo && routingKeyIn(replyTo) : utf8Text(header);
  if (key === undefined || !isMqttString(key)) return undefined;
  const name = swapSeparators(key);
  return topicNameProblem(name) === undefined ? name : undefined;
}

/** `replyTo` is a routing key or an AMQP 1.0 address. MQTT reaches only `amq.topic` and direct reply-to queues. */
function routingKeyIn(replyTo: string): string | undefined {
  if (!replyTo.startsWith('/')) return replyTo;
  const address = tryParseAddress(replyTo);
  if (address === undefined) return replyTo;
  if (address.kind === 'queue') return isReplyQueue(address.queue) ? address.queue : undefined;
  return address.exchange === TOPIC_EXCHANGE ? address.key : undefined;
}

function bytesIn(field: FieldValue | undefined): Uint8Array | undefined {
  return field?.type === 'S' || field?.type === 'x' ? field.value : undefined;
}

function propertyValueOf({ type, value }: FieldValue): string | undefined {
  if (type === 'S') return utf8Text(value);
  return typeof value === 'object' ? undefined : String(value);
}

/**
 * Whether the text is safe to send as an MQTT string. Some clients disconnect when they get a control character or a
 * non-character (MQTT 5, section 1.5.4).
 */
function isMqttString(text: string): boolean {
  return (
    !/[\p{Cc}\p{Surrogate}\p{Noncharacter_Code_Point}]/u.test(text) && Buffer.byteLength(text) <= MAX_MQTT_STRING_BYTES
  );
}
