import { isStorageError, type Shard, type ShardRead, type StoredRecord } from '@robustmq/core';
import { Pace } from '@robustmq/core/internal/runtime';
import type { StoredPrincipal } from '../access/stored-principal.ts';
import { followShard } from '../log/follow-shard.ts';
import { batchesIn, RecordReader } from '../log/records-in.ts';
import { whereOf } from '../state/errors.ts';
import type { StateRecord } from '../state/machine.ts';
import { bytesOf } from '../state/step-queue.ts';
import { COPIED_KEY_PREFIX, encodeMessage, MESSAGE_KEY_PREFIX, numberRecord } from './delayed-records.ts';
import { authorOf } from './intake-author.ts';
import type { ShardPort } from './shard-port.ts';
import { firstDue, parseIntakeRequest } from './when.ts';

/**
 * The size limit of one copy step. It is small because a step is stored as one batch, and reading one message reads its
 * whole batch.
 */
const STEP_BYTES = 15 * 1024;

interface AuthoredRecord extends StoredRecord {
  readonly author: StoredPrincipal | undefined;
}

export function copiedKey({ topic, index }: Shard): string {
  return `${COPIED_KEY_PREFIX}${topic.id}\u0000${index}`;
}

/**
 * Copies a shard of the intake topic into `__later`. Each step stores messages together with the next offset to copy,
 * so none is copied twice. Never rejects.
 */
export function copyIntake(source: Shard, start: number, port: ShardPort): Promise<void> {
  const take = async (read: ShardRead, from: number): Promise<void> => {
    const pace = new Pace(port.clock);
    // do everything that can fail before the first step, because a failure retries the same read
    const records = await recordsOf(read, from, pace);
    let step: StateRecord[] = [];
    let bytes = 0;
    const copy = async (next: number): Promise<void> => {
      await port.run({ type: 'copy', records: [...step, numberRecord(copiedKey(source), next)] });
      step = [];
      bytes = 0;
    };
    for (const record of records) {
      await pace.step();
      const message = messageOf(record, source, port);
      if (message === undefined) continue;
      if (bytes > 0 && bytes + bytesOf(message) > STEP_BYTES) await copy(record.offset);
      step.push(message);
      bytes += bytesOf(message);
    }
    if (records.length > 0) await copy(read.next);
  };
  return followShard(source, start, port, { take });
}

async function recordsOf(read: ShardRead, from: number, pace: Pace): Promise<AuthoredRecord[]> {
  const found: AuthoredRecord[] = [];
  for (const { chunk, at, header } of batchesIn(read, from)) {
    const records = await new RecordReader({ chunks: [chunk.subarray(at, at + header.bytes)], aborted: [] }, 0).takeAll(
      pace,
    );
    const author = authorOf(records);
    for (const record of records) if (record.offset >= from) found.push({ ...record, author });
  }
  return found;
}

/**
 * Converts an intake record to a record of `__later`. A delay counts from now, which is never earlier than the response
 * to the producer.
 */
function messageOf(stored: AuthoredRecord, source: Shard, port: ShardPort): StateRecord | undefined {
  const { storage, clock, random, logger, dropped } = port;
  try {
    const { to, when, record } = parseIntakeRequest(stored);
    const topicId = storage.topic(to)?.id;
    const address = {
      topic: to,
      ...(topicId !== undefined && { topicId }),
      ...(record.key === null && { shard: source.index }),
      ...('cron' in when && when),
      ...(stored.author !== undefined && { author: stored.author }),
    };
    const value = encodeMessage({ dueAt: firstDue(when, clock.wall()), address, record });
    return { key: MESSAGE_KEY_PREFIX + random.uuid(), value };
  } catch (err) {
    // Produce validated the record, but with the clock and rules of its own node
    if (!isStorageError(err, 'INVALID_ARGUMENT'))
      logger.error({ err }, 'cannot schedule a record as a delayed message');
    else
      logger.warn(
        { shard: whereOf(source), offset: stored.offset, err },
        'dropping a record that is not a valid delayed message',
      );
    dropped.value++;
    return undefined;
  }
}
