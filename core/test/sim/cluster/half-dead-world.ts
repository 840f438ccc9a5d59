import { Load } from './load.ts';
import { SimCluster } from './sim-cluster.ts';

const MAX_OUTAGE_MS = 10_000;
const FAULT_MS = 20_000;
const TOPIC = 'orders';

/** The failure scenarios. Each is called with the simulation and the id of a node that owns shards. */
export const SCENARIOS = {
  'the journal disk hangs': (world, node) => world.withSlowDisk(node, Number.POSITIVE_INFINITY),
  'the journal disk is a hundred times slower': (world, node) =>
    world.withSlowDisk(node, 150 + world.cluster.random.next() * 300),
  'the data port is blocked in both directions': (world, node) =>
    world.withCuts(
      world.others(node).flatMap((other) => linksBetween(node, other)),
      [node],
    ),
  'the data port receives nothing': (world, node) =>
    world.withCuts(
      world.others(node).map((other) => `${other}>${node}`),
      [node],
    ),
  'the data port sends nothing': (world, node) =>
    world.withCuts(
      world.others(node).map((other) => `${node}>${other}`),
      [node],
    ),
  'two nodes cannot reach each other': (world, node) => {
    const other = world.cluster.pick(world.others(node));
    return world.withCuts(linksBetween(node, other), [Math.max(node, other)]);
  },
  'a node is isolated, but clients reach it': (world, node) => world.isolated(node),
  'a node fails repeatedly': (world, node) => world.flapping(node),
  'all nodes are overloaded': (world) => world.overloaded(),
  'a node is slow to start': (world, node) => world.slowStart(node),
  'the journal disk is restored from a backup': (world, node) => world.restored(node),
};

/**
 * Simulates one partial failure of a node under load, on three or five nodes. The seed chooses the failure. Nothing may
 * be lost, and writes must resume within 10 s.
 */
export class HalfDeadWorld {
  readonly cluster;
  readonly #load;
  readonly #scenario;
  readonly #size;

  constructor(seed, core) {
    const scenarios = Object.entries(SCENARIOS);
    this.cluster = new SimCluster(seed, core);
    this.#load = new Load(this.cluster);
    this.#scenario = scenarios[seed % scenarios.length];
    this.#size = Math.floor(seed / scenarios.length) % 2 === 0 ? 3 : 5;
  }

  get trace() {
    return this.cluster.trace;
  }

  run() {
    const { cluster } = this;
    const [name, runScenario] = this.#scenario;
    return cluster.run(async () => {
      await cluster.bootstrap(this.#size);
      await this.#load.add(TOPIC, { shards: 2 * this.#size });
      await cluster.pause(3000 + cluster.random.next() * 3000);
      const node = cluster.pick(cluster.ids);
      cluster.say(`${name}: node ${node}`);
      await runScenario(this, node);
      await this.#load.finish();
      const isHealthy = () =>
        cluster
          .status()
          .then(
            ({ nodes, replicas }) =>
              replicas.underReplicated === 0 &&
              nodes.every(({ state, impaired }) => state === 'up' && impaired === undefined),
          );
      if (!(await cluster.within(60_000, isHealthy)))
        cluster.violation(`the cluster does not recover: ${JSON.stringify(await cluster.status())}`);
    });
  }

  others(node) {
    return this.cluster.ids.filter((other) => other !== node);
  }

  async withSlowDisk(node, delayMs) {
    const { disk } = this.cluster.machines.get(node);
    disk.delayMs = delayMs;
    await this.#expectFailover([node], 'disk');
    disk.delayMs = 0;
  }

  async withCuts(cuts, losers) {
    const { network } = this.cluster;
    for (const cut of cuts) network.cuts.add(cut);
    await this.#expectFailover(losers, 'network');
    for (const { storage } of this.cluster.machines.values()) {
      const cutOff = storage.placement.nodes().flatMap(({ id, isCutOff }) => (isCutOff ? id : []));
      if (`${cutOff}` !== `${losers}`)
        this.cluster.violation(`brokers see nodes [${cutOff}] as cut off, which is not the expected set`);
    }
    network.cuts.clear();
  }

  async isolated(node) {
    const { cluster } = this;
    const machine = cluster.machines.get(node);
    machine.isCutOffFromMeta = true;
    for (const cut of this.others(node).flatMap((other) => linksBetween(node, other))) cluster.network.cuts.add(cut);
    await this.#expectFailover([node], undefined);
    if (machine.storage.status().ready) cluster.violation(`node ${node} is isolated but reports that it is ready`);
    machine.isCutOffFromMeta = false;
    cluster.network.cuts.clear();
  }

  /** After three failures, a node is assigned no shards for four minutes instead of the usual one minute. */
  async flapping(node) {
    const { cluster } = this;
    const via = this.others(node)[0];
    for (let failure = 0; failure < 3; failure++) {
      cluster.kill(node);
      await cluster.pause(7000);
      await cluster.start(node);
      await cluster.pause(2000);
    }
    this.#expectAvailable();
    await this.#load.finish();
    await cluster.ask(via, (storage) => storage.createTopic('wide', { overrides: { shards: 40 * this.#size } }));
    const hasShards = async () => (await cluster.nodeStatus(node, via)).shards > 0;
    await cluster.pause(200_000);
    if (await hasShards()) cluster.violation(`node ${node} failed three times but was assigned shards again too soon`);
    await cluster.pause(45_000);
    if (!(await hasShards())) cluster.violation(`node ${node} never gets shards again`);
  }

  /** Every process stalls repeatedly, often for longer than the failure timeout. */
  async overloaded() {
    const { cluster } = this;
    let isOver = false;
    const stall = async ({ process }) => {
      while (!isOver) {
        process.pause();
        await cluster.pause(cluster.random.next() * 3000);
        process.resume();
        await cluster.pause(100 + cluster.random.next() * 1500);
      }
    };
    const stalls = Promise.all([...cluster.machines.values()].map(stall));
    await cluster.pause(30_000);
    const before = this.#owners(cluster.ids[0]).join();
    for (let second = 0; second < 25; second++) {
      await cluster.pause(1000);
      const now = this.#owners(cluster.ids[0]).join();
      if (now !== before) cluster.violation(`shards still move after 30 s: ${before} became ${now}`);
      if (now !== before) break;
    }
    isOver = true;
    await stalls;
  }

  async slowStart(node) {
    const { cluster } = this;
    const machine = cluster.machines.get(node);
    await cluster.stop(node);
    machine.isStarting = true;
    await cluster.start(node);
    machine.process.pause();
    await cluster.pause(5000);
    const { state } = await cluster.nodeStatus(node, this.others(node)[0]);
    if (state !== 'up') cluster.violation(`node ${node} was declared ${state} while it was starting`);
    machine.process.resume();
    machine.isStarting = false;
    this.#expectAvailable();
  }

  /**
   * Records are acknowledged without the third node. Then the owner dies, and the only other disk that has them is
   * restored from an older backup.
   */
  async restored(node) {
    const { cluster } = this;
    const [owner, third] = this.others(node);
    const { disk } = cluster.machines.get(node);
    const backup = disk.backup();
    cluster.machines.get(third).process.pause();
    await cluster.pause(300 + cluster.random.next() * 600);
    for (const id of [owner, node, third]) cluster.kill(id);
    disk.restore(backup);
    await Promise.all([cluster.start(node), cluster.start(third)]);
    await cluster.pause(15_000);
    await cluster.start(owner);
    await this.#load.expectService();
    const isTrusted = async () => !disk.marker.isCopy;
    if (!(await cluster.within(90_000, isTrusted)))
      cluster.violation(`the restored disk of node ${node} is never trusted again`);
  }

  /**
   * Checks that only the nodes in `losers` give up their shards, that the other nodes keep theirs, and that writes
   * resume in time.
   */
  async #expectFailover(losers, impaired) {
    const { cluster } = this;
    const via = cluster.ids.find((node) => !losers.includes(node));
    const before = this.#owners(via);
    await cluster.pause(MAX_OUTAGE_MS);
    const after = this.#owners(via);
    await cluster.pause(FAULT_MS - MAX_OUTAGE_MS);
    this.#expectAvailable();
    const isExpectedOwner = (owner, index) =>
      losers.includes(before[index]) ? !losers.includes(owner) : owner === before[index];
    if (!after.every(isExpectedOwner) || this.#owners(via).join() !== after.join())
      cluster.violation(`owners were ${before}, after 10 s ${after}, and then ${this.#owners(via)}`);
    for (const node of (await cluster.status(via)).nodes)
      if (node.impaired !== (losers.includes(node.id) ? impaired : undefined))
        cluster.violation(`node ${node.id} is shown as ${node.impaired ?? 'not'} impaired`);
  }

  #expectAvailable() {
    const { ms, what } = this.#load.takeOutage([TOPIC]);
    this.cluster.say(`longest outage: ${ms} ms`);
    if (ms > MAX_OUTAGE_MS) this.cluster.violation(`${what} accepted no records for ${ms} ms`);
  }

  #owners(via) {
    const { storage } = this.cluster.machines.get(via);
    const topic = storage.topic(TOPIC);
    return Array.from({ length: topic.shards }, (_, index) => storage.ownerOf(topic, index).node);
  }
}

function linksBetween(one, other) {
  return [`${one}>${other}`, `${other}>${one}`];
}
