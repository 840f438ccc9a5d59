import { nodeCodec } from '../../../src/membership/rows.ts';
import { DisposableBrokers } from './disposable-brokers.ts';
import { Load } from './load.ts';
import { SimCluster } from './sim-cluster.ts';

const MAX_OUTAGE_MS = 10_000;
/** Nodes whose heartbeats are on time again must not wait for this. */
const RAISED_TIMEOUT_MS = 6000;
const TOPIC = 'orders';
/** Only the full-size packets of a network with jumbo frames exceed this. */
const MAX_BYTES = 8900;

/**
 * `loses`: the directions in which the victim loses large messages. `meta`: the kinds of its calls to Meta that fail,
 * because their connection is stuck behind a large message.
 */
export const MTU_FAULTS = [
  // longer than the minute after which a node gets shards again
  { name: 'a member sends none', loses: ['out'], lastsMs: 80_000 },
  { name: 'a member receives none', loses: ['in'] },
  { name: 'a member neither sends nor receives any', loses: ['in', 'out'] },
  { name: 'a member sends none, and only follows Meta', loses: ['out'], meta: ['get', 'list', 'commit'] },
  { name: 'a member sends none, with two replicas', loses: ['out'], engineSettings: { replicas: 2 } },
  { name: 'a member receives none, with two replicas', loses: ['in'], engineSettings: { replicas: 2 } },
  { name: 'a journal node sends none', loses: ['out'], brokers: 2 },
  { name: 'a journal node receives none', loses: ['in'], brokers: 2 },
  { name: 'a disposable broker sends none', loses: ['out'], brokers: 2, isDisposable: true },
  {
    name: 'a disposable broker receives none, and cannot follow Meta',
    loses: ['in'],
    meta: ['list', 'watch'],
    brokers: 2,
    isDisposable: true,
  },
  { name: 'the controller receives none, and cannot follow Meta', loses: ['in'], meta: ['list', 'watch'], victim: 1 },
  { name: 'one of nine members receives none', loses: ['in'], members: 9 },
  { name: 'a member sends none, after an outage of Meta', loses: ['out'], hasRaisedTimeouts: true },
];

/**
 * One node loses large messages and no small ones, as with a wrong MTU. Within 10 s it must report this and give up its
 * shards, and nothing may change again until the fault ends.
 */
export class MtuWorld {
  readonly #cluster;
  readonly #fault;

  constructor(seed, core) {
    this.#cluster = new SimCluster(seed, core);
    this.#fault = MTU_FAULTS[seed % MTU_FAULTS.length];
  }

  get trace() {
    return this.#cluster.trace;
  }

  run() {
    const cluster = this.#cluster;
    const { name, loses, meta = [], members = 3, brokers = 0, isDisposable, engineSettings = {} } = this.#fault;
    return cluster.run(async () => {
      await cluster.bootstrap(members, brokers > 0 ? { roles: ['meta', 'journal'] } : undefined);
      const disposables = new DisposableBrokers(cluster);
      while (disposables.ids.length < brokers) await disposables.join();
      await cluster.pause(1000);
      const load = new Load(cluster, { recordBytes: MAX_BYTES, leavesIsolated: true });
      await load.add(TOPIC, { shards: members, segment: { bytes: 50 * MAX_BYTES }, engineSettings });
      await cluster.pause(3000 + cluster.random.next() * 3000);
      if (this.#fault.hasRaisedTimeouts) await this.#raiseTimeouts(load);

      const victim = this.#fault.victim ?? cluster.pick(isDisposable ? disposables.ids : cluster.ids);
      const { process } = cluster.machines.get(victim);
      cluster.say(`large messages are lost: ${name} (node ${victim})`);
      for (const other of cluster.machines.keys())
        for (const way of loses)
          cluster.network.maxBytes.set(way === 'in' ? `${other}>${victim}` : `${victim}>${other}`, MAX_BYTES);
      process.failingMetaCalls = meta;
      const failuresBefore = await this.#failuresExcept(victim);
      await this.#expectExcluded(victim);
      if ((await this.#failuresExcept(victim)) !== failuresBefore) cluster.violation('another node was declared down');
      const { ms, what } = load.takeOutage([TOPIC]);
      cluster.say(`longest outage: ${ms} ms`);
      if (ms > (this.#fault.hasRaisedTimeouts ? RAISED_TIMEOUT_MS : MAX_OUTAGE_MS))
        cluster.violation(`${what} accepted no records for ${ms} ms`);

      cluster.network.maxBytes.clear();
      process.failingMetaCalls = [];
      await load.finish();
    });
  }

  async #raiseTimeouts(load) {
    for (const calls of [['commit'], []]) {
      for (const { process } of this.#cluster.machines.values()) process.failingMetaCalls = calls;
      await this.#cluster.pause(3500);
    }
    await this.#cluster.pause(10_000);
    load.takeOutage([TOPIC]);
  }

  async #failuresExcept(victim) {
    const { machines, meta } = this.#cluster;
    let sum = 0;
    for (const node of machines.keys())
      if (node !== victim) sum += nodeCodec.decode((await meta.get(`node/${node}`)).value, '').failures ?? 0;
    return sum;
  }

  async #expectExcluded(victim) {
    const cluster = this.#cluster;
    const via = cluster.ids.find((node) => node !== victim);
    const end = cluster.clock.monotonic() + (this.#fault.lastsMs ?? 25_000);
    await cluster.pause(MAX_OUTAGE_MS);
    for (; cluster.clock.monotonic() < end && cluster.violations.length === 0; await cluster.pause(1000))
      for (const { id, state, impaired, shards } of (await cluster.status(via)).nodes) {
        const isShown = state === 'down' || impaired === 'network';
        const failsProbe = cluster.machines.get(id).storage.nodeProblems().length > 0;
        if (id === victim ? !isShown || !failsProbe || shards > 0 : isShown || failsProbe)
          cluster.violation(`node ${id}: ${JSON.stringify({ state, impaired, shards, failsProbe })}`);
      }
  }
}
