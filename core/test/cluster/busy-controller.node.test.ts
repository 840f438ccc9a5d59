import { expect, onTestFinished, test, vi } from 'vitest';
import { Controller } from '../../src/cluster/controller.ts';
import { Nodes } from './nodes.ts';

test('a controller keeps sending heartbeats while assigning owners is slow', async () => {
  const nodes = new Nodes();
  const { storage } = await nodes.start(1);
  const [reached, gate] = [Promise.withResolvers(), Promise.withResolvers()];
  onTestFinished(() => {
    gate.resolve();
    return nodes.close();
  });
  const list = nodes.meta.list.bind(nodes.meta);
  nodes.meta.list = async (query) => {
    if (/^shard\/.+\/$/.test(query.prefix)) {
      reached.resolve();
      await gate.promise;
    }
    return list(query);
  };
  const creating = storage.createTopic('orders');
  await reached.promise;
  const heartbeats = new Set();
  const countHeartbeats = async () => heartbeats.add((await nodes.meta.get('beat/1')).revision).size;
  await expect.poll(countHeartbeats, { timeout: 10_000 }).toBeGreaterThan(2);
  gate.resolve();
  await creating;
});

test('new topics are spread evenly without a full round for each one', async () => {
  const nodes = new Nodes();
  onTestFinished(() => nodes.close());
  const { storage } = await nodes.start(1);
  await nodes.start(2);
  await expect.poll(() => storage.placement.nodes().length, { timeout: 10_000 }).toBe(2);
  const rounds = vi.spyOn(Controller.prototype, 'round');
  const started = performance.now();
  onTestFinished(() => void vi.restoreAllMocks());
  const owners = [];
  for (let i = 0; i < 20; i++) owners.push(storage.ownerOf(await storage.createTopic(`t${i}`), 0).node);
  expect(owners.filter((node) => node === 1)).toHaveLength(10);
  // full rounds run only on a timer
  expect(rounds.mock.calls.length).toBeLessThanOrEqual(2 * (1 + (performance.now() - started) / 500));
});
