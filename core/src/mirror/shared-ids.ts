import { isLogAppendTime, readHeader } from '../batch/header.ts';
import { decodeRecordsAsync } from '../batch/records.ts';
import { hasSameContent } from '../batch/same-content.ts';
import { isStorageError, StorageError } from '../runtime/errors.ts';
import type { AppendResult, Shard } from '../shard.ts';
import { MIN_JUMP } from '../topics/producer-ids.ts';

/**
 * A producer that moves here may have the id of one from another source, or of one that started here before the cluster
 * had sources. A promoted topic therefore takes a batch for a duplicate only if the stored records are the same.
 * If they are gone, it refuses the batch, because a repeated record does less harm than a lost one.
 * @throws SEQUENCE_GAP; why the stored batch cannot be read
 */
export async function confirmDuplicate(shard: Shard, batch: Uint8Array, result: AppendResult): Promise<AppendResult> {
  const header = readHeader(batch);
  if (header.producerId >= MIN_JUMP) return result;
  const read = await shard.read(result.base, { maxBytes: 1 }).catch((error: unknown) => {
    if (!isStorageError(error, 'OFFSET_TRIMMED')) throw error;
  });
  const stored = read?.chunks[0] === undefined ? [] : await decodeRecordsAsync(read.chunks[0]);
  const isStored = (await decodeRecordsAsync(batch)).every((sent, at) => {
    const record = stored[at];
    if (record?.offset !== result.base + at) return false;
    return hasSameContent(record, sent) && (isLogAppendTime(header) || record.timestamp === sent.timestamp);
  });
  if (isStored) return result;
  throw new StorageError('SEQUENCE_GAP', 'another producer may have used the same producer id and sequence', {
    hint: 'Restart this producer, which gives it a new id',
  });
}
