import { setMaxListeners } from 'node:events';
import {
  type BrokerContext,
  type Logger,
  RobustError,
  type Shard,
  type ShardRead,
  StorageError,
  type StoredRecord,
  type Topic,
} from '@robustmq/core';
import { expiresAt } from '@robustmq/core/internal/broker';
import { deletionTime, type Pace, type Semaphore, sleep } from '@robustmq/core/internal/runtime';
import { followShard, LONG_POLL } from '../log/follow-shard.ts';
import { omissionsIn } from '../log/omissions.ts';
import { RecordReader } from '../log/records-in.ts';
import { retryUntil } from '../retry-until.ts';
import { internalTopicError } from './topic-access.ts';

const READ_BYTES = 65_536;
const START_TIMEOUT_MS = 10_000;
/** The pause after a wait that ended without new records. */
const EMPTY_READ_MS = 20;

export interface Subscriber {
  /** Limits the reads that the connection's subscriptions hold in memory. */
  readsOn(instance: string): Semaphore;
  readonly pace: Pace;
  readonly logger: Logger;
  /** Returns a promise while the client cannot take a record. Call it again afterwards. */
  ready(): Promise<void> | undefined;
  deliver(record: StoredRecord, shard: number): void;
  failed(error: unknown): void;
}

/** Reads all shards of a topic at one client's speed. A slow client's backlog stays in the log. */
export class TopicSubscription {
  readonly name: string;
  readonly #ctx: BrokerContext;
  readonly #subscriber: Subscriber;
  readonly #stop = new AbortController();
  /** Undefined until the topic exists. */
  #topic: Topic | undefined;
  #shards = 0;

  constructor(ctx: BrokerContext, name: string, subscriber: Subscriber) {
    this.#ctx = ctx;
    this.name = name;
    this.#subscriber = subscriber;
    setMaxListeners(0, this.#stop.signal);
  }

  /** Resolves when the end of each shard is known. */
  async start(): Promise<void> {
    const { storage, clock } = this.#ctx;
    const topic = this.#currentTopic();
    if (topic === undefined) return;
    this.#shards = topic.shards;
    const giveUpAt = clock.monotonic() + START_TIMEOUT_MS;
    const begin = async (shard: Shard): Promise<void> => {
      const { lastStable } = await retryUntil(clock, giveUpAt, () => shard.offsets());
      this.#follow(shard, lastStable);
    };
    await Promise.all(storage.shards(topic).slice(0, this.#shards).map(begin));
  }

  /** Follows added shards, or those of a new topic, from their start. @throws TOPIC_UNKNOWN, TOPIC_INVALID */
  refresh(): void {
    const topic = this.#currentTopic();
    while (topic && this.#shards < topic.shards) this.#follow(this.#ctx.storage.shard(topic, this.#shards++), 0);
  }

  stop(): void {
    this.#stop.abort();
  }

  #currentTopic(): Topic | undefined {
    this.#topic ??= this.#ctx.storage.topic(this.name);
    if (this.#topic === undefined) return undefined;
    const topic = this.#ctx.storage.topicById(this.#topic.id);
    if (topic === undefined) throw new StorageError('TOPIC_UNKNOWN', `the topic ${this.name} was deleted`);
    if (topic.internal) throw internalTopicError(this.name);
    return topic;
  }

  #follow(shard: Shard, start: number): void {
    const { storage, clock } = this.#ctx;
    const { logger, readsOn, failed } = this.#subscriber;
    const world = { clock, logger, signal: this.#stop.signal };
    followShard(shard, start, world, {
      read: async (from, isRetry) => {
        const { signal } = world;
        // only a read reveals that a new owner has a shorter log
        if (!isRetry) await storage.wait([{ shard, from, isolation: 'stable' }], { ...LONG_POLL, signal });
        const read = await readsOn(shard.topic.settings.engine).run(() => this.#deliver(shard, from), signal);
        if (read.next === from) await sleep(world, EMPTY_READ_MS);
        return { ...read, chunks: [] }; // an idle subscription must not hold its last records
      },
      failed: (error, isRoutine) => {
        if (!isRoutine && !(error instanceof RobustError && error.retryable)) throw error;
      },
    }).catch(failed);
  }

  async #deliver(shard: Shard, from: number): Promise<ShardRead> {
    const { signal } = this.#stop;
    const { pace, logger, ready, deliver } = this.#subscriber;
    const read = await shard.read(from, { maxBytes: READ_BYTES, isolation: 'stable', signal });
    const reader = new RecordReader(read, from, { logger, omitted: omissionsIn(this.#ctx.storage, shard) });
    while (reader.next !== undefined)
      for (const record of await reader.take(pace)) {
        for (let wait = pace.turn() ?? ready(); wait !== undefined && !signal.aborted; wait = ready()) await wait;
        if (signal.aborted) return read;
        if (expiresAt(record, shard.topic.settings) > deletionTime(this.#ctx.clock)) deliver(record, shard.index);
      }
    return read;
  }
}
