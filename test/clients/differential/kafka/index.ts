/** Scenarios of topics, producers, transactions and consumer groups, compared with Apache Kafka. */
import { startApacheKafka } from '../../../support/servers/apache-kafka.ts';
import type { Protocol } from '../protocol.ts';
import { generate, type Step } from './generator.ts';
import { play } from './player.ts';

/** Thousands of short-lived partitions must be cheap, and no background task may change a log. */
const settings = {
  'controller.quorum.append.linger.ms': 1,
  'log.index.size.max.bytes': 4096,
  'log.segment.delete.delay.ms': 1000,
  'group.consumer.session.timeout.ms': 600_000,
  'group.consumer.max.session.timeout.ms': 600_000,
  'log.cleaner.enable': false,
  'offsets.retention.check.interval.ms': 86_400_000,
  'transaction.abort.timed.out.transaction.cleanup.interval.ms': 500,
  'log.retention.check.interval.ms': 86_400_000,
};

export const protocol: Protocol<Step> = {
  name: 'kafka',
  sets: ['brokers.kafka.groupInitialRebalanceDelayMs=0', 'brokers.kafka.groupConsumerSessionTimeoutMs=600000'],
  batchSize: 100,
  startOriginal: () => startApacheKafka({ settings }),
  generate,
  play,
  // consumers name their own offsets, so nothing is redelivered
  withoutRedelivery: (transcript) => transcript,
};
