import type { AppendResult, Shard } from '../adapter.ts';
import { readHeader } from '../batch/header.ts';
import { decodeRecordsAsync } from '../batch/records.ts';
import { isStorageError, StorageError } from '../errors.ts';
import { MIN_JUMP } from '../topics/producer-ids.ts';

/**
 * A producer that moves here may have the id of one from another source, or of one that started here before the cluster
 * had sources. A promoted topic therefore takes a batch for a duplicate only if the stored records are the same.
 * @throws SEQUENCE_GAP; why the stored batch cannot be read
 */
export async function confirmDuplicate(shard: Shard, batch: Uint8Array, result: AppendResult): Promise<AppendResult> {
  if (readHeader(batch).producerId >= MIN_JUMP) return result;
  const read = await shard.read(result.base, { maxBytes: 1 }).catch((error: unknown) => {
    if (!isStorageError(error, 'OFFSET_TRIMMED')) throw error;
  });
  if (read?.chunks[0] === undefined) return result;
  const sent = await decodeRecordsAsync(batch);
  for (const { offset, key, value } of await decodeRecordsAsync(read.chunks[0])) {
    const again = sent[offset - result.base];
    // compaction turns an expired record into a tombstone
    if (again !== undefined && !(isSame(key, again.key) && (value === null || isSame(value, again.value))))
      throw new StorageError('SEQUENCE_GAP', 'another producer has used the same producer id and sequence', {
        hint: 'Restart this producer, which gives it a new id',
      });
  }
  return result;
}

function isSame(a: Uint8Array | null, b: Uint8Array | null): boolean {
  return a === null || b === null ? a === b : Buffer.compare(a, b) === 0;
}
