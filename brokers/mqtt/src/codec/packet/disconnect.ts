import { malformed, protocolError } from '../../errors.ts';
import { ByteReader } from '../byte-reader.ts';
import { type Properties, type PropertyName, readProperties } from '../properties.ts';
import { REASON } from '../reason-codes.ts';
import type { Version } from './connect.ts';

export interface Disconnect {
  readonly type: 'disconnect';
  readonly reason: number;
  readonly properties: Properties;
}

/** Layout: `0xE0 | reason u8 | properties`. Both fields are optional, and exist only in MQTT 5. */
export function decodeDisconnect(firstByte: number, body: Uint8Array, version: Version): Disconnect {
  if ((firstByte & 0x0f) !== 0) throw protocolError('flags of a DISCONNECT that are not 0 [MQTT-3.14.1-1]');
  const reader = new ByteReader(body);
  if (version < 5 && reader.remaining > 0) throw malformed('a DISCONNECT with a body (section 3.14)');
  const reason = reader.remaining > 0 ? reader.u8() : REASON.success;
  const properties = reader.remaining > 0 ? readProperties(reader, DISCONNECT_RULES) : {};
  reader.done();
  return { type: 'disconnect', reason, properties };
}

/** Sent to MQTT 5 clients only. In earlier versions a server cannot send DISCONNECT. */
export function encodeDisconnect(reason: number): Buffer {
  return Buffer.of(0xe0, 1, reason);
}

const DISCONNECT_RULES = {
  packet: 'DISCONNECT',
  otherwise: REASON.protocolError,
  // Mosquitto's test suite has clients send a server reference, and expects it to be accepted
  allowed: new Set<PropertyName>(['sessionExpiry', 'reasonString', 'user', 'serverReference']),
};
