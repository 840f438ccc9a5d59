/** Protocols share one set of topic names. A user who creates a name gets only the traffic that its rights cover. */
import type { Authorizer, Principal, Resource, Topic, TopicOverrides } from '@robustmq/core';
import { wouldAllow } from '@robustmq/core/internal';

/** Begins the topic of an AMQP queue whose declarer had no rights to the topic with the queue's own name. */
export const SEPARATE_QUEUE_PREFIX = 'amqp-.';

const LEAVES_NAME_ANNOTATION = 'mqtt.leaves-name';

/** For a topic that the node creates on behalf of a group or another topic, such as a dead-letter topic. */
export const CREATED_BY_NODE: TopicOverrides = { annotations: { [LEAVES_NAME_ANNOTATION]: 'true' } };

/** Adds what a topic must record about the user who creates it. Without a user, the node creates it. */
export function createdBy(
  authorizer: Authorizer,
  creator: Principal | undefined,
  name: string,
  overrides: TopicOverrides = {},
): TopicOverrides {
  const mqttName: Resource = { type: 'mqtt-topic', name, isMqttOnly: () => true };
  if (creator !== undefined && mayReadAndWrite(authorizer, creator, mqttName)) return overrides;
  return { ...overrides, annotations: { ...overrides.annotations, [LEAVES_NAME_ANNOTATION]: 'true' } };
}

/**
 * Whether the topic's creator had no rights to the MQTT name of the same spelling. Users who are limited to MQTT's own
 * topics then keep using that name in the catch-all topic.
 */
export function leavesMqttName(topic: Topic | undefined): boolean {
  return topic?.annotations?.[LEAVES_NAME_ANNOTATION] !== undefined;
}

export function mayReadAndWrite(authorizer: Authorizer, principal: Principal, resource: Resource): boolean {
  return wouldAllow(authorizer, principal, 'read', resource) && wouldAllow(authorizer, principal, 'write', resource);
}
