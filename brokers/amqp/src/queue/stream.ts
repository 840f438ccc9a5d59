/** `x-queue-type: stream`: each consumer reads the log independently on its own node, and reading removes nothing. */
import {
  countHidden,
  deliveredRecordOf,
  findHidden,
  type HiddenOffsets,
  newQueueCounters,
  omissionsIn,
  type QueueCounters,
} from '@robustmq/broker-common/internal';
import { lagFrom, Pace, type Shard, type ShardOffsets, type StoredRecord, sleep, type Topic } from '@robustmq/core';
import { settlesWithin } from '@robustmq/core/internal';
import { AmqpError } from '../errors.ts';
import type { Message } from '../model/message.ts';
import type { Consumer, PublishSink, QueueCounts, Subscription } from '../model/port.ts';
import { toMessage } from '../record/record.ts';
import { integerOf } from '../topology/fields.ts';
import type { QueueServices } from './backing.ts';
import type { QueueServer } from './dispatcher.ts';
import type { LogWriter } from './log-writer.ts';
import { readLog } from './read-log.ts';
import { Arguments, ageOf, textIn } from './rules.ts';
import type { QueueSpec } from './spec.ts';
import { streamStartOf } from './topic-claim.ts';

const OFFSET_ARGUMENT = 'x-stream-offset';
const READ_BYTES = 256 * 1024;
const MAX_READ_BYTES = 8 * 1024 * 1024;
const WAIT_MS = 30_000;
const RETRY_MS = 250;
/** How long a count waits for the search for transaction markers. */
const SCAN_WAIT_MS = 250;

export class Stream implements QueueServer {
  readonly shard: Shard;
  /** Covers the consumers on this node. */
  readonly counters: QueueCounters = newQueueCounters();
  readonly #shared: QueueServices;
  readonly #spec: QueueSpec;
  readonly #writer: LogWriter;
  readonly #readers = new Set<Subscription>();
  #hidden: HiddenOffsets | undefined;
  #scanning: Promise<void> | undefined;

  constructor(shared: QueueServices, spec: QueueSpec, topic: Topic, writer: LogWriter) {
    this.#shared = shared;
    this.#spec = spec;
    this.shard = shared.storage.shard(topic, 0);
    this.#writer = writer;
    if (topic.shards > 1)
      shared.logger.warn(
        { topic: topic.name, shards: topic.shards },
        'an AMQP stream reads only the first shard of its topic: use a classic or quorum queue to read all shards',
      );
  }

  /** The consumers on this node. */
  get consumers(): number {
    return this.#readers.size;
  }

  async counts(): Promise<QueueCounts> {
    const offsets = await this.shard.offsets();
    this.#scanning ??= this.#scan(offsets);
    await settlesWithin(this.#shared.clock, SCAN_WAIT_MS, this.#scanning);
    const stable = { ...offsets, committed: offsets.lastStable };
    const messages = lagFrom(this.#first, stable) - countHidden(this.#hidden, this.#first, stable);
    const totals = { ...this.counters, published: offsets.lastStable };
    return { messages, unacknowledged: 0, consumers: this.consumers, totals };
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
    const from = Math.max(await this.#startOf(consumer), this.#first);
    const abort = new AbortController();
    let wake: (() => void) | undefined;
    const waitForCredit = (): Promise<void> =>
      new Promise((resolve) => {
        wake = resolve;
      });
    const reader: Subscription = {
      pump: () => wake?.(),
      cancel: async () => {
        this.#readers.delete(reader);
        abort.abort();
        wake?.();
      },
    };
    this.#readers.add(reader);
    void waitForCredit().then(() => this.#read(consumer, from, abort.signal, waitForCredit));
    return reader;
  }

  async stop(): Promise<void> {
    for (const reader of this.#readers) await reader.cancel();
  }

  async #scan(offsets: ShardOffsets): Promise<void> {
    this.#hidden = await findHidden(this.shard, this.#first, offsets, this.#hidden).catch(() => this.#hidden);
    this.#scanning = undefined;
  }

  get #first(): number {
    return streamStartOf(this.#shared.storage.topicById(this.shard.topic.id));
  }

  get #where(): string {
    const { name, vhost } = this.#spec.identity;
    return `queue '${name}' in vhost '${vhost}'`;
  }

  async #startOf(consumer: Consumer): Promise<number> {
    const { logStart, lastStable, gaps = [] } = await this.shard.offsets();
    const last = gaps.reduceRight((end, gap) => (gap.end === end ? gap.base : end), lastStable) - 1;
    const field = consumer.arguments.get(OFFSET_ARGUMENT);
    const word = field === undefined ? 'next' : textIn(field);
    const offset = { first: logStart, last, next: lastStable }[`${word}`] ?? integerOf(field);
    if (typeof offset === 'number') return Math.min(Math.max(offset, logStart), lastStable);
    const since =
      field?.type === 'T' ? Number(field.value) * 1000 : this.#shared.clock.wall() - (ageOf(word) ?? Number.NaN);
    if (Number.isNaN(since))
      throw new Arguments(consumer.arguments, this.#where).invalid(
        OFFSET_ARGUMENT,
        'it must be first, last, next, an offset, a timestamp or an age such as 1h',
      );
    return (await this.shard.offsetForTimestamp(Math.max(0, since)))?.offset ?? lastStable;
  }

  /** Never rejects. */
  async #read(
    consumer: Consumer,
    start: number,
    signal: AbortSignal,
    waitForCredit: () => Promise<void>,
  ): Promise<void> {
    const { storage, clock, logger } = this.#shared;
    const shard = this.shard;
    const omitted = omissionsIn(storage, shard);
    const pace = new Pace(clock);
    for (let from = start; !signal.aborted; ) {
      try {
        const records: StoredRecord[] = [];
        let bytes = 0;
        const { next } = await readLog(shard, from, READ_BYTES, (cursor) => {
          if (bytes >= MAX_READ_BYTES) return false;
          records.push(deliveredRecordOf(cursor, omitted));
          bytes += 64 + (cursor.value?.length ?? 0);
          return true;
        });
        for (const record of records) {
          while (!signal.aborted && consumer.credit() <= 0) await waitForCredit();
          if (signal.aborted) return;
          this.counters.delivered++;
          consumer.deliver({ message: this.#messageOf(record), redelivered: false, settle() {} });
          const turn = this.#shared.budget.turn();
          if (turn !== undefined) await turn;
        }
        if (next === from) await storage.wait([{ shard, from, isolation: 'stable' }], { maxWaitMs: WAIT_MS, signal });
        from = next;
        await pace.step();
      } catch (err) {
        logger.debug({ err, queue: this.#spec.identity.name }, 'failed to read a stream; retrying');
        await sleep({ clock }, RETRY_MS);
      }
    }
  }

  #messageOf(record: StoredRecord): Message {
    const message = toMessage(record, this.#spec.identity.name, omissionsIn(this.#shared.storage, this.shard));
    const headers = new Map(message.properties.headers).set(OFFSET_ARGUMENT, {
      type: 'l',
      value: BigInt(record.offset),
    });
    return { ...message, properties: { ...message.properties, headers } };
  }
}
