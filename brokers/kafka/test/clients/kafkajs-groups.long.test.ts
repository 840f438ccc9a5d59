import type { StorageAdapter } from '@robustmq/core';
import { type Consumer, Kafka, logLevel } from 'kafkajs';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type RunningBroker, runBrokerOver, STORAGES } from '../support/run-broker.ts';

let running: RunningBroker<StorageAdapter>;
let kafka: Kafka;

describe.each(STORAGES)('kafkajs 2.2 in consumer groups, over $over', ({ open }) => {
  beforeAll(async () => {
    running = await runBrokerOver(await open());
    kafka = new Kafka({
      clientId: 'groups',
      brokers: [running.address],
      logLevel: logLevel.NOTHING,
      retry: { initialRetryTime: 50, retries: 20 },
    });
  });

  afterAll(() => running.broker.close());

  it('reads a topic from the beginning, and resumes from the committed offset', async () => {
    await send('js-resume', ['one', 'two']);
    const first = await read('resumed', 'js-resume');
    await first.until(({ values }) => values.length === 2);
    await first.consumer.disconnect();
    await send('js-resume', ['three']);
    const second = await read('resumed', 'js-resume');
    await second.until(({ values }) => values.length > 0);
    await second.consumer.disconnect();
    expect([first.values, second.values]).toEqual([['one', 'two'], ['three']]);
  });

  it('shares partitions with a joining member, and takes them back when it leaves', async () => {
    await running.storage.createTopic('js-shared', { overrides: { shards: 4 } });
    const first = await read('sharing', 'js-shared');
    await first.until(({ partitions }) => partitions.length === 4);
    const second = await read('sharing', 'js-shared');
    await first.until(({ partitions }) => partitions.length === 2);
    await second.until(({ partitions }) => partitions.length === 2);
    expect([...first.partitions, ...second.partitions].sort()).toEqual([0, 1, 2, 3]);
    await second.consumer.disconnect();
    await first.until(({ partitions }) => partitions.length === 4);
    await first.consumer.disconnect();
  });

  it('resumes from its position after a node restart', async () => {
    await send('js-restart', ['before']);
    const reader = await read('restarted', 'js-restart');
    await reader.until(({ values }) => values.length === 1);
    await reader.consumer.commitOffsets([{ topic: 'js-restart', partition: 0, offset: '1' }]);
    await running.broker.close();
    running = await runBrokerOver(running.storage, { port: running.port });
    const admin = kafka.admin();
    await admin.connect();
    const [{ partitions } = { partitions: [] }] = await admin.fetchOffsets({
      groupId: 'restarted',
      topics: ['js-restart'],
    });
    expect(partitions).toEqual([{ partition: 0, offset: '1', metadata: null }]);
    await admin.disconnect();
    await send('js-restart', ['after']);
    await reader.until(({ values }) => values.length === 2);
    expect(reader.values).toEqual(['before', 'after']);
    await reader.consumer.disconnect();
  });

  it('is listed, described and deleted', async () => {
    const admin = kafka.admin();
    await admin.connect();
    const { groups } = await admin.listGroups();
    expect(groups).toContainEqual({ groupId: 'resumed', protocolType: 'consumer' });
    const described = await admin.describeGroups(['resumed']);
    expect(described.groups).toMatchObject([{ groupId: 'resumed', state: 'Empty', members: [] }]);
    expect(await admin.deleteGroups(['resumed'])).toMatchObject([{ groupId: 'resumed', errorCode: 0 }]);
    await admin.disconnect();
  });
});

async function send(topic: string, values: string[]): Promise<void> {
  const producer = kafka.producer();
  await producer.connect();
  await producer.send({ topic, messages: values.map((value) => ({ value })) });
  await producer.disconnect();
}

interface Reader {
  readonly consumer: Consumer;
  readonly values: string[];
  /** The most recently assigned partitions. */
  partitions: number[];
  until(condition: (reader: Reader) => boolean): Promise<void>;
}

async function read(groupId: string, topic: string): Promise<Reader> {
  const consumer = kafka.consumer({ groupId, heartbeatInterval: 100, sessionTimeout: 6000, maxWaitTimeInMs: 100 });
  let changed = (): void => {};
  const reader: Reader = {
    consumer,
    values: [],
    partitions: [],
    async until(condition) {
      while (!condition(reader))
        await new Promise<void>((resolve) => {
          changed = resolve;
        });
    },
  };
  consumer.on(consumer.events.GROUP_JOIN, ({ payload }) => {
    reader.partitions = payload.memberAssignment[topic] ?? [];
    changed();
  });
  await consumer.connect();
  await consumer.subscribe({ topics: [topic], fromBeginning: true });
  await consumer.run({
    eachMessage: async ({ message }) => {
      reader.values.push(String(message.value));
      changed();
    },
  });
  return reader;
}
