import { noopMetrics, openInstance, silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { initCluster } from '@robustmq/core/internal/cluster';
import { MemoryMeta } from '@robustmq/core/testing';
import memoryEngine from '@robustmq/engine-memory';
import { durableMemoryEngine } from '../storage/durable-memory-engine.ts';
import { openNode } from '../storage/harness.ts';

const world = { clock: systemClock, random: systemRandom, logger: silentLogger, metrics: noopMetrics };

export function openEngine(definition, meta, options = {}) {
  const instance = definition.name;
  const signal = new AbortController().signal;
  return openInstance(definition, {
    instance,
    dir: '/nowhere',
    config: { limitBytes: 2 ** 28 },
    meta,
    signal,
    ...world,
    ...options,
  });
}

/** Simulates a bucket: all nodes share it, and its data outlives them. */
const bucket = { ...durableMemoryEngine({ durability: 'object-store', placement: 'cluster' }), name: 'bucket' };
/** Simulates a node's local disk. */
const disk = { ...durableMemoryEngine(), name: 'disk' };

/** Nodes that share one Meta and one bucket. Each has its own memory and disk engines. */
export class Nodes {
  readonly meta = new MemoryMeta();
  readonly #open = new Map();
  #bucket;
  /** Keyed by node id. Disks survive a restart. */
  readonly #disks = new Map();

  async start(nodeId, options = {}) {
    await initCluster(this.meta, { id: 'test', founder: 1, random: systemRandom });
    this.#bucket ??= await openEngine(bucket, this.meta);
    if (!this.#disks.has(nodeId)) this.#disks.set(nodeId, await openEngine(disk, this.meta, { node: nodeId }));
    const memory = await openEngine(memoryEngine, this.meta, { node: nodeId });
    const { without, more = [], ...rest } = options;
    const engines = new Map([['bucket', this.#bucket], ['memory', memory], ['disk', this.#disks.get(nodeId)], ...more]);
    engines.delete(without);
    const node = await openNode({
      nodeId,
      meta: this.meta,
      engines,
      peers: (id) => this.#open.get(id)?.storage,
      ...rest,
      defaults: { engine: 'bucket', ...options.defaults },
      tuning: { maintenanceIntervalMs: 50, deleteGraceMs: 50, ...options.tuning },
    });
    this.#open.set(nodeId, node);
    return node;
  }

  async stop(nodeId) {
    const node = this.#open.get(nodeId);
    this.#open.delete(nodeId);
    await node.storage.drain();
    await node.close();
  }

  /** Stops the node without handing over its shards. */
  async kill(nodeId) {
    const node = this.#open.get(nodeId);
    this.#open.delete(nodeId);
    await node.close();
  }

  async close() {
    await Promise.all([...this.#open.values()].map((node) => node.close()));
  }
}
