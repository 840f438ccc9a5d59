/** Checks that the source's log still continues the copy. */
import { type BatchHeader, nextOffset, readHeader, type Shard } from '@robustmq/core';
import { tableSettingsOf } from '@robustmq/core/internal/settings';
import { sourceUnavailable } from './client/errors.ts';
import { CannotFollow } from './errors.ts';
import { contradicts, lastBatchOf } from './fetched-batches.ts';
import type { OutOfRange, PartitionReader } from './fetcher.ts';
import { MAX_UNSPLIT_BYTES } from './obstacles.ts';
import type { TopicConfigs } from './source-details.ts';

/** Compaction in older releases of Kafka can leave nothing to fetch between an offset and the high watermark. */
const MAX_EMPTY_ANSWERS = 10;
/** The names of Kafka Streams' repartition topics, including those of foreign-key joins. */
const REPARTITION = /-(repartition|subscription-(registration|response)(-\d+)?-topic)$/i;

/**
 * Fetches the last copied batch again and compares it. Unlike leader epochs, this also works after a restore of either
 * side, and with a source that has no topic ids.
 * @throws CannotFollow
 */
export async function compareLastBatch(shard: Shard, last: BatchHeader, reader: PartitionReader): Promise<void> {
  const end = nextOffset(last);
  for (let empty = 0; empty < MAX_EMPTY_ANSWERS;) {
    const answer = await reader.fetch({ fetchOffset: end - 1, minEnd: end, partitionMaxBytes: last.bytes });
    if ('range' in answer) {
      if (answer.range.start >= end) return;
      throw outOfRange(shard, end, answer);
    }
    if (answer.end < end) {
      if (answer.wasFirst) empty++;
      continue;
    }
    const [theirs] = answer.batches;
    if (theirs === undefined) return;
    const header = readHeader(theirs);
    if (header.baseOffset >= end || (header.baseOffset === last.baseOffset && header.crc === last.crc)) return;
    const ours = await lastBatchOf(shard, end);
    const crossesEnd = nextOffset(header) > end && theirs.length <= MAX_UNSPLIT_BYTES;
    if (crossesEnd || (ours !== undefined && (await contradicts(ours, theirs))))
      throw truncated(shard, `has other records than the copy below offset ${end}`);
    return;
  }
  if (shard.topic.mirror?.settings.cleanup === 'delete')
    throw sourceUnavailable(`the source does not deliver offset ${end - 1} of partition ${shard.index}`);
}

/**
 * Whether to continue without the unread records below the source's log start. A repartition topic without a retention
 * loses records only when its one reader has processed and deleted them, and the copy would delete them too.
 */
export function maySkipTo({ topic: { name, mirror, settings }, index }: Shard, start: number): boolean {
  if (start <= (mirror?.acceptedGaps?.[index] ?? 0)) return true;
  if (mirror?.hasOwnRetention !== false || tableSettingsOf(settings) !== undefined) return false;
  const { retention, cleanup } = mirror.settings;
  return REPARTITION.test(name) && cleanup === 'delete' && retention?.ms === -1 && retention.bytes === -1;
}

/** Kafka forgets a topic's leader epochs when it is set to an old format, and then refuses a fetch that names one. */
export function lacksEpochs(configs: TopicConfigs = []): boolean {
  return configs.some(({ name, value }) => name === 'message.format.version' && /^0\.(8|9|10)\./.test(value));
}

/** Why a copy that ends at `end` cannot continue. */
export function outOfRange(shard: Shard, end: number, { range }: OutOfRange): Error {
  if (range.start > end)
    return new CannotFollow(
      'overtaken',
      `the source deleted offsets ${end} to ${range.start - 1} of partition ${shard.index} before they were copied`,
      `To continue without them, run: robust-server mirror resume ${shard.topic.name} --accept-gap`,
    );
  if (range.end < end) return truncated(shard, `ends at offset ${range.end}, but the copy at ${end}`);
  return sourceUnavailable(`the source refused offset ${end} of partition ${shard.index}, which is within its log`);
}

export function truncated({ index }: Shard, evidence: string): CannotFollow {
  return new CannotFollow('truncated', `the source was truncated: its partition ${index} ${evidence}`);
}
