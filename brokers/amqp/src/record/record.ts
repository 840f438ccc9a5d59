/** Converts a message to a record and back. docs/reference/protocols/records.md is the specification. */
import type { OnOmitted } from '@robustmq/broker-common/internal/log';
import type { RecordHeader, RecordToWrite } from '@robustmq/core';
import { EXPIRY_HEADERS } from '@robustmq/core/internal/broker';
import { unpooledCopy } from '@robustmq/core/internal/runtime';
import { MAX_CC_KEYS, MAX_STORED_VALUES } from '../limits.ts';
import { type FieldValue, type Message, NO_FIELDS, type Properties } from '../model/message.ts';
import { decodeTable, encodeTable } from '../v091/codec/field-table.ts';
import { bytesOf, textOf } from '../v091/codec/text.ts';

const AMQP_PREFIX = 'robust.amqp.';
const EXCHANGE = `${AMQP_PREFIX}exchange`;
const ROUTING_KEY = `${AMQP_PREFIX}routing-key`;
const SECTIONS = `${AMQP_PREFIX}sections`;
const TIMESTAMP = `${AMQP_PREFIX}timestamp`;
/**
 * The record header whose value is a field table holding one AMQP header that is not a plain string. An empty table
 * means that the message has an empty headers table.
 */
const FIELD_HEADER = `${AMQP_PREFIX}field`;
/** The AMQP header that maps to the record's key. */
const KEY_HEADER = 'robust.key';
/** Begins a key that the broker has added. With its U+0000 it is no MQTT name. */
const GENERATED_KEY = '\0amqp:';
/** Maximum length of a field name. */
const MAX_NAME_BYTES = 255;

const STRING_PROPERTIES = [
  ['contentType', 'robust.mqtt.content-type'],
  ['contentEncoding', `${AMQP_PREFIX}content-encoding`],
  ['correlationId', `${AMQP_PREFIX}correlation-id`],
  ['replyTo', `${AMQP_PREFIX}reply-to`],
  ['messageId', `${AMQP_PREFIX}message-id`],
  ['type', `${AMQP_PREFIX}type`],
  ['userId', `${AMQP_PREFIX}user-id`],
  ['appId', `${AMQP_PREFIX}app-id`],
  ['clusterId', `${AMQP_PREFIX}cluster-id`],
] as const;
const OCTET_PROPERTIES = [
  ['deliveryMode', `${AMQP_PREFIX}delivery-mode`],
  ['priority', `${AMQP_PREFIX}priority`],
] as const;
/** The expiration exactly as published, if the shared TTL header cannot represent it. */
const EXPIRATION = `${AMQP_PREFIX}expiration`;
const STRING_PROPERTY_BY_HEADER = new Map<string, (typeof STRING_PROPERTIES)[number][0] | 'expiration'>([
  ...STRING_PROPERTIES.map(([name, key]) => [key, name] as const),
  [EXPIRY_HEADERS.ttl, 'expiration'],
  [EXPIRATION, 'expiration'],
]);
const OCTET_PROPERTY_BY_HEADER = new Map<string, (typeof OCTET_PROPERTIES)[number][0]>(
  OCTET_PROPERTIES.map(([name, key]) => [key, name]),
);
const DECIMALS = Array.from({ length: 256 }, (_, octet) => Buffer.from(String(octet)));
const NO_BYTES = Buffer.alloc(0);

export function generatedKey(id: string): Uint8Array {
  return bytesOf(GENERATED_KEY + id);
}

/** Converts a message to a record. The routing key header is omitted if it equals `queue`. */
export function toRecord(message: Message, queue: string, timestamp: number): RecordToWrite {
  const { exchange, routingKey, properties, sections, bccKeys } = message;
  const headers: RecordHeader[] = [];
  if (exchange !== '') headers.push({ key: EXCHANGE, value: bytesOf(exchange) });
  // the last of these headers is the routing key, and those before it are BCC keys
  if (bccKeys !== undefined)
    for (const value of bccKeys.map((each) => bytesOf(each)))
      if (value.length <= MAX_NAME_BYTES) headers.push({ key: ROUTING_KEY, value });
  if (routingKey !== queue || bccKeys !== undefined) headers.push({ key: ROUTING_KEY, value: bytesOf(routingKey) });
  for (const [name, key] of STRING_PROPERTIES) {
    const text = properties[name];
    if (text !== undefined) headers.push({ key, value: bytesOf(text) });
  }
  for (const [name, key] of OCTET_PROPERTIES) {
    const octet = properties[name];
    if (octet !== undefined) headers.push({ key, value: DECIMALS[octet] ?? null });
  }
  const { expiration } = properties;
  if (expiration !== undefined) {
    const ttl = ttlOf(properties);
    if (ttl !== undefined) headers.push({ key: EXPIRY_HEADERS.ttl, value: bytesOf(String(ttl)) });
    if (ttl === undefined || String(ttl) !== expiration) headers.push({ key: EXPIRATION, value: bytesOf(expiration) });
  }
  if (properties.timestamp !== undefined) headers.push({ key: TIMESTAMP, value: bytesOf(`${properties.timestamp}`) });
  if (sections !== undefined) headers.push({ key: SECTIONS, value: sections });
  let key: Uint8Array | null = null;
  if (properties.headers?.size === 0) headers.push({ key: FIELD_HEADER, value: encodeTable(NO_FIELDS) });
  for (const [name, field] of properties.headers ?? NO_FIELDS) {
    if (field.type === 'S' && name === KEY_HEADER) key = field.value;
    else if (field.type === 'S' && isPlain(name)) headers.push({ key: name, value: field.value });
    else headers.push({ key: FIELD_HEADER, value: encodeTable(new Map([[name, field]])) });
  }
  return { timestamp, key, value: message.body, headers };
}

/**
 * Converts a record to a message. Never fails: a reserved header to which another writer gave an invalid value is
 * treated as an ordinary header. Headers beyond {@link MAX_STORED_VALUES} are left out.
 */
export function toMessage(record: RecordToWrite, queue: string, omitted?: OnOmitted): Message {
  const properties: { -readonly [Name in keyof Properties]: Properties[Name] } = {};
  const body = record.value ?? NO_BYTES;
  const message: { -readonly [Name in keyof Message]: Message[Name] } = {
    exchange: '',
    routingKey: queue,
    properties,
    body,
  };
  let fields: Map<string, FieldValue> | undefined;
  let hasRoutingKey = false;
  let bccKeys: string[] | undefined;
  let omitsHeaders = false;
  const budget = { valuesLeft: MAX_STORED_VALUES };
  for (const { key, value } of record.headers ?? []) {
    if (budget.valuesLeft <= 0) {
      omitsHeaders = true;
      break;
    }
    if (value !== null && key.startsWith('robust.')) {
      if (key === SECTIONS) {
        message.sections = value;
        continue;
      }
      const table = key === FIELD_HEADER ? tableIn(value, budget) : undefined;
      if (budget.valuesLeft < 0) break;
      if (table !== undefined) {
        fields ??= new Map();
        for (const [name, field] of table) fields.set(name, field);
        continue;
      }
      if (key === ROUTING_KEY && value.length <= MAX_NAME_BYTES) {
        if (hasRoutingKey) bccKeys ??= [];
        if (bccKeys !== undefined && bccKeys.length < MAX_CC_KEYS) bccKeys.push(message.routingKey);
        hasRoutingKey = true;
      }
      if (value.length <= MAX_NAME_BYTES && applyReservedHeader(message, properties, key, textIn(value))) continue;
    }
    budget.valuesLeft--;
    if (key.length * 3 > MAX_NAME_BYTES && Buffer.byteLength(key) > MAX_NAME_BYTES) {
      omitsHeaders = true;
      continue;
    }
    fields ??= new Map();
    fields.set(key, value === null ? { type: 'V', value } : { type: 'S', value });
  }
  if (omitsHeaders || budget.valuesLeft < 0) omitted?.('headers');
  if (record.key !== null && !isGenerated(record.key))
    fields = (fields ?? new Map<string, FieldValue>()).set(KEY_HEADER, { type: 'S', value: record.key });
  if (fields !== undefined) properties.headers = fields;
  if (bccKeys !== undefined) message.bccKeys = bccKeys;
  return message;
}

/** A deep copy. A view would pin the whole buffer that the message was read in. */
export function copyOf(message: Message): Message {
  const copy = (bytes: Uint8Array | null): Buffer | null => bytes && unpooledCopy(bytes);
  const { key, value, headers = [] } = toRecord(message, '', 0);
  const copies = headers.map((header) => ({ key: header.key, value: copy(header.value) }));
  return toMessage({ timestamp: 0, key: copy(key), value: copy(value), headers: copies }, '');
}

/** The message's time to live in ms. */
export function ttlOf({ expiration }: Properties): number | undefined {
  return expiration !== undefined && /^\+?\d{1,15}$/.test(expiration) ? Number(expiration) : undefined;
}

/** @returns whether the header was consumed as a message field or property */
function applyReservedHeader(
  message: { exchange: string; routingKey: string },
  properties: { -readonly [Name in keyof Properties]: Properties[Name] },
  key: string,
  text: string,
): boolean {
  const octet = OCTET_PROPERTY_BY_HEADER.get(key);
  const name = STRING_PROPERTY_BY_HEADER.get(key);
  if (octet !== undefined && /^\d{1,3}$/.test(text) && Number(text) < 256) properties[octet] = Number(text);
  else if (name !== undefined) properties[name] = text;
  else if (key === EXCHANGE) message.exchange = text;
  else if (key === ROUTING_KEY) message.routingKey = text;
  else if (key === TIMESTAMP && /^\d{1,20}$/.test(text)) properties.timestamp = BigInt.asUintN(64, BigInt(text));
  else return false;
  return true;
}

/**
 * Whether an AMQP header can be stored as a record header of the same name. Names that begin with `robust.` are
 * reserved, and record header names must be well-formed Unicode.
 */
function isPlain(name: string): boolean {
  return !name.startsWith('robust.') && !/\p{Surrogate}/u.test(name);
}

function textIn(bytes: Uint8Array): string {
  return textOf(Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length));
}

function tableIn(bytes: Uint8Array, budget: { valuesLeft: number }): ReadonlyMap<string, FieldValue> | undefined {
  try {
    return decodeTable(bytes, budget);
  } catch {
    return undefined;
  }
}

function isGenerated(key: Uint8Array): boolean {
  return key[0] === 0 && Buffer.from(key.subarray(0, GENERATED_KEY.length)).toString() === GENERATED_KEY;
}
