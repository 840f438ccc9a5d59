import { MAX_DECOMPRESSED_BYTES, RecordCursor } from '@robustmq/core/internal/batch';
import type { Pace } from '@robustmq/core/internal/runtime';

export interface RecordError {
  readonly batchIndex: number;
  readonly batchIndexErrorMessage?: string;
}

/** Above this limit no per-record errors are listed, which clients take to mean that all records failed. */
const MAX_RECORD_ERRORS = 10_000;

/** Lists the records that have no key. A client fails only these and may resend the others. */
export async function recordsWithoutKey(batch: Uint8Array, pace: Pace): Promise<readonly RecordError[]> {
  const cursor = await RecordCursor.open(batch, 0, MAX_DECOMPRESSED_BYTES);
  const errors: RecordError[] = [];
  for (let batchIndex = 0; cursor.next(); batchIndex++) {
    const turn = pace.step(cursor.steps);
    if (turn !== undefined) await turn;
    if (cursor.hasKey) continue;
    if (errors.length === MAX_RECORD_ERRORS) return [];
    errors.push({ batchIndex });
  }
  return errors;
}
