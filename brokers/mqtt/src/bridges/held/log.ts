import { appendWhenReady, recordsAt } from '@robustmq/broker-common/internal/log';
import type { Message } from '@robustmq/broker-common/internal/mqtt';
import { type BrokerContext, encodeBatch, type InternalTopic, type RecordToWrite, type Shard } from '@robustmq/core';
import { heldTopicOf } from '@robustmq/core/internal/broker';
import { lruCache, Semaphore, splitBySize } from '@robustmq/core/internal/runtime';
import { servicesOf } from '@robustmq/core/internal/storage';
import type { ShardOffset } from '../../fanout/shared-group.ts';
import type { MqttServices } from '../../services.ts';
import type { StoredShardOffset } from '../../session/records.ts';
import { readerNameOf } from '../bridge-readers.ts';
import type { BridgeDeadLetters, Refused } from '../dead-letters.ts';
import { MAX_WINDOW } from '../settings.ts';
import { HeldQueues, type Settlement, SHARED_KEY } from './queues.ts';
import { checksumOf, type HeldMessage, heldRecord, readRecord, settlementRecord } from './records.ts';

const MAX_SOURCES = 10_000;
const BATCH_BYTES = 65_536;

/**
 * The topic with the messages that one bridge holds, and with the notes of those that are settled. The index changes
 * only by reading the log, so it is the same after a failed append, a crash or a failover. Methods throw StorageError.
 */
export class HeldLog {
  readonly queues: HeldQueues = new HeldQueues();
  /** Undefined until a message is held. */
  shard: Shard | undefined;
  /** The index covers the offsets below this one. */
  end = 0;
  readonly #ctx: Pick<BrokerContext, 'storage' | 'clock'>;
  readonly #bridge: string;
  readonly #topicName: InternalTopic;
  readonly #deadLetters: BridgeDeadLetters;
  readonly #lock = new Semaphore(1);
  /** Checksums of the latest QoS 2 messages, by source. The session offers one again if it ended during the append. */
  readonly #sources = lruCache<string, number>(MAX_SOURCES);
  #start = 0;

  constructor(ctx: Pick<BrokerContext, 'storage' | 'clock'>, bridge: string, deadLetters: BridgeDeadLetters) {
    this.#ctx = ctx;
    this.#bridge = bridge;
    this.#topicName = heldTopicOf(bridge);
    this.#deadLetters = deadLetters;
  }

  load(): Promise<void> {
    return this.#lock.run(() => this.#catchUp());
  }

  /** Resolves when the appends that have begun are done. */
  idle(): Promise<void> {
    return this.#lock.run(async () => {});
  }

  isIn(shard: Shard | undefined): boolean {
    return shard?.topic.name === this.#topicName;
  }

  /** Whether the log has this message already. Retained messages are offered on each connection, without a place. */
  has(message: Pick<Message, 'topic' | 'qos' | 'retain' | 'payload'>, place: ShardOffset | undefined): boolean {
    let known: number | undefined;
    if (place === undefined) known = message.retain ? this.queues.of(message.topic)?.retained : undefined;
    else if (message.qos === 2 && this.#sources.size > 0) known = this.#sources.get(`${sourceOf(place)}`);
    return known !== undefined && known === checksumOf(message);
  }

  /** Whether a message was published before the held ones with its name. */
  isBefore(name: string, place: ShardOffset | undefined): boolean {
    const [id, index, offset = 0] = this.queues.of(name)?.source ?? [];
    return place !== undefined && place.shard.topic.id === id && place.shard.index === index && place.offset < offset;
  }

  /** @returns those that are too large for the topic's engine */
  hold(all: readonly Refused[]): Promise<Refused[]> {
    return this.#lock.run(async () => {
      const { storage } = this.#ctx;
      await this.#catchUp();
      const topic = this.shard?.topic ?? (await storage.internalTopic(this.#topicName));
      const maxBytes = topic.settings.maxMessageBytes;
      const entries = all.filter(({ message, place }) => !this.has(message, place)).map((one) => this.#entryOf(one));
      const fitting = entries.filter(({ bytes }) => bytes <= maxBytes);
      for (const part of splitBySize(fitting, Math.min(BATCH_BYTES, maxBytes), ({ bytes }) => bytes)) {
        const records = part.map(({ record }) => record);
        if (records.length > 0) await appendWhenReady(storage.shard(topic, 0), encodeBatch(records));
      }
      await this.#catchUp();
      return entries.filter(({ bytes }) => bytes > maxBytes).map(({ refused }) => refused);
    });
  }

  settle(settled: readonly Settlement[]): Promise<void> {
    return this.#lock.run(async () => {
      await this.#catchUp();
      const record = settlementRecord(settled, this.#ctx.clock.wall());
      if (this.shard) await appendWhenReady(this.shard, encodeBatch([record]));
      await this.#catchUp();
    });
  }

  /** The messages that are still held among the next few records. */
  async read(from: number, to: number): Promise<{ readonly held: HeldMessage[]; readonly next: number }> {
    const { records, next } = await this.#read(from, to);
    const messages = records.flatMap((record) => (Array.isArray(record) ? [] : [record]));
    return { held: messages.filter(({ key, offset }) => this.queues.holding(key, offset)), next };
  }

  /** Only if its queue ends with the name's current value, because a newer one may have crossed in either direction. */
  async keepsRetainFlag(
    { key, message }: HeldMessage,
    retained: Pick<MqttServices['retained'], 'find'>,
  ): Promise<boolean> {
    if (!message.retain) return false;
    let current: Message | undefined;
    for await (const [found] of retained.find(message.topic)) current ??= found;
    return checksumOf(current) === (key === SHARED_KEY ? checksumOf(message) : this.queues.of(message.topic)?.retained);
  }

  /** Deletes the records before the oldest held message. */
  async trim(): Promise<void> {
    const oldest = this.queues.all().reduce((lowest, { from }) => Math.min(lowest, from), this.end);
    if (this.shard !== undefined && oldest > this.#start) this.#start = await this.shard.trim(oldest);
  }

  /** Lets `status` name the bridge if it holds much. */
  async showSize(): Promise<void> {
    const { shard } = this;
    if (shard === undefined) return;
    const bytes = (this.queues.count > 0 ? await shard.segments() : []).reduce((sum, one) => sum + one.bytes, 0);
    const held = bytes > 0 ? [[readerNameOf(this.#bridge), bytes] as const] : [];
    servicesOf(this.#ctx.storage).readers.held.set('held messages', shard.topic, 0, held);
  }

  #entryOf(refused: Refused): { refused: Refused; record: RecordToWrite; bytes: number } {
    const { message, place } = refused;
    const held = { key: this.queues.keyFor(message.topic), message, source: place && sourceOf(place) };
    const record = heldRecord(this.#deadLetters.wholeLetter(refused), held);
    return { refused, record, bytes: encodeBatch([record]).length };
  }

  async #catchUp(): Promise<void> {
    const { storage } = this.#ctx;
    // this moves the topic to a shared engine once the node has become a cluster
    const topic = storage.topic(this.#topicName) && (await storage.internalTopic(this.#topicName));
    if (topic?.id !== this.shard?.topic.id) {
      for (const queue of this.queues.all()) this.queues.remove(queue);
      this.end = 0;
      this.#start = 0;
    }
    this.shard = topic && storage.shard(topic, 0);
    if (this.shard === undefined) return;
    const { logStart, committed } = await this.shard.offsets();
    this.#start = logStart;
    this.end = Math.max(this.end, logStart);
    while (this.end < committed) {
      const { records, next } = await this.#read(this.end, committed);
      for (const record of records)
        if (Array.isArray(record)) for (const settlement of record) this.queues.settle(settlement);
        else this.#index(record);
      this.end = next;
    }
  }

  #index({ key, offset, message, source }: HeldMessage): void {
    this.queues.add(key, offset, message.retain ? checksumOf(message) : undefined, source);
    if (message.qos === 2 && source !== undefined) this.#sources.set(`${source}`, checksumOf(message));
  }

  async #read(from: number, to: number): Promise<{ records: ReturnType<typeof readRecord>[]; next: number }> {
    const offsets = Array.from({ length: Math.min(to - from, MAX_WINDOW) }, (_, at) => from + at);
    if (this.shard !== undefined)
      for await (const some of recordsAt(this.shard, offsets, { clock: this.#ctx.clock, gone() {} }))
        return { records: some.map(readRecord), next: (some.at(-1)?.offset ?? from) + 1 };
    // a takeover or a recovery leaves a gap of 2^40 offsets, which must not be read window by window
    const next = from + offsets.length;
    const gap = (await this.shard?.offsets())?.gaps?.find(({ base, end }) => base <= next && next < end);
    return { records: [], next: Math.min(gap?.end ?? next, to) };
  }
}

function sourceOf({ shard, offset }: ShardOffset): StoredShardOffset {
  return [shard.topic.id, shard.index, offset];
}
