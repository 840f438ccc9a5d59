import { Admin } from '@platformatic/kafka';
import type { StorageAdapter } from '@robustmq/core';
import { Kafka, type Admin as KafkajsAdmin, logLevel, type Producer } from 'kafkajs';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type RunningBroker, runBrokerOver, STORAGES } from '../support/run-broker.ts';

const TOPIC = 2;

describe.each(STORAGES)('administration with unmodified clients, over $over', ({ open }) => {
  let running: RunningBroker<StorageAdapter>;
  let kafka: Kafka;
  let kafkajs: KafkajsAdmin;
  let producer: Producer;
  let platformatic: Admin;

  beforeAll(async () => {
    running = await runBrokerOver(await open());
    const { address } = running;
    const retry = { retries: 2, initialRetryTime: 50 };
    kafka = new Kafka({ clientId: 'admin-test', brokers: [address], logLevel: logLevel.NOTHING, retry });
    kafkajs = kafka.admin();
    producer = kafka.producer();
    platformatic = new Admin({ clientId: 'admin-test', bootstrapBrokers: [address], timeout: 5000, retries: 1 });
    await Promise.all([kafkajs.connect(), producer.connect()]);
  });

  afterAll(async () => {
    await Promise.all([kafkajs.disconnect(), producer.disconnect(), platformatic.close()]);
    await running.broker.close();
  });

  it('kafkajs alters configs, adds partitions and deletes records', async () => {
    const topic = 'js-altered';
    await kafkajs.createTopics({ topics: [{ topic, numPartitions: 1 }] });
    await producer.send({ topic, messages: [{ value: 'a' }, { value: 'b' }, { value: 'c' }] });
    const configEntries = [{ name: 'retention.ms', value: '1000000' }];
    await kafkajs.alterConfigs({ validateOnly: false, resources: [{ type: TOPIC, name: topic, configEntries }] });
    expect(running.storage.topic(topic)?.settings.retention.ms).toBe(1_000_000);
    await kafkajs.createPartitions({ topicPartitions: [{ topic, count: 3 }] });
    await kafkajs.deleteTopicRecords({ topic, partitions: [{ partition: 0, offset: '2' }] });
    const offsets = await kafkajs.fetchTopicOffsets(topic);
    expect(offsets.toSorted((a, b) => a.partition - b.partition)).toMatchObject([
      { partition: 0, low: '2', high: '3' },
      { partition: 1, low: '0', high: '0' },
      { partition: 2, low: '0', high: '0' },
    ]);
  });

  it('@platformatic/kafka alters single configs, adds partitions, deletes records and asks for sizes', async () => {
    const name = 'pf-altered';
    await platformatic.createTopics({ topics: [name], partitions: 1, replicas: 1 });
    await producer.send({ topic: name, messages: [{ value: 'a' }, { value: 'b' }] });
    const configs = [{ name: 'retention.ms', value: '1000000', configOperation: 0 }];
    await platformatic.incrementalAlterConfigs({
      resources: [{ resourceType: TOPIC, resourceName: name, configs }],
    });
    expect(running.storage.topic(name)?.settings.retention.ms).toBe(1_000_000);
    await platformatic.createPartitions({ topics: [{ name, count: 2, assignments: [{ brokerIds: [1] }] }] });
    expect(running.storage.topic(name)?.shards).toBe(2);
    const deleted = await platformatic.deleteRecords({
      topics: [{ name, partitions: [{ partition: 0, offset: 1n }] }],
    });
    expect(deleted).toEqual([{ name, partitions: [{ partition: 0, lowWatermark: 1n }] }]);
    const [{ results } = { results: [] }] = await platformatic.describeLogDirs({
      topics: [{ name, partitions: [0] }],
    });
    const sizes = results.flatMap(({ topics }) => topics.flatMap(({ partitions }) => partitions));
    expect(sizes).toMatchObject([{ partitionIndex: 0, partitionSize: expect.toSatisfy((size) => size > 60n) }]);
  });

  it('a waiting consumer continues when partitions are added, and reads them from the beginning', async () => {
    const topic = 'js-grown';
    await kafkajs.createTopics({ topics: [{ topic, numPartitions: 1 }] });
    const consumer = kafka.consumer({ groupId: 'grown', metadataMaxAge: 200, maxWaitTimeInMs: 100 });
    await consumer.connect();
    await consumer.subscribe({ topic, fromBeginning: true });
    const got: string[] = [];
    let wake: () => void = () => {};
    const until = async (count: number): Promise<void> => {
      while (got.length < count)
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
    };
    await consumer.run({
      eachMessage: async ({ partition, message }) => {
        got.push(`${partition} ${message.value}`);
        wake();
      },
    });
    await producer.send({ topic, messages: [{ partition: 0, value: 'before' }] });
    await until(1);
    await kafkajs.createPartitions({ topicPartitions: [{ topic, count: 2 }] });
    await kafkajs.fetchTopicMetadata({ topics: [topic] });
    const other = kafka.producer(); // a new producer, which has not cached the old partition count
    await other.connect();
    await other.send({
      topic,
      messages: [
        { partition: 1, value: 'new' },
        { partition: 0, value: 'after' },
      ],
    });
    await until(3);
    await Promise.all([other.disconnect(), consumer.disconnect()]);
    expect(got.toSorted()).toEqual(['0 after', '0 before', '1 new']);
  });
});
