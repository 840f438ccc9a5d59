/**
 * A node that resumes after a pause serves its queues until it learns that they have another owner. No check can
 * prevent that, since a pause may come between the check and the write to the socket. The guarantee is instead that the
 * new owner sets the redelivered flag on every message that the paused node could deliver.
 */
import { systemClock } from '@robustmq/core';
import { LocalNodes, VirtualClock } from '@robustmq/core/internal/testing';
import { expect, onTestFinished, test, vi } from 'vitest';
import { OWNERS, ownerCodec, shardName } from '../../../../core/src/membership/rows.ts';
import { heldWatch } from '../../../../core/test/cluster/held-watch.ts';
import { Nodes } from '../../../../core/test/cluster/nodes.ts';
import { Ownership } from '../../src/queue/ownership.ts';
import { bodyOf, closeTestNodes, openStoreOn } from './test-node.ts';

test.each([
  ['one shard', {}],
  ['two shards', { 'x-max-priority': 1 }],
])(
  'with %s, a former owner delivers a message as new only if its successor has flagged that message as redelivered',
  async (_, args) => {
    const cluster = new Nodes();
    const links = new LocalNodes(systemClock);
    const watch = heldWatch(cluster.meta, OWNERS);
    onTestFinished(async () => {
      void watch.fail();
      await closeTestNodes();
      await cluster.close();
    });
    const start = async (id, options = {}) => {
      const { storage } = await cluster.start(id, options);
      return openStoreOn({ storage, node: { id }, nodes: links.of(id) });
    };
    const one = await start(1, { meta: watch.meta, tuning: { maintenanceIntervalMs: 3_600_000 } });
    const former = await one.declare('q', args);
    const late = await former.consume({ limit: 0 });
    await former.put('before');
    expect(await former.ready()).toBe(1);
    const two = await start(2);
    const successor = await two.declare('q', args);

    // node 1 receives no updates, as if it were paused
    watch.hold();
    const topic = two.storage.topic('q');
    const owner = { key: OWNERS + shardName(topic.id, 0), value: ownerCodec.encode({ node: 2, epoch: 100 }) };
    await cluster.meta.commit({ id: 'failover', puts: [owner] });
    await expect.poll(() => two.storage.ownerOf(topic, 0).node).toBe(2);
    const prompt = await successor.consume();
    await expect.poll(() => flagsOf(prompt)).toEqual({ before: true });
    late.limit = 10;
    late.pump();
    await expect.poll(() => flagsOf(late)).toEqual({ before: false });

    expect(await successor.put('after', { priority: 1 })).toBe('stored');
    await expect.poll(() => flagsOf(prompt)).toEqual({ before: true, after: false });
    // returns when the former owner has delivered all it can read, or has found out that it is no longer the owner
    await former.queue.served.settled().catch((error) => expect(error).toMatchObject({ code: 'NOT_OWNER' }));
    expect(flagsOf(late)).toEqual({ before: false });
  },
);

test('a queue waits only once for an unresponsive Meta, and its ownership is unconfirmed until Meta responds', async () => {
  const clock = new VirtualClock();
  const answer = Promise.withResolvers<void>();
  const confirm = vi.fn(() => answer.promise);
  const ownership = new Ownership({ confirm }, clock);
  const first = ownership.confirm();
  await clock.advance(2000);
  expect([await first, await ownership.confirm()]).toEqual([false, false]);
  expect(confirm).toHaveBeenCalledOnce();
  answer.resolve();
  await answer.promise;
  expect(await ownership.confirm()).toBe(true);
});

function flagsOf({ got }): Record<string, boolean> {
  return Object.fromEntries(got.map((delivery) => [bodyOf(delivery), delivery.redelivered]));
}
