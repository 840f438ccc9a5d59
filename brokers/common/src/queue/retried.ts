/**
 * A retried dead letter returns to its queue as an entry at the message's old offset, which points to the letter. The
 * topic gets no new record, so no other reader sees the retry.
 */
import { type Clock, type Shard, type StorageAdapter, StorageError, type StoredRecord } from '@robustmq/core';
import { recordsAt } from '../log/records-at.ts';
import { type History, historyOf, toRetry } from './dead-letter.ts';
import type { LetterPlace, Retried } from './entries.ts';
import { isKeptIn } from './skipped.ts';

interface Readers {
  readonly storage: StorageAdapter;
  readonly clock: Clock;
}

/** Yields each message with its offset in `source`, and its record unless that no longer exists. @throws as a read */
export async function* readRetried(
  readers: Readers,
  source: Shard,
  all: readonly Retried[],
): AsyncGenerator<readonly [offset: number, record: StoredRecord | undefined]> {
  for (const together of byLetterShard(all)) {
    const left = new Map(together.map(({ offset, letter }) => [letter.offset, offset]));
    const shard = together[0] && (await shardOfLetter(readers.storage, together[0].letter));
    const offsets = [...left.keys()].sort((a, b) => a - b);
    if (shard !== undefined)
      for await (const letters of recordsAt(shard, offsets, { clock: readers.clock, gone() {} }))
        for (const letter of letters) {
          const offset = left.get(letter.offset) ?? 0;
          left.delete(letter.offset);
          yield [offset, await messageOf(readers.clock, source, letter, offset)];
        }
    for (const offset of left.values()) yield [offset, undefined];
  }
}

/** The offsets of the messages whose content is removed, and would return with an undo. */
export async function keptAmong(storage: StorageAdapter, source: Shard, all: readonly Retried[]): Promise<Set<number>> {
  const kept = new Set<number>();
  const ofSource = all.some(({ letter }) => letter.isOmitted) ? await source.offsets() : undefined;
  for (const together of byLetterShard(all)) {
    const ofLetters = await (together[0] && (await shardOfLetter(storage, together[0].letter)))?.offsets();
    for (const { offset, letter } of together) {
      const isLetterKept = ofLetters ? isKeptIn(ofLetters, letter.offset) : storage.keptTopic(letter.topicId);
      if (isLetterKept || (letter.isOmitted && ofSource && isKeptIn(ofSource, offset))) kept.add(offset);
    }
  }
  return kept;
}

/** The timestamp check rules out another record at the original's offset in a recreated topic. */
export async function readOriginal(
  clock: Clock,
  shard: Shard,
  { offset, timestamp }: History,
): Promise<StoredRecord | undefined> {
  if (offset >= (await shard.offsets()).lastStable) return undefined;
  for await (const [record] of recordsAt(shard, [offset], { clock, gone() {} }))
    if (record?.timestamp === timestamp) return record;
  return undefined;
}

function byLetterShard(all: readonly Retried[]): Iterable<Retried[]> {
  return Map.groupBy(all, ({ letter }) => `${letter.topicId}/${letter.shard}`).values();
}

/** Undefined if the topic was deleted. */
async function shardOfLetter(storage: StorageAdapter, { topicId, shard }: LetterPlace): Promise<Shard | undefined> {
  const topic = storage.topicById(topicId);
  if (topic !== undefined) return storage.shard(topic, shard);
  if (storage.keptTopic(topicId) !== undefined || (await storage.isDeleted(topicId))) return undefined;
  throw new StorageError('META_UNAVAILABLE', 'this node does not know the dead-letter topic yet', { retryable: true });
}

async function messageOf(
  clock: Clock,
  source: Shard,
  letter: StoredRecord,
  offset: number,
): Promise<StoredRecord | undefined> {
  const history = historyOf(letter);
  const content = history?.omitted === true ? await readOriginal(clock, source, history) : letter;
  if (history === undefined || content === undefined) return undefined;
  return { offset, ...toRetry(content, history.retries, history.timestamp) };
}
