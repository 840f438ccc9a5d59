/** Body of non-append entries: nonce u32, id length u32, the id, and in a create entry core's state. */
export interface SegmentBody {
  readonly nonce: number;
  readonly id: string;
  readonly state: Buffer;
}

export function encodeBody(nonce: number, id: string, state: Uint8Array = EMPTY_BYTES): Buffer {
  const name = Buffer.from(id);
  const bytes = Buffer.allocUnsafe(8 + name.length + state.length);
  bytes.writeUInt32LE(nonce, 0);
  bytes.writeUInt32LE(name.length, 4);
  bytes.set(name, 8);
  bytes.set(state, 8 + name.length);
  return bytes;
}

export function decodeBody(bytes: Buffer): SegmentBody {
  const end = 8 + bytes.readUInt32LE(4);
  return { nonce: bytes.readUInt32LE(0), id: bytes.toString('utf8', 8, end), state: Buffer.from(bytes.subarray(end)) };
}

const EMPTY_BYTES = new Uint8Array(0);
