/** Encodes what our own code cannot: old message formats, and timestamps of 64 bits. */
import { crc32 } from 'node:zlib';
import { forEachBatch, readHeader } from '@robustmq/core';
import { isLogAppendTime, packBatch, RecordCursor, writeCrc } from '@robustmq/core/internal/batch';
import { compress } from '../../../../core/src/batch/codec/codec.ts';
import { at } from '../../../../core/test/mirror/source-log.ts';

export const OLD_CODECS = ['none', 'gzip', 'snappy', 'lz4'];

export function message(magic, { offset, key = null, value, timestamp = 1000n, attributes = 0 }) {
  const fields = [key, value].flatMap((one) => (one === null ? int(4, -1) : [int(4, one.length), Buffer.from(one)]));
  const body = Buffer.concat([Buffer.of(magic, attributes), ...(magic ? [int(8, timestamp)] : []), ...fields]);
  return Buffer.concat([int(8, offset), int(4, body.length + 4), int(4, crc32(body)), body]);
}

export function wrapper(magic, codec, records, appendTime = undefined) {
  const base = magic ? records[0].offset : 0;
  const value = compress(
    codec,
    Buffer.concat(records.map((one) => message(magic, { ...one, offset: one.offset - base }))),
  );
  // the checksum of the frame's header is wrong in format 0
  if (codec === 'lz4' && magic === 0) value[6] ^= 0x55;
  const attributes = OLD_CODECS.indexOf(codec) | (appendTime === undefined ? 0 : 8);
  return message(magic, { offset: records.at(-1).offset, value, timestamp: appendTime, attributes });
}

/** A batch as Java writes it. The keys are `a`, `b` and so on, and the values `v`. */
export function timedBatch(baseOffset, timestamps, { attributes = 0, areTombstones = false } = {}) {
  const records = timestamps.flatMap((timestamp, i) => {
    const body = [0, ...varlong(timestamp - timestamps[0]), 2 * i, 2, 97 + i, ...(areTombstones ? [1] : [2, 118]), 0];
    return [2 * body.length, ...body];
  });
  const batch = packBatch(Buffer.from(records), { ...readHeader(at(baseOffset, timestamps.map(String))), attributes });
  batch.writeBigInt64BE(timestamps[0], 27);
  batch.writeBigInt64BE(timestamps.toSorted((a, b) => Number(b - a))[0], 35);
  writeCrc(batch);
  return batch;
}

/** The records as a Kafka consumer decodes them. */
export function exactRecords(batches) {
  const [all, records] = [Buffer.concat(batches), []];
  const text = (bytes) => bytes && Buffer.from(bytes).toString();
  forEachBatch(all, (header, start) => {
    for (const cursor = new RecordCursor(all, start); cursor.next();) {
      const digits = cursor.bytes.subarray(cursor.attributesAt + 1, cursor.offsetDeltaAt);
      const zigzag = digits.reduceRight((sum, byte) => sum * 128n + BigInt(byte & 127), 0n);
      const own = BigInt.asIntN(64, all.readBigInt64BE(start + 27) + ((zigzag >> 1n) ^ -(zigzag & 1n)));
      const timestamp = isLogAppendTime(header) ? all.readBigInt64BE(start + 35) : own;
      records.push({ offset: cursor.offset, timestamp, key: text(cursor.key), value: text(cursor.value) });
    }
  });
  return records;
}

function int(bytes, value) {
  return Buffer.from(
    BigInt.asUintN(8 * bytes, BigInt(value))
      .toString(16)
      .padStart(2 * bytes, '0'),
    'hex',
  );
}

function varlong(value) {
  const [wrapped, bytes] = [BigInt.asIntN(64, value), []];
  let rest = (wrapped << 1n) ^ (wrapped >> 63n);
  for (; rest > 127n; rest >>= 7n) bytes.push(Number(rest & 127n) | 128);
  return [...bytes, Number(rest)];
}
