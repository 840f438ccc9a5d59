import type { ConsumerGroups, StorageAdapter } from '@robustmq/core';
import { Kafka, logLevel } from 'kafkajs';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { RawClient } from '../support/raw-client.ts';
import { type RunningBroker, runBrokerOver, STORAGES } from '../support/run-broker.ts';

describe.each(STORAGES)('the operator view of groups, over $over', ({ open }) => {
  let running: RunningBroker<StorageAdapter>;
  let kafka: Kafka;
  let groups: ConsumerGroups;

  beforeAll(async () => {
    running = await runBrokerOver(await open());
    kafka = new Kafka({ clientId: 'watched', brokers: [running.address], logLevel: logLevel.NOTHING });
    groups = running.broker.groups as ConsumerGroups;
  });
  afterAll(() => running.broker.close());

  it('no groups exist initially', async () => {
    expect(await groups.list()).toEqual([]);
    await expect(groups.describe('nobody')).rejects.toMatchObject({ code: 'GROUP_UNKNOWN' });
  });

  it('a group shows its assignments and offsets, and can be reset and deleted once it is empty', async () => {
    await running.storage.createTopic('watched', { overrides: { shards: 2 } });
    const producer = kafka.producer();
    await producer.connect();
    await producer.send({ topic: 'watched', messages: [0, 1, 2].map((i) => ({ value: `${i}`, partition: 1 })) });
    await producer.disconnect();
    const consumer = kafka.consumer({ groupId: 'readers' });
    await consumer.connect();
    await consumer.subscribe({ topics: ['watched'], fromBeginning: true });
    await new Promise<void>((resolve) => {
      void consumer.run({
        eachMessage: async ({ message }) => {
          if (message.offset === '2') resolve();
        },
      });
    });
    const [member] = (await groups.describe('readers')).consumers;
    expect(member).toMatchObject({ clientId: 'watched', host: expect.stringContaining('127.0.0.1') });
    expect(member?.assigned).toEqual([0, 1].map((shard) => ({ topic: 'watched', shard })));
    expect(await groups.list()).toEqual([{ group: 'readers', type: 'classic', state: 'Stable', members: 1 }]);
    await expect(groups.delete('readers')).rejects.toMatchObject({ code: 'GROUP_ACTIVE' });
    await expect(groups.reset('readers', [])).rejects.toMatchObject({ code: 'GROUP_ACTIVE' });
    await consumer.disconnect();

    const position = { topic: 'watched', shard: 1, offset: 3 };
    expect(await groups.describe('readers')).toEqual({
      group: 'readers',
      type: 'classic',
      state: 'Empty',
      members: 0,
      protocol: '',
      consumers: [],
      positions: [{ ...position, end: 3, lag: 0 }],
    });
    await groups.reset('readers', [{ ...position, offset: 1 }]);
    const committed = await Array.fromAsync(groups.committed());
    expect(committed).toEqual([{ group: 'readers', positions: [{ ...position, offset: 1 }] }]);
    await expect(groups.reset('readers', [{ ...position, topic: 'x' }])).rejects.toMatchObject({
      code: 'TOPIC_UNKNOWN',
    });
    await expect(groups.reset('readers', [{ ...position, shard: 9 }])).rejects.toMatchObject({ code: 'SHARD_UNKNOWN' });
    await groups.delete('readers');
    expect(await groups.list()).toEqual([]);
    await expect(groups.delete('readers')).rejects.toMatchObject({ code: 'GROUP_UNKNOWN' });
  });

  it('a group is reset in all partitions of a large topic at once', async () => {
    const shards = 5000;
    await running.storage.createTopic('wide', { overrides: { shards } });
    const groupId = 'g'.repeat(400);
    const client = await RawClient.connect(running.port);
    client.send(8, 2, {
      groupId,
      generationIdOrMemberEpoch: -1,
      memberId: '',
      retentionTimeMs: -1,
      topics: [{ name: 'wide', partitions: [{ partitionIndex: 0, committedOffset: 1, committedMetadata: '' }] }],
    });
    await client.frame();
    client.close();
    const positions = Array.from({ length: shards }, (_, shard) => ({ topic: 'wide', shard, offset: 0 }));
    await groups.reset(groupId, positions);
    const [moved] = await Array.fromAsync(groups.committed());
    expect(moved).toEqual({ group: groupId, positions });
  });
});
