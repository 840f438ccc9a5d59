import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, onTestFinished, test } from 'vitest';
import { batch } from '../storage/harness.ts';
import { Nodes } from './nodes.ts';

/** Longer than the balancer's cooldown. */
const SETTLE_MS = 11 * 60_000;

/** Nodes 1 and 2 on a virtual clock. Each node has its own zone. */
async function startZones() {
  const [clock, nodes] = [new VirtualClock(), new Nodes()];
  const run = async (promise) => {
    let isSettled = false;
    const settled = promise.finally(() => {
      isSettled = true;
    });
    settled.catch(() => {});
    while (!isSettled) await clock.advance(5);
    return settled;
  };
  onTestFinished(() => run(nodes.close()));
  const tuning = { maintenanceIntervalMs: 30_000 };
  const start = async (id) => (await run(nodes.start(id, { clock, tuning, traits: { zone: `zone-${id}` } }))).storage;
  const [first, second] = [await start(1), await start(2)];
  const create = (name, shards) => run(first.createTopic(name, { overrides: { shards } }));
  const owners = (topic) => Array.from({ length: topic.shards }, (_, index) => second.ownerOf(topic, index).node);
  return { clock, run, start, second, create, owners };
}

test('a topic with a manually moved shard is spread over zones only on request', async () => {
  const { clock, run, start, second, create, owners } = await startZones();
  const [manual, other] = [await create('manual', 2), await create('other', 3)];
  await clock.advance(5000);
  const index = owners(manual).indexOf(1);
  await run(second.moveShard(manual, index, 2));
  await clock.advance(5000);
  // the first append rewrites the owner row
  await run(second.shard(manual, index).append([batch(['a'])]));
  await start(3);
  await clock.advance(SETTLE_MS);
  expect(owners(manual)).toEqual([2, 2]);
  expect(owners(other).sort()).toEqual([1, 2, 3]);

  expect(await run(second.cluster.balance())).toBe(1);
}, 60_000);

test('a zone that has joined since the last round gets its share of a new topic', async () => {
  const { clock, start, create, owners } = await startZones();
  await create('before', 20);
  await start(3);
  const topic = await create('after', 6);
  await clock.advance(5000);
  expect(owners(topic).sort()).toEqual([1, 1, 2, 2, 3, 3]);
});
