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

export const ALL_INTERNAL_TOPICS: readonly InternalTopic[] = [...INTERNAL_TOPICS, PRESENCE_TOPIC];
