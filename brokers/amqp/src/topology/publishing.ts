import { type Steps, TimeBudget } from '@robustmq/broker-common/internal/net';
import { hasSchema } from '@robustmq/broker-common/internal/schemas';
import { isStorageError } from '@robustmq/core';
import { SchemaMismatch } from '@robustmq/core/internal/broker';
import { AmqpError } from '../errors.ts';
import { MAX_CC_KEYS, MAX_HEADERS, STEPS_PER_YIELD } from '../limits.ts';
import { type Message, NO_FIELDS, sizeInMemory } from '../model/message.ts';
import type { PublishSink } from '../model/port.ts';
import { ttlOf } from '../record/record.ts';
import { withoutBcc } from './bcc.ts';
import type { KnownQueue } from './catalog.ts';
import type { ClientContext } from './client-context.ts';
import { typeNameOf } from './declarations.ts';
import type { DirectReplies } from './direct-replies.ts';
import { FanOutBatches } from './fanout-batches.ts';
import { FanOutSink, type Outcome } from './fanout-sink.ts';
import { InstanceFlow } from './instance-flow.ts';
import { asAmqpError, describeResource, notFound, preconditionFailed } from './refusals.ts';
import { isReplyQueue, REPLY_TO } from './reply-names.ts';
import { through } from './rights.ts';
import { type Destinations, KEY_HEADERS, keysOf, route } from './route.ts';
import type { RoutedMessage } from './routed.ts';

/** A message on its way to several queues. */
interface FanOut {
  readonly routed: RoutedMessage;
  readonly sink: FanOutSink;
  readonly token: number;
  readonly copyBytes: number;
}

/**
 * A message counts as unroutable only if the topology was synced with Meta at most this long ago. Nodes notify each
 * other of changes, so this matters only if a notification failed.
 */
const MAX_TOPOLOGY_AGE_MS = 1000;
/** Limits on the messages waiting for a check, or queued behind one, before the connection is paused. */
const MAX_WAITING = 512;
const MAX_WAITING_BYTES = 4 * 1024 * 1024;
/** Memory overhead of a copy, in addition to the message. */
const COPY_OVERHEAD_BYTES = 1024;
/**
 * Queues process new messages in microtasks. A fanout lets those run after this many queues, so that their time counts
 * against its budget.
 */
const QUEUES_PER_MICROTASK = 64;
/** Messages for at least this many queues on topics are batched, so that each queue appends them together. */
const WIDE_FANOUT_TOPICS = 64;
/**
 * How many topics a batch writes to in one tick of the event loop. The time budget cannot limit this, because most of
 * the work comes in later callbacks: opening the shard, creating a segment and completing the append.
 */
const TOPICS_PER_TICK = 32;
/** A topic without a recent batch may need a new segment, and counts as this many topics. */
const COLD_TOPIC_WEIGHT = 10;
const COLD_AFTER_MS = 60_000;
/**
 * Segments that are created together share their commits, so they all complete in one tick. A batch therefore waits for
 * each group of cold topics, but only briefly, so that a slow store still gets many appends for each flush.
 */
const COLD_GROUP = { topics: 16, timeoutMs: 25 };

/** Routes one connection's messages into queues, in order. Most messages are enqueued synchronously. */
export class Publishing {
  readonly #client: ClientContext;
  readonly #replies: DirectReplies | undefined;
  readonly #budget: TimeBudget;
  /** True while routing the last message spans more than one event loop iteration. */
  #isRouting = false;
  /** By engine instance. In-memory queues have none. */
  readonly #flows = new Map<string | undefined, InstanceFlow>();
  readonly #batches = new FanOutBatches<FanOut>((batch) => this.#enqueueBatch(batch));
  /** Resolves when the last waiting message is enqueued or in a batch. */
  #lastWaiting: Promise<void> | undefined;
  #waiting = 0;
  #waitingBytes = 0;
  #syncedAt = Number.NEGATIVE_INFINITY;
  #catchingUp: Promise<void> | undefined;

  constructor(client: ClientContext, replies?: DirectReplies) {
    this.#client = client;
    this.#replies = replies;
    this.#budget = new TimeBudget(client.ctx.clock);
  }

  /** Resolves when all messages so far are enqueued; undefined if they already are. */
  get settled(): Promise<void> | undefined {
    return this.#lastWaiting?.then(() => this.#batches.drained) ?? this.#batches.drained;
  }

  get usesSeveralInstances(): boolean {
    return this.#flows.size > (this.#flows.has(undefined) ? 2 : 1);
  }

  /** Records that the connection uses the queue's instance. */
  use({ identity, topicName }: KnownQueue): InstanceFlow {
    const { storage, clock } = this.#client.ctx;
    const instance = identity.node === undefined ? storage.topic(topicName)?.settings.engine : undefined;
    let flow = this.#flows.get(instance);
    if (flow === undefined) {
      flow = new InstanceFlow(clock);
      this.#flows.set(instance, flow);
    }
    return flow;
  }

  publish(given: Message, sink: PublishSink, token: number): Promise<void> | undefined {
    const isIdle = this.#lastWaiting === undefined && this.#batches.drained === undefined;
    let routed: RoutedMessage | Promise<RoutedMessage>;
    try {
      routed = this.#route(this.#validate(given, sink), false);
    } catch (error) {
      if (isIdle) return void sink.published(token, outcomeOf(error));
      routed = Promise.reject(error);
    }
    if (isIdle && !(routed instanceof Promise) && routed.checks === undefined && !isWide(routed)) {
      const wait = this.#enqueue(routed, sink, token);
      // a paused fanout has not reached all its queues yet
      return wait === undefined || routed.queues.length === 1 ? wait : this.#runInOrder(MAX_WAITING_BYTES, () => wait);
    }
    const checked = Promise.resolve(routed)
      .then(async (result) => {
        await result.checks;
        return result;
      })
      .catch(outcomeOf);
    const queues = routed instanceof Promise ? 0 : routed.queues.length;
    const bytes = this.#isRouting ? MAX_WAITING_BYTES : sizeInMemory(given) + 8 * queues;
    return this.#runInOrder(bytes, async () => {
      const result = await checked;
      const hasFailed = typeof result === 'string' || result instanceof AmqpError;
      if (!hasFailed && isWide(result)) return this.#batches.add(fanOutOf(result, sink, token), sizeInMemory(given));
      if (this.#batches.drained !== undefined) await this.#batches.drained;
      if (hasFailed) sink.published(token, result);
      else await this.#enqueue(result, sink, token);
    });
  }

  /** For a message from MQTT, which the bridge has routed. @throws if a queue's schema refuses it */
  async checkSchemas(message: Message, queues: readonly KnownQueue[]): Promise<void> {
    for (const queue of queues) {
      const wait = this.#checkSchema(queue, message) ?? this.#budget.turn();
      if (wait !== undefined) await wait;
    }
  }

  /** Stores a message that has passed {@link checkSchemas}. */
  enqueueChecked(message: Message, { queues, delay }: Destinations, sink: PublishSink): Promise<void> | undefined {
    return this.#enqueue({ message, queues, delay, checks: undefined }, sink, 0);
  }

  #runInOrder(bytes: number, work: () => Promise<void>): Promise<void> | undefined {
    this.#waiting++;
    this.#waitingBytes += bytes;
    const turn = async (before: Promise<void> | undefined): Promise<void> => {
      await before;
      try {
        await work();
      } finally {
        this.#waitingBytes -= bytes;
        if (--this.#waiting === 0) this.#lastWaiting = undefined;
      }
    };
    this.#lastWaiting = turn(this.#lastWaiting);
    return this.#waiting >= MAX_WAITING || this.#waitingBytes >= MAX_WAITING_BYTES ? this.#lastWaiting : undefined;
  }

  #validate(message: Message, channel: PublishSink): Message {
    const { userId, replyTo, headers } = message.properties;
    const { user } = this.#client;
    if (userId !== undefined && userId !== user && !this.#client.mayImpersonate)
      throw preconditionFailed(`user_id property set to '${userId}' but authenticated user was '${user}'`);
    const { expiration } = message.properties;
    if (expiration !== undefined && ttlOf(message.properties) === undefined)
      throw preconditionFailed(`invalid expiration '${expiration}': no_integer`);
    if (headers !== undefined && headers.size > MAX_HEADERS)
      throw preconditionFailed(`a message may have at most ${MAX_HEADERS} headers, not ${headers.size}`);
    if (headers !== undefined)
      for (const name of KEY_HEADERS) {
        const field = headers.get(name);
        if (field !== undefined && field.type !== 'A')
          throw preconditionFailed(`invalid message: {unacceptable_type_in_header,"${name}",${typeNameOf(field)}}`);
        if (field !== undefined && field.value.length > MAX_CC_KEYS)
          throw preconditionFailed(
            `the header ${name} may have at most ${MAX_CC_KEYS} routing keys, not ${field.value.length}`,
          );
      }
    if (replyTo !== REPLY_TO || this.#replies === undefined) return message;
    return { ...message, properties: { ...message.properties, replyTo: this.#replies.addressOf(channel) } };
  }

  #route(message: Message, isFresh: boolean): RoutedMessage | Promise<RoutedMessage> {
    const routed = this.#budget.run(this.#findQueues(message, isFresh));
    if (routed === undefined) return this.#catchUp().then(() => this.#route(message, true));
    if (!(routed instanceof Promise)) return routed;
    this.#isRouting = true;
    return routed
      .finally(() => (this.#isRouting = false))
      .then((result) => result ?? this.#catchUp().then(() => this.#route(message, true)));
  }

  /** @returns undefined if the message is unroutable but the topology may be out of date */
  *#findQueues(message: Message, isFresh: boolean): Steps<RoutedMessage | undefined> {
    const client = this.#client;
    const { host, ctx } = client;
    const exchange = host.exchanges.get(message.exchange);
    if (message.exchange !== '') client.allow('write', 'exchange', message.exchange, exchange?.resource);
    if (exchange?.internal === true)
      throw new AmqpError(
        'ACCESS_REFUSED',
        `cannot publish to internal ${describeResource('exchange', exchange.name, host.name)}`,
      );
    if (exchange !== undefined && client.hasKeyRestrictions(exchange))
      for (const key of keysOf(message, message.properties.headers ?? NO_FIELDS)) {
        client.allowKey('write', exchange, key);
        yield;
      }
    const { queues, forbidden, refusal, passed, delay }: Destinations =
      exchange === undefined
        ? { queues: [] }
        : yield* route(ctx, client.topology.catalog, host, exchange, message, client.mayWriteThrough(exchange));
    if (refusal !== undefined) throw refusal;
    if (exchange !== undefined && forbidden !== undefined) {
      // records the denial in the audit log
      client.allow(
        'write',
        exchange.name === '' ? 'routed-queue' : 'queue',
        forbidden.name,
        through(exchange.resource, forbidden.resource),
      );
      throw client.refusal('queue', forbidden.name);
    }
    if (queues.length === 0 && !isFresh && ctx.nodes !== undefined)
      if (exchange === undefined || ctx.clock.monotonic() - this.#syncedAt > MAX_TOPOLOGY_AGE_MS) return undefined;
    if (exchange === undefined) throw notFound('exchange', message.exchange, host.name);
    // a user who may not write to a queue must not learn whether it exists
    if (queues.length === 0 && exchange.name === '' && !isReplyQueue(message.routingKey))
      client.allow('write', 'routed-queue', message.routingKey);

    const stored = withoutBcc(message, queues);
    let checks: Promise<unknown> | undefined;
    let steps = 0;
    for (const queue of queues) {
      const check = this.#checkSchema(queue, stored);
      if (check !== undefined) {
        checks = checks === undefined ? check : Promise.all([checks, check]);
        checks.catch(() => {}); // the error is reported when the message reaches the head of the publish queue
      }
      if (++steps < queues.length && (check !== undefined || steps % STEPS_PER_YIELD === 0)) yield;
    }
    const routed = { message: stored, queues, delay, checks };
    const { addMqtt } = client.topology;
    return addMqtt === undefined || passed === undefined ? routed : addMqtt(client, routed, passed);
  }

  #checkSchema({ identity, topicName, queue }: KnownQueue, message: Message): Promise<void> | undefined {
    const { storage, schemas } = this.#client.ctx;
    const topic = identity.node === undefined ? storage.topic(topicName) : undefined;
    const stored = topic !== undefined && hasSchema(topic) ? queue.recordOf?.(message, 0) : undefined;
    return topic && stored && schemas.check(topic, [stored.record], this.#client.principal);
  }

  /** Syncs the topology with Meta. If Meta does not answer, the known topology is used. */
  #catchUp(): Promise<void> {
    const done = (): void => {
      this.#catchingUp = undefined;
      this.#syncedAt = this.#client.ctx.clock.monotonic();
    };
    this.#catchingUp ??= this.#client.topology.catchUp().then(done, done);
    return this.#catchingUp;
  }

  #enqueue(routed: RoutedMessage, sink: PublishSink, token: number): Promise<void> | undefined {
    if (routed.toMqtt !== undefined) return this.#enqueueWithMqtt(routed, sink, token);
    const [first] = routed.queues;
    if (first === undefined) {
      const { topology, host } = this.#client;
      topology.store.unroutable(host.name, routed.message.exchange);
      return void sink.published(token, 'unroutable');
    }
    if (routed.queues.length === 1) return this.#enqueueIn(first, routed, sink, token);
    const messages = [fanOutOf(routed, sink, token)];
    return this.#budget.run(this.#fanOut(routed.queues, () => messages)) ?? undefined;
  }

  async #enqueueWithMqtt({ toMqtt, ...routed }: RoutedMessage, sink: PublishSink, token: number): Promise<void> {
    if (routed.queues.length === 0) return toMqtt?.(sink, token);
    const both = new FanOutSink(sink, 2);
    await toMqtt?.(both, token);
    await this.#enqueue(routed, both, token);
  }

  async #enqueueBatch(batch: readonly FanOut[]): Promise<void> {
    try {
      const byQueue = await this.#budget.run(groupByQueue(batch));
      await this.#budget.run(this.#fanOut(byQueue.keys(), (known) => byQueue.get(known) ?? [], true));
    } catch (error) {
      for (const { sink, token } of batch) sink.abort(token, outcomeOf(error));
    }
  }

  *#fanOut(
    queues: Iterable<KnownQueue>,
    messagesFor: (known: KnownQueue) => readonly FanOut[],
    isBatch = false,
  ): Steps<undefined> {
    const fullQueues: Promise<void>[] = [];
    let count = 0;
    let topics = 0;
    let coldTopics = 0;
    for (const known of queues) {
      const flow = this.use(known);
      for (const { routed, sink, token, copyBytes } of messagesFor(known)) {
        const copies = flow.waitForCopies();
        if (copies !== undefined)
          yield !routed.delay?.msTo(known) && this.#mayRefuse(sink, token) ? flow.waitBriefly(copies) : copies;
        const full = this.#enqueueIn(known, routed, flow.addCopy(copyBytes, sink), token);
        if (full !== undefined) fullQueues.push(full);
      }
      if (isBatch && known.identity.node === undefined) {
        const now = this.#client.ctx.clock.monotonic();
        const isCold = known.lastBatchAt === undefined || now - known.lastBatchAt > COLD_AFTER_MS;
        topics += isCold ? COLD_TOPIC_WEIGHT : 1;
        known.lastBatchAt = now;
        if (isCold && ++coldTopics % COLD_GROUP.topics === 0) yield flow.waitUntilDrained(COLD_GROUP.timeoutMs);
      }
      if (topics >= TOPICS_PER_TICK) {
        topics = 0;
        yield new Promise((resolve) => setImmediate(resolve));
      }
      if (++count % QUEUES_PER_MICROTASK === 0) yield Promise.resolve();
      yield;
    }
    if (fullQueues.length > 0) yield Promise.all(fullQueues);
  }

  #enqueueIn(
    known: KnownQueue,
    { message, delay }: RoutedMessage,
    sink: PublishSink,
    token: number,
  ): Promise<void> | undefined {
    const { topology, principal } = this.#client;
    const delayMs = delay?.msTo(known) ?? 0;
    if (delayMs > 0) return topology.delays.enqueue(known, message, delayMs, principal, sink, token);
    const flow = this.use(known);
    if (flow.isOverdue && this.#mayRefuse(sink, token)) {
      topology.store.refused(known.identity);
      return void sink.published(token, 'refused');
    }
    const full = known.queue.enqueue(message, sink, token);
    return full !== undefined && this.#mayRefuse(sink, token) ? flow.waitBriefly(full) : full;
  }

  /** Pausing the connection for one store would also stop its messages and acknowledgements for the others. */
  #mayRefuse(sink: PublishSink, token: number): boolean {
    return this.usesSeveralInstances && sink.confirms?.(token) === true;
  }
}

function fanOutOf(routed: RoutedMessage, sink: PublishSink, token: number): FanOut {
  const copyBytes = COPY_OVERHEAD_BYTES + sizeInMemory(routed.message);
  return { routed, sink: new FanOutSink(sink, routed.queues.length), token, copyBytes };
}

function isWide({ queues, toMqtt }: RoutedMessage): boolean {
  if (queues.length < WIDE_FANOUT_TOPICS || toMqtt !== undefined) return false;
  let topics = 0;
  return queues.some(({ identity }) => identity.node === undefined && ++topics === WIDE_FANOUT_TOPICS);
}

function* groupByQueue(batch: readonly FanOut[]): Steps<Map<KnownQueue, FanOut[]>> {
  const byQueue = new Map<KnownQueue, FanOut[]>();
  let steps = 0;
  for (const message of batch)
    for (const known of message.routed.queues) {
      const messages = byQueue.get(known);
      if (messages === undefined) byQueue.set(known, [message]);
      else messages.push(message);
      if (++steps % STEPS_PER_YIELD === 0) yield;
    }
  return byQueue;
}

function outcomeOf(error: unknown): Outcome {
  if (error instanceof SchemaMismatch) return preconditionFailed(error.message);
  return isStorageError(error) && error.retryable ? 'refused' : asAmqpError(error);
}
