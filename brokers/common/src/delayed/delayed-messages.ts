import {
  type Counter,
  type DelayedDelivery,
  type DelayedMessage,
  type HeldMessage,
  isStorageError,
  type RecordToWrite,
  type ScheduledMessage,
  type Shard,
  StorageError,
  type Topic,
} from '@robustmq/core';
import { Pace, splitBySize } from '@robustmq/core/internal/runtime';
import { storedPrincipal } from '../access/stored-principal.ts';
import { smallBatches } from '../log/small-batches.ts';
import { retryUntil } from '../retry-until.ts';
import { Lazy } from '../state/lazy.ts';
import { openWhenUsed } from '../state/open-when-used.ts';
import { sizeOf, validateRecord } from '../state/target.ts';
import { INTAKE_ANNOTATION, openIntake } from '../topics/intake-topic.ts';
import { shardOf } from '../topics/partitioner.ts';
import type { DelayedHost } from './delayed-host.ts';
import type { DelayedMessagesOptions } from './delayed-options.ts';
import { encodeMessage, MESSAGE_KEY_PREFIX } from './delayed-records.ts';
import {
  countMessages,
  findMessage,
  idOf,
  type ListQuery,
  listMessages,
  type WaitingMessage,
  type WaitingPage,
} from './listing.ts';
import { firstDue } from './when.ts';

const TOPIC = '__later';
const MAX_MESSAGES = 10_000_000;
/** Upper bound for a message's overhead in `__later`: address, key and batch headers. */
const MESSAGE_OVERHEAD_BYTES = 4096;
/** Limit of one append. A single message may be larger. */
const APPEND_BYTES = 512 * 1024;
const APPEND_TIMEOUT_MS = 10_000;

/** One of several messages that are scheduled together, as a record of `__later`. */
interface Entry {
  readonly index: number;
  readonly dueAt: number;
  readonly record: RecordToWrite;
}

/**
 * A node's entry point for delayed messages. The `__later` topic is created, and the delivery code is loaded, when the
 * first message is scheduled.
 */
export class DelayedMessages implements DelayedDelivery {
  readonly intake: string | undefined;
  readonly #options: DelayedMessagesOptions;
  readonly #host = new Lazy(() => this.#open());
  readonly #stop = new AbortController();
  #refused: Counter | undefined;
  #openingIntake: Promise<void> | undefined;
  /** Round-robin counter for messages without a key. */
  #roundRobin = 0;

  constructor(options: DelayedMessagesOptions) {
    this.#options = options;
    this.intake = options.topic;
    // in a cluster, other nodes may accept messages that this node has to deliver
    if (this.#isUsed || this.intake !== undefined || options.nodes !== undefined) this.#openWhenUsed();
  }

  check(message: DelayedMessage): void {
    this.#dueAt(message, 1);
  }

  prepare(message: DelayedMessage): HeldMessage | Promise<HeldMessage> {
    const host = this.#host.value;
    if (host !== undefined) return this.#toHeldMessage(host, message, this.#dueAt(message, 1), this.#roundRobin++);
    this.check(message);
    return this.#host.get().then(() => this.prepare(message));
  }

  async schedule(messages: readonly DelayedMessage[]): Promise<readonly ScheduledMessage[]> {
    const pace = new Pace(this.#options.clock);
    for (const topic of new Set(messages.map((message) => message.topic))) {
      const records = messages.filter((message) => message.topic === topic).map(({ record }) => record);
      await this.#options.schemas?.check(topic, records, messages[0]?.author);
    }
    const host = await this.#host.get();
    const turn = this.#roundRobin++;
    const byShard = new Map<Shard, Entry[]>();
    for (const [index, message] of messages.entries()) {
      const dueAt = this.#dueAt(message, messages.length);
      const { shard, record } = this.#toHeldMessage(host, message, dueAt, turn);
      const shardEntries = byShard.get(shard) ?? [];
      shardEntries.push({ index, dueAt, record });
      byShard.set(shard, shardEntries);
      await pace.step();
    }
    const scheduled = new Array<ScheduledMessage>(messages.length);
    const store = async ([shard, all]: [Shard, Entry[]]): Promise<void> => {
      for (const chunk of splitBySize(all, APPEND_BYTES, ({ record }) => sizeOf(record))) {
        const base = await this.#append(shard, chunk, pace);
        for (const [at, { index, dueAt }] of chunk.entries())
          scheduled[index] = { id: idOf(shard.index, base + at), dueAt };
      }
    };
    await Promise.all([...byShard].map(store));
    return scheduled;
  }

  overdue(): Iterable<readonly [topicId: string, count: number]> {
    return this.#host.value?.overdue() ?? [];
  }

  openIntake(topic: Topic): Promise<void> | undefined {
    if (topic.annotations?.[INTAKE_ANNOTATION] !== undefined && this.#host.value !== undefined) return undefined;
    return this.#openIntake(topic.name);
  }

  /**
   * Lists waiting messages in order of due time.
   * @throws INVALID_ARGUMENT; NOT_OWNER, NODE_DOWN while a shard of `__later` is not served
   */
  async list(query: ListQuery): Promise<WaitingPage> {
    return this.#isUsed ? listMessages(await this.#host.get(), query, this.#options) : { messages: [] };
  }

  /** Counts the messages that wait for a topic. It reads all waiting messages. @throws as {@link list} */
  async countFor(topic: Topic, signal: AbortSignal): Promise<number> {
    return this.#isUsed ? countMessages(await this.#host.get(), topic, this.#options, signal) : 0;
  }

  /**
   * Cancels a waiting message if `isMeant` returns true for it. The callback may also throw to refuse the cancellation.
   * @returns false if no such message is waiting.
   * @throws as {@link list}
   */
  async cancel(id: string, isMeant: (message: WaitingMessage) => boolean): Promise<boolean> {
    if (!this.#isUsed) return false;
    const host = await this.#host.get();
    const found = await findMessage(host, id, this.#options);
    if (found === undefined || !isMeant(found.message)) return false;
    return host.cancel(found.shard, found.offset, found.key);
  }

  async close(): Promise<void> {
    this.#stop.abort();
    await (await this.#host.opened())?.close();
  }

  get #isUsed(): boolean {
    return this.#options.storage.topic(TOPIC) !== undefined;
  }

  async #open(): Promise<DelayedHost> {
    const { DelayedHost } = await import('./delayed-host.ts');
    if (this.#stop.signal.aborted) throw new StorageError('CLOSED', 'the node is stopping');
    this.#refused ??= this.#options.metrics.counter(
      'robust_later_refused_total',
      'Delayed messages refused because too many are waiting',
    );
    return DelayedHost.open(this.#options);
  }

  #openWhenUsed(): void {
    const { storage, clock, logger } = this.#options;
    const { signal } = this.#stop;
    let isLogged = false;
    void openWhenUsed({
      storage,
      clock,
      signal,
      topic: this.intake === undefined ? TOPIC : undefined,
      open: async () => {
        await this.#host.get();
        if (this.intake !== undefined) await this.#openIntake(this.intake);
      },
      onError: (err) => {
        if (!isLogged && !signal.aborted) logger.warn({ err }, 'delayed delivery is not ready');
        isLogged = true;
      },
      isFatal: (err) => isStorageError(err, 'TOPIC_INVALID'),
    });
  }

  #openIntake(name: string): Promise<void> {
    this.#openingIntake ??= this.#host
      .get()
      .then(() => openIntake(this.#options, name))
      .finally(() => {
        this.#openingIntake = undefined;
      });
    return this.#openingIntake;
  }

  /** Validates the message and returns its due time. `count` is the number of messages scheduled together. */
  #dueAt({ topic, shard = 0, record, when, author, mqttName = '' }: DelayedMessage, count: number): number {
    const { storage, clock, maxMessages = MAX_MESSAGES } = this.#options;
    const dueAt = firstDue(when, clock.wall());
    if (topic.internal || topic.name === this.intake)
      throw new StorageError('TOPIC_INVALID', `delayed messages cannot be delivered to ${topic.name}`);
    const fullRecord = { ...record, timestamp: dueAt };
    const refusal = validateRecord({ shard: storage.shard(topic, shard), record: fullRecord });
    if (refusal !== undefined) throw refusal;
    const host = this.#host.value;
    if (host === undefined) return dueAt;
    // JSON takes up to six bytes for a character
    const namesBytes = 6 * (mqttName.length + (author?.clientId?.length ?? 0));
    const authorBytes = author !== undefined && 'grant' in author ? Buffer.byteLength(JSON.stringify(author)) : 0;
    const limit = host.topic.settings.maxMessageBytes - MESSAGE_OVERHEAD_BYTES - namesBytes - authorBytes;
    if (sizeOf(fullRecord) > limit)
      throw new StorageError(
        'BATCH_TOO_LARGE',
        `a delayed message of ${sizeOf(fullRecord)} bytes, the limit is ${limit}`,
      );
    if (host.waiting + count <= maxMessages) return dueAt;
    if (this.#refused !== undefined) this.#refused.value += count;
    throw new StorageError('BACKPRESSURE', `no more than ${maxMessages} delayed messages can wait`, {
      hint: 'Cancel some, or raise later.maxMessages',
    });
  }

  /** Messages with the same key wait in the same shard, so those with the same due time stay in order. */
  #toHeldMessage(host: DelayedHost, message: DelayedMessage, dueAt: number, turn: number): HeldMessage {
    const { storage, clock, random } = this.#options;
    const { topic, record, when, by, author, mqttName, isMapped } = message;
    const shard = message.shard ?? (record.key === null ? turn % topic.shards : undefined);
    const address = {
      topic: topic.name,
      topicId: topic.id,
      ...(shard !== undefined && { shard }),
      ...('cron' in when && when),
      ...(by !== undefined && { by }),
      ...(author !== undefined && { author: storedPrincipal(author) }),
      ...(mqttName !== undefined && { mqttName }),
      ...(isMapped && { isMapped }),
    };
    const laterShard = shardOf(record.key ?? Buffer.from(`${topic.id}/${shard}`), host.topic.shards);
    const value = encodeMessage({ dueAt, address, record });
    return {
      shard: storage.shard(host.topic, laterShard),
      record: { timestamp: clock.wall(), key: Buffer.from(MESSAGE_KEY_PREFIX + random.uuid()), value },
    };
  }

  /** Retries only when the append is known not to be stored. @returns the first offset */
  async #append(shard: Shard, entries: readonly Entry[], pace: Pace): Promise<number> {
    const { clock } = this.#options;
    const batches = await smallBatches(
      entries.map(({ record }) => record),
      pace,
    );
    const bytes = batches.reduce((sum, { length }) => sum + length, 0);
    const appended = await retryUntil(clock, clock.monotonic() + APPEND_TIMEOUT_MS, async () => {
      for (let credit = shard.ready(bytes); credit !== undefined; credit = shard.ready(bytes)) await credit;
      return shard.append(batches).catch((error: unknown) => {
        if (isStorageError(error) && error.outcome === 'none') throw error;
        return { error };
      });
    });
    if ('error' in appended) throw appended.error;
    return appended.base;
  }
}
