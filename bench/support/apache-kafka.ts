import { basename } from 'node:path';
import { kafkaJars } from '../../test/support/servers/apache-kafka.ts';

export const KAFKA_SETTINGS: Readonly<Record<string, number>> = {
  // Kafka's defaults: the short timeouts used in tests would mark a busy broker as dead
  'broker.session.timeout.ms': 9000,
  'broker.heartbeat.interval.ms': 2000,
  // frees the disk in time, and not in the middle of a later measurement
  'log.retention.check.interval.ms': 5000,
  'log.segment.delete.delay.ms': 1000,
};

export function kafkaLabel(): string {
  return `Apache Kafka ${basename(kafkaJars())}`;
}
