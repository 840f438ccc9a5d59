import { createTopicFor, reportAutoCreated, type TopicRequest } from '@robustmq/broker-common/internal/topics';
import { type BrokerContext, isStorageError, type Operation, type Shard, type Topic } from '@robustmq/core';
import { messageWithHint } from '@robustmq/core/internal/runtime';
import { DURABLE_ANNOTATION } from '@robustmq/core/internal/settings';
import { RocketError } from '../errors.ts';
import type { RocketSettings } from '../settings.ts';
import type { Callers } from './callers.ts';
import { DLQ_PREFIX, groupOfRetryTopic, rocketNameOf, topicNameOf } from './names.ts';
import type { Caller, Queue, Route } from './port.ts';

/** The number of queues that 4.x producers assume for a topic that does not exist yet. */
export const DEFAULT_QUEUES = 4;

/** Looks up topics and their shards by RocketMQ name. */
export class Topics {
  readonly #ctx: BrokerContext<RocketSettings>;
  readonly #callers: Callers;

  constructor(ctx: BrokerContext<RocketSettings>, callers: Callers) {
    this.#ctx = ctx;
    this.#callers = callers;
  }

  async route(caller: Caller, name: string, { create = false }: { readonly create?: boolean } = {}): Promise<Route> {
    this.#callers.requireTopic(caller, 'describe', name);
    return this.#route(
      caller,
      name,
      this.find(name) ?? (create ? await this.autoCreate(caller, name) : throwTopicNotFound(name)),
    );
  }

  list(caller: Caller): Route[] {
    return [...this.#ctx.storage.topics()].flatMap((topic) => {
      const name = rocketNameOf(topic.name);
      return !topic.internal && this.#callers.mayAccessTopic(caller, 'describe', name)
        ? this.#route(caller, name, topic)
        : [];
    });
  }

  async set(caller: Caller, name: string, queues: number): Promise<Route> {
    this.#callers.requireTopic(caller, 'describe', name);
    const known = this.find(name);
    if (known === undefined) {
      // permission on a group allows auto-creating its retry topic, but not choosing the queue count
      this.#callers.requireTopic(caller, groupOfRetryTopic(name) === undefined ? 'create' : 'alter', name);
      const made = await this.make(name, { overrides: { shards: queues }, isExplicit: true });
      await this.#callers.changed(
        caller,
        'create',
        { type: 'topic', name: made.name },
        `updateTopic with ${queues} queues`,
      );
      return this.#route(caller, name, made);
    }
    if (known.shards === queues) return this.#route(caller, name, known);
    this.#callers.requireTopic(caller, 'alter', name);
    if (queues < known.shards)
      throw new RocketError('BAD_REQUEST', `${name} has ${known.shards} queues, and the number cannot be reduced`);
    const grown = await this.#ctx.storage.alterTopic(known.name, { shards: queues });
    await this.#callers.changed(
      caller,
      'alter',
      { type: 'topic', name: grown.name },
      `updateTopic with ${queues} queues`,
    );
    return this.#route(caller, name, grown);
  }

  async delete(caller: Caller, name: string): Promise<void> {
    const topic = this.require(caller, 'delete', name);
    await this.#ctx.storage.deleteTopic(topic.name);
    await this.#callers.changed(caller, 'delete', { type: 'topic', name: topic.name }, 'deleteTopic');
  }

  /** @throws FORBIDDEN, TOPIC_NOT_FOUND, TOPIC_INVALID */
  require(caller: Caller, operation: Operation, name: string): Topic {
    this.#callers.requireTopic(caller, operation, name);
    return this.find(name) ?? throwTopicNotFound(name);
  }

  /** @throws as {@link require}; QUEUE_NOT_FOUND */
  requireShard(caller: Caller, operation: Operation, { topic, queue }: Queue): Shard {
    return this.shard(this.require(caller, operation, topic), queue);
  }

  /** @throws QUEUE_NOT_FOUND */
  shard(topic: Topic, queue: number): Shard {
    if (Number.isInteger(queue) && queue >= 0 && queue < topic.shards) return this.#ctx.storage.shard(topic, queue);
    throw new RocketError(
      'QUEUE_NOT_FOUND',
      `queue ${queue} does not exist: ${rocketNameOf(topic.name)} has ${topic.shards} queues`,
    );
  }

  /** @throws TOPIC_INVALID */
  find(name: string): Topic | undefined {
    const topic = this.#ctx.storage.topic(topicNameOf(name));
    if (topic?.internal) throw new RocketError('TOPIC_INVALID', `${topic.name} is an internal topic`);
    return topic;
  }

  /** @throws TOPIC_NOT_FOUND if the settings or the caller's permissions do not allow creating it */
  async autoCreate(caller: Caller, name: string): Promise<Topic> {
    const { config, storage } = this.#ctx;
    const isRetry = groupOfRetryTopic(name) !== undefined;
    const isOn = isRetry || (config.autoCreateTopics && storage.topicDefaults.autoCreate);
    if (!isOn || !this.#callers.mayAccessTopic(caller, 'create', name)) throwTopicNotFound(name);
    const defaultShards = !isRetry && storage.topicDefaults.settings.shards === 1 ? DEFAULT_QUEUES : undefined;
    const topic = await this.make(name, { defaultShards });
    return reportAutoCreated(this.#ctx.authorizer, caller.principal, topic);
  }

  /** Creates the topic without a permission check, or returns it if another client created it first. */
  async make(name: string, request?: Omit<TopicRequest, 'mode'>): Promise<Topic> {
    const isOfGroup = groupOfRetryTopic(name) !== undefined || name.startsWith(DLQ_PREFIX);
    const overrides = { ...request?.overrides, ...(isOfGroup && { annotations: { [DURABLE_ANNOTATION]: 'true' } }) };
    try {
      return await createTopicFor(this.#ctx, topicNameOf(name), { ...request, overrides, mode: 'ensure' });
    } catch (error) {
      throw isStorageError(error, 'TOPIC_MIRRORED')
        ? new RocketError('TOPIC_NOT_FOUND', messageWithHint(error))
        : error;
    }
  }

  #route(caller: Caller, name: string, { shards }: Topic): Route {
    const may = (operation: Operation): boolean => this.#callers.mayAccessTopic(caller, operation, name);
    return { topic: name, queues: shards, mayRead: may('read'), mayWrite: may('write') };
  }
}

function throwTopicNotFound(name: string): never {
  throw new RocketError(
    'TOPIC_NOT_FOUND',
    `there is no topic ${name}: robust-server topic create ${topicNameOf(name)}`,
  );
}
