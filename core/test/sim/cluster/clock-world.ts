import { batch } from '../../storage/harness.ts';
import { DisposableBrokers } from './disposable-brokers.ts';
import { Load } from './load.ts';
import { SimCluster } from './sim-cluster.ts';

const DAY_MS = 86_400_000;
const MEMBERS = 3;
/** Long enough for a round of retention on every shard. */
const UPKEEP_MS = 15_000;

/** Each starts nodes on the machine with the wrong clock, and returns one that is running. */
const VICTIMS = {
  'disposable brokers that crash and outnumber the members': async (cluster) => {
    const brokers = new DisposableBrokers(cluster);
    for (let count = 0; count < 2 * MEMBERS; count++) {
      const node = await brokers.join();
      await cluster.pause(cluster.random.next() * 1000);
      if (count < MEMBERS) brokers.kill(node);
    }
    return await brokers.join();
  },
  'a permanent broker that keeps joining with a new id': async (cluster) => {
    for (let count = 0; count < MEMBERS; count++) {
      const node = await cluster.join({ roles: ['broker'] });
      await cluster.pause(cluster.random.next() * 1000);
      await cluster.stop(node);
    }
    return await cluster.join({ roles: ['broker'] });
  },
  'a member that is running': async (cluster, skewMs) => {
    const victim = cluster.pick(cluster.ids);
    cluster.skewOf = (node) => (node === victim ? skewMs : 0);
    return victim;
  },
};

export const CLOCK_FAULTS = Object.keys(VICTIMS).flatMap((name) => [30, -30].map((days) => ({ name, days })));

/** One machine has a wrong clock, which is later corrected. Its nodes must delete the expired records and no others. */
export class ClockWorld {
  readonly #cluster;
  readonly #fault;

  constructor(seed, core) {
    this.#cluster = new SimCluster(seed, core);
    this.#fault = CLOCK_FAULTS[seed % CLOCK_FAULTS.length];
  }

  get trace() {
    return this.#cluster.trace;
  }

  run() {
    const cluster = this.#cluster;
    const { name, days } = this.#fault;
    return cluster.run(async () => {
      await cluster.bootstrap(MEMBERS, { roles: ['meta', 'journal', 'broker'] });
      const load = new Load(cluster);
      await load.add('kept', { shards: 1, retention: { ms: 7 * DAY_MS } });
      await cluster.pause(8000);

      cluster.say(`the clock is off by ${days} days on ${name}`);
      cluster.skewOf = (node) => (node > MEMBERS ? days * DAY_MS : 0);
      const victim = await VICTIMS[name](cluster, days * DAY_MS);
      await this.#moveTo('kept', victim);
      await cluster.pause(UPKEEP_MS);
      // Retention deletes from the start of a log, so wrong dates show only in a topic that begins on the victim.
      const isFreshDeleted = await this.#writeOn(victim, 'fresh', 7 * DAY_MS);
      const isExpiredDeleted = await this.#writeOn(victim, 'expired', 5000);
      await cluster.pause(UPKEEP_MS);

      cluster.say('the clock is corrected');
      cluster.skewOf = () => 0;
      await load.expectService();
      await cluster.pause(UPKEEP_MS);
      if (await isFreshDeleted()) cluster.violation('a fresh record was deleted');
      // If the dead members and the running ones disagree, records get the later date.
      const isDisputed = cluster.ids.length > 2 * MEMBERS && days > 0;
      if (!isDisputed && !(await isExpiredDeleted())) cluster.violation('an expired record was kept');
      await load.finish();
    });
  }

  /** Creates a topic with one record. @returns a check of whether the record has been deleted */
  async #writeOn(node, name, retentionMs) {
    const cluster = this.#cluster;
    const overrides = { shards: 1, retention: { ms: retentionMs } };
    const atShard = (run) => cluster.ask(node, (storage) => run(storage.shard(storage.topic(name), 0)));
    await cluster.ask(node, (storage) => storage.createTopic(name, { overrides }));
    await this.#moveTo(name, node);
    await atShard((shard) => shard.append([batch(['a'])]));
    return async () => (await atShard((shard) => shard.offsets())).logStart > 0;
  }

  async #moveTo(name, node) {
    const cluster = this.#cluster;
    const hasMoved = await cluster.within(20_000, () =>
      cluster.ask(node, async (storage) => {
        await storage.moveShard(storage.topic(name), 0, node);
        return storage.ownerOf(storage.topic(name), 0).node === node;
      }),
    );
    if (!hasMoved) cluster.violation(`${name} did not move to node ${node}`);
  }
}
