/** Simulated clusters whose nodes share machines, while clients write to `orders`. */

import { rowsOf } from '@robustmq/core/internal/meta';
import { expect, it } from 'vitest';
import { segmentCodec } from '../../../engines/journal/src/rows.ts';
import { Load } from '../sim/cluster/load.ts';
import { SimCluster } from '../sim/cluster/sim-cluster.ts';

/** Starts one node for each letter of `layout`, on the machine that the letter names. */
async function withMachines(layout, test, setting = 'machine') {
  const cluster = new SimCluster(1);
  const load = new Load(cluster);
  const violations = await cluster.run(async () => {
    await cluster.bootstrap(0);
    for (const machine of layout) await cluster.join({ [setting]: machine });
    await load.add('orders', { shards: 3 });
    await cluster.pause(4000);
    await test({
      cluster,
      load,
      storage: cluster.machines.get(1).storage,
      placements: () => placements(cluster, layout),
    });
    await load.finish();
  });
  expect(violations).toEqual([]);
}

/** The different combinations of machines that segments are stored on. */
async function placements(cluster, layout) {
  const found = new Set();
  for await (const { key, value } of rowsOf(cluster.meta, '')) {
    if (!key.includes('/journal/segment/')) continue;
    const machines = segmentCodec.decode(value, key).replicas.map(({ node }) => layout[node - 1]);
    found.add(machines.sort().join(''));
  }
  return [...found].sort();
}

const warningsOf = (storage) => storage.status().warnings.map(({ code, detail }) => `${code} ${detail}`);

it('every machine has one replica, also after a dead node is removed, and a whole machine may fail', () =>
  withMachines('xyzxyz', async ({ cluster, storage, placements }) => {
    expect(await placements()).toEqual(['xyz']);
    expect(warningsOf(storage)).toEqual([]);
    expect((await cluster.status(1)).nodes.map(({ machine }) => machine).join('')).toBe('xyzxyz');
    cluster.kill(6);
    await cluster.pause(4000);
    await storage.cluster.remove(6);
    cluster.machines.delete(6);
    const isHealed = async () =>
      (await placements()).join() === 'xyz' && (await cluster.status(1)).replicas.underReplicated === 0;
    expect(await cluster.within(60_000, isHealed)).toBe(true);
    for (const node of [2, 5]) cluster.kill(node);
    await cluster.pause(8000);
    expect(await placements()).toEqual(['xyz', 'xz']);
  }));

it('with two machines, segments have two replicas, nodes warn, and the only node of a machine cannot be drained', () =>
  withMachines('xxy', async ({ cluster, storage, placements }) => {
    expect(await placements()).toEqual(['xy']);
    expect(warningsOf(storage)).toEqual([
      expect.stringMatching(/^TOO_FEW_MACHINES new segments of topic orders get 2 of 3 replicas/),
      expect.stringMatching(/^TOO_FEW_MACHINES Meta loses its majority if machine x fails, because the voters 1, 2 /),
      expect.stringMatching(/^NO_REDUNDANCY .* 2 of the journal nodes 1, 2, 3 on different machines/),
    ]);
    expect((await cluster.status(1)).replicas.underReplicated).toBe(0);
    await expect(storage.cluster.drain(3)).rejects.toMatchObject({ code: 'QUORUM_AT_RISK' });
    await storage.cluster.drain(2, { decommission: true });
    expect(await cluster.within(60_000, async () => (await cluster.nodeStatus(2, 1)).drain.canRemove)).toBe(true);
  }));

it('members that a scheduler puts on one machine keep all replicas, and nodes warn until they have moved apart', () =>
  withMachines(
    'xxx',
    async ({ cluster, storage, placements }) => {
      const move = async (node, traits) => {
        await cluster.stop(node);
        cluster.machines.get(node).traits = traits;
        await cluster.start(node);
        await cluster.pause(20_000);
      };
      const shared = () => warningsOf(storage).filter((warning) => warning.startsWith('TOO_FEW_MACHINES'));
      expect(await placements()).toEqual(['xxx']);
      expect(shared()).toEqual([expect.stringContaining('the members 1, 2, 3 all run on machine x.')]);
      await move(3, { scheduledOn: 'y' });
      expect(shared()).toEqual([expect.stringContaining('the members 1, 2 all run on machine x.')]);
      await move(2, {});
      expect(shared()).toEqual([]);
      expect(await cluster.within(60_000, async () => (await placements()).join() === 'xxx')).toBe(true);
    },
    'scheduledOn',
  ));

/** After the last write, node 3 turns out to run on the machine of node 2. Node 4 is new, and has a slow disk. */
async function discoverSharedMachine(cluster, load) {
  await cluster.pause(20_000);
  await load.finish();
  // an open segment would drop its replica on node 3 if a maintenance round fell into the restart
  for (const { storage } of cluster.machines.values())
    for (const { log } of storage.shards(storage.topic('orders'))) await log.rollNow();
  await cluster.join({ machine: 'z' });
  cluster.machines.get(4).disk.delayMs = 10;
  await cluster.stop(3);
  cluster.machines.get(3).traits = { machine: 'x' };
  await cluster.start(3);
  expect(await placements(cluster, 'wxxz')).toEqual(['wxx']);
}

it('two replicas on one machine count as one, until one of them has moved', () =>
  withMachines('wxy', async ({ cluster, load }) => {
    const underReplicated = async () => (await cluster.status(1)).replicas.underReplicated;
    await discoverSharedMachine(cluster, load);
    expect(await underReplicated()).toBeGreaterThan(0);
    expect(await cluster.within(60_000, async () => (await underReplicated()) === 0)).toBe(true);
    expect(await placements(cluster, 'wxxz')).not.toContain('wxx');
  }));

it('a decommissioned node cannot be removed while the other replicas of a segment share a machine', () =>
  withMachines('wxy', async ({ cluster, load, storage }) => {
    await discoverSharedMachine(cluster, load);
    await storage.cluster.drain(1, { decommission: true });
    expect(await cluster.within(60_000, async () => (await cluster.nodeStatus(1, 2)).drain.canRemove)).toBe(true);
    expect((await placements(cluster, 'wxxz')).filter((machines) => !machines.includes('z'))).toEqual([]);
  }));
