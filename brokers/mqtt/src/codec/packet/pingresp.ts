import type { PacketOutput } from '../packet-output.ts';

export interface Pingresp {
  readonly type: 'pingresp';
}

/** A PINGRESP is always the two bytes `D0 00`. */
export function writePingresp(out: PacketOutput): number {
  const at = out.claim(2);
  out.page[at] = 0xd0;
  out.page[at + 1] = 0;
  return 2;
}
