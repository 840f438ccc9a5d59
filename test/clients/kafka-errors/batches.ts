import { type BatchHeader, readHeader } from '@robustmq/core';
import { writeCrc, writeHeader } from '@robustmq/core/internal/batch';
import { type EncodeOptions, encodeBatch } from '../../../core/src/batch/records.ts';

/** Encodes a batch of one record, which has a key by default. */
export function oneRecord(
  options: EncodeOptions & { key?: string | null; bytes?: number; timestamp?: number } = {},
): Buffer {
  const { key = 'k', bytes = 5, timestamp = 1_700_000_000_000, ...rest } = options;
  const record = { timestamp, key: key === null ? null : Buffer.from(key), value: Buffer.alloc(bytes, 'v') };
  return Buffer.from(encodeBatch([record], rest));
}

/** A batch with wrong header fields but a valid CRC, so that nothing else is wrong with it. */
export function withWrongHeader(header: Partial<BatchHeader>): Buffer {
  const batch = oneRecord();
  writeHeader(batch, { ...readHeader(batch), ...header });
  writeCrc(batch);
  return batch;
}

/** A batch with one byte changed and the original CRC. */
export function damaged(at: number, value: number): Buffer {
  const batch = oneRecord();
  batch[at] = value;
  return batch;
}
