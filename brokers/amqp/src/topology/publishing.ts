import { hasSchema, type Steps, TurnBudget } from '@robustmq/broker-common';
import { isStorageError, SchemaMismatch } from '@robustmq/core';
import { AmqpError } from '../errors.ts';
import { MAX_CC_KEYS, MAX_HEADERS, STEPS_PER_YIELD } from '../limits.ts';
import { type Message, sizeInMemory } from '../model/message.ts';
import type { PublishSink } from '../model/port.ts';
import { ttlOf } from '../record/record.ts';
import type { KnownExchange, KnownQueue } from './catalog.ts';
import { DELAYED_EXCHANGE, typeNameOf } from './declarations.ts';
import { type DirectReplies, isReplyQueue, REPLY_TO } from './direct-replies.ts';
import { integerOf, textOf } from './fields.ts';
import { asAmqpError, named, notFound } from './refusals.ts';
import { type Destinations, KEY_HEADERS, route } from './route.ts';
import type { Visitor } from './visitor.ts';

type Outcome = Parameters<PublishSink['published']>[1];

/** A message is called unroutable by what Meta said at most so long ago. Nodes tell each other of changes, so this matters only where that failed. */
const FRESH_MS = 1000;
/** What may wait for a check, or behind one, before the connection has to. */
const MAX_WAITING = 512;
const MAX_WAITING_BYTES = 4 * 1024 * 1024;
/** Of the copies that a connection's messages to several queues have on their way into storage. */
const MAX_COPY_BYTES = 8 * 1024 * 1024;
/** What a copy takes beside the message. */
const COPY_OVERHEAD_BYTES = 1024;
/** Queues work on new messages in microtasks. A fanout lets those run after so many queues, so that their time counts. */
const QUEUES_PER_MICROTASK = 64;

export interface Routed {
  readonly message: Message;
  readonly queues: readonly KnownQueue[];
  readonly delayMs: number;
  /** Of the queues' schemas. */
  readonly checks: Promise<unknown> | undefined;
  /** Stores the copy for MQTT subscribers, as a queue's `enqueue` does. */
  readonly toMqtt?: (sink: PublishSink, token: number) => Promise<void> | undefined;
}

export type AddMqtt = (visitor: Visitor, routed: Routed, passed: ReadonlySet<KnownExchange>) => Routed;

/** The messages of one connection on their way into queues, in order. Most get there within the call. */
export class Publishing {
  /** Resolves when all messages so far are with their queues; undefined while they are. */
  settled: Promise<void> | undefined;
  readonly #visitor: Visitor;
  readonly #replies: DirectReplies | undefined;
  readonly #budget: TurnBudget;
  /** Whether the last message is still being routed, which takes longer than one turn of the event loop. */
  #isRouting = false;
  #copyBytes = 0;
  #onCopiesStored: (() => void) | undefined;
  #waiting = 0;
  #waitingBytes = 0;
  #freshAt = Number.NEGATIVE_INFINITY;
  #catchingUp: Promise<void> | undefined;

  constructor(visitor: Visitor, replies?: DirectReplies) {
    this.#visitor = visitor;
    this.#replies = replies;
    this.#budget = new TurnBudget(visitor.ctx.clock);
  }

  publish(given: Message, sink: PublishSink, token: number): Promise<void> | undefined {
    let routed: Routed | Promise<Routed>;
    try {
      routed = this.#route(this.#checked(given, sink), false);
    } catch (error) {
      if (this.settled === undefined) return void sink.published(token, outcomeOf(error));
      routed = Promise.reject(error);
    }
    if (this.settled === undefined && !(routed instanceof Promise) && routed.checks === undefined) {
      const wait = this.#enqueue(routed, sink, token);
      // a fanout that was paused has yet to reach some of its queues
      return wait === undefined || routed.queues.length === 1 ? wait : this.#inTurn(MAX_WAITING_BYTES, () => wait);
    }
    const checked = Promise.resolve(routed)
      .then(async (result) => {
        await result.checks;
        return result;
      })
      .catch(outcomeOf);
    const queues = routed instanceof Promise ? 0 : routed.queues.length;
    const bytes = this.#isRouting ? MAX_WAITING_BYTES : sizeInMemory(given) + 8 * queues;
    return this.#inTurn(bytes, async () => {
      const result = await checked;
      if (typeof result === 'string' || result instanceof AmqpError) sink.published(token, result);
      else await this.#enqueue(result, sink, token);
    });
  }

  /** For a message from MQTT, which the bridge has routed. Checks the queues' schemas, and returns the step that stores it. */
  async prepare(
    message: Message,
    queues: readonly KnownQueue[],
  ): Promise<(sink: PublishSink) => Promise<void> | undefined> {
    for (const queue of queues) {
      const wait = this.#checkSchema(queue, message) ?? this.#budget.turn();
      if (wait !== undefined) await wait;
    }
    return (sink) => this.#enqueue({ message, queues, delayMs: 0, checks: undefined }, sink, 0);
  }

  #inTurn(bytes: number, work: () => Promise<void>): Promise<void> | undefined {
    this.#waiting++;
    this.#waitingBytes += bytes;
    const turn = async (before: Promise<void> | undefined): Promise<void> => {
      await before;
      try {
        await work();
      } finally {
        this.#waitingBytes -= bytes;
        if (--this.#waiting === 0) this.settled = undefined;
      }
    };
    this.settled = turn(this.settled);
    return this.#waiting >= MAX_WAITING || this.#waitingBytes >= MAX_WAITING_BYTES ? this.settled : undefined;
  }

  #checked(message: Message, channel: PublishSink): Message {
    const { userId, replyTo, headers } = message.properties;
    const { user } = this.#visitor;
    if (userId !== undefined && userId !== user)
      throw failed(`user_id property set to '${userId}' but authenticated user was '${user}'`);
    const { expiration } = message.properties;
    if (expiration !== undefined && ttlOf(message.properties) === undefined)
      throw failed(`invalid expiration '${expiration}': no_integer`);
    if (headers !== undefined && headers.size > MAX_HEADERS)
      throw failed(`a message may have ${MAX_HEADERS} headers, not ${headers.size}`);
    if (headers !== undefined)
      for (const name of KEY_HEADERS) {
        const field = headers.get(name);
        if (field !== undefined && field.type !== 'A')
          throw failed(`invalid message: {unacceptable_type_in_header,"${name}",${typeNameOf(field)}}`);
        if (field !== undefined && field.value.length > MAX_CC_KEYS)
          throw failed(`the header ${name} may have ${MAX_CC_KEYS} routing keys, not ${field.value.length}`);
      }
    if (replyTo !== REPLY_TO || this.#replies === undefined) return message;
    return { ...message, properties: { ...message.properties, replyTo: this.#replies.addressOf(channel) } };
  }

  #route(message: Message, isFresh: boolean): Routed | Promise<Routed> {
    const routed = this.#budget.run(this.#findQueues(message, isFresh));
    if (routed === undefined) return this.#catchUp().then(() => this.#route(message, true));
    if (!(routed instanceof Promise)) return routed;
    this.#isRouting = true;
    return routed
      .finally(() => (this.#isRouting = false))
      .then((result) => result ?? this.#catchUp().then(() => this.#route(message, true)));
  }

  /** @returns undefined if it is unroutable by a topology that may be out of date */
  *#findQueues(message: Message, isFresh: boolean): Steps<Routed | undefined> {
    const visitor = this.#visitor;
    const { host, ctx } = visitor;
    const exchange = host.exchanges.get(message.exchange);
    if (message.exchange !== '') visitor.allow('write', 'exchange', message.exchange, exchange?.resource);
    if (exchange?.internal === true)
      throw new AmqpError(
        'ACCESS_REFUSED',
        `cannot publish to internal ${named('exchange', exchange.name, host.name)}`,
      );
    const { queues, forbidden, passed }: Destinations =
      exchange === undefined
        ? { queues: [] }
        : yield* route(visitor.topology.catalog, host, exchange, message, visitor.mayWrite);
    if (forbidden !== undefined) {
      // for the audit file
      visitor.allow('write', 'queue', forbidden.name, forbidden.resource);
      throw visitor.refusal('queue', forbidden.name);
    }
    if (queues.length === 0 && !isFresh && ctx.nodes !== undefined)
      if (exchange === undefined || ctx.clock.monotonic() - this.#freshAt > FRESH_MS) return undefined;
    if (exchange === undefined) throw notFound('exchange', message.exchange, host.name);
    // who may not write to a queue does not learn whether it is there
    if (queues.length === 0 && exchange.name === '' && !isReplyQueue(message.routingKey))
      visitor.allow('write', 'queue', message.routingKey);

    const stored = withoutBcc(message);
    let checks: Promise<unknown> | undefined;
    let steps = 0;
    for (const queue of queues) {
      const check = this.#checkSchema(queue, stored);
      if (check !== undefined) {
        checks = checks === undefined ? check : Promise.all([checks, check]);
        checks.catch(() => {}); // reported when the message has its turn
      }
      if (++steps < queues.length && (check !== undefined || steps % STEPS_PER_YIELD === 0)) yield;
    }
    const routed = { message: stored, queues, delayMs: delayOf(exchange, message), checks };
    const { addMqtt } = visitor.topology;
    return addMqtt === undefined || passed === undefined ? routed : addMqtt(visitor, routed, passed);
  }

  #checkSchema({ identity, resource, queue }: KnownQueue, message: Message): Promise<void> | undefined {
    const { storage, schemas } = this.#visitor.ctx;
    const topic = identity.node === undefined ? storage.topic(resource.name) : undefined;
    const stored = topic !== undefined && hasSchema(topic) ? queue.recordOf?.(message, 0) : undefined;
    return topic && stored && schemas?.check(topic, [stored.record], this.#visitor.principal);
  }

  /** While Meta does not answer, what is known has to do. */
  #catchUp(): Promise<void> {
    const done = (): void => {
      this.#catchingUp = undefined;
      this.#freshAt = this.#visitor.ctx.clock.monotonic();
    };
    this.#catchingUp ??= this.#visitor.topology.catchUp().then(done, done);
    return this.#catchingUp;
  }

  #enqueue(routed: Routed, sink: PublishSink, token: number): Promise<void> | undefined {
    if (routed.toMqtt !== undefined) return this.#enqueueWithMqtt(routed, sink, token);
    const [first] = routed.queues;
    if (first === undefined) {
      const { topology, host } = this.#visitor;
      topology.store.unroutable(host.name, routed.message.exchange);
      return void sink.published(token, 'unroutable');
    }
    if (routed.queues.length === 1) return this.#enqueueIn(first, routed, sink, token);
    return this.#budget.run(this.#fanOut(routed, sink, token)) ?? undefined;
  }

  async #enqueueWithMqtt({ toMqtt, ...routed }: Routed, sink: PublishSink, token: number): Promise<void> {
    if (routed.queues.length === 0) return toMqtt?.(sink, token);
    const both = new AllQueues(sink, 2, () => {});
    await toMqtt?.(both, token);
    await this.#enqueue(routed, both, token);
  }

  *#fanOut(routed: Routed, sink: PublishSink, token: number): Steps<undefined> {
    const bytes = COPY_OVERHEAD_BYTES + sizeInMemory(routed.message);
    const each = new AllQueues(sink, routed.queues.length, () => {
      this.#copyBytes -= bytes;
      if (this.#copyBytes > MAX_COPY_BYTES / 2) return;
      this.#onCopiesStored?.();
      this.#onCopiesStored = undefined;
    });
    const fullQueues: Promise<void>[] = [];
    let count = 0;
    for (const known of routed.queues) {
      if (this.#copyBytes >= MAX_COPY_BYTES) yield new Promise<void>((resolve) => (this.#onCopiesStored = resolve));
      this.#copyBytes += bytes;
      const full = this.#enqueueIn(known, routed, each, token);
      if (full !== undefined) fullQueues.push(full);
      if (++count % QUEUES_PER_MICROTASK === 0) yield Promise.resolve();
      yield;
    }
    if (fullQueues.length > 0) yield Promise.all(fullQueues);
  }

  #enqueueIn(
    known: KnownQueue,
    { message, delayMs }: Routed,
    sink: PublishSink,
    token: number,
  ): Promise<void> | undefined {
    const { topology, principal } = this.#visitor;
    if (delayMs > 0) return topology.delays.enqueue(known, message, delayMs, principal, sink, token);
    return known.queue.enqueue(message, sink, token);
  }
}

/** Tells the worst outcome, when each queue has told its own. */
class AllQueues implements PublishSink {
  readonly #sink: PublishSink;
  readonly #onEach: () => void;
  #left: number;
  #worst: Outcome = 'unroutable';

  constructor(sink: PublishSink, queues: number, onEach: () => void) {
    this.#onEach = onEach;
    this.#sink = sink;
    this.#left = queues;
  }

  published(token: number, outcome: Outcome): void {
    this.#onEach();
    if (severityOf(outcome) > severityOf(this.#worst)) this.#worst = outcome;
    if (--this.#left === 0) this.#sink.published(token, this.#worst);
  }
}

const SEVERITY = { unroutable: 0, stored: 1, refused: 2 } as const;

function severityOf(outcome: Outcome): number {
  return typeof outcome === 'string' ? SEVERITY[outcome] : 3;
}

function outcomeOf(error: unknown): Outcome {
  if (error instanceof SchemaMismatch) return failed(error.message);
  return isStorageError(error) && error.retryable ? 'refused' : asAmqpError(error);
}

function withoutBcc(message: Message): Message {
  if (message.properties.headers?.has('BCC') !== true) return message;
  const headers = new Map(message.properties.headers);
  headers.delete('BCC');
  return { ...message, properties: { ...message.properties, headers } };
}

function delayOf({ type }: KnownExchange, { properties }: Message): number {
  if (type !== DELAYED_EXCHANGE) return 0;
  const field = properties.headers?.get('x-delay');
  const isFraction = field?.type === 'd' || field?.type === 'f';
  return Math.trunc(isFraction ? field.value : (integerOf(field) ?? Number(textOf(field)))) || 0;
}

function failed(why: string): AmqpError {
  return new AmqpError('PRECONDITION_FAILED', why);
}
