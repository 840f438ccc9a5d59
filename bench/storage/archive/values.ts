import { randomBytes } from 'node:crypto';
import { crc32 } from 'node:zlib';

/**
 * sequence, 6 bytes | CRC-32 of sequence and filler, 4 bytes | filler
 *
 * The filler is a slice of a random pool, chosen by the sequence number, so every byte read back can be compared with
 * what was sent.
 */
export const VALUE_BYTES = 16_384;

const HEAD_BYTES = 10;
const FILLER_BYTES = VALUE_BYTES - HEAD_BYTES;
const pool = randomBytes(16 * 1024 * 1024);
/** A prime, so that consecutive values get different slices. */
const STRIDE = 7919;

export function benchValue(sequence: number): Buffer {
  const value = Buffer.alloc(VALUE_BYTES);
  value.writeUIntBE(sequence, 0, 6);
  const start = (sequence * STRIDE) % (pool.length - FILLER_BYTES);
  pool.copy(value, HEAD_BYTES, start, start + FILLER_BYTES);
  value.writeUInt32BE(checksum(value), 6);
  return value;
}

/** Returns undefined if the value differs from what was sent. */
export function sequenceOf(value: Buffer): number | undefined {
  if (value.length !== VALUE_BYTES || value.readUInt32BE(6) !== checksum(value)) return undefined;
  const sequence = value.readUIntBE(0, 6);
  return benchValue(sequence).equals(value) ? sequence : undefined;
}

function checksum(value: Buffer): number {
  return crc32(value.subarray(HEAD_BYTES), crc32(value.subarray(0, 6)));
}
