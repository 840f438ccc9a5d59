import { noopMetrics, readHeader, silentLogger } from '@robustmq/core';
import { hasRole } from '@robustmq/core/internal/broker';
import { sleep } from '@robustmq/core/internal/runtime';
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { MetaFaults } from '../../../../core/test/sim/faulty-meta.ts';
import { Process } from '../../../../core/test/sim/process.ts';
import { SERVICE_RETURNS_MS } from '../../../../test/support/service-returns.ts';
import * as source from '../../src/open.ts';
import { segmentCodec } from '../../src/rows.ts';
import { SimDisk } from './disk.ts';
import { injectFault } from './faults.ts';
import { LAYOUTS } from './layouts.ts';
import { SimNetwork } from './network.ts';
import { misplacements, watchMoves } from './placement-check.ts';
import { SimShard } from './shard.ts';

const SHARDS = ['a', 'b'];
const CHAOS_MS = 12_000;
/** Within this time after the last fault, every segment must be sealed, readable and correctly placed. */
const RECOVERY_TIMEOUT_MS = 150_000;

/** Nodes that replicate segments to each other, in one thread on a virtual clock. The same seed gives the same run. */
export class World {
  readonly clock = new VirtualClock();
  readonly random;
  readonly trace = [];
  readonly violations = [];
  readonly #meta = new MemoryMeta();
  readonly weather;
  readonly network;
  readonly machines = [];
  readonly layout;
  /** The number of changes to topic settings. */
  alterations = 0;
  /** The number of wiped or restored disks and flipped bits. */
  losses = 0;
  /** The number of replicas that the rebalancer has moved. */
  moves = 0;
  readonly shards;
  readonly #source;
  #thresholds;
  readonly #seed;
  isOver = false;

  /** `using` is the engine under test or a mutant of it. The options break other parts of the world. */
  constructor(seed, using = source, { forgetsFences = false, fencesNewestOnly = false } = {}) {
    this.#source = using;
    this.#seed = seed;
    this.random = new SeededRandom(seed);
    const { clock, random } = this;
    this.weather = new MetaFaults(random, clock);
    this.network = new SimNetwork({ clock, random });
    this.layout = LAYOUTS[seed % LAYOUTS.length];
    for (const traits of this.layout.nodes) {
      const disk = new SimDisk({ clock, random });
      disk.forgetsFences = forgetsFences;
      // disks of different sizes keep the rebalancer busy
      disk.capacityBytes *= 1 + 2 * (this.machines.length % 3);
      this.machines.push({ node: this.machines.length + 1, disk, traits, isDraining: false });
    }
    this.shards = SHARDS.map((name) => Object.assign(new SimShard(name, this), { fencesNewestOnly }));
  }

  /** The nodes that can currently own a shard. */
  get brokers() {
    return this.machines.filter(({ engine, traits }) => engine !== undefined && hasRole(traits, 'broker'));
  }

  say(what) {
    this.trace.push(`${String(Math.round(this.clock.monotonic())).padStart(6)} ${what}`);
  }

  violation(what) {
    this.say(`VIOLATION ${what}`);
    this.violations.push(what);
  }

  /** The highest end of the segment on any disk. */
  longest({ id, base }) {
    const ends = this.machines.flatMap(({ disk }) =>
      [...disk.copies].flatMap(([name, { end }]) => (name.startsWith(`${id}.`) ? [end] : [])),
    );
    return Math.max(base, ...ends);
  }

  /** @returns descriptions of the violations */
  async run() {
    let isDone = false;
    const scenario = this.#scenario().catch((error) => this.violation(`the run failed: ${error?.stack ?? error}`));
    void scenario.then(() => {
      isDone = true;
    });
    while (!isDone) await this.clock.advance(50);
    return this.violations;
  }

  async #scenario() {
    // as on nodes with thousands of segments
    if (this.#seed % 4 === 0) this.#thresholds = { creations: 0, writers: 0, missingCopies: 1 };
    await Promise.all(this.machines.map(({ node }) => this.start(node)));
    for (const shard of this.shards) shard.take(this.pick(this.brokers));
    void this.#runController();
    void watchMoves(this, this.#meta);
    while (this.clock.monotonic() < CHAOS_MS && this.violations.length === 0) {
      await this.pause(this.random.next() * 500);
      await injectFault(this);
    }
    await this.#finish();
  }

  pause(ms) {
    return sleep(this, ms);
  }

  pick(items) {
    return items[Math.floor(this.random.next() * items.length)];
  }

  async start(node) {
    const machine = this.machines[node - 1];
    const process = new Process();
    const clock = process.clock(this.clock, 0);
    Object.assign(machine, { process, clock, engine: undefined });
    this.say(`node ${node} starts`);
    const engine = await this.#source.openOn(
      {
        instance: 'j',
        node,
        config: { replaceAfterMs: 2000, rebalanceThresholdBytes: 1 },
        traits: machine.traits,
        clock,
        random: this.random,
        logger: silentLogger,
        metrics: noopMetrics,
        isGone: async () => false,
        registeredNodes: async () =>
          this.machines.map(({ node: id, isDraining, engine }) => ({
            id,
            isDraining,
            isUp: engine !== undefined,
            // a wrong verdict on a node's links must not cost a record
            ...(!this.isOver && Math.floor(this.clock.monotonic() / 700) % 6 === id && { impairment: 'network' }),
          })),
        nodes: this.network.of(node, process),
        meta: this.weather.of(this.#meta, process),
      },
      machine.disk.forJournal(process),
      this.#thresholds,
    );
    if (machine.process === process) machine.engine = engine;
  }

  kill(machine) {
    this.say(`node ${machine.node} is killed`);
    machine.process.kill();
    machine.engine = undefined;
    machine.disk.crash();
  }

  /** Reassigns the shards of dead nodes, and runs maintenance on every node. */
  async #runController() {
    for (let round = 0; !this.isOver; round++) {
      await this.pause(500);
      const running = this.machines.filter(({ engine }) => engine !== undefined);
      for (const shard of this.shards)
        if (!this.isOver && this.brokers.length > 0 && shard.machine.engine === undefined)
          shard.take(this.pick(this.brokers));
      if (round % 4 === 0) for (const machine of running) void this.maintain(machine);
    }
  }

  async maintain({ engine }) {
    const configs = { revision: this.alterations, of: (id) => this.#configOf(id) };
    await engine?.maintain({ configs, requestBudget: 100, signal: new AbortController().signal }).catch(() => {});
  }

  #configOf(id) {
    return this.shards.find(({ name }) => id.startsWith(name)).config;
  }

  /** Checks that every replica in the row has the complete segment, and that there are enough of them. */
  async checkWhole({ id }) {
    const found = await this.#meta.get(`segment/${id}`);
    const row = found && segmentCodec.decode(found.value, found.key);
    if (row?.state !== 'SEALED') return;
    // only a disk loss or an operator may leave a sealed segment with fewer replicas than its quorum
    if (this.losses === 0 && this.layout.configs.length === 1 && row.replicas.length < row.quorum)
      this.violation(`${id} was sealed with ${row.replicas.length} replicas, but its quorum is ${row.quorum}`);
    for (const { node, storage } of row.replicas) {
      const { disk, traits } = this.machines[node - 1];
      if (!hasRole(traits, 'journal')) this.violation(`${id} is on node ${node}, which does not have the journal role`);
      const end = disk.copies.get(row.copy)?.end;
      if (disk.storage === storage && !disk.marker.isCopy && !(end >= row.end))
        this.violation(`${id} ends at ${row.end} in Meta, but at ${end} on node ${node}`);
    }
  }

  async rows() {
    const { entries } = await this.#meta.list({ prefix: 'segment/' });
    return entries.map(({ key, value }) => segmentCodec.decode(value, key));
  }

  async #finish() {
    this.say('all faults are over');
    const { machines } = this;
    for (const world of [this.weather, this.network]) world.calm = true;
    for (const { disk } of machines) disk.calm = true;
    this.isOver = true;
    for (const machine of machines) {
      if (machine.process.isDead) await this.start(machine.node);
      else machine.process.resume();
    }
    while (machines.some(({ engine }) => engine === undefined)) await this.pause(100);
    const since = this.clock.monotonic();
    for (const shard of this.shards) shard.take(this.pick(this.brokers), true);
    while (this.clock.monotonic() - since < RECOVERY_TIMEOUT_MS && this.violations.length === 0) {
      for (const machine of machines) void this.maintain(machine);
      await this.pause(2000);
      const unsettled = this.shards.filter(({ isSettled }) => !isSettled);
      if (this.clock.monotonic() - since >= SERVICE_RETURNS_MS)
        for (const { name } of unsettled) this.violation(`${name} has not recovered 30 s after the last fault`);
      if (unsettled.length === 0 && (await this.#misplacements()).length === 0) break;
    }
    if (this.violations.length > 0) return;
    for (const wrong of await this.#misplacements()) this.violation(wrong);
    for (const shard of this.shards) for (const segment of shard.segments) await this.#read(segment);
  }

  /** Describes all misplaced copies. */
  async #misplacements() {
    const sealed = (await this.rows()).filter(({ state }) => state === 'SEALED');
    return sealed.flatMap((row) => misplacements(row, this.#configOf(row.copy).replicas ?? 3, this.machines));
  }

  async #read({ id, base, end, state, appends }) {
    if (state !== 'SEALED') return;
    const expected = Buffer.concat(appends.filter(({ next }) => next <= end).map(({ bytes }) => bytes));
    for (const { node, engine } of this.machines) {
      const pieces = [];
      const reader = await engine.openReader(id);
      for (let at = base; at < end;) {
        const { bytes, next } = await reader.read(at, { maxBytes: 1000 });
        pieces.push(bytes);
        at = next;
      }
      const found = Buffer.concat(pieces);
      if (!found.equals(expected))
        this.violation(
          `${id} on node ${node} differs from the appended records, starting at ${firstDifference(found, expected)}`,
        );
    }
  }
}

function firstDifference(found, expected) {
  for (let at = 0; at < found.length; at += readHeader(found, at).bytes)
    if (
      !found
        .subarray(at, at + readHeader(found, at).bytes)
        .equals(expected.subarray(at, at + readHeader(found, at).bytes))
    )
      return readHeader(found, at).baseOffset;
  return 'the end';
}
