import { batchesIn, openBatch, recordOf } from '@robustmq/broker-common/internal/log';
import {
  fromRecord,
  NO_PROPERTIES,
  type RecordAsMessage,
  type TopicMapping,
  toHeaders,
} from '@robustmq/broker-common/internal/mqtt';
import { isStorageError, type Logger, type Shard, type ShardRead } from '@robustmq/core';
import type { Pace } from '@robustmq/core/internal/runtime';

/** The header key that marks a record with the retain flag. */
const RETAIN_HEADER_KEY = Buffer.from(toHeaders({ qos: 1, retain: true, properties: NO_PROPERTIES })[0]?.key ?? '');

export interface FoundMessage extends RecordAsMessage {
  readonly offset: number;
}

/**
 * The messages with the retain flag at or above `from`. A fast byte search skips batches without any, so their records
 * are not parsed.
 */
export async function retainedIn(
  read: Pick<ShardRead, 'chunks' | 'aborted'>,
  from: number,
  shard: Pick<Shard, 'topic' | 'index'>,
  options: { readonly mapping: TopicMapping; readonly logger: Logger; readonly pace: Pace },
): Promise<FoundMessage[]> {
  const { mapping, logger, pace } = options;
  const { topic } = shard;
  const found: FoundMessage[] = [];
  for (const { chunk, at, header } of batchesIn(read, from)) {
    try {
      const cursor = await openBatch(chunk, at, header);
      const { buffer, byteOffset, length } = cursor.bytes;
      if (!Buffer.from(buffer, byteOffset, length).includes(RETAIN_HEADER_KEY)) continue;
      while (cursor.next()) {
        await pace.step(cursor.steps);
        if (cursor.offset < from) continue;
        const known = fromRecord(topic, recordOf(cursor), mapping.at(shard, cursor.offset));
        if (known?.message.retain === true) found.push({ offset: cursor.offset, ...known });
      }
    } catch (err) {
      if (!isStorageError(err, 'BATCH_INVALID')) throw err;
      const { baseOffset } = header;
      logger.warn(
        { topic: topic.name, err, baseOffset },
        'skipping an undecodable batch while searching for retained messages',
      );
    }
  }
  return found;
}
