/**
 * The wire format of the remoting protocol:
 *
 *     frame:                   length i32 | serialization u8 | header length u24 | header | body
 *     header, serialization 0: JSON {code, language, version, opaque, flag, remark, extFields}
 *     header, serialization 1: code i16 | language u8 | version i16 | opaque i32 | flag i32 |
 *                              remark length i32 | remark |
 *                              fields length i32 | (name length i16 | name | value length i32 | value)*
 */
import { ChunkBuffer } from '@robustmq/broker-common/internal/net';

export type Fields = Readonly<Record<string, string | undefined>>;

export interface Command {
  /** The request code, or the status of a response. */
  readonly code: number;
  readonly language: string;
  readonly version: number;
  /** The correlation id, which a response copies from its request. */
  readonly opaque: number;
  readonly flag: number;
  /** Whether the header uses RocketMQ's binary serialization instead of JSON. */
  readonly isBinary: boolean;
  readonly remark: string | undefined;
  readonly fields: Fields;
  /** A view of the bytes that were read. */
  readonly body: Buffer;
  /** The size of the whole frame. */
  readonly size: number;
}

export interface Header {
  readonly code: number;
  readonly opaque: number;
  readonly flag: number;
  readonly isBinary: boolean;
  readonly remark?: string | undefined;
  readonly fields?: Fields | undefined;
}

export const RESPONSE = 1;
export const ONE_WAY = 2;
/** Message properties take at most 32 KiB, and JSON may escape each byte as six. */
export const MAX_HEADER_BYTES = 262_144;
/** The protocol version number of RocketMQ 5.3.1. */
export const VERSION = 475;

const LANGUAGES = 'JAVA CPP DOTNET PYTHON DELPHI ERLANG RUBY OTHER HTTP GO PHP OMS RUST'.split(' ');
const BINARY_FIXED_BYTES = 21;

/** The bytes are not a valid frame. Nothing after them can be trusted, so the connection is closed. */
export class FrameError extends Error {}

/** Splits a socket's bytes into commands. Only a frame that spans chunks is copied, and only once. */
export class FrameReader {
  readonly #received = new ChunkBuffer();
  /** The size of the frame that has begun to arrive; 0 while it is not known. */
  awaited = 0;

  push(chunk: Buffer): void {
    this.#received.push(chunk);
  }

  /** Returns `undefined` if more bytes must arrive first. @throws FrameError */
  next(maxFrameBytes: number): Command | undefined {
    const received = this.#received;
    if (received.length < this.awaited || !received.gather(8)) return undefined;
    const size = 4 + received.bytes.readUInt32BE(received.offset);
    const word = received.bytes.readUInt32BE(received.offset + 4);
    const headerBytes = word & 0xff_ffff;
    if (word >>> 24 > 1 || 8 + headerBytes > size) throw new FrameError("this is not RocketMQ's remoting protocol");
    if (size > maxFrameBytes) throw new FrameError(`a frame has ${size} bytes, the limit is ${maxFrameBytes}`);
    if (headerBytes > MAX_HEADER_BYTES)
      throw new FrameError(`a header has ${headerBytes} bytes, the limit is ${MAX_HEADER_BYTES}`);
    this.awaited = size;
    if (!received.gather(size)) return undefined;
    const command = this.#decode(size);
    received.skip(size);
    this.awaited = 0;
    return command;
  }

  /** Returns the incoming frame without its body, or `undefined` until its header has arrived. @throws FrameError */
  peekHeader(): Command | undefined {
    const received = this.#received;
    const size = 8 + received.bytes.readUIntBE(received.offset + 5, 3);
    return received.gather(size) ? this.#decode(size) : undefined;
  }

  #decode(size: number): Command {
    const { bytes, offset } = this.#received;
    const from = offset + 8;
    const to = from + bytes.readUIntBE(offset + 5, 3);
    const body = bytes.subarray(to, offset + size);
    if (bytes[offset + 4] === 1) return fromBinary(bytes, from, to, body);
    return fromJson(bytes.toString('utf8', from, to), body, size);
  }
}

function fromJson(text: string, body: Buffer, size: number): Command {
  let header: unknown;
  try {
    header = JSON.parse(text);
  } catch {
    throw new FrameError('a header is not JSON');
  }
  if (!isObject(header) || !isInt32(header.code)) throw new FrameError('a header has no code');
  const { code, language, version, opaque, flag, remark, extFields } = header;
  const fields = isObject(extFields) ? extFields : {};
  for (const name in fields) {
    const value = fields[name];
    // the C++ client sends JSON numbers instead of strings
    if (typeof value !== 'string') fields[name] = typeof value === 'object' ? undefined : String(value);
  }
  return {
    code,
    language: typeof language === 'string' && LANGUAGES.includes(language) ? language : 'OTHER',
    version: isInt32(version) ? version : 0,
    opaque: isInt32(opaque) ? opaque : 0,
    flag: isInt32(flag) ? flag : 0,
    isBinary: false,
    remark: typeof remark === 'string' ? remark : undefined,
    fields: fields as Fields, // each value was made a string above
    body,
    size,
  };
}

export function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function isInt32(value: unknown): value is number {
  return typeof value === 'number' && (value | 0) === value;
}

function fromBinary(bytes: Buffer, from: number, to: number, body: Buffer): Command {
  requireWithin(from + BINARY_FIXED_BYTES, to);
  const remarkEnd = from + 17 + bytes.readUInt32BE(from + 13);
  requireWithin(remarkEnd + 4, to);
  const end = requireWithin(remarkEnd + 4 + bytes.readUInt32BE(remarkEnd), to);
  const fields: Record<string, string> = {};
  for (let at = remarkEnd + 4; at < end;) {
    const nameEnd = requireWithin(at + 2, end) + bytes.readUInt16BE(at);
    const valueEnd = requireWithin(requireWithin(nameEnd + 4, end) + bytes.readUInt32BE(nameEnd), end);
    // most names on the hot path are one letter
    const name =
      nameEnd - at === 3 ? String.fromCharCode(bytes.readUInt8(at + 2)) : bytes.toString('utf8', at + 2, nameEnd);
    fields[name] = bytes.toString('utf8', nameEnd + 4, valueEnd);
    at = valueEnd;
  }
  return {
    code: bytes.readInt16BE(from),
    language: LANGUAGES[bytes.readUInt8(from + 2)] ?? 'OTHER',
    version: bytes.readInt16BE(from + 3),
    opaque: bytes.readInt32BE(from + 5),
    flag: bytes.readInt32BE(from + 9),
    isBinary: true,
    remark: remarkEnd > from + 17 ? bytes.toString('utf8', from + 17, remarkEnd) : undefined,
    fields,
    body,
    size: 8 + to - from + body.length,
  };
}

function requireWithin(at: number, end: number): number {
  if (at > end) throw new FrameError('a header ends before its fields do');
  return at;
}

/** Encodes everything in a frame except its body. */
export function encodeHead(header: Header, bodyBytes: number): Buffer {
  const head = header.isBinary ? toBinary(header) : toJson(header);
  head.writeUInt32BE(head.length - 4 + bodyBytes, 0);
  head.writeUInt32BE((header.isBinary ? 0x100_0000 : 0) + head.length - 8, 4);
  return head;
}

function toJson({ code, opaque, flag, remark, fields }: Header): Buffer {
  const json = JSON.stringify({ code, language: 'JAVA', version: VERSION, opaque, flag, remark, extFields: fields });
  return Buffer.from(`12345678${json}`);
}

function toBinary({ code, opaque, flag, remark = '', fields = {} }: Header): Buffer {
  let fieldBytes = 0;
  for (const name in fields) {
    const value = fields[name];
    if (value !== undefined) fieldBytes += 6 + Buffer.byteLength(name) + Buffer.byteLength(value);
  }
  const remarkBytes = Buffer.byteLength(remark);
  const head = Buffer.allocUnsafe(8 + BINARY_FIXED_BYTES + remarkBytes + fieldBytes);
  head.writeInt16BE(code, 8);
  head.writeUInt8(0, 10);
  head.writeInt16BE(VERSION, 11);
  head.writeInt32BE(opaque, 13);
  head.writeInt32BE(flag, 17);
  head.writeInt32BE(remarkBytes, 21);
  let at = head.writeInt32BE(fieldBytes, 25 + head.write(remark, 25));
  for (const name in fields) {
    const value = fields[name];
    if (value === undefined) continue;
    const nameBytes = head.write(name, at + 2);
    at = head.writeUInt16BE(nameBytes, at) + nameBytes;
    const valueBytes = head.write(value, at + 4);
    at = head.writeUInt32BE(valueBytes, at) + valueBytes;
  }
  return head;
}
