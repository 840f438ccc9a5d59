import { crc32c } from '@node-rs/crc32';

/** Positions in a record batch. Only the lower halves of the offset and the producer id are used. */
export const BATCH = {
  offset: 4,
  length: 8,
  crc: 17,
  afterCrc: 21,
  codec: 22,
  producer: 47,
  sequence: 53,
  count: 57,
  records: 61,
} as const;

export function checkBatch(bytes: Buffer, start: number, end: number): void {
  checkCrc(bytes, start, end);
  const isCompressed = (bytes[start + BATCH.codec] & 7) !== 0;
  if (isCompressed) return;
  let at = start + BATCH.records;
  for (let left = bytes.readInt32BE(start + BATCH.count); left > 0; left--) {
    let length = 0;
    for (let shift = 0, byte = 128; byte > 127; shift += 7) {
      byte = bytes[at++];
      length |= (byte & 127) << shift;
    }
    at += length >>> 1;
  }
  if (at !== end) throw new Error('the lengths of the records do not add up to their batch');
}

/** Checks consecutive batches. */
export function checkCrcs(bytes: Buffer, start: number, end: number): void {
  for (let at = start; at < end;) {
    const next = at + BATCH.length + 4 + bytes.readInt32BE(at + BATCH.length);
    checkCrc(bytes, at, next);
    at = next;
  }
}

function checkCrc(bytes: Buffer, start: number, end: number): void {
  if (crc32c(bytes.subarray(start + BATCH.afterCrc, end)) !== bytes.readUInt32BE(start + BATCH.crc))
    throw new Error('a batch has the wrong CRC');
}
