import type { PacketOutput } from '../packet-output.ts';
import { type Ack, checkFlags, decodeAck, writeAck } from './ack.ts';
import type { Version } from './connect.ts';

export interface Pubrec extends Ack {
  readonly type: 'pubrec';
}

/** Layout: `0x50 | packet id u16 | reason u8 | properties`. The last two fields exist only in MQTT 5. */
export function decodePubrec(firstByte: number, body: Uint8Array, version: Version): Pubrec {
  checkFlags(firstByte, 0, 'PUBREC');
  return { type: 'pubrec', ...decodeAck(body, version, 'PUBREC', REASONS) };
}

export function writePubrec(out: PacketOutput, packet: Pubrec, version: Version): number {
  return writeAck(out, 0x50, packet, version);
}

const REASONS = new Set([0x00, 0x10, 0x80, 0x83, 0x87, 0x90, 0x91, 0x97, 0x99]);
