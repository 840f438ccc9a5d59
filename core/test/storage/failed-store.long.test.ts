import { type MaintainOptions, noopMetrics, StorageError } from '@robustmq/core';
import type { EngineInstance } from '@robustmq/core/internal/engine';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { afterEach, describe, expect, it } from 'vitest';
import { segmentIdPrefix } from '../../src/chain/chain.ts';
import type { LogShard } from '../../src/shard/shard.ts';
import { delegateDeletion } from '../../src/shard/upkeep/drops.ts';
import { durableMemoryEngine } from './durable-memory-engine.ts';
import { batch, type Node, openInstanceOf, openNode } from './harness.ts';

const MINUTE = 60_000;
/** The default of the configuration file. */
const ROUND_MS = 30_000;
const FAULTS = ['refuses', 'hangs', 'is slow'] as const;
const FAULTY_METHODS = new Set<string | symbol>(['ingest', 'delete', 'recover', 'openReader', 'list', 'maintain']);

/** A node whose first instance, `bad`, can fail in every call. */
class World {
  readonly clock = new VirtualClock();
  readonly meta = new MemoryMeta();
  readonly engines = new Map<string, EngineInstance>();
  readonly gauges = new Map<string, () => number>();
  fault: (typeof FAULTS)[number] | undefined;
  maintainGood = (_options: MaintainOptions): void => {};
  node!: Node;

  async start(): Promise<this> {
    for (const name of ['bad', 'hot', 'good']) {
      if (this.engines.has(name)) continue;
      const instance = await openInstanceOf(durableMemoryEngine(), name, this.meta, undefined, this.clock);
      if (name === 'good') instance.engine.maintain = async (options) => this.maintainGood(options);
      this.engines.set(name, name === 'bad' ? this.#faulty(instance) : instance);
    }
    const { meta, engines, clock } = this;
    this.node = await openNode({
      meta,
      engines,
      clock,
      metrics: {
        ...noopMetrics,
        gauge: (name, _, read, labels) => this.gauges.set(`${name} ${labels?.instance}`, read),
      },
      tuning: { maintenanceIntervalMs: ROUND_MS },
      defaults: { engine: 'hot' },
    });
    return this;
  }

  /** Creates a topic with a record in each shard. */
  async topic(name: string, overrides: object): Promise<LogShard[]> {
    const { storage } = this.node;
    const shards = storage.shards(await storage.createTopic(name, { overrides })) as LogShard[]; // on a single node
    const appended = Promise.all(shards.map((shard) => shard.append([batch(['a'])])));
    await this.clock.advance(10);
    await appended;
    return shards;
  }

  async close(): Promise<void> {
    const closed = this.node.close();
    await this.clock.advance(10_000);
    await closed;
  }

  #faulty(instance: EngineInstance): EngineInstance {
    const engine = new Proxy(instance.engine, {
      get: (target, name) => {
        const member: unknown = Reflect.get(target, name);
        if (typeof member !== 'function') return member;
        if (!FAULTY_METHODS.has(name)) return member.bind(target);
        return async (...args: unknown[]) => {
          const { fault } = this;
          if (fault === 'hangs') await new Promise(() => {});
          if (fault !== undefined) await new Promise<void>((resolve) => this.clock.timer(29_000, resolve));
          if (fault === 'refuses') throw new StorageError('STORE_UNAVAILABLE', 'connection refused');
          return Reflect.apply(member, target, args);
        };
      },
    });
    return { ...instance, engine };
  }
}

let world: World;
afterEach(() => world.close());

const instancesOf = ({ log }: LogShard): string[] => log.rows.map(({ instance }) => instance);
const archiveTo = (to: string) => ({ archive: { to, after: 1000, keepLocal: 0 } });
const behind = () => world.node.storage.status().warnings?.filter(({ code }) => code === 'MAINTENANCE_BEHIND');

describe.each(FAULTS)('While one store %s', (fault) => {
  it('segments are archived to another one in the next round', async () => {
    world = await new World().start();
    await world.topic('other', { shards: 12, ...archiveTo('bad') });
    world.fault = fault;
    await world.clock.advance(2 * ROUND_MS);
    const [shard] = await world.topic('orders', archiveTo('good'));
    await shard.log.rollNow();
    await world.clock.advance(ROUND_MS + 1000);
    expect(instancesOf(shard)).toEqual(['good']);
  });

  it('moves out of it do not delay other moves to the same target', async () => {
    world = await new World().start();
    for (const { log } of await world.topic('other', { shards: 12, engine: 'bad' })) await log.rollNow();
    // the restart closes the readers of these segments
    await world.close();
    world.fault = fault;
    await world.start();
    await world.node.storage.alterTopic('other', archiveTo('good'));
    const [shard] = await world.topic('orders', archiveTo('good'));
    await shard.log.rollNow();
    await world.clock.advance(ROUND_MS + 1000);
    expect(instancesOf(shard)).toEqual(['good']);
  });

  it('retention deletes the segments of other instances on time', async () => {
    world = await new World().start();
    await world.topic('other', { shards: 12, engine: 'bad', retention: { ms: 1000 } });
    await world.topic('deleted', { shards: 12, engine: 'bad' });
    await world.topic('orders', { retention: { ms: 5 * MINUTE } });
    world.fault = fault;
    await world.node.storage.deleteTopic('deleted');
    // the retention, a round, and the grace period
    await world.clock.advance(5 * MINUTE + ROUND_MS + MINUTE + 1000);
    expect(await world.engines.get('hot')?.engine.list({ prefix: '', limit: 10 })).toEqual([]);
  });

  it('deleted topics leave the other instances at once, and their orphans after the grace period', async () => {
    world = await new World().start();
    const { storage } = world.node;
    const { engine } = world.engines.get('hot');
    await world.topic('other', { shards: 12, engine: 'bad' });
    await world.topic('orders', {});
    const { id } = storage.topic('orders');
    world.fault = fault;
    for (const name of ['other', 'orders']) void storage.deleteTopic(name);
    await world.clock.advance(1000);
    expect(await engine.list({ prefix: '', limit: 10 })).toEqual([]);
    const options = { base: 0, epoch: 1, config: {}, state: new Uint8Array() };
    await (await engine.create(`${segmentIdPrefix(id)}orphan`, options)).seal();
    await world.clock.advance(MINUTE + ROUND_MS);
    expect(await engine.list({ prefix: '', limit: 10 })).toEqual([]);
  });

  it('other instances are maintained in every round', async () => {
    world = await new World().start();
    await world.clock.advance(1);
    world.fault = fault;
    const calls: number[] = [];
    world.maintainGood = () => void calls.push(world.clock.monotonic());
    await world.clock.advance(3 * ROUND_MS);
    expect(calls).toEqual([ROUND_MS, 2 * ROUND_MS, 3 * ROUND_MS]);
  });

  it('shards on other instances are recovered after a crash', async () => {
    world = await new World().start();
    // topics are scanned in the order of their random ids
    for (let i = 0; i < 8; i++) for (const engine of ['bad', 'hot']) await world.topic(`${engine}${i}`, { engine });
    await world.close();
    world.fault = fault;
    await world.start();
    await world.clock.advance(1000);
    const { storage } = world.node;
    for (let i = 0; i < 8; i++) expect(storage.offsetsInMemory(storage.topic(`hot${i}`), 0)?.committed).toBe(1);
  });
});

it('segments leave the disk oldest first, also if they go to different tiers', async () => {
  world = await new World().start();
  const [shard] = await world.topic('orders', { segment: { bytes: 1024 } });
  for (let i = 0; i < 6; i++) {
    const appended = shard.append([batch(['x'.repeat(1000)])]).then(() => shard.log.rollNow());
    await world.clock.advance(10 * MINUTE);
    await appended;
  }
  const bases: number[] = [];
  for (const name of ['good', 'bad']) {
    const { engine } = world.engines.get(name);
    const { ingest } = engine;
    engine.ingest = (id, options, batches) => {
      bases.push(options.base);
      return ingest.call(engine, id, options, batches);
    };
  }
  const tiers = [{ to: 'bad', after: 32 * MINUTE }];
  void world.node.storage.alterTopic('orders', { archive: { ...archiveTo('good').archive, tiers } });
  await world.clock.advance(2 * ROUND_MS);
  expect(instancesOf(shard).slice(-4)).toEqual(['bad', 'good', 'good', 'good']);
  expect(bases).toEqual(bases.toSorted((a, b) => a - b));
  expect(bases.length).toBeGreaterThan(5);
});

it('a deleted topic leaves the healthy instances while its archive refuses deletions', async () => {
  world = await new World().start();
  const shards = await world.topic('t', { shards: 60, archive: { to: 'bad', after: 1000, keepLocal: 60 * MINUTE } });
  await world.clock.advance(3 * ROUND_MS);
  expect(shards.flatMap(instancesOf)).toEqual(Array(60).fill('bad'));
  world.engines.get('bad').engine.delete = () => Promise.reject(new StorageError('IO_ERROR', 'access denied'));
  await world.node.storage.deleteTopic('t');
  await world.clock.advance(1000);
  expect(await world.engines.get('hot')?.engine.list({ prefix: '', limit: 100 })).toEqual([]);
});

it('a deleted topic is forgotten once its store is back', async () => {
  world = await new World().start();
  await world.topic('other', { shards: 3, engine: 'bad' });
  world.fault = 'refuses';
  void world.node.storage.deleteTopic('other');
  await world.clock.advance(10 * MINUTE);
  const deleting = async () => (await world.meta.list({ prefix: 'deleting/', limit: 10 })).entries;
  expect(await deleting()).toHaveLength(1);
  world.fault = undefined;
  await world.clock.advance(4 * MINUTE);
  expect(await deleting()).toEqual([]);
  expect(await world.engines.get('bad').engine.list({ prefix: '', limit: 10 })).toEqual([]);
});

it('deleted bytes that are still stored have a metric', async () => {
  world = await new World().start();
  const pending = { bytes: 1234, objects: 0, neighbors: [] };
  const value = { pending: async () => pending, expedite: () => {} };
  Object.defineProperty(world.engines.get('good').engine, 'erasure', { value });
  const unerased = () => world.gauges.get('robust_unerased_bytes good')?.();
  await world.clock.advance(11 * MINUTE);
  expect(unerased()).toBe(1234);
  pending.bytes = 0;
  await world.clock.advance(180 * MINUTE);
  expect(unerased()).toBe(0);
});

describe('Segments that their engine has yet to delete count as unerased', () => {
  const counted = async () => [
    world.gauges.get('robust_unerased_bytes bad')(),
    await world.node.storage.unerasedBytes('bad'),
  ];

  async function start() {
    world = await new World().start();
    const value = { pending: async () => ({ bytes: 0, objects: 0, neighbors: [] }), expedite: () => {} };
    Object.defineProperty(world.engines.get('bad').engine, 'erasure', { value });
  }

  it.each(['retention', 'deletion', 'retention and deletion'])('after %s', async (cause) => {
    await start();
    const [shard] = await world.topic('t', { engine: 'bad', retention: { ms: MINUTE } });
    await shard.log.rollNow();
    const [{ bytes }] = shard.log.rows;
    world.fault = 'refuses';
    if (cause.includes('retention')) await world.clock.advance(5 * MINUTE);
    if (cause.includes('deletion')) void world.node.storage.deleteTopic('t');
    await world.clock.advance(11 * MINUTE);
    expect(await counted()).toEqual([bytes, bytes]);
    world.fault = undefined;
    await world.clock.advance(180 * MINUTE);
    expect(await counted()).toEqual([0, 0]);
  });

  it('while their deletion is left to the controller', async () => {
    await start();
    const engines = new Map([['bad', { engine: { shelf: {} }, capabilities: { placement: 'cluster' } }]]);
    const put = delegateDeletion(
      { cluster: { isController: false, diskOf: () => undefined }, engines },
      { instance: 'bad', id: 's', bytes: 70 },
    );
    await world.meta.commit({ id: 'drop', puts: [put] });
    await world.clock.advance(11 * MINUTE);
    expect(await counted()).toEqual([70, 70]);
  });
});

describe('Engine maintenance', () => {
  it('is repeated at once while it makes progress, and otherwise in the next round', async () => {
    world = await new World().start();
    await world.clock.advance(1);
    const calls: number[] = [];
    world.maintainGood = ({ unfinished }) =>
      unfinished?.({ waitedMs: 0, canContinue: calls.push(world.clock.monotonic()) < 3 });
    await world.clock.advance(2 * ROUND_MS);
    expect(calls).toEqual([ROUND_MS, ROUND_MS, ROUND_MS, 2 * ROUND_MS]);
  });

  it('has a metric for its backlog, and a warning until it has caught up', async () => {
    world = await new World().start();
    world.maintainGood = ({ unfinished }) => unfinished?.({ waitedMs: world.clock.monotonic(), canContinue: false });
    const backlog = () => world.gauges.get('robust_maintenance_backlog_seconds good')?.();
    await world.clock.advance(9 * MINUTE);
    expect([backlog(), behind()]).toEqual([540, []]);
    await world.clock.advance(2 * MINUTE);
    expect(behind()).toMatchObject([{ where: 'good' }]);
    world.maintainGood = () => {};
    await world.clock.advance(ROUND_MS);
    expect([backlog(), behind()]).toEqual([0, []]);
  });

  it('that hangs causes a warning, and the node stays ready', async () => {
    world = await new World().start();
    await world.topic('other', archiveTo('bad'));
    world.fault = 'hangs';
    await world.clock.advance(12 * MINUTE);
    expect(behind()).toMatchObject([{ where: 'bad' }, { where: 'hot to bad' }]);
    expect(world.node.storage.status().ready).toBe(true);
  });
});
