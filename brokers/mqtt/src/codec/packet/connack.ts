import { ByteWriter, frame } from '../byte-writer.ts';
import { type Properties, writeProperties } from '../properties.ts';
import type { Version } from './connect.ts';

export interface Connack {
  readonly type: 'connack';
  readonly sessionPresent: boolean;
  /** An MQTT 5 reason code, or an MQTT 3 return code. */
  readonly code: number;
  readonly properties: Properties;
}

/** Layout: `0x20 | acknowledge flags u8 | code u8 | properties (MQTT 5 only)` */
export function encodeConnack(packet: Connack, version: Version): Buffer {
  const writer = new ByteWriter().u8(packet.sessionPresent ? 1 : 0).u8(packet.code);
  if (version === 5) writeProperties(writer, packet.properties, new ByteWriter());
  return frame(0x20, writer.take());
}
