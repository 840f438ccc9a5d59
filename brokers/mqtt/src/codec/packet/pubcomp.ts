import type { PacketOutput } from '../packet-output.ts';
import { type Ack, checkFlags, decodeAck, writeAck } from './ack.ts';
import type { Version } from './connect.ts';

export interface Pubcomp extends Ack {
  readonly type: 'pubcomp';
}

/** Layout: `0x70 | packet id u16 | reason u8 | properties`. The last two fields exist only in MQTT 5. */
export function decodePubcomp(firstByte: number, body: Uint8Array, version: Version): Pubcomp {
  checkFlags(firstByte, 0, 'PUBCOMP');
  return { type: 'pubcomp', ...decodeAck(body, version, 'PUBCOMP', REASONS) };
}

export function writePubcomp(out: PacketOutput, packet: Pubcomp, version: Version): number {
  return writeAck(out, 0x70, packet, version);
}

const REASONS = new Set([0x00, 0x92]);
