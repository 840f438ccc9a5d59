/**
 * Reads and writes AMQP 1.0 frames.
 *
 *     frame = size(4) offset(1, in words) type(1) channel(2) extended-header [performative payload]
 */
import type { ChunkBuffer } from '@robustmq/broker-common/internal/net';
import { ConditionError } from './condition.ts';
import { decode, encode, Fields, type TypedValue } from './values.ts';

/** Size of a frame header, and also of a protocol header. */
export const HEADER_BYTES = 8;
export const AMQP_FRAME = 0;
export const SASL_FRAME = 1;

export interface Frame {
  readonly type: number;
  readonly channel: number;
  /** Undefined in a heartbeat. */
  readonly performative: Fields | undefined;
  readonly payload: Buffer;
}

/** Returns the next frame if it is complete. An oversized frame is rejected as soon as its first four bytes arrive. */
export function takeFrame(received: ChunkBuffer, maxBytes: number): Buffer | undefined {
  if (!received.gather(4)) return undefined;
  const size = received.bytes.readUInt32BE(received.offset);
  if (size < HEADER_BYTES || size > maxBytes)
    throw new ConditionError('amqp:connection:framing-error', `a frame must have 8 to ${maxBytes} bytes, not ${size}`);
  return received.take(size);
}

export function readFrame(bytes: Buffer): Frame {
  const at = 4 * bytes.readUInt8(4);
  if (at < HEADER_BYTES || at > bytes.length)
    throw new ConditionError('amqp:connection:framing-error', 'the data offset lies outside its frame');
  const body = at < bytes.length ? decode(bytes, at) : undefined;
  return {
    type: bytes.readUInt8(5),
    channel: bytes.readUInt16BE(6),
    performative: body && new Fields(body.value),
    payload: bytes.subarray(body?.end ?? at),
  };
}

/** Encodes the part of a frame that precedes its payload. */
export function frameStart(
  channel: number,
  performative: TypedValue,
  payloadBytes: number,
  type: number = AMQP_FRAME,
): Buffer {
  const body = encode(performative);
  const start = Buffer.allocUnsafe(HEADER_BYTES + body.length);
  start.writeUInt32BE(start.length + payloadBytes);
  start[4] = HEADER_BYTES / 4;
  start[5] = type;
  start.writeUInt16BE(channel, 6);
  body.copy(start, HEADER_BYTES);
  return start;
}
