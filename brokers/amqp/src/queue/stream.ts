/** `x-queue-type: stream`: each consumer reads the log independently on its own node, and reading removes nothing. */
import { countHidden, findHidden, type HiddenOffsets } from '@robustmq/broker-common/internal/log';
import { newQueueCounters, type QueueCounters } from '@robustmq/broker-common/internal/queue';
import type { Shard, ShardOffsets, Topic } from '@robustmq/core';
import { lagFrom } from '@robustmq/core/internal/broker';
import { settlesWithin } from '@robustmq/core/internal/runtime';
import { restoredEndsOf } from '@robustmq/core/internal/topics';
import { AmqpError } from '../errors.ts';
import type { Message } from '../model/message.ts';
import type { Consumer, PublishSink, QueueCounts, Subscription } from '../model/port.ts';
import { integerOf } from '../topology/fields.ts';
import type { QueueServices } from './backing.ts';
import type { QueueServer } from './dispatcher.ts';
import type { LogWriter } from './log-writer.ts';
import { Arguments, ageOf, textIn } from './rules.ts';
import type { QueueSpec } from './spec.ts';
import { OFFSET_ARGUMENT, StreamReader } from './stream-reader.ts';
import { streamStartOf } from './topic-claim.ts';

/** How long a count waits for the search for transaction markers. */
const SCAN_WAIT_MS = 250;

interface ShardEnd {
  readonly shard: Shard;
  /** Lower offsets belong to a deleted queue. */
  readonly first: number;
  readonly offsets: ShardOffsets;
}

export class Stream implements QueueServer {
  /** Covers the consumers on this node. */
  readonly counters: QueueCounters = newQueueCounters();
  readonly #shared: QueueServices;
  readonly #spec: QueueSpec;
  readonly #firstShard: Shard;
  readonly #writer: LogWriter;
  readonly #readers = new Set<StreamReader>();
  /** By shard. */
  readonly #hidden: (HiddenOffsets | undefined)[] = [];
  #scanning: Promise<void> | undefined;

  constructor(shared: QueueServices, spec: QueueSpec, topic: Topic, writer: LogWriter) {
    this.#shared = shared;
    this.#spec = spec;
    this.#firstShard = shared.storage.shard(topic, 0);
    this.#writer = writer;
  }

  get shards(): readonly Shard[] {
    const { storage } = this.#shared;
    const topic = storage.topicById(this.#firstShard.topic.id);
    return topic === undefined ? [this.#firstShard] : storage.shards(topic);
  }

  /** The consumers on this node. */
  get consumers(): number {
    return this.#readers.size;
  }

  async counts(): Promise<QueueCounts> {
    const ends = await this.#ends();
    this.#scanning ??= this.#scan(ends);
    await settlesWithin(this.#shared.clock, SCAN_WAIT_MS, this.#scanning);
    let [messages, published] = [0, 0];
    for (const { shard, first, offsets } of ends) {
      const stable = { ...offsets, committed: offsets.lastStable };
      messages += lagFrom(first, stable) - countHidden(this.#hidden[shard.index], first, stable);
      published += offsets.lastStable;
    }
    return { messages, unacknowledged: 0, consumers: this.consumers, totals: { ...this.counters, published } };
  }

  renew(): void {}

  async purge(): Promise<never> {
    throw new AmqpError('NOT_IMPLEMENTED', `queue.purge not supported by stream queues ${this.#where}`);
  }

  async get(): Promise<never> {
    throw new AmqpError('NOT_IMPLEMENTED', `basic.get not supported by stream queues ${this.#where}`);
  }

  enqueue(message: Message, sink: PublishSink, token: number): Promise<void> | undefined {
    return this.#writer.enqueue(message, sink, token);
  }

  async consume(consumer: Consumer): Promise<Subscription> {
    if (consumer.hasPrefetch === false)
      throw new AmqpError('PRECONDITION_FAILED', `consumer prefetch count is not set for stream ${this.#where}`);
    const starts = await this.#startsOf(consumer);
    const reader = new StreamReader(this.#shared, this.#spec.identity.name, consumer, this.counters);
    this.#readers.add(reader);
    return {
      pump: () => {
        if (!reader.isStarted) reader.read(this.shards, starts);
        reader.creditChanged();
      },
      cancel: async () => {
        this.#readers.delete(reader);
        reader.stop();
      },
    };
  }

  /** Call this when the topic has changed. */
  readNewShards(): void {
    for (const reader of this.#readers) if (reader.isStarted) reader.read(this.shards);
  }

  async stop(): Promise<void> {
    for (const reader of this.#readers) reader.stop();
    this.#readers.clear();
  }

  #ends(): Promise<ShardEnd[]> {
    return Promise.all(
      this.shards.map(async (shard) => ({
        shard,
        first: streamStartOf(this.#shared.storage, shard),
        offsets: await shard.offsets(),
      })),
    );
  }

  async #scan(ends: readonly ShardEnd[]): Promise<void> {
    for (const { shard, first, offsets } of ends) {
      const earlier = this.#hidden[shard.index];
      this.#hidden[shard.index] = await findHidden(shard, first, offsets, earlier).catch(() => earlier);
    }
    this.#scanning = undefined;
  }

  get #where(): string {
    const { name, vhost } = this.#spec.identity;
    return `queue '${name}' in vhost '${vhost}'`;
  }

  /** The consumer's first offset in each shard. @throws PRECONDITION_FAILED */
  async #startsOf(consumer: Consumer): Promise<number[]> {
    const ends = await this.#ends();
    const field = consumer.arguments.get(OFFSET_ARGUMENT);
    const word = field === undefined ? 'next' : textIn(field);
    const offset = word === 'first' ? 0 : integerOf(field);
    const invalid = (why: string): AmqpError =>
      new Arguments(consumer.arguments, this.#where).invalid(OFFSET_ARGUMENT, why);
    // AMQP's publishers write only to shard 0, so offsets stay unambiguous until another protocol uses another shard
    if (offset !== undefined && offset > 0 && ends.some((end) => end.shard.index > 0 && hasHadRecords(end)))
      throw invalid(
        `its ${ends.length} shards each have their own offsets: use first, last, next, a timestamp or an age`,
      );
    const since =
      field?.type === 'T' ? Number(field.value) * 1000 : this.#shared.clock.wall() - (ageOf(word) ?? Number.NaN);
    const startOf = async ({ shard, offsets: { lastStable, gaps = [] } }: ShardEnd): Promise<number> => {
      if (word === 'next') return lastStable;
      if (word === 'last') return gaps.reduceRight((end, gap) => (gap.end === end ? gap.base : end), lastStable) - 1;
      if (offset !== undefined) return Math.min(offset, lastStable);
      if (Number.isNaN(since))
        throw invalid('it must be first, last, next, an offset, a timestamp or an age such as 1h');
      return (await shard.offsetForTimestamp(Math.max(0, since)))?.offset ?? lastStable;
    };
    return await Promise.all(ends.map(async (end) => Math.max(await startOf(end), end.offsets.logStart)));
  }
}

/** A restore skips offsets in empty shards too. */
function hasHadRecords({ shard, first, offsets }: ShardEnd): boolean {
  const restoredEnd = restoredEndsOf(shard.topic)[shard.index] ?? 0;
  return lagFrom(first, offsets) > 0 || lagFrom(Math.max(first, restoredEnd), { ...offsets, logStart: 0 }) > 0;
}
