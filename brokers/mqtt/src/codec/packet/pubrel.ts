import { protocolError } from '../../errors.ts';
import type { PacketOutput } from '../packet-output.ts';
import { type Ack, decodeAck, writeAck } from './ack.ts';
import type { Version } from './connect.ts';

export interface Pubrel extends Ack {
  readonly type: 'pubrel';
}

/** Layout: `0x62 | packet id u16 | reason u8 | properties`. The last two fields exist only in MQTT 5. */
export function decodePubrel(firstByte: number, body: Uint8Array, version: Version): Pubrel {
  if ((firstByte & 0x0f) !== 2) throw protocolError('flags of a PUBREL that are not 2 [MQTT-3.6.1-1]');
  return { type: 'pubrel', ...decodeAck(body, version, 'PUBREL', REASONS) };
}

export function writePubrel(out: PacketOutput, packet: Pubrel, version: Version): number {
  return writeAck(out, 0x62, packet, version);
}

const REASONS = new Set([0x00, 0x92]);
