import { expect, it } from 'vitest';
import { Load } from '../sim/cluster/load.ts';
import { SimCluster } from '../sim/cluster/sim-cluster.ts';
import { batch, readAll } from '../storage/harness.ts';

/**
 * Runs `test` on simulated nodes while clients write to `orders`. The writes start before the test and continue during
 * it.
 */
async function withNodes(size, test, overrides = {}) {
  const cluster = new SimCluster(1);
  const load = new Load(cluster);
  const storageOf = (node) => cluster.machines.get(node).storage;
  const violations = await cluster.run(async () => {
    await cluster.bootstrap(size);
    await load.add('orders', { shards: 3, ...overrides });
    await cluster.pause(8000);
    await test({ cluster, load, at: storageOf, metric: (node, name) => cluster.machines.get(node).metric(name) });
  });
  expect(violations).toEqual([]);
}

async function decommission(cluster, node, via) {
  const operator = cluster.machines.get(via).storage.cluster;
  await operator.drain(node, { decommission: true });
  expect(await cluster.within(60_000, async () => (await cluster.nodeStatus(node, via)).drain.canRemove)).toBe(true);
  await cluster.stop(node);
  await operator.remove(node);
  cluster.machines.delete(node);
}

const warningCodes = (storage) => storage.status().warnings.map(({ code }) => code);

it('a cluster moves to new machines without losing a record or a replica', () =>
  withNodes(3, async ({ cluster, load }) => {
    for (let count = 0; count < 3; count++) await cluster.join();
    for (const node of [1, 2, 3]) {
      await decommission(cluster, node, 5);
      expect((await cluster.status(5)).replicas).toMatchObject({ underReplicated: 0, offline: [], lost: [] });
    }
    expect(load.takeOutage(['orders']).ms).toBeLessThan(3000);
    await load.finish();
  }));

it('a cluster shrinks from five nodes to three, even if a topic has five replicas', () =>
  withNodes(
    5,
    async ({ cluster, load }) => {
      for (const node of [5, 4]) await decommission(cluster, node, 1);
      await load.finish();
    },
    { engineSettings: { replicas: 5 } },
  ));

it('removing the node with the last copies is rejected, and a forced removal reports the loss immediately', () =>
  withNodes(
    3,
    async ({ cluster, load, at, metric }) => {
      await load.finish();
      const index = [0, 1, 2].find((one) => at(1).ownerOf(at(1).topic('orders'), one).node === 3);
      await cluster.stop(3);
      await cluster.pause(100);
      const affected = [{ topic: 'orders', shards: [index], segments: expect.any(Number) }];
      expect((await cluster.status(1)).replicas).toMatchObject({ offline: affected, lost: [] });
      await expect(at(1).cluster.remove(3)).rejects.toMatchObject({
        code: 'DATA_AT_RISK',
        message: expect.stringContaining(`orders (shard ${index})`),
      });

      await at(1).cluster.remove(3, { acceptDataLoss: true });
      cluster.machines.delete(3);
      await cluster.pause(100);
      expect((await cluster.status(1)).replicas).toMatchObject({ offline: [], lost: affected });
      expect(warningCodes(at(2))).toContain('SEGMENT_LOST');
      expect(metric(2, 'robust_cluster_unavailable_segments')).toBeGreaterThan(0);

      await cluster.pause(2000);
      const topic = at(1).topic('orders');
      const owner = at(at(1).ownerOf(topic, index).node);
      await owner.acceptLosses('orders');
      const { base } = await owner.shard(topic, index).append([batch(['after'])]);
      expect(await readAll(owner.shard(topic, index))).toEqual([`${base}:after`]);
      expect((await cluster.status(1)).replicas.lost).toEqual([]);
      await cluster.pause(15_000);
      expect([...warningCodes(at(1)), ...warningCodes(at(2))]).not.toContain('SEGMENT_LOST');
    },
    { engineSettings: { replicas: 1 } },
  ));

it.each(['lost with its node', 'missing from a restored disk'])(
  'a segment that is %s leaves no warning once its loss is accepted',
  (how) =>
    withNodes(4, async ({ cluster, load, at }) => {
      const { disk } = cluster.machines.get(4);
      const backup = disk.backup();
      const topic = await at(4).createTopic('single', { overrides: { engineSettings: { replicas: 1 } } });
      await at(4).moveShard(topic, 0, 4);
      await cluster.pause(1000);
      for (let count = 0; count < 50; count++)
        await at(4)
          .shard(topic, 0)
          .append([batch(['x'])]);
      cluster.kill(4);
      await cluster.pause(4000);
      if (how === 'lost with its node') {
        await at(1).cluster.remove(4, { acceptDataLoss: true });
        cluster.machines.delete(4);
      } else {
        disk.restore(backup);
        await cluster.start(4);
      }
      await cluster.pause(40_000);
      const owner = at(at(1).ownerOf(topic, 0).node);
      expect(owner.status().problems).toMatchObject([
        { code: 'SEGMENT_LOST', detail: expect.stringContaining('--accept-loss') },
      ]);
      await owner.acceptLosses('single');
      const isHealthy = async () => (await cluster.status(1)).replicas.underReplicated === 0 && !disk.marker.isCopy;
      expect(await cluster.within(60_000, isHealthy)).toBe(true);
      await load.finish();
    }),
);

it("a node in an open segment's quorum cannot be removed while another of its nodes is down", () =>
  withNodes(5, async ({ cluster, load, at }) => {
    await load.add('wide', { shards: 20 });
    await cluster.pause(1000);
    for (const node of [4, 5]) cluster.kill(node);
    await cluster.pause(5000);
    await expect(at(1).cluster.remove(4)).rejects.toMatchObject({ code: 'DATA_AT_RISK' });
    await cluster.start(5);
    await cluster.pause(1000);
    await at(1).cluster.remove(4);
    cluster.machines.delete(4);
    await load.finish();
  }));

it('a node is not drained while stopping it would break a quorum', () =>
  withNodes(3, async ({ cluster, at }) => {
    const refusal = (text) => ({ code: 'QUORUM_AT_RISK', message: expect.stringContaining(text) });
    await at(1).cluster.drain(2);
    await expect(at(1).cluster.drain(3)).rejects.toMatchObject(
      refusal('Meta needs 2 of the voters 1, 2, 3, and node 2 is draining'),
    );
    await cluster.stop(2);
    await expect(at(1).cluster.drain(3)).rejects.toMatchObject(
      refusal('engine journal needs 2 of the journal nodes 1, 2, 3, and node 2 is down'),
    );
    await at(1).cluster.drain(3, { force: true });
    await cluster.pause(5000);
    expect((await cluster.nodeStatus(3, 1)).drain).toMatchObject({ shardsLeft: 0, canStop: false });
    await cluster.start(2);
    expect(await cluster.within(20_000, async () => (await cluster.nodeStatus(3, 1)).drain.canStop)).toBe(true);

    await at(1).cluster.undrain(3);
    await at(1).createTopic('ledger', { overrides: { engineSettings: { quorum: 3 } } });
    await expect(at(1).cluster.drain(3)).rejects.toMatchObject(refusal('topic ledger needs 3 of the journal nodes'));
  }));

it.each(['stop', 'kill'])('a decommission survives a %s of the node, but a drain does not', (end) =>
  withNodes(5, async ({ cluster, at }) => {
    await at(1).cluster.drain(4);
    await at(1).cluster.drain(5, { decommission: true });
    for (const node of [4, 5]) await cluster[end](node);
    for (const node of [4, 5]) await cluster.start(node);
    await cluster.pause(100);
    expect(await cluster.nodeStatus(4, 1)).toMatchObject({ state: 'up' });
    expect(await cluster.nodeStatus(5, 1)).toMatchObject({ state: 'draining', drain: { isDecommission: true } });
    await at(1).cluster.undrain(5);
    expect(await cluster.nodeStatus(5, 1)).toMatchObject({ state: 'up' });
  }),
);

it("a decommission waits for a topic that is migrating off the node's disk", () =>
  withNodes(
    4,
    async ({ cluster, load, at }) => {
      await expect(at(4).cluster.drain(1, { decommission: true })).rejects.toMatchObject({ code: 'ONLY_COPY' });
      await at(4).alterTopic('orders', { engine: 'journal' });
      await decommission(cluster, 1, 4);
      await load.finish();
    },
    { engine: 'disk' },
  ));

it('misplaced segments are counted as soon as a node is drained', () =>
  withNodes(3, async ({ cluster, at, metric }) => {
    await cluster.join();
    await cluster.pause(6000);
    expect(metric(2, 'robust_journal_misplaced_segments')).toBe(0);
    await at(2).cluster.drain(1);
    await cluster.pause(50);
    for (const node of cluster.ids) expect(metric(node, 'robust_journal_misplaced_segments')).toBeGreaterThan(0);
  }));

it('a dead node shows in the warnings and metrics of the others', () =>
  withNodes(3, async ({ cluster, at, metric }) => {
    const names = ['nodes_up', 'nodes_expected', 'tolerated_failures', 'ownerless_shards', 'failovers_total'];
    const gauges = () => Object.fromEntries(names.map((name) => [name, metric(1, `robust_cluster_${name}`)]));
    const healthyGauges = {
      nodes_up: 3,
      nodes_expected: 3,
      tolerated_failures: 1,
      ownerless_shards: 0,
      failovers_total: 0,
    };
    expect(gauges()).toEqual(healthyGauges);
    expect(warningCodes(at(1))).toEqual([]);
    cluster.kill(3);
    await cluster.pause(4000);
    expect(gauges()).toEqual({ ...healthyGauges, nodes_up: 2, tolerated_failures: 0, failovers_total: 1 });
    expect(metric(2, 'robust_cluster_under_replicated_segments')).toBeGreaterThan(0);
    expect(at(2).status()).toMatchObject({
      ready: true,
      warnings: [{ code: 'NO_REDUNDANCY', detail: expect.stringContaining('Start or repair node 3') }],
    });
    await cluster.start(3);
    const isReplicated = async () => metric(2, 'robust_cluster_under_replicated_segments') === 0;
    expect(await cluster.within(40_000, isReplicated)).toBe(true);
    expect(warningCodes(at(2))).toEqual([]);
  }));

it('an impaired node keeps the shards on its own disk and reports why it is not ready', () =>
  withNodes(3, async ({ cluster, load, at, metric }) => {
    await load.add('local', { shards: 3, engine: 'disk' });
    await cluster.pause(2000);
    cluster.machines.get(2).disk.delayMs = Number.POSITIVE_INFINITY;
    await cluster.pause(15_000);
    expect(await cluster.nodeStatus(2, 1)).toMatchObject({ state: 'up', impaired: 'disk', shards: 1 });
    expect(load.takeOutage(['local']).ms).toBeLessThan(10_000);
    expect(at(2).status()).toMatchObject({ ready: false, problems: [{ code: 'NODE_IMPAIRED' }] });
    expect(warningCodes(at(1))).toEqual(['NODE_IMPAIRED', 'NO_REDUNDANCY']);
    expect(metric(1, 'robust_cluster_nodes_impaired')).toBe(1);
    expect(at(2).placement.isIsolated()).toBe(false);
  }));

it('no node is isolated while Meta is down for all of them', () =>
  withNodes(3, async ({ cluster, at }) => {
    for (const machine of cluster.machines.values()) machine.isCutOffFromMeta = true;
    await cluster.pause(15_000);
    expect(cluster.ids.map((node) => at(node).placement.isIsolated())).toEqual([false, false, false]);
    for (const node of [1, 2]) cluster.machines.get(node).isCutOffFromMeta = false;
    await cluster.pause(4000);
    expect(cluster.ids.map((node) => at(node).placement.isIsolated())).toEqual([false, false, true]);
  }));
