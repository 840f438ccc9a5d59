/**
 * Converts between messages and records. docs/reference/protocols/records.md is the specification, and its examples are
 * run as tests.
 *
 * Two pseudo user properties carry what MQTT cannot express. `robust.tombstone`: the record's value is null, which
 * differs from an empty payload. `robust.key`: the record's key, where it does not follow from the topic name.
 */
import type { RecordToWrite, StoredRecord } from '@robustmq/core';
import type { OnOmitted } from '../../log/omissions.ts';
import { utf8Text } from '../../utf8.ts';
import type { Destination, NamedTopic, Naming } from '../mapping/rule-set.ts';
import type { Message, UserProperty } from './message.ts';
import { fitsMqtt, fromHeaders, toHeaders } from './properties-to-headers.ts';
import { StringCache } from './string-cache.ts';

export const TOMBSTONE = 'robust.tombstone';
export const KEY = 'robust.key';
export const KEY_BASE64 = 'robust.key.base64';
export const KEY_NULL = 'robust.key.null';

/**
 * Converts a message to a record. `client` is the publisher's id, given when one of its own subscriptions is no-local.
 * `robust.key` is honoured only if the message's name selects the topic itself, because otherwise the key is needed
 * to recover the name.
 */
export function toRecord(message: Message, destination: Destination, client?: string): RecordToWrite {
  let key: Uint8Array | null = keyOf(destination.key);
  let value: Uint8Array | null = message.payload;
  let { properties } = message;
  const { user } = properties;
  if (user?.some(isPseudo)) {
    const keyIsFree = destination.isKeyFree === true;
    const kept = user.filter(([name, text]) => {
      if (name === TOMBSTONE && text === '' && message.payload.length === 0) value = null;
      else if (keyIsFree && name === KEY) key = Buffer.from(text);
      else if (keyIsFree && name === KEY_BASE64) key = Buffer.from(text, 'base64');
      else if (keyIsFree && name === KEY_NULL) key = null;
      else return true;
      return false;
    });
    properties = { ...properties, user: kept };
  }
  const name = destination.isAmbiguous && message.topic;
  const headers = toHeaders({ qos: message.qos, retain: message.retain, properties, client, name });
  return { timestamp: message.timestamp, key, value, headers };
}

export interface RecordAsMessage {
  readonly message: Message;
  /** Client id of the publisher, if recorded. */
  readonly client: string | undefined;
}

/** Returns `undefined` if the record's key gives no name that maps back to this topic. */
export function fromRecord(
  topic: NamedTopic,
  record: Omit<StoredRecord, 'offset'>,
  naming: Pick<Naming, 'nameOf' | 'stores'>,
  omitted?: OnOmitted,
): RecordAsMessage | undefined {
  const key = record.key === null ? undefined : textOf(record.key);
  const envelope = fromHeaders(record.headers, omitted);
  const carried = envelope.name;
  // any producer can write the header, so it only chooses among the names that the record may have
  const name = carried !== undefined && naming.stores(topic, key, carried) ? carried : naming.nameOf(topic, key);
  if (name === undefined) return undefined;
  let { properties } = envelope;
  const pseudo: UserProperty[] = [];
  if (record.value === null) pseudo.push([TOMBSTONE, '']);
  if (name === topic.name && key !== name) {
    const property = keyProperty(record.key, key);
    if (fitsMqtt(property)) pseudo.push(property);
    else omitted?.('headers');
  }
  if (pseudo.length > 0) properties = { ...properties, user: [...pseudo, ...(properties.user ?? [])] };
  return {
    client: envelope.client,
    message: {
      topic: name,
      payload: record.value ?? NO_BYTES,
      qos: envelope.qos,
      retain: envelope.retain,
      timestamp: record.timestamp,
      properties,
    },
  };
}

const NO_BYTES = new Uint8Array(0);
const keys = new StringCache();
/** The previous record's key, since consecutive records often share it. */
let lastKey = { text: '', bytes: Buffer.alloc(0) };

function keyOf(text: string): Uint8Array {
  if (lastKey.text !== text) lastKey = { text, bytes: Buffer.from(text) };
  return lastKey.bytes;
}

function textOf(key: Uint8Array): string | undefined {
  const known = keys.find(key);
  if (known !== undefined) return known;
  const text = utf8Text(key);
  return text === undefined ? undefined : keys.add(text, key);
}

function keyProperty(key: Uint8Array | null, text: string | undefined): UserProperty {
  if (key === null) return [KEY_NULL, ''];
  return text === undefined || text.includes('\0') ? [KEY_BASE64, base64(key)] : [KEY, text];
}

function isPseudo([name]: UserProperty): boolean {
  return name === TOMBSTONE || name === KEY || name === KEY_BASE64 || name === KEY_NULL;
}

function base64(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('base64');
}
