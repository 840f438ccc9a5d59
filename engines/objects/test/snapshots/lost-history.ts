/** A simulated cluster that loses history, and each procedure that continues afterwards. */
import { encodeBatch } from '@robustmq/core';
import { initCluster } from '@robustmq/core/internal/cluster';
import { rowCodec } from '@robustmq/core/internal/meta';
import { skipLostCommits } from '@robustmq/core/internal/recovery';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { onTestFinished } from 'vitest';
import { addGaps } from '../../../../core/src/recovery/restored-disk.ts';
import { SCHEMA_HEAD } from '../../../../core/src/recovery/schema-rows.ts';
import { Installation } from '../copies/installation.ts';
import { MINUTE } from '../year/skipping-clock.ts';
import { Backup } from './backup.ts';

const schemaCodec = rowCodec('Y', 1, (json) => json);

/** Each saves what its procedure needs, and returns the step that continues from it once the cluster is dead. */
export const PROCEDURES = {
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
      await skipLostCommits({ meta: site.meta, random: world.random, clock: site.clock });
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

export function nothingSeen() {
  return { offsets: [], epochs: [], producerIds: [], schemaIds: [] };
}

/** The current cluster, and all that its clients and those of its predecessors have seen. */
export class World {
  readonly seen = nothingSeen();
  readonly random;
  site;
  backup;

  private constructor(random) {
    this.random = random;
  }

  static async open(from: number, archive: object = { within: MINUTE }): Promise<World> {
    const world = new World(new SeededRandom(from));
    const site = new Installation(world.random, { warm: world.pick(['objects', 'files']) });
    await site.format();
    world.use(site, new Backup(site));
    onTestFinished(() => world.site.kill());
    await world.found();
    const overrides = { engine: 'hot', archive: { to: 'warm', ...archive } };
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
