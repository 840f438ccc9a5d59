import { malformed, protocolError } from '../../errors.ts';
import { ByteReader } from '../byte-reader.ts';
import type { PacketOutput } from '../packet-output.ts';
import { type PropertyName, readProperties } from '../properties.ts';
import { REASON } from '../reason-codes.ts';
import type { Version } from './connect.ts';

export interface Ack {
  readonly packetId: number;
  /** Success if the packet omits it, and before MQTT 5. */
  readonly reason: number;
}

/**
 * Decodes a PUBACK, PUBREC, PUBREL or PUBCOMP, which share one layout. Fields marked (5) exist only in MQTT 5.
 *
 *     packet id u16 | reason u8 (5, may be omitted with all that follows) | properties (5, may be omitted)
 */
export function decodeAck(body: Uint8Array, version: Version, packet: string, reasons: ReadonlySet<number>): Ack {
  const reader = new ByteReader(body);
  const packetId = reader.u16();
  if (packetId > 0 && body.length === 2) return { packetId, reason: REASON.success };
  if (packetId === 0) throw protocolError(`packet id 0 in a ${packet} [MQTT-2.2.1-3]`);
  let reason = 0;
  if (version === 5 && reader.remaining > 0) {
    reason = reader.u8();
    if (!reasons.has(reason)) throw protocolError(`reason 0x${reason.toString(16)} in a ${packet}`);
    if (reader.remaining > 0) readProperties(reader, { ...RULES, packet });
  }
  reader.done();
  return { packetId, reason };
}

/** Uses the short form where it is equivalent [section 3.4.2.1]. @returns the size of the packet */
export function writeAck(out: PacketOutput, firstByte: number, { packetId, reason }: Ack, version: Version): number {
  const bytes = version === 5 && reason !== REASON.success ? 5 : 4;
  const at = out.claim(bytes);
  const { page } = out;
  page[at] = firstByte;
  page[at + 1] = bytes - 2;
  page[at + 2] = packetId >> 8;
  page[at + 3] = packetId & 0xff;
  if (bytes === 5) page[at + 4] = reason;
  return bytes;
}

/** Checks that the flags of the first byte have the value that the spec requires. */
export function checkFlags(firstByte: number, flags: number, packet: string): void {
  if ((firstByte & 0x0f) !== flags) throw malformed(`flags of a ${packet} that are not ${flags} [MQTT-2.1.3-1]`);
}

const RULES = {
  otherwise: REASON.protocolError,
  allowed: new Set<PropertyName>(['reasonString', 'user']),
};
