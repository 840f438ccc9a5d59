import { malformed } from '../../errors.ts';
import { ByteReader } from '../byte-reader.ts';
import { FilterCount } from '../limits.ts';
import { type PropertyName, readProperties } from '../properties.ts';
import { REASON } from '../reason-codes.ts';
import { checkFlags } from './ack.ts';
import type { Version } from './connect.ts';

export interface Unsubscribe {
  readonly type: 'unsubscribe';
  readonly packetId: number;
  readonly filters: readonly string[];
}

/** Layout: `0xA2 | packet id u16 | properties (MQTT 5 only) | { filter string }+` */
export function decodeUnsubscribe(firstByte: number, body: Uint8Array, version: Version): Unsubscribe {
  checkFlags(firstByte, 2, 'UNSUBSCRIBE'); // [MQTT-3.10.1-1]
  const reader = new ByteReader(body);
  const packetId = reader.u16();
  if (packetId === 0) throw malformed('packet id 0 in an UNSUBSCRIBE [MQTT-2.2.1-3]');
  if (version === 5) readProperties(reader, UNSUBSCRIBE_RULES);
  const filters: string[] = [];
  const count = new FilterCount();
  while (reader.remaining > 0) filters.push(count.add(reader.topicFilter()));
  if (filters.length === 0) throw malformed('an UNSUBSCRIBE without a filter [MQTT-3.10.3-2]');
  return { type: 'unsubscribe', packetId, filters };
}

const UNSUBSCRIBE_RULES = {
  packet: 'UNSUBSCRIBE',
  otherwise: REASON.malformedPacket,
  allowed: new Set<PropertyName>(['user']),
};
