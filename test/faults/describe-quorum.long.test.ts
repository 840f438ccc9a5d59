import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { ERRORS } from '../../brokers/kafka/src/error-codes.ts';
import { decodeResponse } from '../../brokers/kafka/test/support/core-client.ts';
import { RawClient } from '../../brokers/kafka/test/support/raw-client.ts';
import { ClusterNodes } from '../support/cluster-nodes.ts';
import { eventually } from '../support/wait.ts';

test("DescribeQuorum follows Meta's leader, a dead voter and the loss of the majority", async () => {
  const folder = await mkdtemp(join(tmpdir(), 'robust-quorum-'));
  const nodes = new ClusterNodes({ folder, sets: [] });
  onTestFinished(async () => {
    await nodes.kill();
    await rm(folder, { recursive: true, force: true });
  });
  await nodes.begin();
  const ask = async (id: number, topicName = '__cluster_metadata') => {
    const client = await RawClient.connect(nodes.portsOf(id).kafka);
    client.send(55, 2, { topics: [{ topicName, partitions: [{ partitionIndex: 0 }] }] });
    return decodeResponse(await client.frame().finally(() => client.close()), 55, 2);
  };
  /** Waits until node `id` reports exactly these voters as caught up. */
  const whenCaughtUp = (id: number, voters: readonly number[]) =>
    eventually(
      async () => (await ask(id)).topics[0]?.partitions[0],
      (log) =>
        `${log?.currentVoters.flatMap((one) => (one.lastCaughtUpTimestamp > 0 ? one.replicaId : []))}` === `${voters}`,
    );

  for (const id of nodes.ids) await whenCaughtUp(id, [1, 2, 3]);
  const before = await whenCaughtUp(1, [1, 2, 3]);
  expect(before).toMatchObject({ leaderId: (await nodes.meta(1)).leader, observers: [] });
  expect(await ask(1, 'orders')).toMatchObject({ errorCode: ERRORS.UNKNOWN_TOPIC_OR_PARTITION });

  await nodes.node(before.leaderId).kill();
  const [first, second] = nodes.others(before.leaderId);
  for (const id of [first, second]) {
    const after = await whenCaughtUp(id, [first, second]);
    expect([first, second]).toContain(after.leaderId);
    expect(after.leaderEpoch).toBeGreaterThan(before.leaderEpoch);
    const dead = after.currentVoters.find(({ replicaId }) => replicaId === before.leaderId);
    expect(dead.logEndOffset).toBeLessThan(after.highWatermark);
  }

  await nodes.node(second).kill();
  await expect.poll(() => ask(first)).toMatchObject({ errorCode: ERRORS.NOT_LEADER_OR_FOLLOWER });
});
