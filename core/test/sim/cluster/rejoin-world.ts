import { rowsOf } from '@robustmq/core/internal/meta';
import { segmentCodec } from '../../../../engines/journal/src/rows.ts';
import { Load } from './load.ts';
import { SimCluster } from './sim-cluster.ts';

/** A member must have rejoined this soon after the last obstacle has ended. */
const REJOIN_MS = 30_000;
const RESTORE_MS = 30_000;

export const REJOINS = {
  'members lose their disks one after the other, as fast as the probe allows': async (world, cluster) => {
    await world.begin(3);
    for (const node of cluster.ids) {
      cluster.kill(node);
      const successor = await world.rejoin(node);
      await world.untilReady(successor);
      await cluster.ask(successor, (storage) => storage.cluster.confirm(successor));
    }
  },
  'a volume with an unreplicated shard is not mounted at first': async (world, cluster) => {
    await world.begin(3);
    await world.load.add('only', { shards: 3, engine: 'disk' });
    await cluster.pause(2000);
    const { node } = cluster.pick((await cluster.status()).onlyCopies);
    cluster.kill(node);
    await world.expectRefusal(node);
    await cluster.start(node);
  },
  'a lost disk had the only replica of a topic, which is then deleted': async (world, cluster) => {
    await world.begin(3);
    const doomed = new Load(cluster);
    await doomed.add('only', { shards: 1, engineSettings: { replicas: 1 } });
    await cluster.pause(2000);
    await doomed.finish();
    const { node } = await cluster.ask(1, (storage) => storage.ownerOf(storage.topic('only'), 0));
    cluster.kill(node);
    await world.expectRefusal(node);
    await cluster.ask(cluster.running[0], (storage) => storage.deleteTopic('only'));
    await world.untilReady(await world.rejoin(node));
  },
  'a second member fails just before the check, and returns later': async (world, cluster) => {
    await world.begin(5, { replicas: 2 });
    const [first, second] = cluster.pick(await world.segments()).replicas.map(({ node }) => node);
    cluster.kill(first);
    await cluster.within(REJOIN_MS, async () => (await cluster.nodeStatus(first)).state === 'down');
    cluster.kill(second);
    await world.expectRefusal(first);
    await cluster.start(second);
    await world.untilReady(await world.rejoin(first));
  },
  'all nodes restart while a replacement is restoring': async (world, cluster) => {
    await world.begin(3);
    cluster.kill(1);
    const node = await world.rejoin(1);
    for (const one of cluster.ids) cluster.kill(one);
    await Promise.all([2, 3].map((one) => cluster.start(one)));
    if (!world.isReady(2) || !world.isReady(3)) cluster.violation('a member with its disk is not ready after a start');
    await cluster.start(node);
    await world.untilReady(node);
  },
  'a member is replaced while no broker runs': async (world, cluster) => {
    await cluster.bootstrap(3, { roles: ['meta', 'journal'] });
    const broker = await cluster.join({ roles: ['broker'] });
    await world.begin(0);
    cluster.kill(broker);
    cluster.kill(1);
    const node = await world.rejoin(1);
    if (!(await cluster.within(RESTORE_MS, async () => world.isReady(node))))
      cluster.violation(`node ${node} waits for a broker`);
    await cluster.start(broker);
    await cluster.pause(RESTORE_MS);
  },
  'two members in a row boot without their volumes, which are back at the next boot': async (world, cluster) => {
    await world.begin(cluster.pick([3, 3, 5]));
    const first = cluster.pick(cluster.ids);
    const second = cluster.pick(cluster.ids.filter((node) => node !== first));
    const successors = [];
    for (const node of [first, second]) {
      await cluster[cluster.pick(['kill', 'stop'])](node);
      if (!(await world.isRemovedWithin(15_000, node))) continue;
      successors.push(await world.rejoin(node));
      await world.untilReady(successors.at(-1));
    }
    // the volumes hide what the successors have stored
    for (const node of successors) cluster.kill(node);
    if (cluster.ids.includes(second)) await cluster.start(second);
    for (const node of successors) await world.untilReady(await world.rejoin(node));
  },
  'two members with empty disks ask different nodes at the same time': async (world, cluster) => {
    await world.begin(5, { replicas: 5 });
    for (const node of [1, 2]) await cluster.stop(node);
    const ask = (node) => cluster.machines.get(node + 2).storage.cluster.removeReplaced(node, node + 5);
    const obstacles = await Promise.all([1, 2].map(ask));
    if (obstacles.filter(Boolean).length !== 1) throw new Error(`not exactly one was replaced: ${obstacles}`);
    const [replaced, refused] = obstacles[0] === undefined ? [1, 2] : [2, 1];
    await cluster.start(refused);
    const successor = await world.rejoin(replaced);
    await world.untilReady(successor);
    if (!(await cluster.nodeStatus(successor)).isUnconfirmed) cluster.violation('the successor counts as confirmed');
  },
  'a member boots without its volume while a topic has a write quorum of 1': async (world, cluster) => {
    await world.begin(3);
    const overrides = { shards: 1, engineSettings: { replicas: 1 } };
    await cluster.ask(1, (storage) => storage.createTopic('empty', { overrides }));
    cluster.kill(2);
    if (await world.isRemovedWithin(20_000, 2)) throw new Error('an unconfirmed member can acknowledge alone');
    await cluster.start(2);
  },
  'a local topic is created while a member runs without its volume': (world) =>
    world.addWhileUnconfirmed({ shards: 3, engine: 'disk' }),
  'a topic with one replica is created while a member runs without its volume': (world) =>
    world.addWhileUnconfirmed({ shards: 3, engineSettings: { replicas: 1 } }),
  'a member is replaced as soon as the others have sent two heartbeats': async (world, cluster) => {
    await world.begin(3);
    await cluster.stop(1);
    const startedAt = cluster.clock.monotonic();
    const obstacle = await cluster.machines.get(2).storage.cluster.removeReplaced(1, cluster.nextId);
    const ms = cluster.clock.monotonic() - startedAt;
    if (obstacle !== undefined || ms > 2000) cluster.violation(obstacle ?? `the check took ${ms} ms`);
    await world.untilReady(await world.rejoin(1));
  },
};

/** Members return with empty disks. Each is replaced if no record is lost, and is ready once it has its replicas. */
export class RejoinWorld {
  readonly load;
  readonly #cluster;
  readonly #scenario;

  constructor(seed, core) {
    const scenarios = Object.values(REJOINS);
    this.#cluster = new SimCluster(seed, core);
    this.#scenario = scenarios[seed % scenarios.length];
    this.load = new Load(this.#cluster);
  }

  get trace() {
    return this.#cluster.trace;
  }

  run() {
    const cluster = this.#cluster;
    return cluster.run(async () => {
      await this.#scenario(this, cluster);
      await cluster.pause(2000);
      await this.load.finish();
      for (const code of ['REJOIN_BLOCKED', 'NODE_RESTORING'])
        if (this.#warns(code)) cluster.violation(`the warning ${code} remains`);
    });
  }

  async begin(size, engineSettings = {}) {
    await this.#cluster.bootstrap(size);
    const idle = new Load(this.#cluster);
    await idle.add('idle', { shards: 3, engineSettings });
    await this.load.add('busy', { shards: 2, engineSettings });
    await this.#cluster.pause(6000);
    await idle.finish();
  }

  /** @returns the new id */
  async rejoin(node) {
    const cluster = this.#cluster;
    if (!(await this.isRemovedWithin(REJOIN_MS, node))) throw new Error(`node ${node} was not replaced`);
    const { traits } = cluster.machines.get(node);
    cluster.machines.delete(node);
    return await cluster.join(traits);
  }

  /** Adds a topic with unreplicated records, and then hides the disk of the unconfirmed member. */
  async addWhileUnconfirmed(overrides) {
    const cluster = this.#cluster;
    await this.begin(3);
    cluster.kill(1);
    const hidden = await this.rejoin(1);
    await this.untilReady(hidden);
    await this.load.add('only', overrides);
    await cluster.pause(3000);
    cluster.kill(hidden);
    const node = await this.rejoin(hidden);
    await this.untilReady(node);

    await cluster.ask(node, (storage) => storage.cluster.confirm(node));
    await cluster.pause(6000);
    await this.load.add('later', overrides);
    await cluster.pause(1000);
    const { onlyCopies } = await cluster.status();
    const onlyReplicas = (await this.segments()).flatMap(({ replicas, wanted }) => (wanted === 1 ? replicas : []));
    if (![...onlyCopies, ...onlyReplicas].some((one) => one.node === node))
      cluster.violation('a confirmed member gets no unreplicated records');
  }

  async expectRefusal(node) {
    const cluster = this.#cluster;
    if (await this.isRemovedWithin(20_000, node)) throw new Error(`node ${node} was removed with its records`);
    const blocked = cluster.machines.get(cluster.running[0]).metric('robust_cluster_blocked_rejoins');
    if (!this.#warns('REJOIN_BLOCKED') || blocked !== 1) cluster.violation('the refusal is not reported');
  }

  isReady(node) {
    return this.#cluster.machines.get(node).storage.nodeProblems().length === 0;
  }

  async untilReady(node) {
    const cluster = this.#cluster;
    if (!(await cluster.within(RESTORE_MS, async () => this.isReady(node))))
      throw new Error(`node ${node} is not ready`);
    cluster.say(`node ${node} is ready`);
    for (const { copy, replicas, wanted } of await this.segments()) {
      const holders = replicas.map((disk) => disk.node).filter((one) => cluster.ids.includes(one));
      if (holders.length > 0 && holders.length < wanted && !holders.includes(node))
        cluster.violation(`node ${node} is ready, but ${copy} is only on ${holders}`);
    }
  }

  /** The journal's rows. */
  async segments() {
    const rows = await Array.fromAsync(rowsOf(this.#cluster.meta, ''));
    return rows
      .filter(({ key }) => key.includes('journal/segment/'))
      .map(({ key, value }) => segmentCodec.decode(value, key));
  }

  /** Asks as a joining node does. */
  isRemovedWithin(ms, node) {
    const cluster = this.#cluster;
    return cluster.within(ms, async () => {
      const { storage } = cluster.machines.get(cluster.pick(cluster.running));
      return (await storage.cluster.removeReplaced(node, cluster.nextId)) === undefined;
    });
  }

  #warns(code) {
    const { machines, running } = this.#cluster;
    return machines
      .get(running[0])
      .storage.status()
      .warnings.some((warning) => warning.code === code);
  }
}

const mutant = (name, file, from, to) => ({ name, changes: [{ file, from, to }] });

export const REJOIN_MUTANTS = [
  mutant('a member is replaced despite its records', 'cluster/replacements.ts', 'segmentsAtRisk > 0', 'false'),
  mutant('several members may be unconfirmed', 'cluster/replacements.ts', 'other !== undefined', 'false'),
  mutant('replacements run concurrently', 'cluster/replacements.ts', '{ key: lock.key, revision: lock.revision },', ''),
  mutant('an unconfirmed member may be a quorum', 'cluster/replacements.ts', 'needed === 1', 'false'),
  mutant(
    'an unconfirmed member gets local shards',
    'membership/cluster.ts',
    'this.needsConfirmation(node, topic)',
    'false',
  ),
  mutant('a replacement is ready at once', 'cluster/restoration.ts', 'return this.#isWaiting &&', 'return false &&'),
  mutant('a restart ends the restoration', 'cluster/member.ts', 'restoring === true && { restoring }', 'false'),
  mutant(
    'a node counts as running while it is listed as up',
    'cluster/replacements.ts',
    'await this.#runningNodes()',
    'undefined',
  ),
];
