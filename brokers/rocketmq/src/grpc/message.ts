/** Converts between gRPC messages and the model's messages. */
import { hash } from 'node:crypto';
import type { Delivery, OutgoingMessage, StoredMessage } from '../model/port.ts';
import { type Decoded, type Encodable, msOf, toProtoTime } from './codec.ts';
import { DigestType, Encoding, MessageType } from './messages.ts';
import { type CodeName, GrpcRefusal } from './status.ts';

/** Property names that are reserved because they have a meaning for remoting clients. */
const SYSTEM_PROPERTIES = new Set(
  `TAGS KEYS UNIQ_KEY WAIT DELAY RETRY_TOPIC REAL_TOPIC REAL_QID TRAN_MSG PGROUP MIN_OFFSET MAX_OFFSET ORIGIN_MESSAGE_ID RECONSUME_TIME
  MAX_RECONSUME_TIMES CONSUME_START_TIME POP_CK TIMER_DELAY_MS TIMER_DELAY_SEC TIMER_DELIVER_MS __SHARDINGKEY`.split(
    /\s+/,
  ),
);
const CONTROL_CHARACTER = /\p{Cc}/u;
/** The largest protobuf timestamp, the end of the year 9999. The Java client fails on later ones. */
const MAX_TIME = 253_402_300_799_999;

/** @throws GrpcRefusal */
export function toOutgoingMessage(
  { systemProperties: system, userProperties, body }: Decoded<'Message'>,
  peerHost: string,
): OutgoingMessage {
  if (system === null || system.messageId.trim() === '')
    throw new GrpcRefusal('ILLEGAL_MESSAGE_ID', 'a message needs an id');
  const { tag, keys, messageGroup, messageType, bornTimestamp, deliveryTimestamp } = system;
  checkText('ILLEGAL_MESSAGE_ID', 'an id', system.messageId);
  checkText('ILLEGAL_MESSAGE_TAG', 'a tag', tag);
  if (tag.includes('|'))
    throw new GrpcRefusal('ILLEGAL_MESSAGE_TAG', 'a tag cannot contain |, which joins tags in filters');
  for (const key of keys) checkText('ILLEGAL_MESSAGE_KEY', 'a key', key);
  checkText('ILLEGAL_MESSAGE_GROUP', 'a message group', messageGroup);
  if (messageType > MessageType.TRANSACTION)
    throw new GrpcRefusal('UNSUPPORTED', 'lite topics and priorities are not supported: send the message without them');
  const isHalf = messageType === MessageType.TRANSACTION;
  if (isHalf && deliveryTimestamp !== null)
    throw new GrpcRefusal('MESSAGE_PROPERTY_CONFLICT_WITH_TYPE', 'a transactional message cannot have a delivery time');
  const checkAfter = system.orphanedTransactionRecoveryDuration;
  return {
    id: system.messageId,
    body,
    tag: tag || undefined,
    keys,
    messageGroup: messageGroup || undefined,
    properties: propertiesOf(userProperties),
    bornAt: bornTimestamp === null ? undefined : clampTime(msOf(bornTimestamp)),
    bornHost: system.bornHost || peerHost,
    traceContext: system.traceContext || undefined,
    deliverAt: deliveryTimestamp === null ? undefined : msOf(deliveryTimestamp),
    compression: system.bodyEncoding === Encoding.GZIP ? 'gzip' : undefined,
    transaction: isHalf ? { checkAfterMs: (checkAfter && msOf(checkAfter)) || undefined } : undefined,
  };
}

/**
 * Converts a stored message to its gRPC form. A message without a receipt handle is a half message (transactional and
 * not yet committed).
 */
export function wireMessage(
  message: StoredMessage & Partial<Delivery>,
  topic: string,
  receiptHandle?: string,
): Encodable<'Message'> {
  const { id, body, messageGroup, deliverAt, originalTopic } = message;
  return {
    topic: { name: topic },
    body,
    userProperties: Object.fromEntries(userPropertiesOf(message)),
    systemProperties: {
      messageId: id,
      tag: message.tag,
      keys: message.keys,
      messageGroup,
      messageType: MessageType[typeOf(message)],
      // MD5, because clients disagree about how to format a CRC
      bodyDigest: { type: DigestType.MD5, checksum: hash('md5', body).toUpperCase() },
      bodyEncoding: Encoding.IDENTITY,
      bornTimestamp: toProtoTime(clampTime(message.bornAt ?? message.storedAt)),
      bornHost: message.bornHost,
      storeTimestamp: toProtoTime(clampTime(message.storedAt)),
      deliveryTimestamp: deliverAt === undefined ? undefined : toProtoTime(clampTime(deliverAt)),
      queueId: message.queue,
      queueOffset: message.offset,
      receiptHandle,
      deliveryAttempt: message.attempt,
      traceContext: message.traceContext,
      deadLetterQueue: originalTopic === undefined ? undefined : { topic: originalTopic, messageId: id },
    },
  };
}

/** A remoting consumer that resends a failed message adds system properties, which are not the application's. */
function userPropertiesOf({ properties, originalTopic }: StoredMessage): Iterable<[string, string]> {
  return originalTopic === undefined ? properties : [...properties].filter(([name]) => !SYSTEM_PROPERTIES.has(name));
}

function checkText(code: CodeName, what: string, text: string): void {
  if (text !== '' && text.trim() === '') throw new GrpcRefusal(code, `${what} cannot be blank`);
  if (CONTROL_CHARACTER.test(text)) throw new GrpcRefusal(code, `${what} cannot contain control characters`);
}

function propertiesOf(userProperties: Readonly<Record<string, string>>): Map<string, string> {
  const properties = new Map(Object.entries(userProperties));
  for (const [name, value] of properties) {
    if (SYSTEM_PROPERTIES.has(name))
      throw new GrpcRefusal(
        'ILLEGAL_MESSAGE_PROPERTY_KEY',
        `the property ${name} is reserved by RocketMQ: choose another name`,
      );
    if (CONTROL_CHARACTER.test(name) || CONTROL_CHARACTER.test(value))
      throw new GrpcRefusal(
        'ILLEGAL_MESSAGE_PROPERTY_KEY',
        `the property ${JSON.stringify(name)} contains a control character`,
      );
  }
  return properties;
}

function typeOf({ handle, messageGroup, deliverAt }: Partial<Delivery>): keyof typeof MessageType {
  if (handle === undefined) return 'TRANSACTION';
  if (deliverAt !== undefined) return 'DELAY';
  return messageGroup === undefined ? 'NORMAL' : 'FIFO';
}

function clampTime(ms: number): number {
  return Math.min(Math.max(ms, 0), MAX_TIME);
}
