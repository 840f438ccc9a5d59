import { noopMetrics, openInstance, openStorage, silentLogger } from '@robustmq/core';
import { initCluster } from '@robustmq/core/internal/cluster';
import { metaOfInstance } from '@robustmq/core/internal/engine';
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { Process } from '../../../core/test/sim/process.ts';
import { DEFAULTS } from '../../../core/test/storage/harness.ts';
import journal from '../src/index.ts';
import { openOn } from '../src/open.ts';
import { segmentCodec } from '../src/rows.ts';
import { SimDisk } from './sim/disk.ts';
import { SimNetwork } from './sim/network.ts';

const ROWS_PER_COMMIT = 100;
const NO_STATE = Buffer.alloc(0);

/**
 * Many nodes with the real storage layer, cluster member and journal, on a virtual clock, with an in-memory Meta that
 * counts its calls. The segments are sealed and empty, and belong to no topic.
 */
export class LargeCluster {
  readonly clock = new VirtualClock();
  readonly random = new SeededRandom(1);
  readonly meta = new MemoryMeta();
  readonly network = Object.assign(new SimNetwork(this), { calm: true });
  readonly machines = new Map();
  readonly warnings = [];
  /** `reads` are calls of `get` and `list`, and `rows` the rows that they returned. */
  #counts = { reads: 0, rows: 0, segmentRows: 0, memberLists: 0, commits: 0 };
  #segments = 0;
  readonly #config;

  private constructor(config) {
    this.#config = config;
  }

  static async found(config = {}) {
    const cluster = new LargeCluster(config);
    await initCluster(cluster.meta, { id: 'large', founder: 1, random: cluster.random });
    return cluster;
  }

  /** Adds a stopped node. @returns its id */
  add(traits = {}) {
    const node = this.machines.size + 1;
    this.machines.set(node, { node, traits, disk: Object.assign(new SimDisk(this), { calm: true }) });
    return node;
  }

  /** Writes rows and copies directly, each segment on three random nodes of `nodes`. */
  async addSegments(count, nodes, { bytes = 0 } = {}) {
    const meta = metaOfInstance(this.meta, 'journal');
    const stored = { base: 0, end: 0, bytes, batches: [], state: NO_STATE, fenced: 1, sealed: true };
    const sealed = { state: 'SEALED', base: 0, end: 0, epoch: 1, term: 1, quorum: 2, wanted: 3 };
    const nextRow = () => {
      const id = `${'0'.repeat(32)}-0-${String(this.#segments++).padStart(8, '0')}`;
      const copy = `${id}.00000000`;
      const holders = new Set();
      while (holders.size < 3) holders.add(this.machines.get(nodes[Math.floor(this.random.next() * nodes.length)]));
      for (const { disk } of holders) disk.copies.set(copy, stored);
      const replicas = [...holders].map(({ node, disk }) => ({ node, storage: disk.storage }));
      return { key: `segment/${id}`, value: segmentCodec.encode({ ...sealed, copy, replicas }) };
    };
    for (let left = count; left > 0; left -= ROWS_PER_COMMIT) {
      const puts = Array.from({ length: Math.min(left, ROWS_PER_COMMIT) }, nextRow);
      await meta.commit({ id: this.random.uuid(), puts });
    }
  }

  async start(...nodes) {
    await this.finish(Promise.all(nodes.map((node) => this.#open(this.machines.get(node)))));
  }

  kill(node) {
    const machine = this.machines.get(node);
    machine.process.kill();
    machine.disk.crash();
  }

  /** @returns what `run` has asked of Meta */
  async count(run) {
    this.#counts = { reads: 0, rows: 0, segmentRows: 0, memberLists: 0, commits: 0 };
    await run();
    return { ...this.#counts };
  }

  /** Advances the clock until `isDone`. @returns the time that took */
  async until(isDone, timeoutMs = 600_000) {
    const began = this.clock.monotonic();
    while (!(await isDone())) {
      if (this.clock.monotonic() - began > timeoutMs) throw new Error(`not done within ${timeoutMs} ms: ${isDone}`);
      await this.clock.advance(1000);
    }
    return this.clock.monotonic() - began;
  }

  /** Advances the clock until the promise settles. */
  async finish(promise) {
    let isDone = false;
    const result = promise.finally(() => (isDone = true));
    result.catch(() => {}); // awaited below
    while (!isDone) await this.clock.advance(50);
    return await result;
  }

  /** Runs `cluster status` on a node. */
  status(node) {
    return this.finish(this.machines.get(node).storage.cluster.status());
  }

  metric(node, name) {
    return this.machines.get(node).metrics.get(name)();
  }

  async #open(machine) {
    const { node, traits, disk } = machine;
    const process = new Process();
    Object.assign(machine, { process, metrics: new Map() });
    const metrics = { ...noopMetrics, gauge: (name, _help, read) => machine.metrics.set(name, read) };
    const clock = process.clock(this.clock, 0);
    const logger = { ...silentLogger, warn: (_facts, message) => this.warnings.push(message), child: () => logger };
    const world = { clock, metrics, traits, random: this.random, logger, meta: this.#metaOf(machine) };
    const nodes = this.network.of(node, process);
    const instance = await openInstance(
      { ...journal, open: (ctx) => openOn({ ...ctx, nodes }, disk.forJournal(process)) },
      {
        ...world,
        instance: 'journal',
        node,
        dir: '/nowhere',
        config: this.#config,
        signal: new AbortController().signal,
      },
    );
    machine.engine = instance.engine;
    machine.storage = await openStorage({
      ...world,
      nodeId: node,
      engines: new Map([['journal', instance]]),
      busy: () => 0,
      peers: (other) => this.machines.get(other)?.storage,
      policy: { rules: [], defaults: { ...DEFAULTS, engine: 'journal' }, autoCreate: true },
    });
  }

  /** A node's connection to Meta. While `machine.losesWatches` is set, each change ends the watch on segment rows. */
  #metaOf(machine) {
    const { meta } = this;
    const { process } = machine;
    const read = (entries) => {
      this.#counts.reads++;
      this.#counts.rows += entries.length;
      if (entries[0]?.key.startsWith('engines/journal/segment/')) this.#counts.segmentRows += entries.length;
      if (entries.length > 1 && entries[0].key.startsWith('engines/journal/node/')) this.#counts.memberLists++;
    };
    const call = (run, count) => async (argument) => {
      await process.pass();
      const result = await run.call(meta, argument);
      count(result);
      return result;
    };
    return {
      get: call(meta.get, (found) => read(found ? [found] : [])),
      list: call(meta.list, ({ entries }) => read(entries)),
      commit: call(meta.commit, () => this.#counts.commits++),
      commitEach: call(meta.commitEach, ({ length }) => (this.#counts.commits += length)),
      async *watch(options) {
        for await (const events of meta.watch(options)) {
          await process.pass();
          if (machine.losesWatches && options.prefix.endsWith('segment/')) throw new Error('the watch was lost');
          yield events;
        }
      },
    };
  }
}
