import { setMaxListeners } from 'node:events';
import { deliveredRecordOf, omissionsIn } from '@robustmq/broker-common/internal/log';
import type { QueueCounters } from '@robustmq/broker-common/internal/queue';
import type { Shard, StoredRecord } from '@robustmq/core';
import { Condition, Pace, Semaphore, sleep } from '@robustmq/core/internal/runtime';
import type { Message } from '../model/message.ts';
import type { Consumer } from '../model/port.ts';
import { toMessage } from '../record/record.ts';
import type { QueueServices } from './backing.ts';
import { readLog } from './read-log.ts';
import { streamStartOf } from './topic-claim.ts';

export const OFFSET_ARGUMENT = 'x-stream-offset';
const SHARD_HEADER = 'x-stream-shard';
const READ_BYTES = 256 * 1024;
const MAX_READ_BYTES = 8 * 1024 * 1024;
/** Bounds a consumer's memory, however many shards there are. */
const MAX_CONCURRENT_READS = 4;
const WAIT_MS = 30_000;
const RETRY_MS = 250;

/** Delivers a stream to one consumer. Each shard is read on its own, so one that fails does not stop the others. */
export class StreamReader {
  readonly #shared: QueueServices;
  readonly #queue: string;
  readonly #consumer: Consumer;
  readonly #counters: QueueCounters;
  readonly #abort = new AbortController();
  readonly #credit = new Condition();
  readonly #reads = new Semaphore(MAX_CONCURRENT_READS);
  #shards = 0;

  constructor(shared: QueueServices, queue: string, consumer: Consumer, counters: QueueCounters) {
    this.#shared = shared;
    this.#queue = queue;
    this.#consumer = consumer;
    this.#counters = counters;
    // each shard's wait listens to it
    setMaxListeners(0, this.#abort.signal);
  }

  get isStarted(): boolean {
    return this.#shards > 0;
  }

  /** Begins to read the shards that it does not read yet. One without a start is read from its beginning. */
  read(shards: readonly Shard[], starts: readonly number[] = []): void {
    for (const shard of shards.slice(this.#shards))
      void this.#follow(shard, Math.max(starts[shard.index] ?? 0, streamStartOf(this.#shared.storage, shard)));
    this.#shards = Math.max(this.#shards, shards.length);
  }

  creditChanged(): void {
    this.#credit.notifyAll();
  }

  stop(): void {
    this.#abort.abort();
    this.#credit.notifyAll();
  }

  /** Never rejects. */
  async #follow(shard: Shard, start: number): Promise<void> {
    const { storage, clock, logger } = this.#shared;
    const { signal } = this.#abort;
    const pace = new Pace(clock);
    for (let from = start; !signal.aborted;) {
      try {
        const next = await this.#reads.run(() => this.#deliverFrom(shard, from));
        if (next === from) await storage.wait([{ shard, from, isolation: 'stable' }], { maxWaitMs: WAIT_MS, signal });
        from = next;
        await pace.step();
      } catch (err) {
        logger.debug({ err, queue: this.#queue }, 'failed to read a stream; retrying');
        await sleep({ clock }, RETRY_MS);
      }
    }
  }

  /** Delivers the records of one read. @returns the offset to continue at */
  async #deliverFrom(shard: Shard, from: number): Promise<number> {
    const { signal } = this.#abort;
    if (signal.aborted) return from;
    const omitted = omissionsIn(this.#shared.storage, shard);
    const records: StoredRecord[] = [];
    let bytes = 0;
    const { next } = await readLog(shard, from, READ_BYTES, (cursor) => {
      if (bytes >= MAX_READ_BYTES) return false;
      records.push(deliveredRecordOf(cursor, omitted));
      bytes += 64 + (cursor.value?.length ?? 0);
      return true;
    });
    for (const record of records) {
      while (!signal.aborted && this.#consumer.credit() <= 0) await this.#credit.wait();
      if (signal.aborted) break;
      this.#counters.delivered++;
      const message = withPosition(toMessage(record, this.#queue, omitted), shard, record.offset);
      this.#consumer.deliver({ message, redelivered: false, settle() {} });
      const turn = this.#shared.budget.turn();
      if (turn !== undefined) await turn;
    }
    return next;
  }
}

function withPosition(message: Message, shard: Shard, offset: number): Message {
  const headers = new Map(message.properties.headers).set(OFFSET_ARGUMENT, { type: 'l', value: BigInt(offset) });
  if (shard.topic.shards > 1) headers.set(SHARD_HEADER, { type: 'I', value: shard.index });
  return { ...message, properties: { ...message.properties, headers } };
}
