import { NODE_ROLES } from '@robustmq/core/internal/broker';
import { DisposableBrokers } from './disposable-brokers.ts';
import { Load } from './load.ts';
import { SimCluster } from './sim-cluster.ts';

const STEPS = 16;
const MAX_NODES = 6;
const MAX_DISPOSABLE = 3;
const MAX_OUTAGE_MS = 10_000;
/** While all nodes run, a drain that was accepted finishes within this time. */
const DRAIN_TIMEOUT_MS = 90_000;
const REPLICATION_SETTINGS = [
  { replicas: 1 },
  { replicas: 2 },
  { replicas: 3 },
  { replicas: 3, quorum: 3 },
  { replicas: 5 },
];

/**
 * An operator runs random commands under load, never with a flag that accepts data loss, and no record may be lost. A
 * removed node's disks are destroyed. With an even seed, the operator stops a node only when `drain` reports that it is
 * safe, and topics on the journal must then also stay available. Meanwhile disposable brokers come and go.
 */
export class OperatorWorld {
  readonly #cluster;
  readonly #load;
  readonly #disposable;
  readonly #isCareful;

  constructor(seed, core) {
    this.#cluster = new SimCluster(seed, core);
    this.#load = new Load(this.#cluster);
    this.#disposable = new DisposableBrokers(this.#cluster);
    this.#isCareful = seed % 2 === 0;
  }

  get trace() {
    return this.#cluster.trace;
  }

  run() {
    return this.#cluster.run(() => this.#scenario());
  }

  async #scenario() {
    const cluster = this.#cluster;
    await cluster.bootstrap(3, { roles: NODE_ROLES });
    await this.#load.add('usual', { shards: 3 });
    await this.#load.add('altered', { shards: 2, engineSettings: cluster.pick(REPLICATION_SETTINGS) });
    await this.#load.add('local', { shards: 2, engine: cluster.pick(['disk', 'journal', 'journal']) });
    const common = [
      this.#join,
      this.#join,
      this.#restart,
      this.#retire,
      this.#retire,
      this.#retire,
      this.#move,
      this.#alter,
      this.#switchEngine,
      this.#switchEngine,
    ];
    const steps = this.#isCareful
      ? [...common, this.#leaveStopped]
      : [...common, this.#stopAny, this.#stopAny, this.#removeAny, this.#removeAny];
    await cluster.pause(5000);
    for (let step = 0; step < STEPS && cluster.violations.length === 0; step++) {
      if (cluster.running.length < 2 || cluster.random.next() < 0.25) await this.#startStopped();
      await cluster.pick(steps).call(this);
      if (cluster.random.next() < 0.4) await this.#scaleDisposable();
      await cluster.pause(cluster.random.next() * 2000);
      await this.#disposable.checkSegments();
      const { ms, what } = this.#load.takeOutage(['usual', 'altered']);
      if (this.#isCareful && ms > MAX_OUTAGE_MS) cluster.violation(`${what} accepted no records for ${ms} ms`);
    }
    await this.#startStopped();
    // a topic with a quorum of three needs three nodes
    while (cluster.ids.length < 3) await cluster.join({ roles: NODE_ROLES });
    await this.#load.finish();
    await this.#disposable.checkRemoved();
  }

  async #scaleDisposable() {
    const cluster = this.#cluster;
    const { ids } = this.#disposable;
    // a broker can neither start nor stop cleanly without a majority of Meta
    await this.#startStopped();
    if (cluster.random.next() >= ids.length / MAX_DISPOSABLE) await this.#disposable.join();
    else await this.#disposable[cluster.pick(['stop', 'kill', 'pauseUntilRemoved'])](cluster.pick(ids));
  }

  /** @returns whether the cluster accepted the command */
  async #command(what, run) {
    const cluster = this.#cluster;
    try {
      await cluster.ask(cluster.pick(cluster.running), run);
      cluster.say(what);
      return true;
    } catch (error) {
      if (error.code === undefined) throw error;
      cluster.say(`${what}: ${error.code} ${error.message}`);
      return false;
    }
  }

  #stopped() {
    const { ids, running } = this.#cluster;
    return ids.filter((node) => !running.includes(node));
  }

  async #startStopped() {
    await Promise.all(this.#stopped().map((node) => this.#cluster.start(node)));
  }

  async #join() {
    if (this.#cluster.ids.length >= MAX_NODES) return;
    await this.#startStopped();
    await this.#cluster.join({ roles: NODE_ROLES });
  }

  /** @returns whether the node is stopped */
  async #drainAndStop(node, decommission) {
    const cluster = this.#cluster;
    const what = `${decommission ? 'decommission' : 'drain'} ${node}`;
    if (!(await this.#command(what, (storage) => storage.cluster.drain(node, { decommission })))) return false;
    // a hasty operator mistakes "can be stopped" for "can be removed", or does not wait at all
    const goal = decommission && this.#isCareful ? 'canRemove' : 'canStop';
    const mustFinish = this.#stopped().length === 0;
    const waitMs = this.#isCareful || cluster.random.next() < 0.5 ? (mustFinish ? DRAIN_TIMEOUT_MS : 15_000) : 0;
    let drain: object | undefined;
    const isDone = await cluster.within(waitMs, async () => {
      ({ drain } = await cluster.nodeStatus(node));
      return drain[goal];
    });
    if (!isDone && waitMs === DRAIN_TIMEOUT_MS && drain?.risks.length === 0)
      cluster.violation(`${what} does not finish: ${JSON.stringify(drain)}`);
    if (!isDone && this.#isCareful) {
      await this.#command(`undo ${what}`, (storage) => storage.cluster.undrain(node));
      return false;
    }
    await cluster.stop(node);
    return true;
  }

  async #restart() {
    const node = this.#cluster.pick(this.#cluster.running);
    if (!(await this.#drainAndStop(node, false))) return;
    // after a hasty operator's stops, the node may have no majority unless the others start too
    await (this.#isCareful ? this.#cluster.start(node) : this.#startStopped());
  }

  async #leaveStopped() {
    await this.#drainAndStop(this.#cluster.pick(this.#cluster.running), false);
  }

  async #retire() {
    const cluster = this.#cluster;
    const node = cluster.pick(cluster.running.slice(0, 3));
    const mustSucceed = this.#isCareful;
    if (!(await this.#drainAndStop(node, this.#isCareful || cluster.random.next() < 0.5))) return;
    if (!(await this.#remove(node)) && mustSucceed)
      cluster.violation(`node ${node} was decommissioned but cannot be removed`);
  }

  async #stopAny() {
    const cluster = this.#cluster;
    const node = cluster.pick(cluster.running);
    if (cluster.random.next() < 0.5) await cluster.stop(node);
    else cluster.kill(node);
    await cluster.pause(3000);
  }

  async #removeAny() {
    const node = this.#cluster.pick(this.#stopped());
    if (node !== undefined) await this.#remove(node);
  }

  async #remove(node) {
    const isRemoved = await this.#command(`remove ${node}`, (storage) => storage.cluster.remove(node));
    if (isRemoved) this.#cluster.machines.delete(node);
    return isRemoved;
  }

  async #move() {
    const cluster = this.#cluster;
    const [name, index, to] = [
      cluster.pick(['usual', 'altered', 'local']),
      cluster.pick([0, 1]),
      cluster.pick([...cluster.machines.keys()]),
    ];
    await this.#command(`move ${name}/${index} to ${to}`, (storage) =>
      storage.moveShard(storage.topic(name), index, to),
    );
  }

  async #alter() {
    const cluster = this.#cluster;
    const { replicas, quorum = null } = cluster.pick(REPLICATION_SETTINGS);
    // a quorum larger than the number of running nodes would be a self-inflicted outage
    if (this.#isCareful && (quorum ?? Math.floor(replicas / 2) + 1) > cluster.running.length) return;
    const engineSettings = { replicas, ...(quorum !== null && { quorum }) };
    await this.#command(`alter to ${JSON.stringify(engineSettings)}`, (storage) =>
      storage.alterTopic('altered', { engineSettings }),
    );
  }

  async #switchEngine() {
    const engine = this.#cluster.pick(['journal', 'journal', 'journal', 'disk']);
    await this.#command(`alter local to ${engine}`, (storage) =>
      storage.alterTopic('local', { engine }, { allowWeakerDurability: true }),
    );
  }
}
