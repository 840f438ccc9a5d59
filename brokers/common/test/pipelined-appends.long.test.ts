import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { Publisher } from '@robustmq/broker-common/internal/log';
import { decodeRecords, noopMetrics, StorageError } from '@robustmq/core';
import { MemoryShare, sleep } from '@robustmq/core/internal/runtime';
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { expect, it, onTestFinished } from 'vitest';
import { Nodes, openEngine } from '../../../core/test/cluster/nodes.ts';
import { durableMemoryEngine } from '../../../core/test/storage/durable-memory-engine.ts';
import { batch, readAll } from '../../../core/test/storage/harness.ts';
import { cases } from '../../../test/support/seeds.ts';
import { idempotentAppends } from '../src/log/idempotent-appends.ts';

const UPLOAD_MS = 250;
const MIB = 1024 * 1024;
const range = (length) => Array.from({ length }, (_, i) => i);
const SEEDS = range(cases(16));

/** Three nodes on the virtual clock, two stores that upload periodically, and a publisher on node 1. */
class World {
  clock = new VirtualClock();
  memory = new MemoryShare('requests', 16 * MIB);
  /** The probability of each fault. */
  faultRate = 0;
  /** No upload and no recovery completes before this time. */
  hangsUntil = 0;
  outcomes = [];
  /** Which tokens are exactly-once records. */
  isOnce = () => false;
  sink = {
    published: (token, error, _name, offset) => this.outcomes.push({ token, error, offset }),
    isExactlyOnce: (token) => this.isOnce(token),
  };
  #storages = new Map();

  async start({ seed = 0, owner = 1, isIdempotent = false, retryForMs = 600_000, recoverTimeoutMs = 600_000 } = {}) {
    const { clock, memory } = this;
    this.random = new SeededRandom(seed);
    const nodes = new Nodes();
    const more = [];
    for (const name of ['a', 'b']) more.push([name, await openEngine(this.#store(name), nodes.meta, { clock })]);
    const tuning = { recoverTimeoutMs, maintenanceIntervalMs: 30_000 };
    for (const id of [1, 2, 3]) {
      const options = { clock, more, tuning, random: new SeededRandom(seed * 4 + id), peers: (to) => this.#peer(to) };
      this.#storages.set(id, (await this.run(nodes.start(id, options))).storage);
    }
    onTestFinished(() => this.run(nodes.close()));
    this.storage = this.#storages.get(1);
    const overrides = { engine: 'a', segment: { bytes: 64 * MIB } };
    this.topic = await this.run(this.storage.createTopic('t', { overrides }));
    this.shard = this.storage.shard(this.topic, 0);
    await this.run(this.storage.moveShard(this.topic, 0, owner));
    await this.until(() => this.shard.owner === owner);
    this.isOnce = () => isIdempotent;
    const appendOnce = idempotentAppends(this, retryForMs);
    const limits = { maxPendingBytes: memory.limit, retryForMs, appendOnce };
    this.publisher = new Publisher({ protocol: 'test', clock, memory, metrics: noopMetrics, ...limits });
    return this;
  }

  publish(token, { sink = this.sink, record = { timestamp: 1, key: null, value: Buffer.from(`${token}`) } } = {}) {
    expect(this.publisher.reserve(this.shard, 100)).toBeUndefined();
    this.publisher.publish(this.shard, record, 100, sink ?? undefined, token, '');
  }

  /** Publishes under faults, owner changes and engine changes. Every fifth message has QoS 0. */
  async simulate(count, hangRate = 0) {
    const { random, storage, clock } = this;
    const changes = [];
    this.faultRate = 0.04;
    for (const token of range(count)) {
      this.publish(token, { sink: token % 5 === 0 ? null : this.sink });
      if (random.next() < 0.02)
        changes.push(storage.moveShard(this.topic, 0, random.next() < 0.5 ? 1 : 2 + (token % 2)));
      if (random.next() < 0.02) changes.push(storage.alterTopic('t', { engine: token % 2 ? 'a' : 'b' }));
      if (random.next() < hangRate) this.hangsUntil = clock.monotonic() + 1000 + random.next() * 2000;
      await clock.advance(Math.floor(random.next() * 100));
    }
    this.faultRate = 0;
    await this.run(Promise.all([...changes, this.publisher.drain()]));
    const log = new Map((await this.run(readAll(this.shard))).map((record) => record.split(':').map(Number)));
    expect(this.outcomes.map(({ token }) => token)).toEqual(range(count).filter((token) => token % 5 > 0));
    for (const { token, error, offset } of this.outcomes) if (error === undefined) expect(log.get(offset)).toBe(token);
    expect(this.memory.used).toBe(0);
    return [...log.values()];
  }

  async until(isDone) {
    const giveUpAt = this.clock.monotonic() + 300_000;
    while (!isDone() && this.clock.monotonic() < giveUpAt) await this.clock.advance(10);
    expect(isDone()).toBe(true);
  }

  async run(work) {
    let isDone = false;
    void Promise.allSettled([work]).then(() => {
      isDone = true;
    });
    await this.until(() => isDone);
    return work;
  }

  #mayFail(code, outcome) {
    if (this.random.next() < this.faultRate) throw new StorageError(code, 'injected', { outcome });
  }

  #store(name) {
    const { clock } = this;
    const sound = durableMemoryEngine({ durability: 'object-store', placement: 'cluster' });
    const nextUpload = async () => {
      do await sleep({ clock }, UPLOAD_MS - (clock.monotonic() % UPLOAD_MS));
      while (clock.monotonic() < this.hangsUntil);
    };
    const slowWriter = (writer) =>
      override(writer, {
        append: async (batches, options) => {
          await nextUpload();
          this.#mayFail('DISK_FULL', 'none');
          this.#mayFail('STORE_UNAVAILABLE', 'unknown');
          const result = await writer.append(batches, options);
          this.#mayFail('STORE_UNAVAILABLE', 'unknown');
          return result;
        },
      });
    const open = async (context) => {
      const engine = await sound.open(context);
      return override(engine, {
        create: async (...args) => slowWriter(await engine.create(...args)),
        recover: (...args) => nextUpload().then(() => engine.recover(...args)),
      });
    };
    return { ...sound, name, open };
  }

  /** Only the batches reach the owner, as in every release. */
  #peer(id) {
    const ownShard = (topic, index) => {
      const shard = this.#storages.get(id).ownShard(topic, index);
      const append = async (batches) => {
        const copies = batches.map((bytes) => Uint8Array.from(bytes));
        this.#mayFail('NODE_DOWN', 'none');
        const result = await shard.append(copies);
        this.#mayFail('TIMEOUT', 'unknown');
        return result;
      };
      return override(shard, { append });
    };
    return this.#storages.has(id) ? override(this.#storages.get(id), { ownShard }) : undefined;
  }
}

function override(target, members) {
  return new Proxy(target, {
    get: (_, key) => members[key] ?? (typeof target[key] === 'function' ? target[key].bind(target) : target[key]),
  });
}

it.each(SEEDS)(
  'stores each message once and in order through faults, moves and engine changes (seed %i)',
  async (seed) => {
    const world = await new World().start({ seed, owner: 1 + (seed % 2) });
    expect(await world.simulate(200)).toEqual(range(200));
    expect(world.outcomes.filter(({ error }) => error !== undefined)).toEqual([]);
  },
);

it.each(SEEDS)('keeps the order when appends time out, and never repeats a QoS 0 message (seed %i)', async (seed) => {
  const world = await new World().start({ seed, owner: 1 + (seed % 2), recoverTimeoutMs: 400 });
  const log = await world.simulate(200, 0.02);
  // with retries left, a temporary error is reported only for a message that is known to be stored
  for (const { token, error } of world.outcomes) if (error?.retryable) expect(log).toContain(token);
  const firstCopies = [...new Set(log)];
  expect(firstCopies).toEqual(firstCopies.toSorted((a, b) => a - b));
  expect(log.filter((token) => token % 5 === 0)).toEqual(firstCopies.filter((token) => token % 5 === 0));
});

it.each(SEEDS)('stores idempotent appends once and in order, even if they time out (seed %i)', async (seed) => {
  const world = await new World().start({ seed, owner: 1 + (seed % 2), recoverTimeoutMs: 400, isIdempotent: true });
  expect(await world.simulate(200, 0.02)).toEqual(range(200));
  expect(world.outcomes.filter(({ error }) => error !== undefined)).toEqual([]);
});

it.each(SEEDS)('never repeats an exactly-once record among others, and keeps the order (seed %i)', async (seed) => {
  const limits = { recoverTimeoutMs: 400, retryForMs: seed % 4 < 2 ? 600_000 : 900 };
  const world = await new World().start({ seed, owner: 1 + (seed % 2), ...limits });
  world.isOnce = (token) => token % 7 === 1;
  const log = await world.simulate(200, 0.02);
  const firstCopies = [...new Set(log)];
  expect(firstCopies).toEqual(firstCopies.toSorted((a, b) => a - b));
  expect(log.filter(world.isOnce)).toEqual(firstCopies.filter(world.isOnce));
});

it.each(SEEDS)(
  'never repeats or falsely acknowledges an idempotent append that it gives up (seed %i)',
  async (seed) => {
    const limits = { recoverTimeoutMs: 400, retryForMs: 900 };
    const world = await new World().start({ seed, owner: 1 + (seed % 2), ...limits, isIdempotent: true });
    const log = await world.simulate(200, 0.02);
    expect(log).toEqual([...new Set(log)].toSorted((a, b) => a - b));
  },
);

it.each([
  [1, false],
  [2, false],
  [1, true],
  [2, true],
])(
  'puts the messages behind a slow append into the same upload (owner %i, idempotent %s)',
  async (owner, isIdempotent) => {
    const world = await new World().start({ owner, isIdempotent });
    world.publish(0);
    await world.run(world.publisher.drain());
    const since = world.clock.monotonic();
    for (const token of range(20)) {
      world.publish(token);
      await world.clock.advance(1);
    }
    await world.run(world.publisher.drain());
    expect(world.clock.monotonic() - since).toBeLessThan(1.5 * UPLOAD_MS);
  },
);

it('dispatches more than four groups to a slow engine', async () => {
  const world = await new World().start();
  await world.run(world.shard.append([batch(['first'])]));
  const since = world.clock.monotonic();
  const appends = [];
  for (const token of range(10)) {
    appends.push(world.shard.append([batch([`${token}`])]));
    await world.clock.advance(1);
  }
  await world.run(Promise.all(appends));
  expect(world.clock.monotonic() - since).toBeLessThan(1.5 * UPLOAD_MS);
});

it('keeps one copy of a record that is pipelined to a hung store, and retries it unchanged', async () => {
  const world = await new World().start();
  const headers = [{ key: 'größe', value: Buffer.from('h') }];
  const record = () => ({ timestamp: 7, key: Buffer.from('k'), value: Buffer.from('v'), headers });
  world.hangsUntil = world.clock.monotonic() + 5000;
  world.publish(0);
  await world.clock.advance(0);
  const original = new WeakRef(record());
  world.publish(1, { record: original.deref() });
  await world.clock.advance(1000);
  setFlagsFromString('--expose-gc');
  runInNewContext('gc')();
  expect(original.deref()).toBeUndefined();
  world.faultRate = 1;
  await world.clock.advance(5000);
  world.faultRate = 0;
  await world.run(world.publisher.drain());
  const { chunks } = await world.run(world.shard.read(1, { maxBytes: MIB }));
  expect(decodeRecords(Buffer.from(chunks[0]))).toMatchObject([record()]);
});
