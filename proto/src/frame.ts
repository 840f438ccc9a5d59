/**
 * The frame format between two nodes, big-endian:
 *
 *     0  bytes        u32   body size
 *     4  kind         u8
 *     5  flags        u8    1: the message continues in another frame
 *     6  version      u16   protocol version of the body
 *     8  correlation  u32   message id; a response has the id of its request
 *    12  CRC          u32   CRC32C of the preceding 12 bytes
 *    16  body
 */
import { crc32cSmall } from '@robustmq/core/internal/batch';

export const HEADER_BYTES = 16;
/** Maximum body size of a received frame. */
export const MAX_FRAME_BYTES: number = 1024 * 1024;
/** Maximum body size of a sent frame. It bounds how long the next message has to wait. */
export const PART_BYTES: number = 256 * 1024;

export const KIND = {
  hello: 1,
  /** Sent instead of a hello, with the reason for rejecting the peer. */
  refusal: 2,
  request: 3,
  answer: 4,
  failure: 5,
  /** The caller no longer waits for the response. */
  cancel: 6,
  /** A one-way message. */
  message: 7,
  /** Keepalive. Its body is ignored. */
  alive: 8,
} as const;

const LAST_KIND = KIND.alive;
const MORE_FLAG = 1;

/** A body, optionally in pieces that are sent without concatenation. */
export type Body = Uint8Array | readonly Uint8Array[];

export interface FrameHeader {
  /** Body size. */
  readonly bytes: number;
  readonly kind: number;
  readonly more: boolean;
  readonly version: number;
  readonly correlation: number;
}

export interface Frame extends FrameHeader {
  readonly body: readonly Uint8Array[];
}

export function encodeHeader({ bytes, kind, more, version, correlation }: FrameHeader): Uint8Array {
  const header = Buffer.allocUnsafe(HEADER_BYTES);
  header.writeUInt32BE(bytes, 0);
  header.writeUInt8(kind, 4);
  header.writeUInt8(more ? MORE_FLAG : 0, 5);
  header.writeUInt16BE(version, 6);
  header.writeUInt32BE(correlation, 8);
  header.writeUInt32BE(crc32cSmall(header, 0, 12), 12);
  return header;
}

/** @throws Error that explains why the bytes are not a valid frame header */
export function decodeHeader(from: Uint8Array, maxBytes: number): FrameHeader {
  const header = Buffer.from(from.buffer, from.byteOffset, HEADER_BYTES);
  if (header.readUInt32BE(12) !== crc32cSmall(header, 0, 12))
    throw new Error(
      'the received data is not a valid frame: is something else connected to this port, or is TLS missing?',
    );
  const bytes = header.readUInt32BE(0);
  if (bytes > maxBytes) throw new Error(`a frame of ${bytes} bytes, the limit is ${maxBytes}`);
  const kind = header.readUInt8(4);
  if (kind < KIND.hello || kind > LAST_KIND) throw new Error(`a frame of unknown kind ${kind}`);
  return {
    bytes,
    kind,
    more: (header.readUInt8(5) & MORE_FLAG) !== 0,
    version: header.readUInt16BE(6),
    correlation: header.readUInt32BE(8),
  };
}

export function bytesOf(body: Body): number {
  if (!isPieces(body)) return body.length;
  let bytes = 0;
  for (const piece of body) bytes += piece.length;
  return bytes;
}

export function piecesOf(body: Body): readonly Uint8Array[] {
  return isPieces(body) ? body : [body];
}

/** Concatenates the pieces, copying only if there are several. */
export function joined(pieces: readonly Uint8Array[]): Uint8Array {
  const [first] = pieces;
  return first !== undefined && pieces.length === 1 ? first : Buffer.concat(pieces);
}

function isPieces(body: Body): body is readonly Uint8Array[] {
  return Array.isArray(body);
}
