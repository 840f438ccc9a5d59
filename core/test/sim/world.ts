import * as core from '@robustmq/core';
import { decodeRecords, forEachBatch, noopMetrics, StorageError, silentLogger } from '@robustmq/core';
import { initCluster } from '@robustmq/core/internal/cluster';
import { sleep } from '@robustmq/core/internal/runtime';
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import memoryEngine from '@robustmq/engine-memory';
import { SERVICE_RETURNS_MS } from '../../../test/support/service-returns.ts';
import { batch, DEFAULTS } from '../storage/harness.ts';
import { persistentEngine } from './disks.ts';
import { MetaFaults } from './faulty-meta.ts';
import { Process } from './process.ts';

const NODES = [1, 2, 3, 4, 5];
const SHARDS = 4;
const PRODUCERS = 6;
const PUBLISHERS = 6;
const RECORDS = 60;
const CHAOS_MS = 30_000;
const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const TOPICS = { shared: 'bucket', local: 'disk', both: 'disk' };
/** Number of idle shards, so that there is something to rebalance. */
const IDLE_SHARDS = 30;
/** A drained node must be empty within this time. */
const DRAIN_TIMEOUT_MS = 90_000;
/** Nodes whose clocks are off by up to a day in either direction. */
const SKEWED_NODES = [2, 3];

/** Five nodes that share one Meta, in one thread, on a virtual clock. The same seed gives the same run. */
export class World {
  readonly clock = new VirtualClock();
  readonly random;
  readonly meta = new MemoryMeta();
  readonly weather;
  readonly trace = [];
  readonly violations = [];
  /** Each node's process and disk, by node id. */
  readonly #machines = new Map();
  /** Values that were read or acknowledged, by shard and offset. */
  readonly #content = new Map();
  readonly #acknowledged = new Map();
  readonly #epochs = new Map();
  /** The last error of each blocked producer. */
  readonly #lastErrors = new Map();
  #bucket;
  #isOver = false;

  readonly #core;

  /** `using` is the storage layer under test: the real one or a mutant. */
  constructor(seed, using = core) {
    this.#core = using;
    this.random = new SeededRandom(seed);
    this.weather = new MetaFaults(this.random, this.clock);
  }

  /** @returns descriptions of the violations */
  async run() {
    let isDone = false;
    const scenario = this.#scenario().catch((error) => this.#violation(`the run failed: ${error?.stack ?? error}`));
    void scenario.then(() => {
      isDone = true;
    });
    while (!isDone) await this.clock.advance(20);
    return this.violations;
  }

  #trace(what) {
    this.trace.push(`${String(Math.round(this.clock.monotonic())).padStart(6)} ${what}`);
  }

  #violation(what) {
    this.#trace(`VIOLATION ${what}`);
    this.violations.push(what);
  }

  #pause(ms) {
    return sleep({ clock: this.clock }, ms);
  }

  #pick(items) {
    return items[Math.floor(this.random.next() * items.length)];
  }

  // ---- nodes

  async #openBackingStore() {
    const context = { config: { limitBytes: 2 ** 29 }, instance: 'x', random: this.random, metrics: noopMetrics };
    return memoryEngine.open({ ...context, health: () => {} });
  }

  async #start(node) {
    const machine = this.#machines.get(node) ?? { node, disk: await this.#openBackingStore() };
    machine.skewMs = SKEWED_NODES.includes(node) ? Math.floor((this.random.next() * 2 - 1) * DAY_MS) : 0;
    this.#machines.set(node, machine);
    const process = new Process();
    machine.process = process;
    machine.storage = undefined;
    this.#trace(`node ${node} starts`);
    const clock = process.clock(this.clock, machine.skewMs);
    const meta = this.weather.of(this.meta, process);
    const world = { clock, random: this.random, logger: silentLogger, metrics: noopMetrics, meta };
    const engines = new Map();
    for (const [name, placement, engine] of [
      ['bucket', 'cluster', this.#bucket],
      ['disk', 'node', machine.disk],
    ]) {
      const { random, weather } = this;
      const definition = persistentEngine(name, placement, { engine, clock, random, process, weather });
      const options = {
        ...world,
        instance: name,
        node,
        dir: '/nowhere',
        config: {},
        signal: new AbortController().signal,
      };
      engines.set(name, await this.#retryUntilMetaAvailable(() => this.#core.openInstance(definition, options)));
    }
    const defaults = {
      ...DEFAULTS,
      engine: 'bucket',
      shards: SHARDS,
      retention: { ms: HOUR_MS, bytes: -1 },
      segment: { bytes: 1500, ms: 5000 },
    };
    const storage = await this.#retryUntilMetaAvailable(() =>
      this.#core.openStorage({
        ...world,
        nodeId: node,
        engines,
        busy: () => 0,
        peers: (other) => this.#peer(node, other),
        policy: { rules: [], defaults, autoCreate: true },
        tuning: { maintenanceIntervalMs: 500, deleteGraceMs: 1000 },
      }),
    );
    if (!process.isDead) machine.storage = storage;
  }

  /** Retries startup while Meta is unavailable, like a process manager. */
  async #retryUntilMetaAvailable(open) {
    for (;;)
      try {
        return await open();
      } catch (error) {
        if (error.code !== 'META_UNAVAILABLE') throw error;
        await this.#pause(100);
      }
  }

  /** Returns node `from`'s connection to node `to`. */
  #peer(from, to) {
    const target = this.#machines.get(to);
    if (target?.storage === undefined || target.process.isDead) return undefined;
    const { process } = this.#machines.get(from);
    const call = async (run) => {
      await process.pass();
      const answer = await this.#request(to, run);
      await process.pass();
      return answer;
    };
    return {
      ownShard: (topic, index) =>
        new Proxy(
          {},
          {
            get: (_target, key) =>
              key === 'ready' || key === 'isNear'
                ? () => undefined
                : (...args) => call((storage) => storage.ownShard(topic, index)[key](...args)),
          },
        ),
      openSegment: async (instance, id) => {
        const reader = await call((storage) => storage.openSegment(instance, id));
        return {
          offsets: () => reader.offsets(),
          state: () => call(() => reader.state()),
          read: (...args) => call(() => reader.read(...args)),
          offsetForTimestamp: (timestamp) => call(() => reader.offsetForTimestamp(timestamp)),
          close: async () => void call(() => reader.close()).catch(() => {}),
        };
      },
      wait: () => Promise.resolve(),
      from,
    };
  }

  /** Sends a network request. It fails if the process is dead, and times out after one to three seconds. */
  async #request(node, run) {
    const machine = this.#machines.get(node);
    if (machine === undefined) throw new StorageError('NODE_DOWN', 'connection refused');
    const { process } = machine;
    if (process.isDead || machine.storage === undefined) throw new StorageError('NODE_DOWN', 'connection refused');
    const answer = (async () => {
      await process.pass();
      const result = await run(machine.storage);
      await process.pass();
      return result;
    })();
    answer.catch(() => {});
    return Promise.race([
      answer,
      this.#pause(1000 + this.random.next() * 2000).then(() => {
        throw new StorageError('TIMEOUT', 'no answer');
      }),
    ]);
  }

  // ---- scenario

  async #scenario() {
    this.weather.calm = true;
    await initCluster(this.meta, { id: 'sim', founder: 1, random: this.random });
    this.#bucket = await this.#openBackingStore();
    await Promise.all(NODES.map((node) => this.#start(node)));
    for (const [name, engine] of Object.entries(TOPICS))
      await this.#retryUntilMetaAvailable(() =>
        this.#machines.get(1).storage.createTopic(name, { overrides: { engine } }),
      );
    const wide = { engine: 'bucket', shards: IDLE_SHARDS };
    await this.#retryUntilMetaAvailable(() => this.#machines.get(1).storage.createTopic('wide', { overrides: wide }));
    this.weather.calm = false;
    const load = Promise.all([
      ...Array.from({ length: PRODUCERS }, (_, id) => this.#produce(id)),
      ...Array.from({ length: PUBLISHERS }, (_, id) => this.#publish(id)),
    ]);
    const reading = this.#read();
    await this.#chaos();
    this.#trace('calm');
    this.weather.calm = true;
    const isServed = await Promise.race([load.then(() => true), this.#pause(SERVICE_RETURNS_MS).then(() => false)]);
    if (!isServed)
      this.#violation(`not everything was acknowledged 30 s after the last fault: ${[...this.#lastErrors.values()]}`);
    this.#isOver = true;
    await reading;
    await this.#checkAll();
    await this.#checkPlacement();
    for (const { process } of this.#machines.values()) process.kill();
  }

  async #chaos() {
    const { random, clock } = this;
    const restarts = [];
    while (clock.monotonic() < CHAOS_MS) {
      await this.#pause(50 + random.next() * 1500);
      await this.#checkEpochs();
      const running = [...this.#machines.values()].filter(({ process, storage }) => process.isRunning && storage);
      const victim = this.#pick(running);
      const roll = random.next();
      if (roll < 0.3 && running.length > 2) {
        this.#trace(`kill ${victim.node}`);
        victim.process.kill();
        restarts.push(this.#pause(random.next() * 8000).then(() => this.#start(victim.node)));
      } else if (roll < 0.5 && running.length > 2) {
        const ms = random.next() * 6000;
        this.#trace(`pause ${victim.node} for ${Math.round(ms)} ms`);
        victim.process.pause();
        restarts.push(this.#pause(ms).then(() => victim.process.resume()));
      } else if (roll < 0.65) {
        const { process } = victim;
        process.metaMs = random.next() * 3000;
        this.#trace(`node ${victim.node} has a Meta latency of up to ${Math.round(process.metaMs)} ms`);
        restarts.push(
          this.#pause(random.next() * 8000).then(() => {
            process.metaMs = 0;
          }),
        );
      } else if (roll < 0.75) {
        await this.#move(victim.storage);
      } else if (roll < 0.8) {
        const engine = this.#pick(['bucket', 'disk']);
        this.#trace(`alter topic "both" to engine ${engine}`);
        await victim.storage.alterTopic('both', { engine }, { allowWeakerDurability: true }).catch(() => {});
      } else if (roll < 0.85) {
        this.#trace('Meta is unavailable');
        this.weather.isAway = true;
        await this.#pause(random.next() * 3000);
        this.weather.isAway = false;
        this.#trace('Meta is available again');
      } else if (roll < 0.92) {
        this.weather.slowMs = random.next() * 400;
        this.#trace(`Meta latency is up to ${Math.round(this.weather.slowMs)} ms`);
      } else if (roll < 0.96) {
        this.#trace(`drain ${victim.node}`);
        const via = this.#pick(running).node;
        await this.#request(via, ({ cluster }) => cluster.drain(victim.node, { force: true })).catch(() => {});
      }
    }
    this.weather.slowMs = 0;
    await Promise.all(restarts);
  }

  async #move(storage) {
    const topic = storage.topic('shared');
    const index = Math.floor(this.random.next() * SHARDS);
    const to = this.#pick(NODES);
    if (topic === undefined) return;
    this.#trace(`shared/${index} to ${to}`);
    await storage.moveShard(topic, index, to).catch(() => {});
  }

  /**
   * Simulates a Kafka client: asks any node for the shard's owner, sends to the owner, and retries until acknowledged.
   */
  async #produce(id) {
    for (let sequence = 0; sequence < RECORDS; sequence++) {
      const name = this.#pick(Object.keys(TOPICS));
      // outside the range of ids that Meta assigns to nodes
      const producer = { id: 1e9 + id * 10 + Object.keys(TOPICS).indexOf(name) };
      const index = id % SHARDS;
      producer.sequence = this.#nextSequence(`${name} ${producer.id}`);
      const value = `${producer.id}-${producer.sequence}`;
      for (;;) {
        try {
          const offset = await this.#send(name, index, [batch([value], producer)]);
          this.#recordValue(`${name}/${index}`, offset, value);
          this.#acknowledged.set(`${name}/${index} ${value}`, offset);
          this.#lastErrors.delete(id);
          break;
        } catch (error) {
          if (error.code === 'SEQUENCE_GAP' || error.code === 'CORRUPT' || error.code === undefined)
            this.#violation(`${name}/${index} refused ${value}: ${error.stack}`);
          this.#lastErrors.set(id, `${name}/${index} ${error.message}`);
          await this.#pause(20 + this.random.next() * 200);
        }
      }
      await this.#pause(this.random.next() * 700);
    }
  }

  /**
   * Simulates a broker that appends without sequence numbers. It retries after the outcome `none` and never after
   * `unknown`, so a wrongly reported outcome shows up as a duplicate or a missing record.
   */
  async #publish(id) {
    const name = this.#pick(['shared', 'both']);
    const index = id % SHARDS;
    for (let count = 0; count < RECORDS; count++) {
      const value = `p${id}-${count}`;
      for (let isStored: boolean | undefined; isStored === undefined;) {
        const { storage, process } = this.#machines.get(this.#pick(NODES));
        if (storage !== undefined && process.isRunning)
          isStored = await this.#publishFrom(storage, process, { name, index, value });
        if (isStored === undefined) await this.#pause(20 + this.random.next() * 200);
      }
      await this.#pause(this.random.next() * 500);
    }
  }

  /** @returns true if stored, false if the outcome is unknown, undefined if certainly not stored */
  async #publishFrom(storage, process, { name, index, value }) {
    let settled: { readonly isStored: boolean | undefined } | undefined;
    const append = async () => storage.shard(topicOf(storage, name), index).append([batch([value])]);
    append().then(
      ({ base }) => {
        if (process.isDead) return;
        this.#recordValue(`${name}/${index}`, base, value);
        this.#acknowledged.set(`${name}/${index} ${value}`, base);
        settled = { isStored: true };
      },
      ({ outcome }) => {
        settled = { isStored: outcome === 'none' ? undefined : false };
      },
    );
    while (settled === undefined && !process.isDead) await this.#pause(10);
    return settled === undefined ? false : settled.isStored;
  }

  readonly #sequences = new Map();

  #nextSequence(name) {
    const next = this.#sequences.get(name) ?? 0;
    this.#sequences.set(name, next + 1);
    return next;
  }

  async #send(name, index, batches) {
    const via = this.#pick(NODES);
    if (this.random.next() < 0.3) {
      const { base } = await this.#request(via, (storage) =>
        storage.shard(topicOf(storage, name), index).append(batches),
      );
      return base;
    }
    const { node } = await this.#request(via, (storage) => storage.ownerOf(topicOf(storage, name), index));
    const { base } = await this.#request(node, (storage) =>
      storage.ownShard(topicOf(storage, name), index).append(batches),
    );
    return base;
  }

  // ---- invariants

  /** Checks that an offset never has two different values. */
  #recordValue(shard, offset, value) {
    const key = `${shard} ${offset}`;
    const known = this.#content.get(key);
    if (known !== undefined && known !== value)
      this.#violation(`the value at ${key} changed from ${known} to ${value}`);
    this.#content.set(key, value);
  }

  /** Checks that epochs never decrease and that no two owners share one. */
  async #checkEpochs() {
    for (const { key, value } of await rowsOf(this.meta, 'owner/')) {
      const { node, epoch } = JSON.parse(Buffer.from(value.subarray(4)).toString());
      const before = this.#epochs.get(key);
      if (before !== undefined && (epoch < before.epoch || (epoch === before.epoch && node !== before.node)))
        this.#violation(`${key}: epoch ${epoch} of ${node} after ${before.epoch} of ${before.node}`);
      this.#epochs.set(key, { node, epoch });
    }
  }

  async #read() {
    while (!this.#isOver) {
      await this.#pause(500 + this.random.next() * 1000);
      const name = this.#pick(Object.keys(TOPICS));
      const index = Math.floor(this.random.next() * SHARDS);
      await this.#readShard(this.#pick(NODES), name, index).catch(() => {});
      await this.#checkOwner(name, index).catch(() => {});
    }
  }

  /** Checks that a confirmed owner has every record that was acknowledged before the request. */
  async #checkOwner(name, index) {
    const shard = `${name}/${index}`;
    const before = [...this.#acknowledged].flatMap(([key, offset]) => (key.startsWith(`${shard} `) ? offset : []));
    for (const node of NODES) {
      const end = await this.#request(node, async (storage) => {
        const own = storage.ownShard(topicOf(storage, name), index);
        const { committed } = await own.offsets();
        await own.confirm();
        return committed;
      }).catch(() => undefined);
      if (end !== undefined && end <= Math.max(-1, ...before))
        this.#violation(
          `node ${node} confirmed that ${shard} ends at ${end}, but offset ${Math.max(...before)} was acknowledged`,
        );
    }
  }

  async #readShard(node, name, index) {
    const records = [];
    const ask = (run) => this.#request(node, (storage) => run(storage.shard(topicOf(storage, name), index)));
    const { logStart, committed } = await ask((shard) => shard.offsets());
    if (logStart !== 0) this.#violation(`${name}/${index} begins at ${logStart}`);
    for (let at = 0; at < committed;) {
      const { chunks, next } = await ask((shard) => shard.read(at, { maxBytes: 100_000 }));
      for (const { offset, value } of chunks.flatMap(recordsIn)) {
        this.#recordValue(`${name}/${index}`, offset, value);
        records.push({ offset, value });
      }
      if (next <= at) break;
      at = next;
    }
    return records;
  }

  async #checkAll() {
    for (const name of Object.keys(TOPICS))
      for (let index = 0; index < SHARDS; index++) {
        const records = await this.#retry(() => this.#readShard(this.#pick(NODES), name, index));
        if (records === undefined) continue;
        const values = records.map(({ value }) => value);
        if (new Set(values).size < values.length) this.#violation(`${name}/${index} contains a duplicate record`);
        for (const [key, offset] of this.#acknowledged) {
          const [shard, value] = key.split(' ');
          if (shard !== `${name}/${index}`) continue;
          if (!records.some((record) => record.offset === offset && record.value === value))
            this.#violation(`${shard} has lost ${value}, acknowledged at ${offset}`);
        }
        // a record that a publisher gave up on may still be stored later
        const isOrderGuaranteed = (value) =>
          !value.startsWith('p') || this.#acknowledged.has(`${name}/${index} ${value}`);
        for (const id of new Set(values.map((value) => value.split('-')[0]))) {
          const sequences = values
            .filter(isOrderGuaranteed)
            .filter((value) => value.startsWith(`${id}-`))
            .map((value) => Number(value.split('-')[1]));
          if (sequences.some((sequence, at) => at > 0 && sequence <= sequences[at - 1]))
            this.#violation(`${name}/${index} has ${id} out of order: ${sequences}`);
        }
      }
    await this.#checkLeaks();
  }

  /**
   * Drains the last node, then checks that the others own all movable shards and that none owns much more than the
   * mean.
   */
  async #checkPlacement() {
    const last = NODES.at(-1);
    const { storage } = this.#machines.get(1);
    for (const node of NODES)
      await this.#retry(() =>
        node === last ? storage.cluster.drain(node, { force: true }) : storage.cluster.undrain(node),
      );
    await this.#pause(DRAIN_TIMEOUT_MS);
    const owners = ['shared', 'wide'].flatMap((name) => {
      const topic = topicOf(storage, name);
      return Array.from({ length: topic.shards }, (_, index) => storage.ownerOf(topic, index).node);
    });
    if (owners.includes(last)) this.#violation(`node ${last} was drained but still owns shards`);
    // an explicit rebalance also moves shards that were moved recently
    await this.#retry(() => storage.cluster.balance());
    await this.#pause(DRAIN_TIMEOUT_MS / 3);
    const { nodes } = await storage.cluster.status();
    const counts = nodes.flatMap(({ id, shards }) => (id === last ? [] : shards));
    const mean = counts.reduce((sum, count) => sum + count, 0) / counts.length;
    if (Math.max(...counts) > Math.max(mean * 1.1, mean + 5))
      this.#violation(`shards are unevenly distributed: ${counts}`);
  }

  async #retry(run) {
    for (let attempt = 0; ; attempt++)
      try {
        return await run();
      } catch (error) {
        if (attempt > 100) {
          this.#violation(`an operation still fails after 100 retries: ${error.stack}`);
          return undefined;
        }
        await this.#pause(100);
      }
  }

  /** Checks that every stored segment is referenced by a row in Meta. */
  async #checkLeaks() {
    await this.#pause(30_000);
    const referenced = new Set(
      (await rowsOf(this.meta, 'chain/')).map(({ value }) => JSON.parse(Buffer.from(value.subarray(4)).toString()).id),
    );
    const media = [
      ['bucket', this.#bucket],
      ...[...this.#machines.values()].map(({ node, disk }) => [`disk of ${node}`, disk]),
    ];
    for (const [where, engine] of media)
      for (const id of await engine.list({ prefix: '', limit: 10_000 }))
        if (!referenced.has(id)) this.#violation(`segment ${id} was leaked on the ${where}`);
  }
}

function topicOf(storage, name) {
  const topic = storage.topic(name);
  if (topic === undefined) throw new StorageError('TOPIC_UNKNOWN', name);
  return topic;
}

function recordsIn(chunk) {
  const records = [];
  forEachBatch(chunk, (header, at) => {
    for (const { offset, value } of decodeRecords(chunk.subarray(at, at + header.bytes)))
      records.push({ offset, value: Buffer.from(value).toString() });
  });
  return records;
}

async function rowsOf(meta, prefix) {
  const rows = [];
  for (let page = await meta.list({ prefix }); ; page = await meta.list({ prefix, after: page.entries.at(-1).key })) {
    rows.push(...page.entries);
    if (!page.more) return rows;
  }
}
