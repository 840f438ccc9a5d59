import { systemClock } from '@robustmq/core';
import { expect, onTestFinished, test, vi } from 'vitest';
import { OWNERS, ownerCodec, shardName } from '../../../../core/src/membership/rows.ts';
import { heldWatch } from '../../../../core/test/cluster/held-watch.ts';
import { Nodes } from '../../../../core/test/cluster/nodes.ts';
import { ERRORS } from '../../src/error-codes.ts';
import { confirmedOffsets } from '../../src/fetch/confirmed-offsets.ts';
import { decodeResponse } from '../support/core-client.ts';
import { RawClient } from '../support/raw-client.ts';
import { runBrokerOver } from '../support/run-broker.ts';

test.each([
  ['ListOffsets', 2, 1, { name: 't', partitions: [{ partitionIndex: 0, timestamp: -1 }] }],
  [
    'OffsetForLeaderEpoch',
    23,
    3,
    { topic: 't', partitions: [{ partition: 0, currentLeaderEpoch: -1, leaderEpoch: 1 }] },
  ],
])('a former owner that is unaware of the takeover returns no end offset in %s', async (_, key, version, asked) => {
  const nodes = new Nodes();
  const watch = heldWatch(nodes.meta, OWNERS);
  const { storage } = await nodes.start(1, { meta: watch.meta, tuning: { maintenanceIntervalMs: 3_600_000 } });
  const topic = await storage.createTopic('t', { overrides: { shards: 1 } });
  await storage.ownShard(topic, 0).own();
  await nodes.start(2);
  const { broker, port } = await runBrokerOver(storage, {}, { node: { id: 1, clusterId: 'two' } });
  const client = await RawClient.connect(port);
  onTestFinished(async () => {
    watch.fail();
    client.close();
    await broker.close();
    await nodes.close();
  });
  const code = async () => {
    client.send(key, version, { replicaId: -1, topics: [asked] });
    return (await decodeResponse(await client.frame(), key, version)).topics[0].partitions[0].errorCode;
  };
  expect(await code()).toBe(ERRORS.NONE);
  watch.hold();
  const taken = { key: OWNERS + shardName(topic.id, 0), value: ownerCodec.encode({ node: 2, epoch: 100 }) };
  await nodes.meta.commit({ id: 'taken over', puts: [taken] });
  expect(await code()).toBe(ERRORS.NOT_LEADER_OR_FOLLOWER);
});

test('an owner that cannot confirm its ownership fails with NOT_OWNER, after one wait for the whole request', async () => {
  const timer = vi.fn((_, run) => systemClock.timer(0, run));
  const offsetsOf = confirmedOffsets({ services: { clock: { timer } } });
  const shard = { offsets: async () => ({}), confirm: () => new Promise(() => {}) };
  for (let i = 0; i < 3; i++) await expect(offsetsOf(shard)).rejects.toMatchObject({ code: 'NOT_OWNER' });
  expect(timer.mock.calls.filter(([ms]) => ms > 0)).toHaveLength(1);
});
