import { systemClock, systemRandom } from '@robustmq/core';
import { expect, onTestFinished, test } from 'vitest';
import { encodeSubscription } from '../../../brokers/kafka/src/groups/consumer-protocol.ts';
import { activeConsumers } from '../../../brokers/kafka/src/mirror/active-consumers.ts';
import { SourceClient } from '../../../brokers/kafka/src/mirror/client/source-client.ts';
import { comparePositions } from '../../../brokers/kafka/src/mirror/compare-positions.ts';
import { clientOf } from '../../../brokers/kafka/test/mirror/group-client.ts';
import { Side, sourceAt, startMirror } from '../../../brokers/kafka/test/mirror/sides.ts';
import { startSource } from './sides.ts';
import { keys, Writer } from './writer.ts';

test("finds Apache Kafka's consumers of both protocols, and copes with absent and deleted groups", async () => {
  const kafka = await startSource();
  onTestFinished(() => kafka.stop());
  using source = await Writer.open(kafka.port);
  await source.create('t');
  await source.send('t', keys('t', 5));
  const target = await Side.open();
  const mirror = startMirror(kafka, target);
  await mirror.reaches('t', { shards: [{ end: 5 }] });
  await mirror.close();
  const config = sourceAt(kafka.port, { groups: ['*', 'absent'] });
  const client = new SourceClient(config, { clock: systemClock, random: systemRandom });
  onTestFinished(() => client.close());
  const [options, topics] = [
    { storage: target.storage, clock: systemClock, client, config },
    [target.storage.topic('t')],
  ];
  const here = await clientOf(target);
  expect(await comparePositions(options, topics)).toEqual([]);
  for (const group of ['gone', 'classic']) await source.commit(group, 't', 3);
  expect([await comparePositions(options, topics), await here.offset('gone')]).toEqual([[], 3]);
  await source.call('DeleteGroups', { groupsNames: ['gone'] });
  expect([await comparePositions(options, topics), await here.offset('gone')]).toEqual([[], undefined]);

  const active = async () =>
    (await activeConsumers(options, topics)).map(({ kind, group }) => `${kind} ${group}`).sort();
  expect(await active()).toEqual([]);
  const timeouts = { sessionTimeoutMs: 60_000, rebalanceTimeoutMs: 60_000 };
  const protocols = [{ name: 'range', metadata: encodeSubscription(['t']) }];
  const join = { groupId: 'classic', protocolType: 'consumer', protocols, ...timeouts };
  const { memberId, generationId } = await source.call('JoinGroup', join, { version: 3 });
  // Kafka shows no subscriptions during a rebalance
  expect(await active()).toEqual(['different classic']);
  await source.call('SyncGroup', { groupId: 'classic', memberId, generationId }, { version: 1 });
  const member = { groupId: 'new', memberId: 'm', subscribedTopicNames: ['t'], topicPartitions: [], ...timeouts };
  await source.call('ConsumerGroupHeartbeat', member);
  expect(await active()).toEqual(['different classic', 'different new']);
});
