/**
 *     frame = size(4) offset(1, in words) type(1) channel(2) extended-header [performative payload]
 */
import { ConditionError } from './condition.ts';
import { decode, encode, Fields, type Typed } from './values.ts';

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

/** Bytes that were received but not yet processed. */
export class ReceiveBuffer {
  #chunks: Buffer[] = [];
  #bytes = 0;

  add(chunk: Buffer): void {
    this.#chunks.push(chunk);
    this.#bytes += chunk.length;
  }

  take(bytes: number): Buffer | undefined {
    const first = this.#peek(bytes);
    if (first === undefined) return undefined;
    this.#bytes -= bytes;
    if (first.length === bytes) this.#chunks.shift();
    else this.#chunks[0] = first.subarray(bytes);
    return first.subarray(0, bytes);
  }

  /** An oversized frame is rejected as soon as its first four bytes arrive. */
  takeFrame(maxBytes: number): Buffer | undefined {
    const size = this.#peek(4)?.readUInt32BE();
    if (size === undefined) return undefined;
    if (size < HEADER_BYTES || size > maxBytes)
      throw new ConditionError(
        'amqp:connection:framing-error',
        `a frame must have 8 to ${maxBytes} bytes, not ${size}`,
      );
    return this.take(size);
  }

  #peek(bytes: number): Buffer | undefined {
    if (this.#bytes < bytes) return undefined;
    if ((this.#chunks[0]?.length ?? 0) < bytes) this.#chunks = [Buffer.concat(this.#chunks, this.#bytes)];
    return this.#chunks[0];
  }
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
  performative: Typed,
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
