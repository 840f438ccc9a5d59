/** The MQTT side of the bridge to AMQP's `amq.topic`. */

import type { PublishSink } from '@robustmq/broker-common/internal/log';
import {
  type AmqpSender,
  Bridge,
  type BridgeCopy,
  type CopyOptions,
  type Message,
  type MqttEndpoint,
  type QueueAnswers,
  type QueueCopies,
  type TopicRouter,
} from '@robustmq/broker-common/internal/mqtt';
import { LogLimit } from '@robustmq/broker-common/internal/net';
import type { Publish } from '@robustmq/broker-common/internal/state';
import { filterMatches, topicFilterProblem, topicNameProblem } from '@robustmq/broker-common/internal/topics';
import {
  type BrokerContext,
  type Counter,
  type Logger,
  type Principal,
  RobustError,
  type Shard,
  StorageError,
} from '@robustmq/core';
import { isLoopMark } from './bridges/loop-marks.ts';
import { FORBIDDEN_CHARACTERS } from './codec/byte-reader.ts';
import { isDelayed } from './delayed.ts';
import {
  asStorageError,
  type PreparedWill,
  type PreparedWithCopies,
  type Publishing,
  type PublishPath,
  type Sender,
  waitForTurn,
} from './publishing.ts';
import type { MqttSettings } from './settings.ts';

interface BridgeOptions {
  readonly ctx: BrokerContext<MqttSettings>;
  readonly publishing: Publishing;
  readonly router: TopicRouter;
  mayPublish(principal: Principal, name: string): boolean;
}

/** Wraps `publishing` in the bridge. Returns `publishing` itself if `amqpVirtualHost` is not set. */
export function withAmqTopic(options: BridgeOptions): PublishPath {
  const { ctx, publishing } = options;
  const { amqpVirtualHost } = ctx.config;
  if (amqpVirtualHost === undefined) return publishing;
  return new AmqTopicPublishing(options, Bridge.create(ctx.storage, amqpVirtualHost, mqttEnd(options)));
}

/** @throws INVALID_ARGUMENT */
export function checkAmqpFilters(filters: readonly string[] = []): void {
  for (const [at, filter] of filters.entries()) {
    const problem = topicFilterProblem(filter);
    if (problem !== undefined)
      throw new RobustError('INVALID_ARGUMENT', `amqpFilters[${at}] ${problem}`, {
        hint: 'Use an MQTT topic filter such as commands/#',
      });
  }
}

/**
 * Creates the MQTT end of the bridge. It passes messages from AMQP directly to `Publishing`, so they are never bridged
 * back to AMQP.
 */
function mqttEnd({ ctx, publishing, router, mayPublish }: BridgeOptions): MqttEndpoint {
  const { amqpFilters = ['#'] } = ctx.config;
  const counts = new CrossingCounters(ctx, 'mqtt');
  return {
    accepts: (name) =>
      !name.startsWith('$') &&
      topicNameProblem(name) === undefined &&
      !FORBIDDEN_CHARACTERS.test(name) &&
      amqpFilters.some((filter) => filterMatches(filter, name)),
    topicOf: (name) => router.destination(name).topic,
    prepare: async (message, principal, author = principal) => {
      const name = message.topic;
      try {
        if (!mayPublish(principal, name)) {
          const cause = new RobustError('NOT_AUTHORIZED', `${principal.name} may not publish to ${name}`);
          throw new StorageError('IO_ERROR', cause.message, { cause, outcome: 'none' });
        }
        const checked = await publishing.prepare(message, { principal: author });
        return counts.counted(name, {
          store: (done) => publishing.store(checked, { published: (_, error) => done(error) }, 1, name),
        });
      } catch (error) {
        throw counts.refused(name, error);
      }
    },
  };
}

/**
 * Stores a message in its topic and in the AMQP queues that it is routed to. Both sides check it before either stores
 * it.
 */
class AmqTopicPublishing implements PublishPath {
  readonly reachesAmqp = true;
  readonly #publishing: Publishing;
  readonly #bridge: Bridge;
  readonly #counts: CrossingCounters;
  readonly #senders = new WeakMap<PublishSink, AmqpSender>();
  /** One promise for each message crossing the bridge, until both sides have answered. */
  readonly #crossing = new Set<Promise<unknown>>();

  constructor({ ctx, publishing }: BridgeOptions, bridge: Bridge) {
    this.#publishing = publishing;
    this.#bridge = bridge;
    this.#counts = new CrossingCounters(ctx, 'amqp');
  }

  publish(message: Message, sender: Sender, from: PublishSink, token: number): Promise<void> | undefined {
    const copy = this.#prepareCopy(message, sender.principal, from, sender);
    if (copy === undefined) return this.#publishing.publish(message, sender, from, token);
    return this.#track(this.#cross(copy, message, sender, from, token));
  }

  async prepare(message: Message, sender: Sender): Promise<Publish> {
    return (await this.#track(this.#prepare(message, sender, false))).publish;
  }

  prepareWithCopies(message: Message, sender: Sender): Promise<PreparedWithCopies> {
    return this.#track(this.#prepare(message, sender, true));
  }

  async prepareWill(will: Message, sender: Sender, inTransaction: boolean): Promise<PreparedWill> {
    const { records, storeRest } =
      (await this.#prepareCopy(will, sender.principal, undefined, { inTransaction, isWill: true })) ?? {};
    return {
      publish: await this.#publishing.prepare(will, sender),
      copies: records,
      storeRest: storeRest && ((answers) => this.#track(storeRest(answers))),
      published: (answers) => records && this.#countWill(will, answers),
    };
  }

  hasCopies(will: Message, principal: Principal): Promise<boolean> | undefined {
    return this.#bridge
      .senderFor(principal)
      ?.prepare(will, { inTransaction: true, isWill: true })
      ?.then(
        ({ records }) => records !== undefined,
        () => false,
      );
  }

  settled(shards: Iterable<Shard>): Promise<void> {
    return this.#publishing.settled(shards);
  }

  async drain(): Promise<void> {
    while (this.#crossing.size > 0) await Promise.allSettled(this.#crossing);
    await this.#publishing.drain();
  }

  /**
   * Copies outside the transaction must be stored first, because once the packet id is stored with the record, a
   * repeated PUBLISH is ignored.
   */
  async #prepare(message: Message, sender: Sender, inTransaction: boolean): Promise<PreparedWithCopies> {
    const { records, copy, denial } =
      (await this.#prepareCopy(message, sender.principal, undefined, { inTransaction })) ?? {};
    const publish = await this.#publishing.prepare(message, sender);
    const error = copy && (await new Promise<StorageError | undefined>((resolve) => void copy.store(resolve)));
    if (error !== undefined) throw error;
    const isUncounted = copy === undefined && records !== undefined;
    return {
      publish,
      copies: records?.length ? records : undefined,
      denial: isToldOfDenial(sender, message) ? denial : undefined,
      settled: isUncounted ? (refusal) => this.#counts.settled(message.topic, refusal) : undefined,
    };
  }

  /** Returns or resolves to undefined if the message does not cross the bridge. */
  #prepareCopy(
    message: Message,
    principal: Principal | undefined,
    from: PublishSink | undefined,
    how: CopyOptions,
  ): Promise<QueueCopies | undefined> | undefined {
    if (principal === undefined || isDelayed(message)) return undefined;
    let amqp = from && this.#senders.get(from);
    if (amqp === undefined) {
      amqp = this.#bridge.senderFor(principal);
      // the node is still starting, and the bindings are not known yet
      if (amqp === undefined) return this.#bridge.joined.then(() => this.#prepareCopy(message, principal, from, how));
      if (from !== undefined) this.#senders.set(from, amqp);
    }
    return amqp.prepare(message, how)?.then(
      (copies) => {
        if (copies.denial !== undefined) this.#counts.refused(message.topic, copies.denial);
        return { ...copies, copy: copies.copy && this.#counts.counted(message.topic, copies.copy) };
      },
      (error: unknown) => Promise.reject(this.#counts.refused(message.topic, error)),
    );
  }

  /** Resolves when both sides have queued the message. Never rejects. */
  async #cross(
    preparing: Promise<QueueCopies | undefined>,
    message: Message,
    sender: Sender,
    from: PublishSink,
    token: number,
  ): Promise<void> {
    const name = message.topic;
    let copies: QueueCopies | undefined;
    let checked: Publish;
    try {
      copies = await preparing;
      checked = await this.#publishing.prepare(message, sender);
    } catch (error) {
      if (await waitForTurn(sender, from)) from.published(token, asStorageError(error, name), name);
      return;
    }
    if (!(await waitForTurn(sender, from))) return;
    sender.shards?.add(checked.shard);
    if (sender.isWill === true && copies?.storeRest !== undefined) {
      const answers: QueueAnswers = new Map();
      const error = await copies.storeRest(answers);
      if (error !== undefined) return from.published(token, error, name);
      this.#countWill(message, answers);
      return this.#publishing.store(checked, from, token, name);
    }
    const copy = copies?.copy;
    const denial = isToldOfDenial(sender, message) && token !== 0 ? copies?.denial : undefined;
    const answers = new CombinedSink(from, token === 0 ? 1 : 2, denial); // the topic does not answer for QoS 0
    void this.#track(answers.complete);
    if (sender.retries === true && copy !== undefined && token !== 0)
      return copy.store((error) => {
        answers.published(token, error, name);
        if (error === undefined) void this.#publishing.store(checked, answers, token, name);
        else answers.published(token, error, name);
      });
    await this.#publishing.store(checked, answers, token, name);
    if (copy === undefined) answers.published(token, undefined, name);
    else await copy.store((error) => answers.published(token, error, name));
  }

  #countWill({ topic }: Message, answers: QueueAnswers): void {
    this.#counts.settled(topic, answers.values().find(Boolean));
  }

  #track<T>(work: Promise<T>): Promise<T> {
    const forget = (): boolean => this.#crossing.delete(work);
    this.#crossing.add(work);
    work.then(forget, forget);
    return work;
  }
}

/** A bridge, here or in another cluster, would repeat the stored message for as long as it is refused. */
function isToldOfDenial({ hasReasonCodes, retries }: Sender, { properties }: Message): boolean {
  return hasReasonCodes === true && retries !== true && properties.user?.some(isLoopMark) !== true;
}

/**
 * Waits for the results of both sides of the bridge, then answers the publisher once, with the first error if there was
 * one.
 */
class CombinedSink implements PublishSink {
  readonly complete: Promise<void>;
  readonly #from: PublishSink;
  readonly #denial: StorageError | undefined;
  #left: number;
  #error: StorageError | undefined;
  #onComplete: (() => void) | undefined;

  constructor(from: PublishSink, count: number, denial: StorageError | undefined) {
    this.#denial = denial;
    this.#from = from;
    this.#left = count;
    this.complete = new Promise((resolve) => (this.#onComplete = resolve));
  }

  isExactlyOnce(token: number): boolean {
    return this.#from.isExactlyOnce?.(token) === true;
  }

  published(token: number, error: StorageError | undefined, name: string): void {
    this.#error ??= error;
    if (--this.#left > 0) return;
    this.#onComplete?.();
    if (token !== 0 || this.#error !== undefined) this.#from.published(token, this.#error ?? this.#denial, name);
  }
}

/** Counts the messages of one direction, and logs a refusal once a minute for each reason. */
class CrossingCounters {
  readonly #to: string;
  readonly #logger: Logger;
  readonly #limit: LogLimit;
  readonly #stored: Counter;
  readonly #refused: Counter;

  constructor({ metrics, logger, clock }: BrokerContext, to: 'mqtt' | 'amqp') {
    this.#to = to;
    this.#logger = logger;
    this.#limit = new LogLimit(clock);
    this.#stored = metrics.counter(
      'robust_bridge_messages_total',
      'Messages that crossed between MQTT and amq.topic, by the protocol that stored them',
      { to },
    );
    this.#refused = metrics.counter(
      'robust_bridge_refused_total',
      'Messages between MQTT and amq.topic that the receiving side refused',
      { to },
    );
  }

  counted(name: string, copy: BridgeCopy): BridgeCopy {
    return {
      store: (done) =>
        copy.store((error) => {
          this.settled(name, error);
          done(error);
        }),
    };
  }

  settled(name: string, error: unknown): void {
    if (error === undefined) this.#stored.value++;
    else this.refused(name, error);
  }

  refused(name: string, cause: unknown): StorageError {
    const error = asStorageError(cause, name);
    this.#refused.value++;
    const fields = this.#limit.admit(error.code, '');
    if (fields !== undefined)
      this.#logger.warn(
        { ...fields, to: this.#to, topic: name.slice(0, 200), why: error.message },
        'a message could not cross between MQTT and AMQP',
      );
    return error;
  }
}
