/**
 * The body of a request or a one-way message:
 *
 *     0  timeout  u32   how long the sender waits, in ms; 0 for a message
 *     4  length   u8    of the service's name
 *     5  service  UTF-8
 *        the rest is the service's payload
 */
import { type Body, piecesOf } from './frame.ts';

const MAX_NAME_BYTES = 255;
/** Longer than any real timeout. */
const MAX_TIMEOUT_MS = 2 ** 31 - 1;

export interface Request {
  readonly timeoutMs: number;
  readonly service: string;
  readonly body: Uint8Array;
}

export function encodeRequest(service: string, timeoutMs: number, body: Body): readonly Uint8Array[] {
  const length = Buffer.byteLength(service);
  if (length > MAX_NAME_BYTES) throw new Error(`${service} is too long for the name of a service`);
  const head = Buffer.allocUnsafe(5 + length);
  head.writeUInt32BE(Math.min(Math.max(0, Math.ceil(timeoutMs)), MAX_TIMEOUT_MS), 0);
  head.writeUInt8(length, 4);
  head.write(service, 5);
  return [head, ...piecesOf(body)];
}

/** @throws RangeError if the bytes are not a valid request */
export function decodeRequest(bytes: Uint8Array): Request {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const timeoutMs = buffer.readUInt32BE(0);
  const end = 5 + buffer.readUInt8(4);
  if (end > buffer.length) throw new RangeError('the request is truncated within the service name');
  return { timeoutMs, service: buffer.toString('utf8', 5, end), body: buffer.subarray(end) };
}

/** Reads the service's name without joining the whole request. */
export function serviceOf(request: readonly Uint8Array[]): string {
  return decodeRequest(Buffer.concat(request, 5 + MAX_NAME_BYTES)).service;
}
