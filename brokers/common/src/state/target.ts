import { type Clock, encodeBatch, type RecordToWrite, type Shard, StorageError } from '@robustmq/core';
import { BATCH_HEADER_BYTES } from '@robustmq/core/internal/batch';
import { mirrorRefusal } from '@robustmq/core/internal/topics';
import { retryUntil } from '../retry-until.ts';
import { intakeRefusal } from '../topics/intake-topic.ts';
import { whereOf } from './errors.ts';
import type { Publish } from './machine.ts';
import type { TargetNote } from './target-notes.ts';

/**
 * Upper bounds for a record's length, timestamp, deltas and counts, and for a header's size beyond its key and value.
 */
const RECORD_OVERHEAD = 32;
const HEADER_OVERHEAD = 10;
/** Producer epochs: one for the batches, and one for the marker that fences any batches still in flight. */
const EPOCH = 0;
const FENCING_EPOCH = 1;

/** A transactional producer for one shard of a user topic. It runs one transaction at a time. */
export class Target {
  readonly shard: Shard;
  readonly producerId: number;
  readonly #clock: Clock;
  #sequence = 0;
  /** First offset of the open or most recent transaction. */
  #firstOffset = 0;
  #isOpen = false;

  constructor(shard: Shard, producerId: number, clock: Clock) {
    this.shard = shard;
    this.producerId = producerId;
    this.#clock = clock;
  }

  /**
   * The record that registers this producer in the coordinator's log. It must be stored before the first batch goes to
   * the shard.
   */
  get note(): TargetNote {
    return { topicId: this.shard.topic.id, shard: this.shard.index, producerId: this.producerId };
  }

  /**
   * The record that marks the open transaction as committed. It must be stored atomically with the transaction's state
   * change.
   */
  get commitNote(): TargetNote {
    return { ...this.note, committedFrom: this.#firstOffset };
  }

  /**
   * Appends to the open transaction, or begins one. Retryable errors are retried until `giveUpAt`.
   * @throws if the records were not appended, or the outcome is unknown
   */
  async write(records: readonly RecordToWrite[], giveUpAt: number): Promise<void> {
    for (const batch of inBatches(records, this.shard.topic.settings.maxMessageBytes)) {
      const { base } = await retryUntil(this.#clock, giveUpAt, () => this.#append(batch));
      if (!this.#isOpen) this.#firstOffset = base;
      this.#isOpen = true;
      this.#sequence = (this.#sequence + batch.length) % 2 ** 31;
    }
  }

  /** A retry has the same sequence number, so a batch whose acknowledgement was lost is not duplicated. */
  async #append(records: readonly RecordToWrite[]): Promise<{ readonly base: number }> {
    const producer = { id: this.producerId, epoch: EPOCH, sequence: this.#sequence };
    const batch = encodeBatch(records, { producer, transactional: true });
    for (let credit = this.shard.ready(batch.length); credit !== undefined; credit = this.shard.ready(batch.length))
      await credit;
    return this.shard.append([batch]);
  }

  /** @throws as {@link Shard.endTransaction} */
  async commit(): Promise<void> {
    await this.shard.endTransaction({ producerId: this.producerId, producerEpoch: EPOCH, outcome: 'commit' });
    this.#isOpen = false;
  }

  /** Aborts the transaction and fences the producer. @throws as {@link Shard.endTransaction} */
  async abort(): Promise<void> {
    await this.shard.endTransaction({ producerId: this.producerId, producerEpoch: FENCING_EPOCH, outcome: 'abort' });
  }
}

/**
 * Commits or aborts, according to the note, any transaction that its producer left open.
 * @throws as {@link Shard.endTransaction}
 */
export function endNotedTransaction(shard: Shard, { producerId, committedFrom }: TargetNote): Promise<void> {
  const outcome = committedFrom === undefined ? 'abort' : { commitFrom: committedFrom };
  return shard.endTransaction({ producerId, producerEpoch: FENCING_EPOCH, outcome });
}

/**
 * Returns the error with which the topic would reject the message. Checked up front, because a rejection by the shard
 * would fail the other messages too.
 */
export function validateRecord({ shard, record }: Publish): StorageError | undefined {
  const { internal, settings } = shard.topic;
  const refusal = mirrorRefusal(shard.topic) ?? intakeRefusal(shard.topic);
  if (refusal !== undefined) return refusal;
  if (settings.cleanup !== 'delete' && !internal && record.key === null)
    return new StorageError('KEY_MISSING', 'the topic is compacted, and the message has no key', {
      where: whereOf(shard),
    });
  const limit = settings.maxMessageBytes;
  if (BATCH_HEADER_BYTES + sizeOf(record) <= limit) return undefined;
  const { length } = encodeBatch([record]);
  if (length <= limit) return undefined;
  return new StorageError('BATCH_TOO_LARGE', `a message of ${length} bytes, the limit is ${limit}`, {
    where: whereOf(shard),
  });
}

/** Upper bound for a record's size in a batch. */
export function sizeOf({ key, value, headers = [] }: RecordToWrite): number {
  let bytes = RECORD_OVERHEAD + (key?.length ?? 0) + (value?.length ?? 0);
  for (const header of headers) bytes += HEADER_OVERHEAD + Buffer.byteLength(header.key) + (header.value?.length ?? 0);
  return bytes;
}

function* inBatches(records: readonly RecordToWrite[], limit: number): Generator<readonly RecordToWrite[]> {
  let from = 0;
  let bytes = BATCH_HEADER_BYTES;
  for (const [index, record] of records.entries()) {
    const own = sizeOf(record);
    if (index > from && bytes + own > limit) {
      yield records.slice(from, index);
      from = index;
      bytes = BATCH_HEADER_BYTES;
    }
    bytes += own;
  }
  if (from < records.length) yield records.slice(from);
}
