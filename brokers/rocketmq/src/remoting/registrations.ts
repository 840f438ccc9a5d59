import { lruCache } from '@robustmq/core/internal/runtime';
import type { Caller, Filter, Member, Membership, Queue, StoredMessage } from '../model/port.ts';
import type { ClientConnection } from './client-connection.ts';
import { ignoreRefusals, malformed, RemotingRefusal, Request, Status } from './codes.ts';
import { RETRY_PREFIX } from './names.ts';
import { property } from './properties.ts';
import { encodeStored } from './stored.ts';

/** Clients send a heartbeat every 30 s. */
export const SESSION_TIMEOUT_MS = 120_000;
const MAX_GROUPS = 10_000;
const MAX_LOCKS = 10_000;
const MAX_GROUP_NAME_LENGTH = 255;

export interface Subscription {
  readonly topic: string;
  readonly subString: string;
  readonly expressionType: string;
  readonly subVersion: number;
}

export interface ClientInfo {
  readonly clientId: string;
  readonly clientAddr: string;
  readonly language: string;
  readonly version: number;
}

/** The consumer metadata shared with all nodes. */
export interface ConsumerMetadata {
  readonly connection: ClientInfo;
  readonly consumeType: string;
  readonly messageModel: string;
  readonly consumeFromWhere: string;
  readonly subscriptions: readonly Subscription[];
}

/** A connection together with the groups that its client belongs to. */
export interface RegisteredClient extends ClientConnection {
  readonly registrations: Registrations;
}

export function metadataOf({ about }: Member): ConsumerMetadata {
  return JSON.parse(about) as ConsumerMetadata; // written by `addConsumer`, or for a gRPC consumer
}

export function filterOf(type: string | undefined, expression: string | undefined): Filter | undefined {
  if (type === 'SQL92') return { type: 'sql', expression: expression ?? '' };
  if (type && type !== 'TAG')
    throw new RemotingRefusal(Status.SUBSCRIPTION_PARSE_FAILED, 'the filter type must be TAG or SQL92');
  return !expression || expression === '*' ? undefined : { type: 'tag', expression };
}

interface Consumer {
  readonly text: string;
  readonly consumeFromWhere: string;
  readonly subscriptions: ReadonlyMap<string, Subscription>;
  readonly joined: Promise<Membership>;
  seenAt: number;
}

/** The consumer and producer groups that one connection's client belongs to. */
export class Registrations {
  /** Set by the first heartbeat. */
  info: ClientInfo | undefined;
  readonly #client: ClientConnection;
  readonly #consumers = new Map<string, Consumer>();
  readonly #producers = new Set<string>();
  /** The queues that the client has locked, each with its group. */
  readonly #locks = lruCache<string, string>(MAX_LOCKS);
  #checkRegistration: { readonly caller: Caller; readonly end: () => void } | undefined;

  constructor(client: ClientConnection) {
    this.#client = client;
  }

  /** The time at which the consumer with the oldest heartbeat expires from its group. */
  get dueAt(): number {
    let oldest = Number.POSITIVE_INFINITY;
    for (const { seenAt } of this.#consumers.values()) oldest = Math.min(oldest, seenAt);
    return oldest + SESSION_TIMEOUT_MS;
  }

  get topics(): readonly string[] {
    return [...new Set([...this.#consumers.values()].flatMap(({ subscriptions }) => [...subscriptions.keys()]))];
  }

  subscription(group: string, topic: string): Subscription | undefined {
    return this.#consumers.get(group)?.subscriptions.get(topic);
  }

  startsAtTime(group: string): boolean {
    return this.#consumers.get(group)?.consumeFromWhere === 'CONSUME_FROM_TIMESTAMP';
  }

  setLocked(group: string, queues: readonly Queue[], isLocked: boolean): void {
    for (const { topic, queue } of queues) {
      const key = `${queue} ${topic} ${group}`;
      if (isLocked) this.#locks.set(key, group);
      else this.#locks.delete(key);
    }
  }

  /** Only orderly consumers lock queues. */
  isOrderly(group: string): boolean {
    return [...this.#locks.values()].includes(group);
  }

  isProducerOf(group: string): boolean {
    return this.#producers.has(group);
  }

  async addConsumer(caller: Caller, group: string, about: ConsumerMetadata): Promise<void> {
    const { model, ctx } = this.#client;
    const text = JSON.stringify(about);
    const before = this.#consumers.get(group);
    const seenAt = ctx.clock.monotonic();
    if (before?.text === text) {
      before.seenAt = seenAt;
      await before.joined;
      return;
    }
    if (before === undefined) checkGroupLimits(this.#consumers.size, group);
    const changed = (): void => this.#client.sendOneWay(Request.NOTIFY_CONSUMER_IDS_CHANGED, { consumerGroup: group });
    const commits = about.consumeType === 'CONSUME_PASSIVELY' && about.messageModel === 'CLUSTERING';
    const topics = about.subscriptions.map(({ topic }) => topic);
    const member = { clientId: about.connection.clientId, about: text, topics, commits };
    const joined = model.join(caller, group, member, changed);
    const subscriptions = new Map(about.subscriptions.map((each) => [each.topic, each]));
    const consumer = { text, consumeFromWhere: about.consumeFromWhere, subscriptions, joined, seenAt };
    this.#consumers.set(group, consumer);
    try {
      await joined;
    } catch (error) {
      if (this.#consumers.get(group) === consumer) this.#consumers.delete(group);
      throw error;
    } finally {
      // leave the old membership last, so that the group never appears without this consumer
      await leave(before);
    }
  }

  /** Creates the group's retry topic, if this client subscribes to it. */
  async ensureRetryTopic(caller: Caller, group: string): Promise<void> {
    const topic = RETRY_PREFIX + group;
    if (this.subscription(group, topic) === undefined) return;
    await this.#client.model.route(caller, topic, { create: true }).catch(ignoreRefusals('TOPIC_NOT_FOUND'));
  }

  /** Waits for pending commits before leaving, so that the queues' next consumer sees them. */
  async removeConsumer(group: string): Promise<void> {
    const consumer = this.#consumers.get(group);
    this.#consumers.delete(group);
    await this.#client.commits.settled();
    await leave(consumer);
  }

  addProducer(caller: Caller, group: string): void {
    if (!this.#producers.has(group)) checkGroupLimits(this.#producers.size, group);
    this.#producers.add(group);
    if (this.#checkRegistration?.caller === caller) return;
    this.#checkRegistration?.end();
    const end = this.#client.model.addProducer({
      caller,
      serves: (_topic, asked) => asked !== undefined && this.#producers.has(asked) && !this.#client.isBehind,
      check: (message, { producerGroup, checks }) => this.#check(message, producerGroup, checks),
    });
    this.#checkRegistration = { caller, end };
  }

  removeProducer(group: string): void {
    this.#producers.delete(group);
  }

  expire(now: number): void {
    for (const [group, { seenAt }] of this.#consumers)
      if (seenAt + SESSION_TIMEOUT_MS <= now) void this.removeConsumer(group);
  }

  close(): void {
    this.#checkRegistration?.end();
    this.#checkRegistration = undefined;
    this.#producers.clear();
    this.expire(Number.POSITIVE_INFINITY);
  }

  #check(message: StoredMessage, group: string | undefined, checks: number): void {
    const { storeHost } = this.#client;
    const more =
      property('PGROUP', group) + property('TRAN_MSG', 'true') + property('TRANSACTION_CHECK_TIMES', String(checks));
    const fields = {
      topic: message.topic,
      msgId: message.id,
      transactionId: message.id,
      tranStateTableOffset: '0',
      commitLogOffset: '0',
      offsetMsgId: storeHost.offsetId(0n),
    };
    const body = encodeStored([message], { storeHost, language: this.info?.language ?? '', more });
    this.#client.sendOneWay(Request.CHECK_TRANSACTION_STATE, fields, body);
  }
}

function checkGroupLimits(groups: number, group: string): void {
  if (groups >= MAX_GROUPS) throw malformed(`a connection can be in at most ${MAX_GROUPS} groups`);
  if (group.length > MAX_GROUP_NAME_LENGTH)
    throw malformed(`a group name can have at most ${MAX_GROUP_NAME_LENGTH} characters`);
}

async function leave(consumer: Consumer | undefined): Promise<void> {
  (await consumer?.joined.catch(() => undefined))?.leave();
}
