/** The rules of the fixed header: `type and flags u8 | remaining length varint, at most 4 bytes`. */
import { MqttError, malformed } from '../errors.ts';
import { sizeOfVarint } from './byte-writer.ts';
import { MAX_CONNECT_BYTES } from './limits.ts';
import { REASON } from './reason-codes.ts';

export const CONNECT_TYPE = 1;
export const MAX_LENGTH_BYTES = 4;

/** Checks a remaining length that was encoded in `lengthBytes` bytes. */
export function remainingLengthError(
  type: number,
  length: number,
  lengthBytes: number,
  maxPacketBytes: number,
): MqttError | undefined {
  if (lengthBytes > sizeOfVarint(length)) return malformed('a remaining length longer than necessary [MQTT-1.5.5-1]');
  const bytes = 1 + lengthBytes + length;
  const limit = type === CONNECT_TYPE ? Math.min(MAX_CONNECT_BYTES, maxPacketBytes) : maxPacketBytes;
  if (bytes <= limit) return undefined;
  return new MqttError('MQTT_PROTOCOL', REASON.packetTooLarge, `a packet of ${bytes} bytes, the limit is ${limit}`);
}
