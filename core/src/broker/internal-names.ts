/** Topics in which brokers keep their own state. Its type is fixed, so newer ones are missing: see `Topic.internal`. */
export const INTERNAL_TOPICS = [
  '__groups',
  '__transactions',
  '__sessions',
  '__retained',
  '__later',
  '__queues',
  // Prefixed to avoid a collision: users could already name topics freely before this one was added.
  '__robust.rocketmq',
] as const;
export type InternalTopic = (typeof INTERNAL_TOPICS)[number];

// a cast, because a new member of the public union would break programs that handle each of its members
export const PRESENCE_TOPIC: InternalTopic = '__robust.mqtt.presence' as InternalTopic;

/** The pages of MQTT's name index. The name has the form of {@link HELD_PREFIX}. */
export const NAME_INDEX_TOPIC: InternalTopic =
  '.bridge-dead.internal-index-of-the-messages-that-offline-mqtt-sessions-have-missed' as InternalTopic; // as above

export const ALL_INTERNAL_TOPICS: readonly InternalTopic[] = [...INTERNAL_TOPICS, PRESENCE_TOPIC, NAME_INDEX_TOPIC];

/**
 * Stored topics have this name, although they are not dead-letter topics. The second part is longer than a bridge's
 * name can be, so no real dead-letter topic matches.
 */
const HELD_PREFIX = '.bridge-dead.held-messages-that-the-other-broker-has-refused-as-not-authorized.';

/** The log of the messages that an MQTT bridge holds. The bridge trims it, and it is deleted with the bridge. */
export function heldTopicOf(bridge: string): InternalTopic {
  return (HELD_PREFIX + bridge) as InternalTopic; // see PRESENCE_TOPIC
}

export function isHeldTopic(name: string): boolean {
  return name.startsWith(HELD_PREFIX);
}
