import { ByteWriter, frame } from '../byte-writer.ts';
import { writeProperties } from '../properties.ts';
import type { Version } from './connect.ts';

export interface Suback {
  readonly type: 'suback';
  readonly packetId: number;
  /** One per filter, in order [MQTT-3.8.4-6]: the granted QoS, or a failure code. */
  readonly codes: readonly number[];
  /** Human-readable reason string (MQTT 5). */
  readonly reason?: string;
}

/** Layout: `0x90 | packet id u16 | properties (MQTT 5 only) | { code u8 }+` */
export function encodeSuback({ packetId, codes, reason }: Suback, version: Version): Buffer {
  const writer = new ByteWriter().u16(packetId);
  if (version === 5) writeProperties(writer, reason === undefined ? {} : { reasonString: reason }, new ByteWriter());
  for (const code of codes) writer.u8(version < 5 && code > 2 ? 0x80 : code);
  return frame(0x90, writer.take());
}
