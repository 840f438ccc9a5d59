import type { MqttResource } from '@robustmq/broker-common/internal/access';
import { hasMqttName, type TopicMapping } from '@robustmq/broker-common/internal/mqtt';
import { filterMatches, hasWildcard, mayNameTopic, topicInTenant } from '@robustmq/broker-common/internal/topics';
import type { Authorizer, BrokerContext, Operation, Principal, StorageAdapter, Topic } from '@robustmq/core';

type Filters = MqttResource['filters'];

/** Relates MQTT names to the topics that access rules refer to. */
export class NameRights {
  readonly #storage: StorageAdapter;
  readonly #authorizer: Authorizer;
  readonly #mapping: TopicMapping;
  readonly #isTaken = (name: string): boolean => hasMqttName(this.#storage.topic(name));
  /** Where the previous name is stored. A message is checked once for each of its subscribers. */
  #last: { readonly name: string; readonly isTaken: boolean; readonly topic: string } | undefined;

  constructor({ storage, authorizer }: Pick<BrokerContext, 'storage' | 'authorizer'>, mapping: TopicMapping) {
    this.#storage = storage;
    this.#authorizer = authorizer;
    this.#mapping = mapping;
  }

  resourceOf(principal: Principal, name: string, filters?: Filters): MqttResource {
    return {
      type: 'mqtt-topic',
      filters,
      name: topicInTenant(principal, name),
      topics: () => this.#topicsOf(name),
      isMqttOnly: () => this.isMqttOnly(name),
    };
  }

  /**
   * Whether a user's right to a name covers its messages in this topic. A rule for the topic that stores the name now
   * does not cover its earlier messages in another topic.
   */
  allowsIn(principal: Principal, operation: Operation, name: string, topic: Topic, filters?: Filters): boolean {
    if (!this.#hasLeft(name, topic)) return true;
    const resource = this.resourceOf(principal, name, filters);
    const isMqttOnly = (): boolean => !this.wasNameOf(name, topic);
    return this.#authorizer.wouldAllow(principal, operation, inTopic(resource, topic.name, isMqttOnly));
  }

  /** Whether a name or filter reaches the topic only by the topic's own MQTT name, which a mapping has since taken. */
  wasNameOf(name: string, topic: Topic): boolean {
    const isNamed = topic.name !== this.#mapping.catchAll && hasMqttName(topic) && filterMatches(name, topic.name);
    return isNamed && this.#hasLeft(name, topic);
  }

  /** For a refused publish: whether the user could publish to the name if no topic had it. */
  isLostToTopic(principal: Principal, name: string): boolean {
    if (this.isMqttOnly(name)) return false;
    const inCatchAll = inTopic(this.resourceOf(principal, name), this.#mapping.catchAll, () => true);
    return this.#authorizer.wouldAllow(principal, 'write', inCatchAll);
  }

  /** Whether a name or filter reaches topics only through mappings and the catch-all, and none by the topic's name. */
  isMqttOnly(name: string): boolean {
    if (!mayNameTopic(name)) return true;
    if (hasWildcard(name)) return this.#topicsOf(name).length === this.#mapping.current.configured(name).length;
    const { topic, isMapped } = this.#mapping.destination(name, this.#isTaken);
    return isMapped ?? topic !== name;
  }

  /** Whether new messages with this name or filter are stored only in other topics. */
  #hasLeft(name: string, topic: Topic): boolean {
    const { current, hasChanged } = this.#mapping;
    if (hasWildcard(name)) return hasChanged && !current.mayHold(topic, name);
    const isTaken = this.#isTaken(name);
    if (this.#last?.name !== name || this.#last.isTaken !== isTaken)
      this.#last = { name, isTaken, topic: current.destination(name, () => isTaken).topic };
    return this.#last.topic !== topic.name;
  }

  /** The topics that new messages with a name or filter are stored in. */
  #topicsOf(name: string): string[] {
    const mapping = this.#mapping.current;
    if (!hasWildcard(name)) return [mapping.destination(name, this.#isTaken).topic];
    const existing = [...this.#storage.topics()].filter((topic) => mapping.mayHold(topic, name));
    return [...new Set([...mapping.configured(name), ...existing.map((topic) => topic.name)])];
  }
}

/** The same name, as if this topic stored its messages. */
function inTopic(resource: MqttResource, topic: string, isMqttOnly: () => boolean): MqttResource {
  return { ...resource, topics: () => [topic], isMqttOnly };
}
