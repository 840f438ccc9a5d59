import { toDeadLetter } from '@robustmq/broker-common/internal/queue';
import { hasSchema } from '@robustmq/broker-common/internal/schemas';
import { sizeOf, validateRecord } from '@robustmq/broker-common/internal/state';
import { priorityShardOf, shardOf } from '@robustmq/broker-common/internal/topics';
import {
  type DelayedMessage,
  isStorageError,
  type RecordToWrite,
  type Shard,
  type StoredRecord,
  type Topic,
} from '@robustmq/core';
import { RocketError } from '../errors.ts';
import { Appends, OrderedCalls } from './appends.ts';
import { decompressBody, tooLarge } from './body.ts';
import type { ModelDependencies } from './dependencies.ts';
import type { Groups } from './groups.ts';
import { mapPaced } from './map-paced.ts';
import { deadLetterTopicOf, groupOfRetryTopic, retryTopicOf } from './names.ts';
import type { Caller, OutgoingMessage, SendBackRequest, SendResult } from './port.ts';
import type { Located, PullService } from './pulling.ts';
import { checkPropertyBytes, copyForRetry, locatorOf, newId, toRecord, toStored } from './record.ts';
import { DEFAULT_QUEUES } from './topics.ts';
import type { Transactions } from './transactions.ts';

/** RocketMQ's default delays for levels 1 to 18. */
const LEVEL_SECONDS = [1, 5, 10, 30, 60, 120, 180, 240, 300, 360, 420, 480, 540, 600, 1200, 1800, 3600, 7200];
const FIRST_RETRY_LEVEL = 3;
const MAX_MESSAGES_PER_SEND = 65_536;

interface PreparedMessage {
  readonly message: OutgoingMessage;
  readonly id: string;
  readonly shard: Shard;
  readonly record: RecordToWrite;
  readonly bytes: number;
  /** Set for a delayed message. */
  readonly dueAt: number | undefined;
}

type Delayed = Pick<PreparedMessage, 'shard' | 'record'> & { readonly dueAt: number };

export class SendService {
  readonly #parts: ModelDependencies;
  readonly #transactions: Transactions;
  readonly #groups: Groups;
  readonly #pulling: PullService;
  readonly #appends: Appends;
  readonly #order = new OrderedCalls();
  #roundRobin = 0;

  constructor(parts: ModelDependencies, transactions: Transactions, groups: Groups, pulling: PullService) {
    this.#parts = parts;
    this.#transactions = transactions;
    this.#groups = groups;
    this.#pulling = pulling;
    this.#appends = new Appends(parts.ctx);
  }

  async send(caller: Caller, name: string, outgoing: readonly OutgoingMessage[]): Promise<readonly SendResult[]> {
    const { ctx, callers, topics, keys, received } = this.#parts;
    callers.requireTopic(caller, 'write', name);
    callers.requireQuota(caller, 'bytesIn');
    if (outgoing.length === 0 || outgoing.length > MAX_MESSAGES_PER_SEND)
      throw new RocketError('BAD_REQUEST', `a request must have 1 to ${MAX_MESSAGES_PER_SEND} messages`);
    const { ahead, pass } = this.#order.join(`${caller.principal.name}\n${caller.principal.host}\n${name}`);
    let all: readonly PreparedMessage[];
    let sent: readonly SendResult[];
    try {
      if (ahead !== undefined && !this.#mayCheckEarly(name, outgoing)) await ahead;
      const topic = topics.find(name) ?? (await topics.autoCreate(caller, name));
      const messages = outgoing.some(({ compression }) => compression) ? await this.#decompress(outgoing) : outgoing;
      const turn = this.#roundRobin++;
      const prepare = (message: OutgoingMessage): PreparedMessage => this.#prepare(topic, message, turn);
      all = messages.length === 1 ? messages.map(prepare) : await mapPaced(ctx.clock, messages, prepare);
      const checked = ctx.schemas.check(
        topic,
        all.map(({ record }) => record),
        caller.principal,
      );
      if (checked !== undefined) await checked;
      if (ahead !== undefined) await ahead;
      for (const { record } of all) keys.sent(topic, record.value?.length ?? 0);
      const [one] = all;
      // fast path for a single plain message
      if (one !== undefined && all.length === 1 && isPlain(one) && groupOfRetryTopic(name) === undefined) {
        const queue = one.shard.index;
        const offset = await this.#appends.append(one.shard, [one.record], pass);
        sent = [{ id: one.id, queue, offset, locator: locatorOf(name, queue, offset) }];
      } else sent = await this.#store(caller, name, all, pass);
    } catch (error) {
      await ahead; // or the next call could overtake the previous one
      throw error;
    } finally {
      pass();
    }
    received.value += all.length;
    this.#parts.traffic.add(all.length, name);
    const bytesIn = all.reduce((sum, { bytes }) => sum + bytes, 0);
    await callers.throttle(caller, { bytesIn, messagesIn: all.length });
    return sent;
  }

  async admitReply(caller: Caller, name: string, bodyBytes: number, propertyBytes: number): Promise<void> {
    const { ctx, callers, received } = this.#parts;
    callers.requireTopic(caller, 'write', name);
    callers.requireQuota(caller, 'bytesIn');
    if (bodyBytes > ctx.config.maxMessageBytes) throw tooLarge(ctx.config.maxMessageBytes);
    checkPropertyBytes(propertyBytes);
    received.value++;
    await callers.throttle(caller, { bytesIn: bodyBytes + propertyBytes, messagesIn: 1 });
  }

  async sendBack(caller: Caller, request: SendBackRequest): Promise<void> {
    const { group, topic, locator } = request;
    this.#parts.callers.requireGroup(caller, 'read', group);
    await this.#retry(caller, await this.#pulling.locate(caller, topic, locator, group), request);
  }

  /** For a record of the group's retry topic that the caller may not read. */
  retryUnseen(caller: Caller, group: string, shard: Shard, record: StoredRecord): Promise<void> {
    const name = retryTopicOf(group);
    const delayLevel = Math.max(1, toStored(record, shard, name).retries ?? 0);
    return this.#retry(caller, { shard, record, name }, { group, delayLevel });
  }

  async #retry(
    caller: Caller,
    { shard, record, name }: Located,
    { group, delayLevel, maxRetries }: Omit<SendBackRequest, 'topic' | 'locator'>,
  ): Promise<void> {
    const { ctx, topics } = this.#parts;
    const message = toStored(record, shard, name);
    const retries = Math.max(0, message.retries ?? 0);
    if (delayLevel < 0 || retries >= (await this.#maxRetries(group, maxRetries))) {
      const letter = copyForRetry(record, message, shard.topic.name);
      await this.#deadLetter(group, shard, letter, retries + 1, delayLevel < 0 ? 'rejected' : 'released');
      return;
    }
    const target = topics.find(retryTopicOf(group)) ?? (await topics.make(retryTopicOf(group)));
    const level = delayLevel || FIRST_RETRY_LEVEL + retries;
    const again = copyForRetry(record, message, shard.topic.name, Math.min(level, LEVEL_SECONDS.length));
    const atMs = ctx.clock.wall() + delayOf(level);
    // the retry has no author: it belongs to the group, and the permissions of its next reader are checked
    await this.#delay({ by: caller.principal.name }, [
      { shard: topics.shard(target, shard.index % target.shards), record: again, dueAt: atMs },
    ]);
  }

  /** Resolves when every accepted message is stored or has failed. */
  drain(): Promise<void> {
    return this.#appends.drain();
  }

  /** Decompresses the bodies. Their total size must not exceed the limit for one message. */
  async #decompress(messages: readonly OutgoingMessage[]): Promise<OutgoingMessage[]> {
    const { maxMessageBytes } = this.#parts.ctx.config;
    const plain: OutgoingMessage[] = [];
    let bytes = 0;
    for (const message of messages) {
      const { compression } = message;
      const body = compression ? await decompressBody(message.body, compression, maxMessageBytes) : message.body;
      bytes += body.length;
      if (bytes > maxMessageBytes) throw tooLarge(maxMessageBytes);
      plain.push({ ...message, body });
    }
    return plain;
  }

  /** A single message is checked together with earlier ones, unless it would wait for them in decompressed form. */
  #mayCheckEarly(name: string, outgoing: readonly OutgoingMessage[]): boolean {
    const topic = this.#parts.topics.find(name);
    return topic !== undefined && hasSchema(topic) && outgoing.length === 1 && !outgoing[0]?.compression;
  }

  #prepare(topic: Topic, message: OutgoingMessage, turn: number): PreparedMessage {
    const { ctx, topics } = this.#parts;
    const { queue = -1, delayLevel = 0, messageGroup, transaction } = message;
    if (message.body.length > ctx.config.maxMessageBytes) throw tooLarge(ctx.config.maxMessageBytes);
    const now = Math.floor(ctx.clock.wall());
    const deliverAt = delayLevel > 0 ? now + delayOf(delayLevel) : message.deliverAt;
    if (deliverAt !== undefined && !Number.isSafeInteger(deliverAt))
      throw new RocketError('DELIVERY_TIME_INVALID', 'the delivery time must be whole milliseconds since 1970');
    if (deliverAt !== undefined && transaction !== undefined)
      throw new RocketError('MESSAGE_INVALID', 'a transactional message cannot be delayed');
    const id = message.id || newId(ctx.random);
    const record = toRecord({ ...message, id, deliverAt, producerGroup: transaction?.producerGroup }, now);
    const chosen = queue >= 0 ? queue : messageGroup && record.key ? shardOf(record.key, topic.shards) : turn;
    const shard = topics.shard(
      topic,
      priorityShardOf(topic, record) ?? (queue < DEFAULT_QUEUES ? chosen % topic.shards : queue),
    );
    const invalid = validateRecord({ shard, record });
    if (invalid !== undefined) throw invalid;
    return {
      message,
      id,
      shard,
      record,
      bytes: sizeOf(record),
      dueAt: deliverAt !== undefined && deliverAt > now ? deliverAt : undefined,
    };
  }

  /** `pass` is called once the messages' position in the shard is fixed. */
  async #store(caller: Caller, name: string, all: readonly PreparedMessage[], pass: () => void): Promise<SendResult[]> {
    const group = groupOfRetryTopic(name);
    const dead = new Set<PreparedMessage>();
    if (group !== undefined)
      for (const one of all)
        if ((one.message.retries ?? 0) >= (await this.#maxRetries(group, one.message.maxRetries))) dead.add(one);
    const now = all.filter((one) => isPlain(one) && !dead.has(one));
    const shard = now[0]?.shard;
    // storing a message in another queue would break the order of its message group
    if (now.some((one) => one.message.messageGroup && one.shard.index !== shard?.index))
      throw new RocketError('MESSAGE_INVALID', 'the messages of a batch must have the same message group');
    const records = now.map(({ record }) => record);
    const base = shard === undefined ? 0 : await this.#appends.append(shard, records, pass);
    pass();
    const delayed: Delayed[] = [];
    for (const one of all) {
      const { id, record, dueAt, message } = one;
      if (group !== undefined && dead.has(one))
        await this.#deadLetter(
          group,
          one.shard,
          { headers: [], ...record, offset: 0 },
          message.retries ?? 0,
          'released',
        );
      else if (message.transaction) await this.#transactions.begin(id, one.shard, record, message.transaction);
      else if (dueAt !== undefined) delayed.push({ ...one, dueAt });
    }
    if (delayed.length > 0) await this.#delay({ by: caller.principal.name, author: caller.principal }, delayed);
    let at = 0;
    return mapPaced(this.#parts.ctx.clock, all, (one) => {
      if (shard === undefined || one !== now[at]) return { id: one.id, queue: one.shard.index, offset: 0, locator: 0n };
      const offset = base + at++;
      return { id: one.id, queue: shard.index, offset, locator: locatorOf(name, shard.index, offset) };
    });
  }

  async #delay(sender: Pick<DelayedMessage, 'by' | 'author'>, all: readonly Delayed[]): Promise<void> {
    const { later } = this.#parts.ctx;
    const messages = all.map(({ shard, record, dueAt }) => ({
      ...sender,
      topic: shard.topic,
      shard: shard.index,
      record,
      when: { atMs: dueAt },
    }));
    await later.schedule(messages).catch((cause: unknown) => {
      throw isStorageError(cause, 'INVALID_ARGUMENT')
        ? new RocketError('DELIVERY_TIME_INVALID', cause.message, cause)
        : cause;
    });
  }

  async #deadLetter(
    group: string,
    from: Shard,
    record: StoredRecord,
    deliveries: number,
    reason: string,
  ): Promise<void> {
    const { ctx, topics } = this.#parts;
    const target = topics.find(deadLetterTopicOf(group)) ?? (await topics.make(deadLetterTopicOf(group)));
    const { offset, timestamp } = record;
    const place = { topic: from.topic.name, shard: from.index, offset, timestamp };
    const history = { ...place, kind: 'group', consumer: group, reason, deliveries };
    const letter = toDeadLetter(record, history, Math.floor(ctx.clock.wall()));
    const shard = topics.shard(target, from.index % target.shards);
    const invalid = validateRecord({ shard, record: letter });
    if (invalid !== undefined) throw invalid;
    await this.#appends.append(shard, [letter]);
  }

  async #maxRetries(group: string, requested: number | undefined): Promise<number> {
    return requested !== undefined && requested >= 0 ? requested : (await this.#groups.settingsOf(group)).maxRetries;
  }
}

function isPlain({ dueAt, message }: PreparedMessage): boolean {
  return dueAt === undefined && message.transaction === undefined;
}

/** Levels above the last one use the last delay. */
function delayOf(level: number): number {
  return 1000 * (LEVEL_SECONDS[Math.min(Math.ceil(level), LEVEL_SECONDS.length) - 1] ?? 0);
}
