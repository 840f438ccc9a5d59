import { Consumer, Producer, stringDeserializers, stringSerializers } from '@platformatic/kafka';
import type { StorageAdapter } from '@robustmq/core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type RunningBroker, runBrokerOver, STORAGES } from '../support/run-broker.ts';

let running: RunningBroker<StorageAdapter>;

const base = () => ({
  clientId: 'groups',
  bootstrapBrokers: [running.address],
  timeout: 5000,
  retries: 20,
  retryDelay: 50,
});

describe.each(STORAGES)('@platformatic/kafka 2.12 in consumer groups, over $over', ({ open }) => {
  beforeAll(async () => {
    running = await runBrokerOver(await open());
  });

  afterAll(() => running.broker.close());

  it('reads a topic, and resumes from the committed offset, even after a node restart', async () => {
    await send('pf-resume', ['one', 'two']);
    expect(await take('resumed', 'pf-resume', 2)).toEqual(['one', 'two']);
    await send('pf-resume', ['three']);
    expect(await take('resumed', 'pf-resume', 1)).toEqual(['three']);
    await running.broker.close();
    running = await runBrokerOver(running.storage, { port: running.port });
    await send('pf-resume', ['four']);
    expect(await take('resumed', 'pf-resume', 1)).toEqual(['four']);
  });

  it('shares partitions with a joining member', async () => {
    await running.storage.createTopic('pf-shared', { overrides: { shards: 4 } });
    const [first, second] = [consumerOf('sharing'), consumerOf('sharing')];
    await first.topics.trackAll('pf-shared');
    await second.topics.trackAll('pf-shared');
    await first.joinGroup();
    expect(partitionsOf(first)).toEqual([0, 1, 2, 3]);
    const rejoined = new Promise<void>((resolve) => first.once('consumer:group:join', () => resolve()));
    await second.joinGroup();
    await rejoined;
    expect([...partitionsOf(first), ...partitionsOf(second)].sort()).toEqual([0, 1, 2, 3]);
    expect(partitionsOf(first)).toHaveLength(2);
    await Promise.all([first.close(true), second.close(true)]);
  });
});

function consumerOf(groupId: string): Consumer<string, string, string, string> {
  return new Consumer({
    ...base(),
    groupId,
    deserializers: stringDeserializers,
    sessionTimeout: 6000,
    heartbeatInterval: 100,
    maxWaitTime: 100,
  });
}

function partitionsOf(consumer: Consumer<string, string, string, string>): number[] {
  return (consumer.assignments ?? []).flatMap(({ partitions }) => partitions).sort();
}

async function send(topic: string, values: string[]): Promise<void> {
  const producer = new Producer({ ...base(), serializers: stringSerializers, autocreateTopics: true });
  await producer.send({ messages: values.map((value) => ({ topic, value })) });
  await producer.close();
}

async function take(groupId: string, topic: string, count: number): Promise<string[]> {
  const consumer = consumerOf(groupId);
  const stream = await consumer.consume({
    topics: [topic],
    mode: 'committed',
    fallbackMode: 'earliest',
    autocommit: false,
  });
  const values: string[] = [];
  for await (const message of stream) {
    await message.commit();
    if (values.push(message.value) === count) break;
  }
  await consumer.close(true);
  return values;
}
