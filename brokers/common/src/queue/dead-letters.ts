/** Writes the dead letters that the queue machine requests, and lets an operator list, retry and drop them. */

import {
  type Authorizer,
  type Clock,
  type Logger,
  type Metrics,
  RobustError,
  type Shard,
  type StorageAdapter,
  StorageError,
  type StoredRecord,
  type Topic,
} from '@robustmq/core';
import { Pace } from '@robustmq/core/internal/runtime';
import { DURABLE_ANNOTATION, QUEUE_NAME_ANNOTATION, queueOfSeparateTopic } from '@robustmq/core/internal/settings';
import { mirrorRefusal } from '@robustmq/core/internal/topics';
import { isFromBeforeDeletion } from '../log/kept-shards.ts';
import { recordsAt } from '../log/records-at.ts';
import { RecordReader } from '../log/records-in.ts';
import { retryUntil } from '../retry-until.ts';
import { keyOf } from '../state/record-format.ts';
import { sizeOf, validateRecord } from '../state/target.ts';
import { createTopicFor } from '../topics/create-topic.ts';
import { mqttNamesIn, requireName } from '../topics/late-appends.ts';
import { murmur2, shardOf } from '../topics/partitioner.ts';
import { priorityShardOf } from '../topics/priority-shard.ts';
import { type Ask, type DeadLetterRecord, idOf, type PendingDeadLetters, partsOf } from './commands.ts';
import { deadLetterTopicOf, type History, historyOf, toDeadLetter, toRetry } from './dead-letter.ts';
import { checkDeadLetterAuthor } from './dead-letter-author.ts';
import { deadLetterTargetOf } from './dead-letter-target.ts';
import type { Retried } from './entries.ts';
import { letterTopicOf, noteLetters, sourceIdOfLetterTopic } from './letter-topic.ts';
import type { OffsetRange } from './offset-ranges.ts';
import { hasOtherReader } from './other-readers.ts';
import { sourceOf } from './receive.ts';
import { HANDLED_PAGE } from './records.ts';
import { keptAmong, readOriginal, readRetried } from './retried.ts';
import { isKeptIn } from './skipped.ts';

const READ_BYTES = 262_144;
/** Shards for which the start of the pending dead letters is remembered. */
const MAX_REMEMBERED_SHARDS = 10_000;
/** Limit on the bytes of a window's dead letters that are being written at once. The last dead letter may exceed it. */
const CHUNK_BYTES = 512 * 1024;
/** How long a retry waits for room in its queue. */
const ROOM_TIMEOUT_MS = 3000;
const NOT_RETRIED = {
  unknown: 'no longer exists or no longer reads the topic',
  unread: 'has not read as far as this message',
  unfinished: 'has an unfinished message at the same offset',
} as const;
const EARLY_ANNOTATION = 'queue.created-for-dead-letters';
/** Set on a topic that leaves its name to an AMQP queue with a separate topic, so that the queue can be declared. */
export const LEAVES_QUEUE_ANNOTATION = 'amqp.leaves-name';
/** The names that the AMQP broker derives: `amqp-VHOST.QUEUE`, and `amqp-.QUEUE`. */
const QUEUE_TOPIC = /^amqp-[\w-]*\../;

export interface DeadLettersOptions {
  readonly ask: Ask;
  readonly storage: StorageAdapter;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
  readonly authorizer?: Authorizer | undefined;
}

export interface DeadLetter {
  readonly shard: Shard;
  readonly record: StoredRecord;
  readonly history: History & { readonly retries: number };
}

export class DeadLetters {
  readonly #options: DeadLettersOptions;
  readonly #counters;
  /**
   * The windows whose dead letters are being written, each with the latest request that arrived for it during the
   * write.
   */
  readonly #writing = new Map<string, PendingDeadLetters | undefined>();
  /** By shard, a range in which no dead letter is pending, so that a listing does not read those records again. */
  readonly #nonePending = new Map<string, OffsetRange>();

  constructor(options: DeadLettersOptions) {
    this.#options = options;
    const { metrics } = options;
    this.#counters = {
      written: metrics.counter('robust_dead_letters_total', 'Messages written to a dead-letter topic'),
      dropped: metrics.counter(
        'robust_queue_given_up_total',
        'Messages that a queue dropped without a dead letter because their topic has no dead-letter topic or they no longer exist',
      ),
      failures: metrics.counter('robust_dead_letter_failures_total', 'Failed attempts to write dead letters'),
    };
  }

  /**
   * Writes the requested dead letters. Never rejects: a message that fails stays in its queue, and the machine requests
   * it again.
   */
  async write(dying: PendingDeadLetters): Promise<void> {
    const key = keyOf(dying.queue, dying.topicId, dying.shard);
    const isBusy = this.#writing.has(key);
    this.#writing.set(key, dying);
    if (isBusy) return;
    for (let next: PendingDeadLetters | undefined = dying; next !== undefined; next = this.#writing.get(key)) {
      this.#writing.set(key, undefined);
      await this.#writeDeadLetters(next).catch((err: unknown) => this.#reportFailure(dying.queue, err));
    }
    this.#writing.delete(key);
  }

  /** A shard's dead letters that were neither retried nor dropped, from an offset to its current end. */
  async *list(shard: Shard, from = 0): AsyncGenerator<DeadLetter> {
    const { storage, clock, logger } = this.#options;
    const isHandled = await this.handledIn(shard);
    const source = storage.topicById(sourceIdOfLetterTopic(shard.topic) ?? '');
    const { logStart, lastStable } = await shard.offsets();
    const pace = new Pace(clock);
    const key = `${shard.topic.id}/${shard.index}/${source?.undo?.turn ?? 0}`;
    const [start, end] = this.#nonePending.get(key) ?? [0, 0];
    const first = Math.max(logStart, start <= logStart && end <= lastStable ? end : 0);
    let isBeforePending = from <= first;
    for (let at = Math.max(from, first); at < lastStable;) {
      const read = await shard.read(at, { maxBytes: READ_BYTES, isolation: 'stable' });
      const reader = new RecordReader(read, at, { logger });
      for (const record of await reader.take(pace)) {
        const history = record.offset >= lastStable || isHandled(record.offset) ? undefined : historyOf(record);
        if (history === undefined || isFromBeforeDeletion(source, record.timestamp)) continue;
        if (isBeforePending) this.#remember(key, [logStart, record.offset]);
        isBeforePending = false;
        yield { shard, record, history };
      }
      at = reader.next ?? Math.max(read.next, at + 1);
      if (isBeforePending) this.#remember(key, [logStart, Math.min(at, lastStable)]);
    }
  }

  /** Tells which of a shard's dead letters were retried or dropped by now. */
  async handledIn(shard: Shard): Promise<(offset: number) => boolean> {
    const { ask, storage } = this.#options;
    const pages = storage.topic('__queues') && (await ask(handledMarksId(shard.topic), 'handled', sourceOf(shard)));
    const marks = new Map(pages?.map(([page, hex]) => [page, BigInt(`0x${hex}`)]));
    return (offset) =>
      (((marks.get(Math.floor(offset / HANDLED_PAGE)) ?? 0n) >> BigInt(offset % HANDLED_PAGE)) & 1n) === 1n;
  }

  #remember(key: string, nonePending: OffsetRange): void {
    if (!this.#nonePending.has(key) && this.#nonePending.size >= MAX_REMEMBERED_SHARDS) this.#nonePending.clear();
    this.#nonePending.set(key, nonePending);
  }

  /** Drops a dead letter. @returns false if it was already retried or dropped */
  drop(letter: DeadLetter): Promise<boolean> {
    return this.#markHandled(letter, undefined);
  }

  /**
   * Gives the message again to the reader that failed on it, only once however often this is called. If that reader
   * cannot be given a message alone, it is appended to its topic. That needs `mayReachAll` if others read it.
   * @returns as {@link drop}
   * @throws TOPIC_UNKNOWN, TOPIC_INVALID, OFFSET_TRIMMED, RETRY_REACHES_ALL, BACKPRESSURE
   */
  async retry(letter: DeadLetter, { mayReachAll = false }: { readonly mayReachAll?: boolean } = {}): Promise<boolean> {
    const { storage, clock } = this.#options;
    const { history } = letter;
    const topic = storage.topic(history.topic);
    if (topic === undefined)
      throw new StorageError('TOPIC_UNKNOWN', `the topic ${history.topic} of this dead letter is gone`, {
        hint: 'Create it again, or drop the letter',
      });
    // use the shard that the producer chose, because not all producers hash keys as we do
    const shard = storage.shard(topic, history.shard % topic.shards);
    const record = history.omitted === true ? await readOriginal(clock, shard, history) : letter.record;
    if (record === undefined)
      throw new StorageError('OFFSET_TRIMMED', 'the letter holds only the history, and the message is gone', {
        hint: 'Drop the letter',
      });
    const answer = history.kind === 'queue' ? await this.#returnToQueue(letter, shard, record) : undefined;
    if (answer === 'done' || answer === 'repeated') {
      await this.drop(letter);
      return answer === 'done';
    }
    if (history.kind === 'subscription' || history.kind === 'bridge')
      await requireName(storage, topic, record, history.name);
    const again = toRetry(record, history.retries, clock.wall());
    if (!mayReachAll && (await hasOtherReader(this.#options, history, shard, again))) {
      const why = answer === undefined ? 'cannot be given a message alone' : NOT_RETRIED[answer];
      throw new RobustError(
        'RETRY_REACHES_ALL',
        `the ${history.kind} ${history.consumer} ${why}, so every reader of ${topic.name} would get the message again`,
        { hint: 'To append it to the topic anyway, confirm with --yes, or with "mayReachAll": true in the Admin API' },
      );
    }
    requireWritable(topic);
    return this.#markHandled(letter, { ...sourceOf(shard), record: again });
  }

  async #returnToQueue({ shard, record, history }: DeadLetter, source: Shard, { key }: StoredRecord) {
    const { ask, clock } = this.#options;
    const request = {
      ...sourceOf(source),
      offset: history.offset,
      key: key === null ? undefined : murmur2(key),
      letter: { ...sourceOf(shard), offset: record.offset, ...(history.omitted && { isOmitted: true as const }) },
      logStart: await firstKept(shard),
    };
    return await retryUntil(clock, clock.monotonic() + ROOM_TIMEOUT_MS, async () => {
      const answer = await ask(idOf('queue', history.consumer), 'retry', request);
      if (answer !== 'full') return answer;
      throw new StorageError('BACKPRESSURE', `the queue ${history.consumer} has too many unfinished messages`, {
        hint: 'Let its consumers catch up, and retry the rest',
        retryable: true,
      });
    });
  }

  async #markHandled(
    { shard, record: { offset } }: DeadLetter,
    letter: DeadLetterRecord | undefined,
  ): Promise<boolean> {
    const logStart = await firstKept(shard);
    const answer = await this.#options.ask(handledMarksId(shard.topic), 'handle', {
      ...sourceOf(shard),
      offset,
      letter,
      logStart,
    });
    if (answer instanceof RobustError) throw answer;
    return answer;
  }

  async #writeDeadLetters({
    queue,
    deadLetterTopic: own,
    isHttp,
    topicId,
    shard: index,
    messages,
  }: PendingDeadLetters): Promise<void> {
    const { ask, storage, authorizer } = this.#options;
    const topic = storage.topicById(topicId);
    // a node's metadata may not list a new topic yet
    if (topic === undefined && (storage.keptTopic(topicId) !== undefined || !(await storage.isDeleted(topicId))))
      return;
    const name =
      topic && (own === undefined || own === topic.name ? deadLetterTargetOf(storage, topic, authorizer) : own);
    if (topic !== undefined && name !== undefined && name !== own && authorizer !== undefined) {
      checkDeadLetterAuthor(authorizer, topic, 'write', deadLetterTopicOf(topic) ?? name);
      if (storage.topic(name) === undefined) checkDeadLetterAuthor(authorizer, topic, 'create', name);
    }
    const builtIn = async () => (topic && isHttp ? await storage.internalTopic(letterTopicOf(topic)) : undefined);
    const target = name === undefined ? await builtIn() : await this.#ensureTopic(name);
    if (target?.mirror !== undefined) throw mirrorRefusal(target);
    // letters must not wait for Meta, and the next ones try again
    if (target !== undefined)
      noteLetters(storage, target).catch((err: unknown) =>
        this.#options.logger.debug({ err }, 'cannot mark a dead-letter topic now'),
      );
    const { kind, name: consumer } = partsOf(queue);
    const left = new Map(messages.map((message) => [message.offset, message]));
    const end = async (offset: number, letter?: DeadLetterRecord, isKept = false): Promise<void> => {
      const readFrom = left.get(offset)?.letter;
      left.delete(offset);
      const answer = await ask(queue, 'bury', { topicId, shard: index, offset, readFrom, letter, isKept });
      if (answer instanceof RobustError) throw answer;
      if (answer) this.#counters[letter === undefined ? 'dropped' : 'written'].value++;
    };
    if (topic !== undefined && target !== undefined)
      for await (const records of this.#read(storage.shard(topic, index), messages)) {
        const nameOf = kind === 'subscription' ? await mqttNamesIn(storage, storage.shard(topic, index)) : undefined;
        const written = records.map((record) => {
          const { offset, timestamp } = record;
          const { reason = 'rejected', deliveries = 0 } = left.get(offset) ?? {};
          const history = { topic: topic.name, shard: index, offset, timestamp, kind, consumer, reason, deliveries };
          const name = nameOf?.(record);
          return end(offset, this.#buildDeadLetter(target, record, { ...history, ...(name && { name }) }));
        });
        await Promise.all(written);
      }
    const mayKeep = topic !== undefined && target !== undefined && kind === 'queue' && left.size > 0;
    const kept = mayKeep ? await keptOffsets(storage, storage.shard(topic, index), [...left.values()]) : undefined;
    await Promise.all([...left.keys()].map((offset) => end(offset, undefined, kept?.has(offset))));
  }

  #reportFailure(queue: string, err: unknown): void {
    this.#counters.failures.value++;
    this.#options.logger.warn({ err, queue }, 'cannot write dead letters; retrying');
  }

  #buildDeadLetter(target: Topic, message: StoredRecord, history: History): DeadLetterRecord {
    const { storage, clock } = this.#options;
    const whole = toDeadLetter(message, history, clock.wall());
    const fits = validateRecord({ shard: storage.shard(target, 0), record: whole }) === undefined;
    const record = fits ? whole : toDeadLetter(message, { ...history, omitted: true }, clock.wall());
    const shard =
      priorityShardOf(target, record) ??
      (record.key === null ? history.shard % target.shards : shardOf(record.key, target.shards));
    return { topicId: target.id, shard, record };
  }

  /** An operator or a broker configured this topic, so it is created even if clients may not auto-create topics. */
  async #ensureTopic(name: string): Promise<Topic> {
    const { storage } = this.#options;
    const found = storage.topic(name);
    if (found !== undefined) return requireWritable(found);
    const queue = queueOfSeparateTopic(name);
    const isOfQueue = QUEUE_TOPIC.test(name);
    const annotations = isOfQueue
      ? { [EARLY_ANNOTATION]: 'true', ...(queue && { [QUEUE_NAME_ANNOTATION]: queue }) }
      : { [LEAVES_QUEUE_ANNOTATION]: 'true' };
    const request = {
      mode: 'ensure',
      overrides: { annotations: { ...annotations, [DURABLE_ANNOTATION]: 'true' } },
    } as const;
    return requireWritable(await createTopicFor({ storage }, name, request));
  }

  /**
   * Reads the records in chunks of bounded size. Larger chunks would fill memory and make the machine refuse commands
   * for all its queues.
   */
  async *#read(shard: Shard, messages: PendingDeadLetters['messages']): AsyncGenerator<readonly StoredRecord[]> {
    const piece: StoredRecord[] = [];
    let bytes = 0;
    for await (const some of recordsOf(this.#options, shard, messages))
      for (const record of some) {
        piece.push(record);
        bytes += sizeOf(record);
        if (bytes < CHUNK_BYTES) continue;
        yield piece.splice(0);
        bytes = 0;
      }
    if (piece.length > 0) yield piece;
  }
}

/** Whether a dead letter created this topic before the AMQP queue that it is named after was declared. */
export function holdsEarlyDeadLetters({ annotations, mirror }: Topic): boolean {
  return annotations?.[EARLY_ANNOTATION] !== undefined && mirror === undefined;
}

async function* recordsOf(
  options: DeadLettersOptions,
  shard: Shard,
  messages: PendingDeadLetters['messages'],
): AsyncGenerator<readonly StoredRecord[]> {
  const inLog = messages.flatMap(({ offset, letter }) => (letter === undefined ? [offset] : []));
  yield* recordsAt(shard, inLog, { clock: options.clock, gone() {} });
  for await (const [, record] of readRetried(options, shard, retriedAmong(messages)))
    if (record !== undefined) yield [record];
}

/** The messages that an undo would bring back. Their queue then delivers them again. */
async function keptOffsets(
  storage: StorageAdapter,
  shard: Shard,
  messages: PendingDeadLetters['messages'],
): Promise<Set<number>> {
  const [kept, offsets] = [await keptAmong(storage, shard, retriedAmong(messages)), await shard.offsets()];
  for (const { offset } of messages) if (isKeptIn(offsets, offset)) kept.add(offset);
  return kept;
}

function retriedAmong(messages: PendingDeadLetters['messages']): Retried[] {
  return messages.flatMap(({ offset, letter }) => (letter ? [{ offset, letter }] : []));
}

/** The marks of letters from this offset on are needed, at least after an undo. */
async function firstKept(shard: Shard): Promise<number> {
  const { logStart, keptFrom = logStart } = await shard.offsets();
  return keptFrom;
}

function requireWritable(topic: Topic): Topic {
  if (!topic.internal) return topic;
  throw new StorageError('TOPIC_INVALID', `${topic.name} is an internal topic: only brokers may write to it`);
}

/** The queue id under which the machine records which of a topic's dead letters were retried or dropped. */
export function handledMarksId({ id }: Topic): string {
  return `marks:${id}`;
}
