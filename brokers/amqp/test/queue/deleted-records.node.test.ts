import { afterEach, expect, test } from 'vitest';
import { closeTestNodes, numbers, openTestNode } from './test-node.ts';

afterEach(closeTestNodes);

const USES = {
  idle: (q) => q.ready(),
  'read ahead': async (q) => (await q.get()).settle('ack'),
  requeued: async (q) => (await q.get()).settle('requeue'),
};

test.each(Object.keys(USES).flatMap((use) => [false, true].map((restarts) => [use, restarts])))(
  'deleted records are neither counted nor delivered (%s, restart: %s)',
  async (use, restarts) => {
    const { world, host, store, storage, declare } = await openTestNode({ nodeId: 1 });
    let q = await declare('q');
    await q.putAll(numbers(40));
    await USES[use](q);
    await storage.shard(storage.topic('q'), 0).trim(10);
    const count = await q.ready();
    if (restarts) {
      await store.close();
      await host.close();
      q = await (await openTestNode({ world, nodeId: 1 })).declare('q');
    }
    const bodies = await q.drain();
    expect(count).toBe(bodies.length);
    expect(bodies).toEqual(numbers(40).slice(10));
  },
);
