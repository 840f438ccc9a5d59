import { servicesOf } from '@robustmq/core/internal/storage';
import type { OpenNode } from '../../node/feature-steps.ts';

/** Sessions outlive a start with MQTT turned off, and other nodes of a cluster may serve them. */
export function answerForSessions({ storage, common: { clock, signal } }: OpenNode): void {
  servicesOf(storage).readers.register('session', {
    mayRead: () => storage.topic('__sessions') !== undefined,
    async claims(questions) {
      const { storedSessionClaims } = await import('@robustmq/broker-mqtt/internal');
      return await storedSessionClaims({ storage, clock, signal }, questions);
    },
  });
}

/** Without the RocketMQ broker, a node cannot ask how far a group has read its retry topic, so it keeps all of it. */
export function answerForRetries({ storage }: OpenNode): void {
  const reader = 'a RocketMQ group, which this node cannot ask';
  servicesOf(storage).readers.register('rocketmq-retry', {
    mayRead: ({ name }) => name.startsWith('.RETRY.') && storage.topic('__robust.rocketmq') !== undefined,
    claims: async (questions) => questions.map(({ topic, shard }) => ({ topicId: topic.id, shard, reader, from: 0 })),
  });
}
