import {
  type Authorizer,
  type Principal,
  type RecordToWrite,
  RobustError,
  type Shard,
  type StorageAdapter,
  type Topic,
} from '@robustmq/core';
import { servicesOf, wouldAllow } from '@robustmq/core/internal';
import { mappedTopicsOf } from '../../topics/configured-topics.ts';
import { createTopicFor, reportAutoCreated } from '../../topics/create-topic.ts';
import { CatchAllNames, leavesMqttName, leavesMqttPublishers } from '../../topics/name-claims.ts';
import { shardOf } from '../../topics/partitioner.ts';
import { priorityShardOf } from '../../topics/priority-shard.ts';
import type { Destination, TopicMapping } from './mapping.ts';

export interface Route {
  readonly destination: Destination;
  readonly topic: Topic;
}

/** Finds the topic for an MQTT name, and creates it if the mapping names a topic that does not exist yet. */
export class TopicRouter {
  readonly #storage: StorageAdapter;
  readonly #mapping: TopicMapping;
  readonly #authorizer: Authorizer | undefined;
  readonly #names: CatchAllNames | undefined;
  readonly #creating = new Map<string, Promise<Topic>>();

  constructor(storage: StorageAdapter, mapping: TopicMapping, authorizer?: Authorizer) {
    this.#storage = storage;
    this.#names = servicesOf(storage).get(CatchAllNames);
    this.#mapping = mapping;
    this.#authorizer = authorizer;
  }

  /**
   * Synchronous if the topic exists.
   * @throws NOT_AUTHORIZED if `client` may not create it; as `createTopic` and `ensureTopic`.
   */
  route(name: string, client?: Principal, isMqttOnly?: boolean): Route | Promise<Route> {
    const destination = this.destination(name, client, isMqttOnly);
    const topic = this.#storage.topic(destination.topic);
    if (topic?.name === name && !destination.isMapped && !leavesMqttPublishers(topic)) this.#names?.taken.add(topic);
    if (topic !== undefined) return { destination, topic };
    return this.#authorizeAndCreate(name, destination, client).then((made) => ({ destination, topic: made }));
  }

  /** If a topic has left its name to MQTT, `isMqttOnly` chooses between the two. By default the client's rights do. */
  destination(name: string, client?: Principal, isMqttOnly?: boolean): Destination {
    return this.#mapping.destination(name, () => {
      const topic = this.#storage.topic(name);
      if (topic?.internal !== false) return false;
      if (this.#takesName(topic, client, isMqttOnly)) return true;
      this.#names?.bypassed.add(topic);
      return false;
    });
  }

  /** Chooses the shard by the record's key, as Kafka's clients do, or by the MQTT name if the record has no key. */
  shard(route: Route, record: RecordToWrite): Shard {
    const { topic, destination } = route;
    const index = priorityShardOf(topic, record) ?? shardOf(record.key ?? Buffer.from(destination.key), topic.shards);
    return this.#storage.shard(topic, index);
  }

  /** Whether the topic receives what the client publishes under its name. */
  #takesName(topic: Topic, client: Principal | undefined, isMqttOnly: boolean | undefined): boolean {
    const { name } = topic;
    const authorizer = this.#authorizer;
    if (!leavesMqttName(topic)) return true;
    if (isMqttOnly !== undefined) return !isMqttOnly;
    if (authorizer === undefined || client === undefined) return !leavesMqttPublishers(topic);
    const mayWrite = (target: string): boolean =>
      wouldAllow(authorizer, client, 'write', {
        type: 'mqtt-topic',
        name,
        topics: () => [target],
        isMqttOnly: () => target !== name,
      });
    const mayWriteTopic = mayWrite(name);
    return mayWriteTopic === mayWrite(this.#mapping.catchAll) ? !leavesMqttPublishers(topic) : mayWriteTopic;
  }

  async #authorizeAndCreate(name: string, destination: Destination, client: Principal | undefined): Promise<Topic> {
    const authorizer = this.#authorizer;
    if (authorizer === undefined || client === undefined) return this.#createOnce(destination);
    // only MQTT's own topics are created on first use
    const resource = { type: 'mqtt-topic', name, topics: () => [destination.topic], isMqttOnly: () => true } as const;
    if (!authorizer.authorize(client, 'create', resource))
      throw new RobustError('NOT_AUTHORIZED', `${client.name} may not create the topic ${destination.topic}`);
    return reportAutoCreated(authorizer, client, await this.#createOnce(destination));
  }

  #createOnce({ topic }: Destination): Promise<Topic> {
    let creating = this.#creating.get(topic);
    if (creating === undefined) {
      const shards = mappedTopicsOf(this.#mapping).get(topic);
      const request = shards ? ({ mode: 'ensure', overrides: { shards } } as const) : ({ mode: 'auto' } as const);
      creating = createTopicFor({ storage: this.#storage }, topic, { ...request, claim: {} }).finally(() =>
        this.#creating.delete(topic),
      );
      this.#creating.set(topic, creating);
    }
    return creating;
  }
}
