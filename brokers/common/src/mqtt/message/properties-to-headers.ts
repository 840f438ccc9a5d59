import type { RecordHeader } from '@robustmq/core';
import type { OnOmitted } from '../../log/omissions.ts';
import { utf8Text } from '../../utf8.ts';
import { type MessageProperties, NO_PROPERTIES, type QoS, type UserProperty } from './message.ts';

/**
 * Headers and user properties with this prefix are reserved for this project. docs/reference/protocols/records.md lists
 * them.
 */
export const RESERVED_PREFIX = 'robust.';

export interface Envelope {
  readonly qos: QoS;
  readonly retain: boolean;
  readonly properties: MessageProperties;
  /** The publisher's client id, if subscribers may need to recognize their own messages. */
  readonly client?: string | undefined;
  /** The MQTT name, if the record's key does not determine it. */
  readonly name?: string | undefined;
}

/**
 * Encodes a message's MQTT metadata as record headers: fields under the reserved prefix, then user properties under
 * their own names.
 */
export function toHeaders(envelope: Envelope): RecordHeader[] {
  const { qos, retain, properties, client, name } = envelope;
  const headers: RecordHeader[] = [];
  if (qos !== 1) headers.push(qos === 0 ? QOS_0 : QOS_2);
  if (properties === NO_PROPERTIES && !retain && client === undefined && name === undefined) return headers;
  const field = (which: keyof typeof FIELDS, value: string): void => {
    headers.push({ key: FIELDS[which], value: Buffer.from(value) });
  };
  if (retain) field('retain', '1');
  if (client !== undefined) field('client', client);
  if (name !== undefined) field('name', name);
  if (properties.payloadFormat !== undefined) field('payloadFormat', String(properties.payloadFormat));
  if (properties.expiry !== undefined) field('expiry', String(properties.expiry));
  if (properties.contentType !== undefined) field('contentType', properties.contentType);
  if (properties.responseTopic !== undefined) field('responseTopic', properties.responseTopic);
  if (properties.correlationData !== undefined)
    headers.push({ key: FIELDS.correlationData, value: properties.correlationData });
  for (const user of properties.user ?? []) headers.push(toHeader(user));
  return headers;
}

/** The inverse of `toHeaders`. Leaves out a header that is too long for an MQTT property. */
export function fromHeaders(headers: readonly RecordHeader[], omitted?: OnOmitted): Envelope {
  const [first] = headers;
  if (first === undefined) return PLAIN_QOS_1_ENVELOPE;
  if (headers.length === 1 && first.key === FIELDS.qos && first.value?.length === 1 && first.value[0] === 0x30)
    return PLAIN_QOS_0_ENVELOPE;
  let qos: QoS = 1; // a record without a QoS header counts as QoS 1
  let retain = false;
  let client: string | undefined;
  let carried: string | undefined;
  const properties: { -readonly [K in keyof MessageProperties]: MessageProperties[K] } = {};
  const user: UserProperty[] = [];
  const seen = new Set<string>();
  for (const header of headers) {
    const name = header.key.startsWith(RESERVED_PREFIX) && !seen.has(header.key) ? fieldOf(header) : undefined;
    if (name === undefined || header.value === null) {
      const property = toProperty(header);
      if (fitsMqtt(property)) user.push(property);
      else omitted?.('headers');
      continue;
    }
    seen.add(header.key);
    const text = utf8Text(header.value) ?? '';
    if (name === 'qos') qos = text === '0' ? 0 : text === '2' ? 2 : 1;
    else if (name === 'retain') retain = true;
    else if (name === 'client') client = text;
    else if (name === 'name') carried = text;
    else if (name === 'payloadFormat') properties.payloadFormat = text === '1' ? 1 : 0;
    else if (name === 'expiry') properties.expiry = Number(text);
    else if (name === 'contentType') properties.contentType = text;
    else if (name === 'responseTopic') properties.responseTopic = text;
    else properties.correlationData = header.value;
  }
  if (user.length > 0) properties.user = user;
  return { qos, retain, client, name: carried, properties };
}

const FIELDS = {
  qos: 'robust.mqtt.qos',
  retain: 'robust.mqtt.retain',
  client: 'robust.mqtt.client',
  name: 'robust.mqtt.name',
  payloadFormat: 'robust.mqtt.payload-format',
  expiry: 'robust.mqtt.expiry',
  contentType: 'robust.mqtt.content-type',
  responseTopic: 'robust.mqtt.response-topic',
  correlationData: 'robust.mqtt.correlation-data',
} as const;

const PLAIN_QOS_1_ENVELOPE: Envelope = Object.freeze({ qos: 1, retain: false, properties: NO_PROPERTIES });
const PLAIN_QOS_0_ENVELOPE: Envelope = Object.freeze({ qos: 0, retain: false, properties: NO_PROPERTIES });
const QOS_0: RecordHeader = { key: FIELDS.qos, value: Buffer.from('0') };
const QOS_2: RecordHeader = { key: FIELDS.qos, value: Buffer.from('2') };
const MAX_TEXT_BYTES = 65_535;
const MAX_EXPIRY = 2 ** 32 - 1;

/** The field that a header encodes, if its value is one that this project would have written. */
function fieldOf({ key, value }: RecordHeader): keyof typeof FIELDS | undefined {
  if (value === null || value.length > MAX_TEXT_BYTES) return undefined;
  if (key === FIELDS.correlationData) return 'correlationData';
  const text = utf8Text(value);
  if (text === undefined) return undefined;
  switch (key) {
    case FIELDS.qos:
      return text === '0' || text === '2' ? 'qos' : undefined;
    case FIELDS.retain:
      return text === '1' ? 'retain' : undefined;
    case FIELDS.client:
      return 'client';
    case FIELDS.name:
      return 'name';
    case FIELDS.payloadFormat:
      return text === '0' || text === '1' ? 'payloadFormat' : undefined;
    case FIELDS.expiry:
      return /^(0|[1-9]\d{0,9})$/.test(text) && Number(text) <= MAX_EXPIRY ? 'expiry' : undefined;
    case FIELDS.contentType:
      return text.includes('\0') ? undefined : 'contentType';
    case FIELDS.responseTopic:
      return text === '' || /[\0+#]/.test(text) ? undefined : 'responseTopic';
    default:
      return undefined;
  }
}

const USER_PREFIX = 'robust.user.';
const NULL_PREFIX = 'robust.null.';
const BASE64_PREFIX = 'robust.base64.';
const TEXT_PREFIX = 'robust.text.';

/**
 * Converts any header to a user property. Text is kept as it is; other values get a name prefix that identifies their
 * encoding.
 */
function toProperty({ key: name, value }: RecordHeader): UserProperty {
  // a subscriber must disconnect on U+0000 [MQTT-1.5.4-2], and would then get the message again
  const key = name.includes('\0') ? name.replaceAll('\0', '\uFFFD') : name;
  const text = value === null ? undefined : utf8Text(value);
  if (value === null) return [NULL_PREFIX + key, ''];
  if (text === undefined || text.includes('\0')) return [BASE64_PREFIX + key, Buffer.from(value).toString('base64')];
  if (key.startsWith(USER_PREFIX + RESERVED_PREFIX) && unescaped(key.slice(USER_PREFIX.length), text) === undefined)
    return [key.slice(USER_PREFIX.length), text];
  if (key.startsWith(RESERVED_PREFIX)) return [TEXT_PREFIX + key, text];
  return [key, text];
}

function toHeader([name, value]: UserProperty): RecordHeader {
  if (!name.startsWith(RESERVED_PREFIX)) return { key: name, value: Buffer.from(value) };
  return unescaped(name, value) ?? { key: USER_PREFIX + name, value: Buffer.from(value) };
}

/** The header from which {@link toProperty} produced this property, if any. */
function unescaped(name: string, value: string): RecordHeader | undefined {
  const candidate = decodeEscapedHeader(name, value);
  if (candidate === undefined || fieldOf(candidate) !== undefined) return undefined;
  if (candidate.key.startsWith(USER_PREFIX + RESERVED_PREFIX) && name.startsWith(TEXT_PREFIX)) return undefined;
  const [roundTripName, text] = toProperty(candidate);
  return roundTripName === name && text === value ? candidate : undefined;
}

function decodeEscapedHeader(name: string, value: string): RecordHeader | undefined {
  if (name.startsWith(NULL_PREFIX)) return { key: name.slice(NULL_PREFIX.length), value: null };
  if (name.startsWith(BASE64_PREFIX))
    return { key: name.slice(BASE64_PREFIX.length), value: Buffer.from(value, 'base64') };
  if (name.startsWith(TEXT_PREFIX)) return { key: name.slice(TEXT_PREFIX.length), value: Buffer.from(value) };
  return undefined;
}

export function fitsMqtt(property: UserProperty): boolean {
  return property.every((text) => text.length * 3 <= MAX_TEXT_BYTES || Buffer.byteLength(text) <= MAX_TEXT_BYTES);
}
