import { encodeBatch } from '@robustmq/core';
import { SERVICE_RETURNS_MS } from '../../../../test/support/service-returns.ts';
import { Load } from './load.ts';
import { SimCluster } from './sim-cluster.ts';

const SERVER_DEFAULTS = { maintenanceIntervalMs: 30_000, deleteGraceMs: 60_000, recoverTimeoutMs: 10_000 };
const TOPIC = 'logs';
const SHARDS = 4;
const VALUE = Buffer.alloc(20_000);
const CAPACITY_BYTES = 3_000_000;
const RESERVE_BYTES = 1_000_000;

export const REMEDIES = {
  'retention.ms is lowered': (world) => world.alter({ ms: 1000 }),
  'retention.bytes is lowered': (world) => world.alter({ bytes: VALUE.length }),
  'the topic is deleted': (world) => world.deleteTopic(),
  'all records are deleted': (world) => world.trim(0),
  'all but the newest records are deleted': (world) => world.trim(2),
  'transactions end and retention.ms is lowered': (world) => world.alter({ ms: 1000 }),
  'the disks grow': (world) => world.grow(),
};

/**
 * What else happens while the disks are full. Each applies the remedy. It may return the nodes that restart without
 * being full, which delete the rest with the usual delays.
 */
export const INCIDENTS = {
  'no node fails': (_cluster, remedy) => remedy(),
  'all nodes are killed first': async (cluster, remedy) => {
    await killAndStart(cluster);
    await remedy();
  },
  'all nodes are killed while space is freed': async (cluster, remedy) => {
    await remedy();
    await cluster.pause(cluster.random.next() * 8000);
    await killAndStart(cluster);
    return cluster.ids;
  },
  'a node misses the deletions': async (cluster, remedy) => {
    const node = cluster.pick(cluster.ids);
    cluster.kill(node);
    const applied = remedy();
    await cluster.pause(25_000);
    const { isFull } = cluster.machines.get(node).disk;
    await cluster.start(node);
    await applied;
    return isFull ? [] : [node];
  },
  'a node stays down': (cluster, remedy) => {
    cluster.kill(cluster.pick(cluster.ids));
    return remedy();
  },
};

export const FULL_DISK_MUTANTS = [
  {
    name: 'the copy that keeps the producer state may not use the reserve',
    changes: [{ file: 'shard/upkeep/rewrite.ts', from: '...(mayUseReserve && { mayUseReserve }),', to: '' }],
  },
  {
    name: 'a transaction marker may not use the reserve',
    changes: [{ file: 'shard/write/next-segment.ts', from: '{ mayUseReserve: true }', to: '{}' }],
  },
];

/**
 * Idempotent producers fill the journal disks of three nodes, which differ in size, before any shard has filled its
 * first segment. The seed chooses how space is freed. With the default tuning, every disk must then have space and
 * writes must resume within 30 s. Other topics lose nothing, and a retried batch is still a duplicate.
 */
export class FullDiskWorld {
  readonly cluster;
  readonly #load;
  readonly #remedy;
  readonly #incident;
  readonly #isTransactional;
  /** By shard: the number of acknowledged batches. Empty once the topic is deleted. */
  #sequences = Array(SHARDS).fill(0);

  constructor(seed, core) {
    const [remedies, incidents] = [Object.entries(REMEDIES), Object.entries(INCIDENTS)];
    this.cluster = new SimCluster(seed, core);
    this.cluster.tuning = SERVER_DEFAULTS;
    this.#load = new Load(this.cluster);
    // the counts are coprime, so consecutive seeds reach every pair
    this.#remedy = remedies[seed % remedies.length];
    this.#incident = incidents[seed % incidents.length];
    this.#isTransactional = this.#remedy[0].startsWith('transactions');
  }

  get trace() {
    return this.cluster.trace;
  }

  run() {
    const { cluster } = this;
    const [[remedyName, remedy], [incidentName, incident]] = [this.#remedy, this.#incident];
    return cluster.run(async () => {
      await cluster.bootstrap(3);
      await this.#load.add('orders', { shards: 3 });
      await this.#fill();
      cluster.say(`${remedyName}; ${incidentName}`);
      const notFull = await incident(cluster, async () => {
        if (this.#isTransactional) await this.#abortTransactions();
        await remedy(this);
      });
      const since = cluster.clock.monotonic();
      const hasSpace = async () =>
        cluster.running.every((node) => {
          const { isFull, usedBytes, capacityBytes } = cluster.machines.get(node).disk;
          return !isFull && (notFull?.includes(node) || usedBytes < capacityBytes / 4);
        });
      if (!(await cluster.within(SERVICE_RETURNS_MS, hasSpace)))
        return cluster.violation(`the disks still hold ${this.#disks.map(({ usedBytes }) => usedBytes)} bytes`);
      await this.#load.finish();
      const ms = Math.round(cluster.clock.monotonic() - since);
      cluster.say(`writes resumed after ${ms} ms`);
      if (ms > SERVICE_RETURNS_MS) cluster.violation(`writes resumed only after ${ms} ms`);
      await this.#expectRestFreed();
      if (!this.#isTransactional) await this.#expectIdempotence();
    });
  }

  alter(retention) {
    return this.#retry((storage) => storage.alterTopic(TOPIC, { retention }));
  }

  deleteTopic() {
    this.#sequences = [];
    return this.#retry((storage) => storage.deleteTopic(TOPIC));
  }

  trim(kept) {
    return this.#onEachShard(async (shard) => shard.trim(Math.max(0, (await shard.offsets()).committed - kept)));
  }

  grow() {
    for (const { disk } of this.cluster.machines.values()) disk.capacityBytes *= 10;
  }

  /** Those of the running nodes. */
  get #disks() {
    return this.cluster.running.map((node) => this.cluster.machines.get(node).disk);
  }

  async #fill() {
    const { cluster } = this;
    const spreadBytes = cluster.pick([0, 100_000, 1_000_000]);
    for (const disk of this.#disks) {
      disk.capacityBytes = CAPACITY_BYTES + cluster.random.next() * spreadBytes;
      disk.reserveBytes = RESERVE_BYTES;
    }
    const overrides = { shards: SHARDS, segment: { bytes: 2 ** 27 } };
    await this.#retry((storage) => storage.createTopic(TOPIC, { overrides }));
    let isOver = false;
    const producers = this.#sequences.map(async (_, index) => {
      for (; !isOver; await cluster.pause(cluster.random.next() * 300))
        await cluster
          .ask(cluster.pick(cluster.running), (storage) =>
            this.#atOwner(storage, index, (shard) => this.#append(shard, this.#sequences[index])),
          )
          .then(
            () => this.#sequences[index]++,
            () => {}, // the same batch is sent again
          );
    });
    if (!(await cluster.within(60_000, async () => this.#disks.filter(({ isFull }) => isFull).length >= 2)))
      throw new Error('the disks did not fill');
    await cluster.pause(cluster.random.next() * 20_000);
    isOver = true;
    await Promise.all(producers);
  }

  #append(shard, sequence) {
    const options = { producer: { id: 7, epoch: 0, sequence }, transactional: this.#isTransactional };
    return shard.append([encodeBatch([{ timestamp: 0, key: null, value: VALUE }], options)]);
  }

  #abortTransactions() {
    return this.#onEachShard((shard) => shard.endTransaction({ producerId: 7, producerEpoch: 1, outcome: 'abort' }));
  }

  /** Deleted records that a restart has left behind must give up their space when the disk is full again. */
  async #expectRestFreed() {
    const left = this.#disks
      .map((disk) => ({ disk, maxBytes: disk.capacityBytes / 4 }))
      .filter(({ disk, maxBytes }) => disk.usedBytes >= maxBytes);
    for (const { disk } of left) disk.capacityBytes = disk.usedBytes + RESERVE_BYTES - 1;
    const isFreed = async () => left.every(({ disk, maxBytes }) => disk.usedBytes < maxBytes);
    if (!(await this.cluster.within(SERVICE_RETURNS_MS, isFreed)))
      this.cluster.violation('the rest of the space was not freed');
  }

  async #expectIdempotence() {
    await killAndStart(this.cluster);
    await this.#onEachShard(async (shard) => {
      const sequence = this.#sequences[shard.index] - 1;
      const { base, duplicate } = await this.#append(shard, sequence);
      if (!duplicate || base !== sequence) this.cluster.violation(`shard ${shard.index} stored a retry at ${base}`);
    });
  }

  #onEachShard(run) {
    return Promise.all(this.#sequences.map((_, index) => this.#retry((storage) => this.#atOwner(storage, index, run))));
  }

  #atOwner(storage, index, run) {
    const topic = storage.topic(TOPIC);
    return this.cluster.ask(storage.ownerOf(topic, index).node, (owner) => run(owner.ownShard(topic, index)));
  }

  async #retry(run) {
    const { cluster } = this;
    for (const end = cluster.clock.monotonic() + 60_000; ; await cluster.pause(250))
      try {
        return await cluster.ask(cluster.pick(cluster.running), run);
      } catch (error) {
        if (cluster.clock.monotonic() > end) throw error;
      }
  }
}

async function killAndStart(cluster) {
  const { running } = cluster;
  for (const node of running) cluster.kill(node);
  await Promise.all(running.map((node) => cluster.start(node)));
}
