import type { PacketOutput } from '../packet-output.ts';
import { type Ack, checkFlags, decodeAck, writeAck } from './ack.ts';
import type { Version } from './connect.ts';

export interface Puback extends Ack {
  readonly type: 'puback';
}

/** Layout: `0x40 | packet id u16 | reason u8 | properties`. The last two fields exist only in MQTT 5. */
export function decodePuback(firstByte: number, body: Uint8Array, version: Version): Puback {
  checkFlags(firstByte, 0, 'PUBACK');
  return { type: 'puback', ...decodeAck(body, version, 'PUBACK', REASONS) };
}

export function writePuback(out: PacketOutput, packet: Puback, version: Version): number {
  return writeAck(out, 0x40, packet, version);
}

const REASONS = new Set([0x00, 0x10, 0x80, 0x83, 0x87, 0x90, 0x91, 0x97, 0x99]);
