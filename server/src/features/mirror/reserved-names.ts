import type { StorageAdapter } from '@robustmq/core';
import { selects } from '@robustmq/core/internal/mirror';
import type { SourceConfig } from '@robustmq/core/internal/settings';
import { servicesOf } from '@robustmq/core/internal/storage';

/** Queues that the AMQP broker names, RocketMQ's retry and dead-letter topics, and the dead letters of MQTT bridges. */
const CHOSEN_BY_BROKERS = /^(amqp-[^.]+\.)?amq\.gen-|^\.(RETRY|DLQ|bridge-dead)\./;

/**
 * Keeps clients from creating a topic that would block a mirror. After a source's first promotion its applications run
 * here, and must be able to create topics.
 * @param intake the topic for delayed messages, which the node creates itself
 */
export function reserveNames(storage: StorageAdapter, sources: readonly SourceConfig[], intake?: string): void {
  const { mirrors } = servicesOf(storage);
  mirrors.reserveNames((topic) => {
    if (topic === intake || CHOSEN_BY_BROKERS.test(topic)) return undefined;
    const matching = sources.filter(({ topics }) => selects(topics, topic));
    return matching.find(({ name }) => !mirrors.hasPromoted(name))?.name;
  });
}
