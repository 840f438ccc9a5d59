/** Damaged batches and oversized records. They stop a mirror until an operator skips them. */
import { isStorageError, nextOffset, readHeader, type Shard } from '@robustmq/core';
import { splitBatch } from '@robustmq/core/internal/batch';
import { CannotFollow } from './errors.ts';
import type { Obstacle } from './fetched-batches.ts';
import type { Fetched } from './fetcher.ts';

/** Every engine accepts a batch of this size, so it is never split. */
export const MAX_UNSPLIT_BYTES = 1_048_576;

/**
 * Cuts a response in front of the first batch with an obstacle that is not skipped, and splits large batches.
 * @throws CannotFollow if that leaves nothing
 */
export async function storablePart(shard: Shard, from: number, fetched: Fetched, maxBytes: number): Promise<Fetched> {
  if (fetched.damage !== undefined && !isSkipped(shard, fetched.damage))
    throw stopAt(shard, fetched.damage, 'repair it at the source');
  const batches: Uint8Array[] = [];
  for (const batch of fetched.batches) {
    // after a crash, the copy may end between the pieces of a batch
    if (batch.length <= MAX_UNSPLIT_BYTES || (batch.length <= maxBytes && readHeader(batch).baseOffset >= from)) {
      batches.push(batch);
      continue;
    }
    const pieces = await splitBatch(batch, maxBytes, from).catch((error: unknown) => {
      if (isStorageError(error, 'BATCH_INVALID')) return [batch];
      throw error;
    });
    const obstacles = pieces.flatMap((piece) => (piece.length > maxBytes ? tooLarge(piece, maxBytes) : []));
    const obstacle = obstacles.find((one) => !isSkipped(shard, one));
    if (obstacle !== undefined) {
      const last = batches.at(-1);
      if (last === undefined) throw stopAt(shard, obstacle, 'choose an engine with a higher limit');
      return { ...fetched, batches, end: nextOffset(readHeader(last)) };
    }
    batches.push(...pieces.filter(({ length }) => length <= maxBytes));
  }
  return { ...fetched, batches };
}

export function isSkipped({ topic, index }: Pick<Shard, 'topic' | 'index'>, { from, to }: Obstacle): boolean {
  return (topic.mirror?.skipped ?? []).some((one) => one.shard === index && one.from <= from && to <= one.to);
}

function stopAt({ topic, index }: Shard, { from, to, what }: Obstacle, fix: string): CannotFollow {
  return new CannotFollow(
    'invalid-batch',
    `at ${to - from === 1 ? `offset ${from}` : `offsets ${from} to ${to - 1}`}, partition ${index} has ${what}`,
    `Either ${fix} and resume, or continue without it: robust-server mirror resume ${topic.name} --accept-gap`,
    { shard: index, from, to },
  );
}

function tooLarge(batch: Uint8Array, maxBytes: number): Obstacle {
  const header = readHeader(batch);
  const kind = header.recordCount === 1 ? 'record' : 'batch';
  const what = `a ${kind} of ${batch.length} bytes, but the topic's engines accept ${maxBytes}`;
  return { from: header.baseOffset, to: nextOffset(header), what };
}
