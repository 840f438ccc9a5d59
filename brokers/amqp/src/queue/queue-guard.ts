import { openBatch, recordOf } from '@robustmq/broker-common/internal/log';
import { priorityShardOf } from '@robustmq/broker-common/internal/topics';
import {
  type AppendCapacity,
  type AppendGuard,
  type AppendResult,
  isStorageError,
  readHeader,
  type Shard,
  StorageError,
} from '@robustmq/core';
import { checkShape } from '@robustmq/core/internal/batch';
import { Pace } from '@robustmq/core/internal/runtime';
import type { QueueCounts } from '../model/port.ts';
import type { QueueServices } from './backing.ts';
import { NEVER, refusesWhenFull } from './rules.ts';
import type { QueueSpec } from './spec.ts';
import { capacityOf } from './target-capacity.ts';

/** Applies `reject-publish` and priorities to every append to a queue's topic, whichever protocol it comes from. */
export class QueueGuard implements AppendGuard {
  readonly #shared: QueueServices;
  readonly #spec: QueueSpec;
  readonly #counts: () => Promise<QueueCounts>;
  #last: Promise<unknown> = Promise.resolve();

  /** `counts` must not wait for appends. */
  constructor(shared: QueueServices, spec: QueueSpec, counts: () => Promise<QueueCounts>) {
    this.#shared = shared;
    this.#spec = spec;
    this.#counts = counts;
  }

  async admit(
    shard: Shard,
    batches: readonly Uint8Array[],
    append: () => Promise<AppendResult>,
  ): Promise<AppendResult> {
    const started = this.#last.then(async () => {
      await this.#check(shard, batches).catch((error: unknown) => this.#refuse(shard, batches, error));
      return { appended: append() };
    });
    // with a limit, the next batch is checked against a count that includes this one
    const passed = refusesWhenFull(this.#spec.rules) ? started.then(({ appended }) => appended) : started;
    this.#last = passed.catch(() => {});
    return await (await started).appended;
  }

  capacity(): Promise<AppendCapacity> | undefined {
    const { rules } = this.#spec;
    if (!refusesWhenFull(rules)) return undefined;
    return this.#counts().then((counts) => capacityOf(rules, counts));
  }

  async #check(shard: Shard, batches: readonly Uint8Array[]): Promise<void> {
    const needed = await this.#measure(shard, batches);
    if (!refusesWhenFull(this.#spec.rules) || (await this.#fits(shard, needed))) return;
    if (await isStored(shard, batches)) return;
    const { name } = this.#spec.identity;
    throw new StorageError('QUEUE_FULL', `the AMQP queue '${name}' has no room for a batch of ${needed.records}`, {
      hint: 'Send again when the queue has been consumed, in batches that fit its limit',
    });
  }

  /**
   * Counts the records and bytes of the batches, and checks that each record's priority matches the shard.
   * @throws PRIORITY_MISMATCH, BATCH_INVALID
   */
  async #measure(shard: Shard, batches: readonly Uint8Array[]): Promise<AppendCapacity> {
    const { maxPriority, maxBytes } = this.#spec.rules;
    const pace = new Pace(this.#shared.clock);
    const needed = { records: 0, bytes: 0 };
    for (const batch of batches) {
      const header = checkShape(batch);
      needed.records += header.recordCount;
      if (maxPriority === 0 && maxBytes === NEVER) continue;
      for (const cursor = await openBatch(batch, 0, header); cursor.next();) {
        needed.bytes += cursor.value?.length ?? 0;
        const index = maxPriority === 0 ? undefined : priorityShardOf(shard.topic, recordOf(cursor));
        if (index !== undefined && index !== shard.index) throw wrongShard(shard, index);
        const turn = pace.step(cursor.steps);
        if (turn !== undefined) await turn;
      }
    }
    return needed;
  }

  /**
   * Whether the queue has capacity for `needed`. The queue cannot see records at or after an open transaction, so each
   * of those offsets counts as a message.
   */
  async #fits(shard: Shard, needed: AppendCapacity): Promise<boolean> {
    for (;;) {
      const { committed, lastStable } = await shard.offsets();
      const room = await this.capacity();
      if (room === undefined) return true;
      if (room.records - (committed - lastStable) >= needed.records && room.bytes >= needed.bytes) return true;
      // a transaction that has ended meanwhile was counted twice
      if (committed === lastStable || (await shard.offsets()).lastStable === lastStable) return false;
    }
  }

  #refuse(shard: Shard, [first]: readonly Uint8Array[], error: unknown): never {
    if (isStorageError(error, 'QUEUE_FULL', 'PRIORITY_MISMATCH'))
      this.#shared.losses.appendRefused(this.#spec.identity, error);
    else if (first !== undefined && isStorageError(error) && error.retryable) shard.expectAgain(first);
    throw error;
  }
}

/**
 * Whether the first batch is an idempotent producer's retry of a stored batch. Such a retry must get the original
 * result, even if that batch filled the queue.
 */
async function isStored(shard: Shard, [first]: readonly Uint8Array[]): Promise<boolean> {
  const header = first && readHeader(first);
  if (header === undefined || header.producerId < 0) return false;
  await shard.own();
  const [known] = shard.producers(header.producerId);
  return known?.producerEpoch === header.producerEpoch && header.baseSequence <= known.lastSequence;
}

function wrongShard({ topic, index }: Shard, priority: number): StorageError {
  return new StorageError(
    'PRIORITY_MISMATCH',
    `${topic.name} holds an AMQP queue with priorities: a record of priority ${priority} belongs in partition ${priority}, not ${index}`,
    { hint: 'The priority is the header robust.amqp.priority, or 0 without it' },
  );
}
