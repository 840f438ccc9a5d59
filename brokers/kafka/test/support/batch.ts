import { crc32c } from '@node-rs/crc32';
import { encodeBatch } from '@robustmq/core';

export interface BatchOptions {
  readonly records?: number;
  readonly payload?: number;
  readonly attributes?: number;
  readonly producerId?: number;
  readonly baseSequence?: number;
  readonly timestamp?: number;
}

/** Builds a record batch whose records total `payload` bytes. The first record's value is padded to reach that size. */
export function makeBatch(options: BatchOptions = {}): Buffer {
  const { records = 1, producerId = -1 } = options;
  const payload = options.payload ?? Math.max(20, 9 * records);
  const batch = Buffer.concat([Buffer.alloc(61), recordsOf(records, payload)]);
  batch.writeBigInt64BE(0n, 0);
  batch.writeInt32BE(batch.length - 12, 8);
  batch.writeInt32BE(-1, 12);
  batch.writeInt8(2, 16);
  batch.writeInt16BE(options.attributes ?? 0, 21);
  batch.writeInt32BE(records - 1, 23);
  batch.writeBigInt64BE(BigInt(options.timestamp ?? 1000), 27);
  batch.writeBigInt64BE(BigInt(options.timestamp ?? 1000), 35);
  batch.writeBigInt64BE(BigInt(producerId), 43);
  batch.writeInt16BE(producerId < 0 ? -1 : 0, 51);
  batch.writeInt32BE(options.baseSequence ?? (producerId < 0 ? -1 : 0), 53);
  batch.writeInt32BE(records, 57);
  batch.writeUInt32BE(crc32c(batch.subarray(21)) >>> 0, 17);
  return batch;
}

function recordsOf(count: number, bytes: number): Uint8Array {
  const others = Array.from({ length: count - 1 }, () => ({ timestamp: 0, key: null, value: null }));
  const filled = (length: number) =>
    encodeBatch([{ timestamp: 0, key: null, value: Buffer.alloc(length, 0x5a) }, ...others]).subarray(61);
  let length = bytes - filled(0).length;
  while (filled(length).length > bytes) length--;
  return filled(length);
}
