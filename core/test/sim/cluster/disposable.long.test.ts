import { expect, it } from 'vitest';
import { admit } from '../../../../meta/src/raft/join.ts';
import { batch, readAll } from '../../storage/harness.ts';
import { DisposableBrokers } from './disposable-brokers.ts';
import { Load } from './load.ts';
import { REMOVE_AFTER_MS, SimCluster } from './sim-cluster.ts';

/** Runs a scenario on a virtual clock, with three members that are not brokers. */
async function simulate(scenario, seed = 1) {
  const cluster = new SimCluster(seed);
  const brokers = new DisposableBrokers(cluster);
  const admin = (run) => cluster.ask(1, run);
  const nodes = async () => (await cluster.status(1)).nodes;
  const shards = async () => Object.fromEntries((await nodes()).flatMap(({ id, shards: n }) => (n ? [[id, n]] : [])));
  const violations = await cluster.run(async () => {
    await cluster.bootstrap(3, { roles: ['meta', 'journal'] });
    await scenario({ cluster, brokers, admin, shards });
    await brokers.checkSegments();
    await brokers.checkRemoved();
  });
  expect(violations).toEqual([]);
}

it.each([12, 1000])('each new broker has its share of %i shards within 10 s', (count) =>
  simulate(async ({ cluster, brokers, admin, shards }) => {
    await brokers.join();
    await admin((storage) => storage.createTopic('t', { overrides: { shards: count } }));
    for (const size of [2, 3, 5, 6]) {
      while (brokers.ids.length < size) await brokers.join();
      await cluster.pause(10_000);
      const counts = Object.values(await shards());
      expect(counts).toHaveLength(size);
      expect(Math.max(...counts) - Math.min(...counts)).toBeLessThanOrEqual(1);
    }
  }),
);

it('a member that is partitioned off together with most disposable brokers knows that it is isolated', () =>
  simulate(async ({ cluster, brokers }) => {
    while (brokers.ids.length < 3) await brokers.join();
    await cluster.pause(2000);
    for (const node of [3, ...brokers.ids]) {
      cluster.machines.get(node).isCutOffFromMeta = true;
      for (const other of [1, 2]) cluster.network.cuts.add(`${node}>${other}`).add(`${other}>${node}`);
    }
    await cluster.pause(15_000);
    expect(cluster.ids.map((node) => cluster.machines.get(node).storage.placement.isIsolated())).toEqual([
      false,
      false,
      true,
    ]);
  }));

it('a crashed broker does not count towards the limit of nodes', () =>
  simulate(async ({ cluster, brokers }) => {
    const broker = await brokers.join();
    // the simulated members have no membership rows, so the broker is the only node that counts
    const join = () => admit(cluster.meta, cluster.random, { id: 4, disk: 'new', address: 'new:9646' }, 1);
    expect(await join()).toHaveProperty('refused');
    brokers.kill(broker);
    await cluster.within(10_000, async () => (await cluster.nodeStatus(broker, 1)).state === 'down');
    expect(await join()).toMatchObject({ id: 4 });
  }));

it('a stopping broker hands its shards over without a failover', () =>
  simulate(async ({ cluster, brokers, admin, shards }) => {
    const [first, second] = [await brokers.join(), await brokers.join()];
    await admin((storage) => storage.createTopic('t', { overrides: { shards: 400 } }));
    await cluster.pause(2000);
    await brokers.stop(first);
    expect(await shards()).toEqual({ [second]: 400 });
    for (const node of cluster.ids) expect(cluster.machines.get(node).metric('robust_cluster_failovers_total')).toBe(0);
  }));

it('a killed broker is removed after its delay, also by a new controller, or earlier by an operator', () =>
  simulate(async ({ cluster, brokers, admin }) => {
    const [killed, removed] = [await brokers.join(), await brokers.join()];
    await cluster.pause(3000);
    await expect(admin((storage) => storage.cluster.remove(removed))).rejects.toThrow(/is up/);
    for (const node of [killed, removed]) brokers.kill(node);
    await cluster.within(10_000, async () => (await cluster.nodeStatus(removed, 1)).state === 'down');
    await admin((storage) => storage.cluster.remove(removed));
    await cluster.pause(REMOVE_AFTER_MS / 2);
    const { nodes, disposable, controller } = await cluster.status(1);
    expect(nodes.slice(3)).toMatchObject([{ id: killed, state: 'down', isDisposable: true }]);
    expect(disposable).toEqual({ joined: 2, removed: 1 });
    expect(cluster.machines.get(controller).metric('robust_cluster_disposable_removals_total')).toBe(1);
    cluster.kill(controller);
  }));

it.each([1, 2, 3])('nothing is lost from one broker to five, to none, to two (seed %i)', (seed) =>
  simulate(async ({ cluster, brokers }) => {
    const load = new Load(cluster);
    await brokers.join();
    await load.add('t', { shards: 6 });
    for (const size of [5, 0, 2]) {
      while (brokers.ids.length !== size) {
        const end = cluster.pick(['stop', 'kill', 'pauseUntilRemoved']);
        await (brokers.ids.length < size ? brokers.join() : brokers[end](cluster.pick(brokers.ids)));
        await cluster.pause(cluster.random.next() * 3000);
        await brokers.checkSegments();
      }
      await cluster.pause(15_000);
    }
    await load.finish();
  }, seed),
);

it('a topic on a node-local engine is refused, or moves to a broker that is not disposable', () =>
  simulate(async ({ cluster, brokers, admin, shards }) => {
    const disposable = await brokers.join();
    const create = (name, overrides) => admin((storage) => storage.createTopic(name, { overrides }));
    const alter = () =>
      admin((storage) => storage.alterTopic('t', { engine: 'disk' }, { allowWeakerDurability: true }));
    const append = (node) =>
      cluster.ask(node, (storage) => storage.shard(storage.topic('t'), 0).append([batch(['a'])]));
    await create('t', { shards: 1 });
    await append(disposable);
    await expect(create('local', { engine: 'disk' })).rejects.toThrow(/has only disposable brokers/);
    await expect(create('local', { archive: { to: 'disk' } })).rejects.toThrow(/has only disposable brokers/);
    await expect(alter()).rejects.toThrow(/has only disposable brokers/);
    const lasting = await cluster.join({ roles: ['broker'] });
    await cluster.stop(lasting);
    await alter();
    await cluster.pause(1000);
    await expect(append(disposable)).rejects.toThrow(/needs another broker/);
    await cluster.start(lasting);
    await create('local', { engine: 'disk', shards: 20 });
    await brokers.join();
    await cluster.pause(70_000);
    expect(await shards()).toEqual({ [lasting]: 21 });
    expect((await append(lasting)).base).toBe(1);
    const move = admin((storage) => storage.moveShard(storage.topic('local'), 0, disposable));
    await expect(move).rejects.toThrow(/is disposable/);
  }));

it('a merged segment replaces the originals only when a quorum of journal nodes has fetched it from the broker', () =>
  simulate(async ({ cluster, brokers, admin }) => {
    const node = await brokers.join();
    const count = async (prefix) => (await cluster.meta.list({ prefix })).entries.length;
    const isReplaced = async () =>
      (await cluster.meta.list({ prefix: 'chain/' })).entries.some(({ value }) =>
        `${Buffer.from(value)}`.includes('DELETING'),
      );
    const atShard = (run) => cluster.ask(brokers.ids[0], (storage) => run(storage.shard(storage.topic('t'), 0)));
    await admin((storage) => storage.createTopic('t', { overrides: { shards: 1 } }));
    await cluster.pause(1000);
    for (let sent = 0; sent < 200; sent++) await atShard((shard) => shard.append([batch(['x'.repeat(100)])]));
    const records = await atShard(readAll);
    for (const other of [2, 3]) cluster.network.cuts.add(`${other}>${node}`);
    await admin((storage) => storage.alterTopic('t', { segment: { bytes: 1_000_000, ms: 3_600_000 } }));
    expect(await cluster.within(60_000, async () => (await count('copy/')) > 0), 'a merge begins').toBe(true);
    expect(await cluster.within(60_000, isReplaced)).toBe(false);
    cluster.network.cuts.clear();
    expect(await cluster.within(600_000, isReplaced)).toBe(true);
    brokers.kill(node);
    await brokers.join();
    await cluster.pause(20_000);
    expect(await atShard(readAll)).toEqual(records);
  }));
