/**
 * Whether a topic has the MQTT name of the same spelling is decided when it is created, and stored with it. Only an
 * explicit `topic create` gives it that name. MQTT's configured topics get their names from the mappings instead.
 */
import type { Authorizer, Principal, Resource, Topic } from '@robustmq/core';
import { NO_MQTT_NAME } from '@robustmq/core/internal/archive';

/** In the name of an AMQP queue's separate topic, a hash replaces the rest of a longer queue name. */
export const MAX_SEPARATE_NAME_LENGTH = 216;

/** Enrols a topic, so that its retained messages are copied into `__retained`. Other topics are never scanned. */
export const RETAINED_ANNOTATION = 'mqtt.retained';

/** Begins the names of the bridges' dead-letter topics. They have no MQTT name, or a bridge of `#` would send them. */
export const BRIDGE_DEAD_LETTER_PREFIX = '.bridge-dead.';

export { NO_MQTT_NAME };

/** Stored topics can also have the value `true`. MQTT clients publish to those by name. */
export function leavesMqttName({ annotations }: Pick<Topic, 'annotations'>): boolean {
  return annotations?.['mqtt.leaves-name'] === NO_MQTT_NAME['mqtt.leaves-name'];
}

export function mayReadAndWrite(authorizer: Authorizer, principal: Principal, resource: Resource): boolean {
  return authorizer.wouldAllow(principal, 'read', resource) && authorizer.wouldAllow(principal, 'write', resource);
}
