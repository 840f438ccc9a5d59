import { encodeBatch, type RecordToWrite } from '@robustmq/core';
import { type Pace, splitBySize } from '@robustmq/core/internal/runtime';

/** Small, because reading one record reads its whole batch. */
const BATCH_BYTES = 16 * 1024;

/** Encodes records into small batches, for reading back single records. A larger record gets a batch of its own. */
export async function smallBatches(records: readonly RecordToWrite[], pace: Pace): Promise<Uint8Array[]> {
  const batches: Uint8Array[] = [];
  for (const part of splitBySize(records, BATCH_BYTES, maxRecordBytes)) {
    if (batches.length > 0) await pace.turn();
    batches.push(encodeBatch(part));
  }
  return batches;
}

/** Upper bound for a record's size in a batch. */
export function maxRecordBytes({ key, value, headers = [] }: RecordToWrite): number {
  const ofHeaders = headers.reduce((sum, header) => sum + 10 + 3 * header.key.length + (header.value?.length ?? 0), 0);
  return 24 + (key?.length ?? 0) + (value?.length ?? 0) + ofHeaders;
}
