/** Protocols share one set of topic names. A user who creates a name gets only the traffic that its rights cover. */
import type { Authorizer, Principal, Resource, StorageAdapter, Topic, TopicOverrides } from '@robustmq/core';
import { servicesOf, wouldAllow } from '@robustmq/core/internal';
import { DERIVED_PREFIX } from './configured-topics.ts';

/** In the name of an AMQP queue's separate topic, a hash replaces the rest of a longer queue name. */
export const MAX_SEPARATE_NAME_LENGTH = 216;

/** Enrols a topic, so that its retained messages are copied into `__retained`. Other topics are never scanned. */
export const RETAINED_ANNOTATION = 'mqtt.retained';
const LEAVES_NAME_ANNOTATION = 'mqtt.leaves-name';

/** Leaves the MQTT name to those who have no rights to the topic. */
export const LEAVES_NAME: TopicOverrides['annotations'] = { [LEAVES_NAME_ANNOTATION]: 'true' };

/** What the node's MQTT broker knows about the names in its catch-all topic. A service of the storage. */
export class CatchAllNames {
  readonly topic: string;
  /** Whether a user or bridge may read the name there, by a right that would not cover a topic of that name. */
  readonly hasLimitedReader: (name: string) => boolean;
  /** Whether such a user lacks a rule that allows or denies the topic. */
  readonly hasExcludedReader: (name: string) => boolean;
  /** Whether a subscription with this filter reads from the topic. */
  readonly mayHold: (topic: Pick<Topic, 'name' | 'internal'>, filter: string) => boolean;
  /** The topics that this node's MQTT clients have published to by name, instead of to the catch-all topic. */
  readonly taken: WeakSet<Topic> = new WeakSet();
  /** The topics whose names they have published to in the catch-all topic, because of the creator's rights. */
  readonly bypassed: WeakSet<Topic> = new WeakSet();
  /** Those of the names to which a persistent session of this node subscribes. The broker sets this once it runs. */
  subscribed?: (names: ReadonlySet<string>) => Promise<readonly string[]>;

  constructor({ topic, hasLimitedReader, hasExcludedReader, mayHold }: Omit<CatchAllNames, 'taken' | 'bypassed'>) {
    this.topic = topic;
    this.hasLimitedReader = hasLimitedReader;
    this.hasExcludedReader = hasExcludedReader;
    this.mayHold = mayHold;
  }
}

/**
 * What a topic must record about the user who creates it. Without a user, the node creates it. This is decided once,
 * so that a later rule for one user never redirects the messages of others.
 */
export function nameClaimOf(
  { storage, authorizer }: { readonly storage: StorageAdapter; readonly authorizer?: Authorizer | undefined },
  creator: Principal | undefined,
  name: string,
): TopicOverrides['annotations'] {
  const names = servicesOf(storage).get(CatchAllNames);
  const topics = (): string[] => (names === undefined ? [] : [names.topic]);
  const mqttName: Resource = { type: 'mqtt-topic', name, topics, isMqttOnly: () => true };
  if (creator && authorizer && mayReadAndWrite(authorizer, creator, mqttName)) return undefined;
  // a publisher that uses the derived name of a queue's topic means that queue
  const isInUse = !name.startsWith(DERIVED_PREFIX) && names?.hasLimitedReader(name) === true;
  return isInUse ? { [LEAVES_NAME_ANNOTATION]: 'all' } : LEAVES_NAME;
}

/**
 * Whether the topic's creator had no rights to the MQTT name of the same spelling. Users who are limited to MQTT's own
 * topics then keep using that name in the catch-all topic.
 */
export function leavesMqttName(topic: Topic | undefined): boolean {
  return topic?.annotations?.[LEAVES_NAME_ANNOTATION] !== undefined;
}

/** Whether the name had such users when the topic was created. Publishers with rights to both then stay with them. */
export function leavesMqttPublishers(topic: Topic | undefined): boolean {
  return topic?.annotations?.[LEAVES_NAME_ANNOTATION] === 'all';
}

export function mayReadAndWrite(authorizer: Authorizer, principal: Principal, resource: Resource): boolean {
  return wouldAllow(authorizer, principal, 'read', resource) && wouldAllow(authorizer, principal, 'write', resource);
}
