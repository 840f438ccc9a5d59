/** Converts between messages and records. docs/reference/protocols/records.md is the specification. */
import { utf8Text } from '@robustmq/broker-common';
import type { Random, RecordHeader, RecordToWrite, Shard, StoredRecord } from '@robustmq/core';
import { EXPIRY_HEADERS } from '@robustmq/core/internal/broker';
import { RocketError } from '../errors.ts';
import { DLQ_PREFIX, groupOfRetryTopic, quoted, rocketNameOf, toTopicName } from './names.ts';
import type { Message, StoredMessage } from './port.ts';

/** RocketMQ's name for the tag, which SQL filters also use. */
export const TAG = 'TAGS';
const HEADER_PREFIX = 'robust.rocketmq.';
export const ID: string = `${HEADER_PREFIX}id`;
/**
 * The header that holds the message's keys. It is present, even if empty, exactly when the record's key is a message
 * group.
 */
export const KEYS: string = `${HEADER_PREFIX}keys`;
const BORN_AT = `${HEADER_PREFIX}born-at`;
const BORN_HOST = `${HEADER_PREFIX}born-host`;
const TRACE = `${HEADER_PREFIX}trace`;
const FLAG = `${HEADER_PREFIX}flag`;
const RETRIES = `${HEADER_PREFIX}retries`;
const DELIVER_AT = `${HEADER_PREFIX}deliver-at`;
const DELAY_LEVEL = `${HEADER_PREFIX}delay-level`;
const PRODUCER_GROUP = `${HEADER_PREFIX}producer-group`;
const ORIGINAL_TOPIC = `${HEADER_PREFIX}topic`;
const DEAD_TOPIC = 'robust.dead.topic';
const REPLACED_IN_RETRY = [ID, RETRIES, DELIVER_AT, DELAY_LEVEL, ORIGINAL_TOPIC];
const USER_PREFIX = 'robust.user.';

const MESSAGE_ID_PATTERN = /^[\x21-\x7e]{1,128}$/;
/**
 * The size limit of a message's properties. The remoting protocol encodes their length as a signed 16-bit integer, and
 * adds some properties of its own.
 */
const MAX_PROPERTY_BYTES = 32_000;
const NO_BODY = new Uint8Array(0);

const OFFSET_BITS = 48n;
const IN_RETRY_TOPIC = 1n << 62n;

/** @throws MESSAGE_INVALID, PROPERTIES_TOO_LARGE */
export function toRecord(message: Message, timestamp: number): RecordToWrite {
  const { id, messageGroup, tag } = message;
  if (!isMessageId(id))
    throw new RocketError(
      'MESSAGE_INVALID',
      `${quoted(id)} is not a valid message id: use 1 to 128 visible ASCII characters`,
    );
  const keys = message.keys.join(' ');
  const key = messageGroup || keys;
  const headers: RecordHeader[] = [];
  const add = (name: string, value: string | number | undefined): void => {
    if (value !== undefined) headers.push(header(name, value));
  };
  for (const [name, value] of message.properties) add(isReserved(name) ? USER_PREFIX + name : name, value);
  add(TAG, tag || undefined);
  add(KEYS, messageGroup ? keys : undefined);
  add(TRACE, message.traceContext || undefined);
  add(BORN_HOST, message.bornHost || undefined);
  add(PRODUCER_GROUP, message.producerGroup || undefined);
  let bytes = Buffer.byteLength(key);
  for (const each of headers) bytes += Buffer.byteLength(each.key) + (each.value?.length ?? 0) + 2;
  checkPropertyBytes(bytes);
  add(ID, id);
  add(BORN_AT, message.bornAt);
  add(FLAG, message.flag || undefined);
  add(RETRIES, message.retries || undefined);
  add(DELIVER_AT, message.deliverAt);
  add(DELAY_LEVEL, message.delayLevel || undefined);
  return { timestamp, key: key === '' ? null : Buffer.from(key), value: message.body, headers };
}

/** @throws PROPERTIES_TOO_LARGE */
export function checkPropertyBytes(bytes: number): void {
  if (bytes > MAX_PROPERTY_BYTES)
    throw new RocketError('PROPERTIES_TOO_LARGE', `properties of ${bytes} bytes, the limit is ${MAX_PROPERTY_BYTES}`);
}

/** `topic` is the name that the client uses. */
export function toStored(record: StoredRecord, shard: Shard, topic: string): StoredMessage {
  const { offset, timestamp } = record;
  const { own, properties } = decodeHeaders(record);
  const number = (name: string): number | undefined => {
    const text = own.get(name);
    return text !== undefined && /^-?\d{1,15}$/.test(text) ? Number(text) : undefined;
  };
  const key = record.key === null ? undefined : utf8Text(record.key);
  if (record.key !== null && key === undefined) properties.set('robust.key.base64', base64(record.key));
  const id = own.get(ID);
  const original = originalTopicOf(own.get(ORIGINAL_TOPIC), properties, topic);
  return {
    id: id !== undefined && isMessageId(id) ? id : idAt(shard, offset),
    body: record.value ?? NO_BODY,
    tag: own.get(TAG),
    keys: (own.get(KEYS) ?? key ?? '').split(' ').filter((each) => each !== ''),
    messageGroup: own.has(KEYS) ? key : undefined,
    properties,
    bornAt: number(BORN_AT),
    bornHost: own.get(BORN_HOST),
    traceContext: own.get(TRACE),
    flag: int32(number(FLAG)),
    retries: int32(number(RETRIES) ?? failuresOf(properties, topic)),
    deliverAt: number(DELIVER_AT),
    delayLevel: int32(number(DELAY_LEVEL)),
    producerGroup: own.get(PRODUCER_GROUP),
    topic,
    queue: shard.index,
    offset,
    storedAt: Math.max(0, timestamp),
    locator: locatorOf(topic, shard.index, offset),
    originalTopic: original === undefined ? undefined : rocketNameOf(original),
  };
}

/** False if `wanted` cannot be one of the message's keys. Much cheaper than {@link toStored}. */
export function mayHaveKey(record: StoredRecord, wanted: string): boolean {
  const isIn = (bytes: Uint8Array | null): boolean => bytes !== null && utf8Text(bytes)?.includes(wanted) === true;
  return isIn(record.key) || record.headers.some(({ key, value }) => key === KEYS && isIn(value));
}

/** Decodes the headers into message fields (`own`) and user properties. If a name repeats, the last value wins. */
export function decodeHeaders({
  headers,
}: Pick<StoredRecord, 'headers'>): Record<'own' | 'properties', Map<string, string>> {
  const own = new Map<string, string>();
  const properties = new Map<string, string>();
  for (const { key, value } of headers) {
    const text = value === null ? undefined : utf8Text(value);
    if (value === null) properties.set(`robust.null.${key}`, '');
    else if (text === undefined) properties.set(`robust.base64.${key}`, base64(value));
    else if (key === TAG || key.startsWith(HEADER_PREFIX)) own.set(key, text);
    else properties.set(key.startsWith(USER_PREFIX) ? key.slice(USER_PREFIX.length) : key, text);
  }
  return { own, properties };
}

/**
 * Copies a record for redelivery to a group that failed to process it. `topic` is where the record is stored. A dead
 * letter has no `delayLevel`.
 */
export function copyForRetry(
  record: StoredRecord,
  message: StoredMessage,
  topic: string,
  delayLevel?: number,
): StoredRecord {
  const headers = record.headers.filter(({ key }) => !REPLACED_IN_RETRY.includes(key));
  if (delayLevel !== undefined) headers.push(header(DELAY_LEVEL, delayLevel));
  headers.push(header(ID, message.id), header(RETRIES, (message.retries ?? 0) + 1));
  // a consumer of dead letters must see their retries under the topic that it has subscribed to
  const original = isRetryTopic(message.topic) ? message.originalTopic : undefined;
  headers.push(header(ORIGINAL_TOPIC, (original && toTopicName(original)) ?? topic));
  return { ...record, headers };
}

/** Uses the id format of RocketMQ 5 clients: a version and 16 bytes. */
export function newId(random: Random): string {
  return `01${random.uuid().replaceAll('-', '').toUpperCase()}`;
}

export function isMessageId(id: string): boolean {
  return MESSAGE_ID_PATTERN.test(id);
}

/**
 * Packs a message's position into a locator. One bit marks a retry topic, because clients name only the original topic.
 * Then come 14 bits of queue and 48 bits of offset.
 */
export function locatorOf(topic: string, queue: number, offset: number): bigint {
  const place = (BigInt(queue) << OFFSET_BITS) | BigInt(offset);
  return groupOfRetryTopic(topic) === undefined ? place : place | IN_RETRY_TOPIC;
}

export function parseLocator(locator: bigint): { isRetry: boolean; queue: number; offset: number } {
  return {
    isRetry: (locator & IN_RETRY_TOPIC) !== 0n,
    queue: Number((locator & ~IN_RETRY_TOPIC) >> OFFSET_BITS),
    offset: Number(BigInt.asUintN(Number(OFFSET_BITS), locator)),
  };
}

/** The offset of the shard's record that has this id unless a header gives it another. */
export function offsetInId(shard: Shard, id: string): number | undefined {
  const offset = Number.parseInt(id.slice(-12), 16);
  return offset >= 0 && idAt(shard, offset) === id ? offset : undefined;
}

/** The dead letter of a gRPC consumer is written by its group's queue, which counts deliveries in its own header. */
function failuresOf(properties: Map<string, string>, topic: string): number | undefined {
  return topic.startsWith(DLQ_PREFIX) ? Number(properties.get('robust.dead.deliveries')) : undefined;
}

/** A client that sends a failed message to the retry topic itself names the original topic in a property. */
function originalTopicOf(
  stored: string | undefined,
  properties: Map<string, string>,
  topic: string,
): string | undefined {
  const source = stored ?? properties.get(DEAD_TOPIC);
  const claimed = properties.get('RETRY_TOPIC');
  return claimed && isRetryTopic(source ?? topic) ? claimed : source;
}

function isRetryTopic(name: string): boolean {
  return groupOfRetryTopic(rocketNameOf(name)) !== undefined;
}

/** A deterministic id for a record that another protocol wrote. */
function idAt({ topic, index }: Shard, offset: number): string {
  const hex = (value: number, digits: number): string => value.toString(16).padStart(digits, '0');
  return `01${topic.id.replaceAll('-', '').slice(-16)}${hex(index, 4)}${hex(offset, 12)}`.toUpperCase();
}

function isReserved(name: string): boolean {
  return name === TAG || (name.startsWith('robust.') && name !== EXPIRY_HEADERS.ttl && name !== EXPIRY_HEADERS.at);
}

function header(key: string, value: string | number): RecordHeader {
  return { key, value: Buffer.from(String(value)) };
}

function int32(value: number | undefined): number | undefined {
  return value !== undefined && value === (value | 0) ? value : undefined;
}

function base64(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('base64');
}
