/** Finds the dead letters that have the content of a topic's records. Dropped ones can still be read, so they count. */
import type { Clock, Shard, StoredRecord, Topic } from '@robustmq/core';
import { Pace } from '@robustmq/core/internal/runtime';
import { isInternal } from '@robustmq/core/internal/settings';
import { readSkippingTrimmed } from '../log/read-shard.ts';
import { RecordReader } from '../log/records-in.ts';
import { historyOf } from './dead-letter.ts';
import { mayHaveLetters, type Named, sourceIdOfLetterTopic } from './letter-topic.ts';

const READ_BYTES = 1024 * 1024;

/** Those that may have dead letters, of all the topics in a cluster or a snapshot. */
export function letterTopicsAmong<T extends Named & Pick<Topic, 'settings'>>(all: readonly T[]): T[] {
  const named = new Set(all.flatMap(({ settings }) => settings.deadLetterTopic ?? []));
  return all.filter(
    (topic) =>
      sourceIdOfLetterTopic(topic) !== undefined ||
      mayHaveLetters({ ...topic, internal: isInternal(topic.name) }, named),
  );
}

export function isLetterWithRecordOf(name: string, record: StoredRecord): boolean {
  const history = historyOf(record);
  return history?.topic === name && history.omitted !== true;
}

export async function hasLetterWithRecordOf(
  name: string,
  shard: Shard,
  { clock, signal }: { readonly clock: Clock; readonly signal: AbortSignal },
): Promise<boolean> {
  const { logStart, committed } = await shard.offsets();
  const pace = new Pace(clock);
  for (let at = logStart; at < committed;) {
    signal.throwIfAborted();
    const read = await readSkippingTrimmed(shard, at, { maxBytes: READ_BYTES, signal });
    for (const reader = new RecordReader(read, at); reader.next !== undefined;)
      if ((await reader.take(pace)).some((record) => isLetterWithRecordOf(name, record))) return true;
    at = Math.max(read.next, at + 1);
  }
  return false;
}
