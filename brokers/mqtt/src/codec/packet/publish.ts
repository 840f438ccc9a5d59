import type { QoS } from '@robustmq/broker-common/internal/mqtt';
import { malformed, protocolError } from '../../errors.ts';
import { ByteReader } from '../byte-reader.ts';
import { ByteWriter, sizeOfVarint, writeVarint } from '../byte-writer.ts';
import type { PacketOutput } from '../packet-output.ts';
import {
  type Properties,
  type PropertyName,
  type PropertyRules,
  readProperties,
  writeProperties,
} from '../properties.ts';
import { REASON } from '../reason-codes.ts';
import type { Version } from './connect.ts';

export interface Publish {
  readonly type: 'publish';
  readonly qos: QoS;
  readonly dup: boolean;
  readonly retain: boolean;
  /** Empty when a topic alias replaces it. */
  readonly topic: string;
  /** 0 for QoS 0. */
  readonly packetId: number;
  readonly properties: Properties;
  /** A view of the input. */
  readonly payload: Uint8Array;
}

/**
 * Layout: `0x30 + flags | topic name string | packet id u16 (QoS 1, 2) | properties (MQTT 5 only) | payload`
 *
 * Bit masks of the flags in the first byte: DUP 0x08, QoS 0x06, RETAIN 0x01.
 */
export function decodePublish(
  firstByte: number,
  body: Uint8Array,
  version: Version,
  rules: PropertyRules = PUBLISH_RULES,
): Publish {
  const qos = (firstByte >> 1) & 0x03;
  const dup = (firstByte & 0x08) !== 0;
  if (qos === 3) throw malformed('QoS 3 [MQTT-3.3.1-4]');
  if (qos === 0 && dup && version > 3) throw malformed('DUP at QoS 0 [MQTT-3.3.1-2]');
  const reader = new ByteReader(body);
  // the name may be empty if a topic alias replaces it
  const aliased = version === 5 && body[0] === 0 && body[1] === 0;
  const topic = aliased ? reader.string() : reader.topicName();
  const packetId = qos === 0 ? 0 : reader.u16();
  if (qos > 0 && packetId === 0) throw protocolError('packet id 0 [MQTT-2.2.1-3]');
  const properties = version === 5 ? readProperties(reader, rules) : NO_PROPERTIES;
  if (aliased && properties.topicAlias === undefined)
    throw protocolError('an empty topic name without a topic alias (section 3.3.2.1)');
  return {
    type: 'publish',
    qos: qos as QoS, // 3 was refused above
    dup,
    retain: (firstByte & 0x01) !== 0,
    topic,
    packetId,
    properties,
    payload: reader.rest(),
  };
}

/** Payloads up to this size are copied after their header; larger ones are written without a copy. */
const MAX_COPIED_BYTES = 1024;

/** @returns the size of the packet */
export function writePublish(out: PacketOutput, packet: Publish, version: Version): number {
  const { topic, payload, qos } = packet;
  const first = 0x30 | (packet.dup ? 0x08 : 0) | (qos << 1) | (packet.retain ? 0x01 : 0);
  if (version !== 5 && last.payload === payload && last.topic === topic && last.first === first)
    return copyLastPacket(out, packet.packetId);
  const topicBytes = Buffer.byteLength(topic);
  let properties: Buffer = NO_BYTES;
  if (version === 5) {
    const writer = new ByteWriter(2);
    writeProperties(writer, packet.properties, new ByteWriter());
    properties = writer.take();
  }
  const remaining = 2 + topicBytes + (qos > 0 ? 2 : 0) + properties.length + payload.length;
  const bytes = 1 + sizeOfVarint(remaining) + remaining;
  const joined = payload.length <= MAX_COPIED_BYTES;
  const start = out.claim(joined ? bytes : bytes - payload.length);
  const { page } = out;
  page[start] = first;
  let at = writeVarint(page, start + 1, remaining);
  at = page.writeUInt16BE(topicBytes, at);
  at += page.write(topic, at);
  const idAt = at;
  if (qos > 0) at = page.writeUInt16BE(packet.packetId, at);
  page.set(properties, at);
  if (joined) page.set(payload, at + properties.length);
  else out.write(payload);
  if (joined && version !== 5) last = { first, topic, payload, page, start, bytes, idAt: idAt - start };
  return bytes;
}

/** A written packet. Its bytes stay unchanged as long as the page is referenced. */
interface WrittenPacket extends Pick<Publish, 'topic' | 'payload'> {
  readonly first: number;
  readonly page: Buffer;
  readonly start: number;
  readonly bytes: number;
  readonly idAt: number;
}

/**
 * The last small packet written for a version before MQTT 5. In a fan-out every subscriber gets the same bytes, except
 * for the packet id.
 */
let last: WrittenPacket = {
  first: 0,
  topic: '',
  payload: new Uint8Array(0),
  page: Buffer.alloc(0),
  start: 0,
  bytes: 0,
  idAt: 0,
};

function copyLastPacket(out: PacketOutput, packetId: number): number {
  const { page, start, bytes, idAt } = last;
  const at = out.claim(bytes);
  page.copy(out.page, at, start, start + bytes);
  if (packetId > 0) out.page.writeUInt16BE(packetId, at + idAt);
  return bytes;
}

const NO_PROPERTIES: Properties = Object.freeze({});
const NO_BYTES = Buffer.alloc(0);

const PUBLISH_RULES: PropertyRules = {
  packet: 'PUBLISH',
  otherwise: REASON.protocolError,
  // a subscription identifier comes from servers only [MQTT-3.3.4-6]
  allowed: new Set<PropertyName>([
    'payloadFormat',
    'messageExpiry',
    'topicAlias',
    'responseTopic',
    'correlationData',
    'user',
    'contentType',
  ]),
};

/** For a PUBLISH that a bridge gets from the other broker. */
export const SERVER_PUBLISH_RULES: PropertyRules = {
  ...PUBLISH_RULES,
  allowed: new Set([...PUBLISH_RULES.allowed, 'subscriptionIdentifiers']),
  isFromServer: true,
};
