/** A message's properties are sent as one string: `name U+0001 value U+0002`, repeated. */
import type { OutgoingMessage, StoredMessage } from '../model/port.ts';
import { RemotingRefusal, Status } from './codes.ts';
import { CLUSTER_NAME } from './names.ts';

/** The length of the properties is a signed 16-bit integer. */
const MAX_BYTES = 32_767;
/** Apache's broker adds these to every message, with these values by default. */
const BROKER_PROPERTIES =
  property('CLUSTER', CLUSTER_NAME) + property('MSG_REGION', 'DefaultRegion') + property('TRACE_ON', 'true');
const NO_KEYS: readonly string[] = [];
const NO_PROPERTIES: ReadonlyMap<string, string> = new Map();

/** The fields of a send request that are not in the properties. */
export type Envelope = Pick<
  OutgoingMessage,
  'queue' | 'bornAt' | 'bornHost' | 'retries' | 'maxRetries' | 'compression'
> & {
  readonly nowMs: number;
  readonly producerGroup: string | undefined;
};

/** @throws RemotingRefusal */
export function toOutgoing(text: string, body: Uint8Array, flag: number, envelope: Envelope): OutgoingMessage {
  let properties: Map<string, string> | undefined;
  let id: string | undefined;
  let tag: string | undefined;
  let keys = NO_KEYS;
  let messageGroup: string | undefined;
  let traceContext: string | undefined;
  let delayLevel = 0;
  let deliverAt: number | undefined;
  let delayMs: number | undefined;
  let isHalf = false;
  let { producerGroup } = envelope;
  let checkAfterMs: number | undefined;
  for (let at = 0, end = 0; at < text.length; at = end + 1) {
    end = text.indexOf('\x02', at);
    if (end < 0) end = text.length;
    const pair = text.slice(at, end);
    const middle = pair.indexOf('\x01');
    if (middle < 1) continue;
    const name = pair.slice(0, middle);
    const value = pair.slice(middle + 1);
    switch (name) {
      case 'UNIQ_KEY':
        id = value || undefined;
        break;
      case 'TAGS':
        tag = value || undefined;
        break;
      case 'KEYS':
        keys = value.split(' ').filter((key) => key !== '');
        break;
      case '__SHARDINGKEY':
        messageGroup = value || undefined;
        break;
      case 'TRACE_CONTEXT':
        traceContext = value;
        break;
      case 'DELAY':
        delayLevel = numberIn(name, value);
        break;
      case 'TIMER_DELIVER_MS':
      case '__STARTDELIVERTIME':
        deliverAt = numberIn(name, value);
        break;
      case 'TIMER_DELAY_MS':
        delayMs = numberIn(name, value);
        break;
      case 'TIMER_DELAY_SEC':
        delayMs = 1000 * numberIn(name, value);
        break;
      case 'TRAN_MSG':
        isHalf = value === 'true';
        break;
      case 'PGROUP':
        producerGroup = value;
        break;
      case 'CHECK_IMMUNITY_TIME_IN_SECONDS': {
        const seconds = numberIn(name, value);
        if (seconds >= 0) checkAfterMs = 1000 * seconds;
        break;
      }
      // dropped: request options, and properties that a broker or consumer added to a message that is now being
      // forwarded
      case 'WAIT':
      case 'CLUSTER':
      case 'MSG_REGION':
      case 'TRACE_ON':
      case 'REAL_TOPIC':
      case 'REAL_QID':
      case 'MIN_OFFSET':
      case 'MAX_OFFSET':
      case 'CONSUME_START_TIME':
        break;
      default:
        properties ??= new Map();
        properties.set(name, value);
    }
  }
  if (delayMs !== undefined) deliverAt = envelope.nowMs + delayMs;
  return {
    id,
    body,
    tag,
    keys,
    messageGroup,
    properties: properties ?? NO_PROPERTIES,
    traceContext,
    flag: flag || undefined,
    queue: envelope.queue,
    bornAt: envelope.bornAt,
    bornHost: envelope.bornHost,
    retries: envelope.retries,
    maxRetries: envelope.maxRetries,
    compression: envelope.compression,
    delayLevel: delayLevel > 0 ? Math.min(delayLevel, 18) : undefined,
    deliverAt: delayLevel > 0 ? undefined : deliverAt,
    transaction: isHalf ? { producerGroup, checkAfterMs } : undefined,
  };
}

function numberIn(name: string, value: string): number {
  if (!/^-?\d{1,15}$/.test(value))
    throw new RemotingRefusal(Status.MESSAGE_ILLEGAL, `the property ${name} must be an integer`);
  return Number(value);
}

/**
 * Encodes a message's properties, omitting those from other protocols that this format cannot hold. If a name repeats,
 * clients keep the last value.
 */
export function propertiesOf(message: StoredMessage, more: string): string {
  let own = more + BROKER_PROPERTIES + property('UNIQ_KEY', message.id);
  own = appendIfFits(own, property('TAGS', message.tag));
  own = appendIfFits(own, property('RETRY_TOPIC', message.originalTopic));
  own = appendIfFits(own, property('__SHARDINGKEY', message.messageGroup));
  if (message.keys.length > 0) own = appendIfFits(own, property('KEYS', message.keys.join(' ')));
  own = appendIfFits(own, property('TRACE_CONTEXT', message.traceContext));
  own = appendIfFits(own, property('TIMER_DELIVER_MS', message.deliverAt?.toString()));
  own = appendIfFits(own, originPropertiesOf(message));
  let others = '';
  for (const [name, value] of message.properties) others += property(name, value);
  if (fits(others + own)) return others + own;
  let remaining = MAX_BYTES - Buffer.byteLength(own);
  others = '';
  for (const [name, value] of message.properties) {
    const one = property(name, value);
    const bytes = Buffer.byteLength(one);
    if (bytes > remaining) continue;
    remaining -= bytes;
    others += one;
  }
  return remaining < 0 ? more : others + own;
}

/** The properties that RocketMQ's broker adds to delayed, transactional, retried and dead-lettered messages. */
function originPropertiesOf(message: StoredMessage): string {
  const { delayLevel, deliverAt, producerGroup, originalTopic } = message;
  if ((delayLevel ?? deliverAt ?? producerGroup ?? originalTopic) === undefined) return '';
  return (
    property('REAL_TOPIC', message.topic) +
    property('REAL_QID', String(message.queue)) +
    property('DELAY', delayLevel?.toString()) +
    property('PGROUP', producerGroup) +
    property('ORIGIN_MESSAGE_ID', originalTopic && message.id)
  );
}

export function property(name: string, value: string | undefined): string {
  return value === undefined || hasSeparator(name) || hasSeparator(value) ? '' : `${name}\x01${value}\x02`;
}

function hasSeparator(text: string): boolean {
  return text.includes('\x01') || text.includes('\x02');
}

function appendIfFits(text: string, more: string): string {
  return more === '' || !fits(text + more) ? text : text + more;
}

function fits(text: string): boolean {
  return 3 * text.length <= MAX_BYTES || Buffer.byteLength(text) <= MAX_BYTES;
}
