import type { QoS, UserProperty } from '@robustmq/broker-common/internal/mqtt';
import { malformed } from '../../errors.ts';
import { ByteReader } from '../byte-reader.ts';
import { FilterCount } from '../limits.ts';
import { type PropertyName, readProperties } from '../properties.ts';
import { REASON } from '../reason-codes.ts';
import { checkFlags } from './ack.ts';
import type { Version } from './connect.ts';

export interface Subscribe {
  readonly type: 'subscribe';
  readonly packetId: number;
  readonly identifier: number | undefined;
  /** User properties (MQTT 5 only). */
  readonly user?: readonly UserProperty[] | undefined;
  readonly requests: readonly SubscribeRequest[];
}

export interface SubscribeRequest {
  readonly filter: string;
  readonly qos: QoS;
  readonly noLocal: boolean;
  readonly retainAsPublished: boolean;
  readonly retainHandling: 0 | 1 | 2;
}

/**
 * Layout: `0x82 | packet id u16 | properties (MQTT 5 only) | { filter string | options u8 }+`
 *
 * Option bit masks: QoS 0x03, and in MQTT 5 no local 0x04, retain as published 0x08, retain handling 0x30.
 */
export function decodeSubscribe(firstByte: number, body: Uint8Array, version: Version): Subscribe {
  checkFlags(firstByte, 2, 'SUBSCRIBE'); // [MQTT-3.8.1-1]
  const reader = new ByteReader(body);
  const packetId = reader.u16();
  if (packetId === 0) throw malformed('packet id 0 in a SUBSCRIBE [MQTT-2.2.1-3]');
  const properties = version === 5 ? readProperties(reader, SUBSCRIBE_RULES) : {};
  const requests: SubscribeRequest[] = [];
  const count = new FilterCount();
  while (reader.remaining > 0) requests.push(readRequest(reader, version, count));
  if (requests.length === 0) throw malformed('a SUBSCRIBE without a filter [MQTT-3.8.3-2]');
  const { subscriptionIdentifiers, user } = properties;
  return { type: 'subscribe', packetId, identifier: subscriptionIdentifiers?.[0], requests, ...(user && { user }) };
}

function readRequest(reader: ByteReader, version: Version, count: FilterCount): SubscribeRequest {
  const filter = count.add(reader.topicFilter());
  const options = reader.u8();
  const qos = options & 0x03;
  const retainHandling = (options >> 4) & 0x03;
  if (qos === 3) throw malformed('a subscription of QoS 3 [MQTT-3.8.3-4]');
  if (retainHandling === 3) throw malformed('retain handling 3 (section 3.8.3.1)');
  if ((options & (version === 5 ? 0xc0 : 0xfc)) !== 0) throw malformed('reserved subscription options [MQTT-3.8.3-5]');
  return {
    filter,
    qos: qos as QoS, // 3 was refused above
    noLocal: (options & 0x04) !== 0,
    retainAsPublished: (options & 0x08) !== 0,
    retainHandling: retainHandling as 0 | 1 | 2, // 3 was refused above
  };
}

const SUBSCRIBE_RULES = {
  packet: 'SUBSCRIBE',
  otherwise: REASON.malformedPacket,
  allowed: new Set<PropertyName>(['subscriptionIdentifiers', 'user']),
};
