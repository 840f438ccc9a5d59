/** Loses history twice, and continues with each pair of procedures. Clients must never get a number a second time. */
import { encodeBatch } from '@robustmq/core';
import { initCluster } from '@robustmq/core/internal/cluster';
import { rowCodec } from '@robustmq/core/internal/meta';
import { skipLostCommits } from '@robustmq/core/internal/recovery';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { describe, expect, onTestFinished, test } from 'vitest';
import { addGaps } from '../../../../core/src/recovery/restored-disk.ts';
import { SCHEMA_HEAD } from '../../../../core/src/recovery/schema-rows.ts';
import { cases, seed } from '../../../../test/support/seeds.ts';
import { Installation } from '../copies/installation.ts';
import { MINUTE } from '../year/skipping-clock.ts';
import { Backup } from './backup.ts';

const schemaCodec = rowCodec('Y', 1, (json) => json);
const SEEDS = Array.from({ length: cases(12) }, (_, at) => seed + at);

/** Each saves what its procedure needs, and returns the step that continues from it once the cluster is dead. */
const PROCEDURES = {
  archive: async (world) => async () => {
    const site = await world.emptySite();
    world.use(site, new Backup(site, {}, world.backup.files));
    await site.restored(world.random, {}, site);
    await world.found();
  },
  snapshot: async (world) => {
    const { backup } = world;
    const until = world.site.clock.wall();
    return async (isStale) => {
      backup.cluster.withCopiedStores = () => world.emptySite();
      const restored = await backup.restored({ from: backup.id, files: backup.files, ...(isStale && { until }) });
      world.use(restored.cluster, restored.backup);
      await world.found();
    };
  },
  takeover: async (world) => {
    const copy = await world.copy();
    return () => copy.use().boot(world.site.clock.wall() + 1);
  },
  recover: async (world) => {
    const copy = await world.copy();
    return async () => {
      const site = copy.use();
      await skipLostCommits(site.meta, world.random);
      await site.boot();
    };
  },
  disk: async (world) => {
    const copy = await world.copy();
    return async () => {
      const { meta } = world.site;
      const site = Object.assign(copy.use(), { meta });
      await site.clock.run(addGaps(site, ({ instance }) => instance === 'hot'));
      await site.boot();
    };
  },
};
const NAMES = Object.keys(PROCEDURES);
const pairsWith = (seconds) => NAMES.flatMap((first) => seconds.map((second) => [first, second]));

describe.each(SEEDS)('with seed %i', (from) => {
  test.each(pairsWith(NAMES))(
    '%s, then %s: offsets, epochs and schema ids grow, and no id repeats',
    async (...pair) => {
      const world = await World.open(from);
      for (const name of pair) {
        await world.settle();
        const resume = await PROCEDURES[name](world);
        await world.loseHistory(name);
        const before = structuredClone(world.seen);
        await resume(false);
        const after = await world.work();
        for (const kind of ['offsets', 'epochs', 'schemaIds'])
          expect(Math.min(...after[kind]), `${kind} after ${name}`).toBeGreaterThan(Math.max(...before[kind]));
        expectNoReuse(before, after);
      }
    },
  );

  // the others always start from the newest state
  test.each(pairsWith(['snapshot', 'takeover']))(
    '%s, then %s from a backup that precedes it',
    async (first, second) => {
      const world = await World.open(from);
      await world.settle();
      const steps = [await PROCEDURES[second](world), await PROCEDURES[first](world)];
      await world.loseHistory(first);
      await steps[1](false);
      await world.work();
      await world.settle();
      await world.loseHistory(second);
      const before = structuredClone(world.seen);
      const resumed = steps[0](true);
      // a restore gives the stores to a new cluster, so no copy of the old one can have them back
      if (second === 'takeover' && ['archive', 'snapshot'].includes(first))
        return await expect(resumed).rejects.toMatchObject({ code: 'INSTANCE_CHANGED' });
      await resumed;
      expectNoReuse(before, await world.work());
    },
  );
});

function expectNoReuse(before, after): void {
  const reused = Object.keys(after).map((kind) => [kind, after[kind].filter((one) => before[kind].includes(one))]);
  expect(Object.fromEntries(reused)).toEqual(nothingSeen());
}

function nothingSeen() {
  return { offsets: [], epochs: [], producerIds: [], schemaIds: [] };
}

/** The current cluster, and all that its clients and those of its predecessors have seen. */
class World {
  readonly seen = nothingSeen();
  readonly random;
  site;
  backup;

  private constructor(random) {
    this.random = random;
  }

  static async open(from: number): Promise<World> {
    const world = new World(new SeededRandom(from));
    const site = new Installation(world.random, { warm: world.pick(['objects', 'files']) });
    await site.format();
    world.use(site, new Backup(site));
    onTestFinished(() => world.site.kill());
    await world.found();
    const overrides = { engine: 'hot', archive: { to: 'warm', within: MINUTE } };
    await site.clock.run(site.running[0].storage.createTopic('t', { overrides }));
    await world.work();
    return world;
  }

  pick(all) {
    return all[Math.floor(this.random.next() * all.length)];
  }

  use(site, backup) {
    Object.assign(this, { site, backup });
    return site;
  }

  /** With the same stores. */
  async emptySite(): Promise<Installation> {
    const site = Object.assign(new Installation(this.random, {}, this.site.clock), { stores: this.site.stores });
    await site.format();
    return site;
  }

  /** A copy of Meta and the disk, which keeps the cluster's id. */
  async copy() {
    const site = await this.site.copy();
    const backup = Object.assign(new Backup(site, {}, this.backup.files), { id: this.backup.id });
    return { use: () => this.use(site, backup) };
  }

  /** A restore yields a single node, and `cluster recover` needs a cluster. */
  async found(): Promise<void> {
    this.site.kill();
    await initCluster(this.site.meta, { id: this.backup.id, founder: 1, random: this.random });
    await this.site.boot();
    await this.site.pass(2000);
  }

  /** Lets the archive and the snapshots catch up, and leaves a segment open. */
  async settle(): Promise<void> {
    await this.site.pass(3 * MINUTE);
    await this.work();
  }

  async loseHistory(procedure: string): Promise<void> {
    // a disk loses only the end of an open segment, and a member only the last commits
    if (procedure !== 'disk' && procedure !== 'recover') {
      await this.site.pass(this.pick([1, 20_000]));
      this.site.kill();
      await this.site.boot();
    }
    await this.work();
    this.site.kill();
    await this.site.pass(this.pick([1000, MINUTE]));
  }

  /** @returns what the clients have seen meanwhile */
  async work() {
    const { site, random } = this;
    const { storage } = site.running[0];
    const shard = storage.shard(storage.topic('t'), 0);
    const seen = nothingSeen();
    for (let left = this.pick([1, 2, 5]); left > 0; left--) {
      const id = await site.clock.run(storage.allocateProducerId());
      const batch = encodeBatch([{ timestamp: 1, key: null, value: Buffer.from('v') }], {
        producer: { id, epoch: 0, sequence: 0 },
      });
      seen.producerIds.push(id);
      seen.offsets.push((await site.clock.run(shard.append([batch]))).base);
      seen.epochs.push((await site.clock.run(shard.offsets())).epoch);
      // as the registry does
      const found = await site.meta.get(SCHEMA_HEAD);
      const lastId = (found ? schemaCodec.decode(found.value, found.key).head.lastId : 0) + 1;
      const value = schemaCodec.encode({ head: { lastId } });
      await site.meta.commit({ id: random.uuid(), puts: [{ key: SCHEMA_HEAD, value }] });
      seen.schemaIds.push(lastId);
    }
    for (const kind of Object.keys(seen)) this.seen[kind].push(...seen[kind]);
    return seen;
  }
}
