import { Load } from './load.ts';
import { SimCluster } from './sim-cluster.ts';

const RESTARTS = 4;
/** Batches of one are numerous enough to run concurrently. */
const BATCH_SHARDS = [1, 2];
const HANDOVER_MS = 8000;
/** About as long as a handover takes without faults. */
const FAULT_WITHIN_MS = 600;

/**
 * Restarts nodes under load, with thresholds so low that the nodes work as if they had thousands of shards. A fault
 * strikes during each handover, and Meta is slow and loses responses. Every record must stay at its offset.
 */
export class HandoverWorld {
  readonly #cluster;
  readonly #load;
  readonly #size;

  constructor(seed, core) {
    this.#cluster = new SimCluster(seed, core);
    this.#cluster.journalThresholds = { creations: 1, writers: 2, missingCopies: 2 };
    this.#load = new Load(this.#cluster);
    this.#size = seed % 3 === 0 ? 4 : 3;
  }

  get trace() {
    return this.#cluster.trace;
  }

  run() {
    return this.#cluster.run(() => this.#scenario());
  }

  async #scenario() {
    const cluster = this.#cluster;
    await cluster.bootstrap(this.#size);
    await this.#load.add('busy', { shards: 2 * this.#size }, 100);
    await this.#load.add('quiet', { shards: 11 * this.#size }, 8000);
    cluster.network.delayMs = 10;
    cluster.metaFaults.slowMs = 20;
    for (let restart = 0; restart < RESTARTS; restart++) {
      await cluster.pause(1500);
      const [node] = cluster.running.sort((a, b) => this.#countShards(b) - this.#countShards(a));
      cluster.metaFaults.calm = false;
      await Promise.all([this.#stop(node), this.#injectFault(node)]);
      await cluster.pause(cluster.random.next() * 3000);
      cluster.metaFaults.calm = true;
      await Promise.all(cluster.ids.flatMap((id) => (cluster.running.includes(id) ? [] : cluster.start(id))));
    }
    await this.#load.finish();
  }

  /** As on SIGTERM. The node may be killed meanwhile. */
  async #stop(node) {
    const cluster = this.#cluster;
    const { storage, process } = cluster.machines.get(node);
    const before = this.#countShards(node, storage);
    const steps = async () => {
      const handedOver = storage.handOverInBatches(HANDOVER_MS, cluster.pick(BATCH_SHARDS)).catch((error) => {
        if (error.code !== 'META_UNAVAILABLE') throw error;
      });
      await Promise.race([handedOver, cluster.pause(HANDOVER_MS)]);
      if (!process.isDead) await cluster.stop(node);
    };
    await Promise.race([steps(), cluster.within(60_000, async () => process.isDead)]);
    cluster.say(`node ${node} has handed over ${before - this.#countShards(node, storage)} of ${before} shards`);
  }

  async #injectFault(node) {
    const cluster = this.#cluster;
    const other = cluster.pick(cluster.running.filter((id) => id !== node));
    const faults = [
      () => cluster.kill(node),
      () => cluster.kill(other),
      () => this.#stop(other),
      () => this.#freeze(node),
      () => this.#freeze(other),
      () => {
        for (const id of cluster.running) cluster.kill(id);
      },
    ];
    await cluster.pause(cluster.random.next() * FAULT_WITHIN_MS);
    await cluster.pick(faults)();
  }

  /** Often long enough for the controller to reassign the node's shards. */
  async #freeze(node) {
    const cluster = this.#cluster;
    const { process } = cluster.machines.get(node);
    cluster.say(`node ${node} is paused`);
    process.pause();
    await cluster.pause(cluster.random.next() * 6000);
    process.resume();
  }

  #countShards(node, storage = this.#cluster.machines.get(node).storage) {
    const owners = ['busy', 'quiet'].flatMap((name) => {
      const topic = storage.topic(name);
      return Array.from({ length: topic.shards }, (_, index) => storage.ownerOf(topic, index).node);
    });
    return owners.filter((owner) => owner === node).length;
  }
}
