import * as coreSource from '@robustmq/core';
import { noopMetrics, StorageError, silentLogger, type Timer } from '@robustmq/core';
import { initCluster } from '@robustmq/core/internal/cluster';
import { sleep } from '@robustmq/core/internal/runtime';
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import journal from '@robustmq/engine-journal';
import memoryEngine from '@robustmq/engine-memory';
import { openOn } from '../../../../engines/journal/src/open.ts';
import { SimDisk } from '../../../../engines/journal/test/sim/disk.ts';
import { SimNetwork } from '../../../../engines/journal/test/sim/network.ts';
import { DEFAULTS } from '../../storage/harness.ts';
import { persistentEngine } from '../disks.ts';
import { MetaFaults } from '../faulty-meta.ts';
import { Process } from '../process.ts';

const REQUEST_TIMEOUT_MS = 3000;
/** How long a disposable broker may be down. */
export const REMOVE_AFTER_MS = 8000;

/**
 * Nodes with the real storage layer and journal, on simulated disks and a simulated network. Meta is available while a
 * majority of its voters are running.
 */
export class SimCluster {
  readonly clock = new VirtualClock();
  readonly random;
  readonly network;
  readonly trace = [];
  readonly violations = [];
  /** Keyed by node id. Excludes removed nodes. */
  readonly machines = new Map();
  /** Further engines that all nodes share, as `{ name, engine, wrap }`. Add them before the first node starts. */
  readonly buckets = [];
  tuning = { deleteGraceMs: 1000 };
  /** Replaces the journal's `THRESHOLDS`. */
  journalThresholds;
  /** How far a node's clock is ahead. */
  skewOf = (_node) => 0;
  readonly #meta = new MemoryMeta();
  readonly metaFaults;
  readonly #core;
  #lastId = 0;

  /** `core` is the storage layer under test: the real one or a mutant. */
  constructor(seed, core = coreSource) {
    this.#core = core;
    this.random = new SeededRandom(seed);
    this.metaFaults = new MetaFaults(this.random, this.clock);
    this.metaFaults.calm = true;
    this.network = new SimNetwork(this);
    this.network.losesAtRandom = false;
  }

  /** @returns the violations */
  async run(scenario) {
    let isDone = false;
    void scenario()
      .catch((error) => this.violation(`the run failed: ${error?.stack ?? error}`))
      .then(() => {
        isDone = true;
      });
    while (!isDone) await this.clock.advance(50);
    for (const { process } of this.machines.values()) process.kill();
    return this.violations;
  }

  say(what) {
    this.trace.push(`${String(Math.round(this.clock.monotonic())).padStart(6)} ${what}`);
  }

  violation(what) {
    this.say(`VIOLATION ${what}`);
    this.violations.push(what);
  }

  pause(ms) {
    return sleep(this, ms);
  }

  pick(items) {
    return items[Math.floor(this.random.next() * items.length)];
  }

  /** @returns whether `isDone` became true in time */
  async within(ms, isDone) {
    for (const end = this.clock.monotonic() + ms; this.clock.monotonic() < end; await this.pause(250))
      if (await isDone().catch(() => false)) return true;
    return false;
  }

  /** Direct access to Meta, without faults. */
  get meta() {
    return this.#meta;
  }

  /** Excludes disposable brokers. */
  get ids() {
    return [...this.machines.values()].flatMap(({ node, traits }) => (traits?.isDisposable ? [] : node));
  }

  get running() {
    return this.ids.filter((node) => this.machines.get(node).storage !== undefined);
  }

  /** The Meta voters: the oldest one, three or five nodes. */
  get voters() {
    const { ids } = this;
    return ids.slice(0, Math.min(5, ids.length - ((ids.length + 1) % 2)));
  }

  async bootstrap(size, traits) {
    await initCluster(this.#meta, { id: 'sim', founder: 1, random: this.random });
    for (let count = 0; count < size; count++) await this.join(traits);
    await this.pause(1000);
  }

  get nextId() {
    return this.#lastId + 1;
  }

  /** @returns the new node's id */
  async join(traits, node = ++this.#lastId) {
    const context = { config: { limitBytes: 2 ** 29 }, instance: 'x', random: this.random, metrics: noopMetrics };
    const ownDisk = await memoryEngine.open({ ...context, health: () => {} });
    const disk = Object.assign(new SimDisk(this), { calm: true });
    this.machines.set(node, { node, traits, disk, ownDisk, isCutOffFromMeta: false, isStarting: false });
    await this.start(node);
    return node;
  }

  async start(node) {
    const machine = this.machines.get(node);
    const process = new Process();
    machine.process = process;
    process.hasMeta = () => !machine.isCutOffFromMeta && this.#hasMajority();
    this.say(`node ${node} starts`);
    const { random } = this;
    const clock = { ...process.clock(this.clock, 0), wall: () => this.clock.wall() + this.skewOf(node) };
    const nodes = this.network.of(node, process);
    const world = {
      clock,
      random,
      logger: silentLogger,
      traits: machine.traits,
      metrics: readableMetrics(machine),
      meta: this.metaFaults.of(this.#meta, process),
    };
    const definitions = [
      {
        ...journal,
        open: (ctx) => openOn({ ...ctx, nodes }, machine.disk.forJournal(process, ctx.health), this.journalThresholds),
      },
      persistentEngine('disk', 'node', { engine: machine.ownDisk, clock, random, process }),
      ...this.buckets.map(({ name, engine, wrap }) =>
        wrap(name, persistentEngine(name, 'cluster', { engine, clock, random, process })),
      ),
    ];
    const engines = new Map();
    for (const definition of definitions) {
      const options = {
        ...world,
        instance: definition.name,
        node,
        dir: '/nowhere',
        config: {},
        signal: new AbortController().signal,
      };
      engines.set(
        definition.name,
        await this.#retryUntilMetaAvailable(() => this.#core.openInstance(definition, options)),
      );
    }
    const defaults = { ...DEFAULTS, engine: 'journal', segment: { bytes: 1500, ms: 3_600_000 } };
    const storage = await this.#retryUntilMetaAvailable(() =>
      this.#core.openStorage({
        ...world,
        nodeId: node,
        engines,
        busy: () => 0,
        removeAfterMs: REMOVE_AFTER_MS,
        peers: (other) => this.machines.get(other)?.storage,
        pings: this.network.of(node, process, 'pings'),
        isStarting: () => machine.isStarting,
        voters: async () => this.voters,
        policy: { rules: [], defaults, autoCreate: true },
        tuning: this.tuning,
      }),
    );
    await this.#retryUntilMetaAvailable(() => storage.announce([{ setting: 'cluster.port', host: 'sim', port: node }]));
    machine.storage = storage;
  }

  /** Stops gracefully, as on SIGTERM. */
  async stop(node) {
    const machine = this.machines.get(node);
    const { storage, process } = machine;
    this.say(`node ${node} is stopped`);
    await Promise.race([storage.drain().catch(() => {}), this.pause(10_000)]);
    if (process.isDead) return;
    machine.storage = undefined;
    await storage.close();
    machine.process.kill();
    machine.disk.crash();
  }

  kill(node) {
    const machine = this.machines.get(node);
    this.say(`node ${node} is killed`);
    machine.process.kill();
    machine.storage = undefined;
    machine.disk.crash();
  }

  /** Sends a client request. Clients can reach every running node. */
  async ask(node, run) {
    const { process, storage } = this.machines.get(node) ?? {};
    if (storage === undefined) throw new StorageError('NODE_DOWN', 'connection refused');
    const answer = (async () => {
      await process.pass();
      const result = await run(storage);
      await process.pass();
      return result;
    })();
    let timer: Timer | undefined;
    const timeout = new Promise((_, reject) => {
      timer = this.clock.timer(REQUEST_TIMEOUT_MS, () => reject(new StorageError('TIMEOUT', 'no answer')));
    });
    return await Promise.race([answer, timeout]).finally(() => timer?.cancel());
  }

  /** Runs `cluster status` on the given node, or on a random one. */
  status(node = this.pick(this.running)) {
    return this.ask(node, (storage) => storage.cluster.status());
  }

  async nodeStatus(id, via) {
    return (await this.status(via)).nodes.find((node) => node.id === id);
  }

  #hasMajority() {
    const { voters } = this;
    return 2 * voters.filter((node) => this.machines.get(node).process?.isDead === false).length > voters.length;
  }

  async #retryUntilMetaAvailable(open) {
    for (;;)
      try {
        return await open();
      } catch (error) {
        if (error.code !== 'META_UNAVAILABLE') throw error;
        await this.pause(200);
      }
  }
}

/** Returns metrics that a test can read: `machine.metric(name)` gives the value of a gauge or a counter. */
function readableMetrics(machine) {
  const readers = new Map();
  machine.metric = (name) => readers.get(name)();
  return {
    ...noopMetrics,
    gauge: (name, _help, read) => readers.set(name, read),
    counter: (name) => {
      const counter = { value: 0 };
      readers.set(name, () => counter.value);
      return counter;
    },
  };
}
