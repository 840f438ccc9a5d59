import { TopicMapping } from '@robustmq/broker-common/internal/mqtt';
import { filterMatches } from '@robustmq/broker-common/internal/topics';
import { encodeBatch, noopMetrics, StorageError, silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { NAME_INDEX_TOPIC } from '@robustmq/core/internal/broker';
import { Semaphore } from '@robustmq/core/internal/runtime';
import { MemoryMeta } from '@robustmq/core/testing';
import * as fc from 'fast-check';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { seed } from '../../../../test/support/seeds.ts';
import { HEAD_PREFIX, headCodec } from '../../../common/src/log-index/head-row.ts';
import { RunStore } from '../../../common/src/log-index/run-store.ts';
import { ShardIndex } from '../../../common/src/log-index/shard-index.ts';
import { FakeStorage } from '../../../common/test/fake-storage.ts';
import { Inbox } from '../../src/fanout/inbox.ts';
import { LiveFeed } from '../../src/fanout/live-feed.ts';
import { hashPrefixes, prefixesOf } from '../../src/name-index/prefixes.ts';
import { WANTED_KEY, wantedCodec } from '../../src/name-index/wanted-row.ts';

const mapping = new TopicMapping([], 'mqtt');
const eventually = (query) => expect.poll(query, { timeout: 20_000, interval: 5 });
const numbers = (count, max, salt = 0) => fc.sample(fc.noBias(fc.nat(max)), { numRuns: count, seed: seed + salt });
/** One name in twenty is `hot`, which takes several answers. */
const randomNames = async (count, salt) =>
  (await numbers(count, 1999, salt)).map((n) => (n >= 1900 ? 'hot' : `dev/${n % 500}/${n % 3}`));
const FILTERS = [['dev/7/#'], ['dev/8/1', 'dev/9/+'], ['hot', 'dev/1/#'], ['dev/#'], ['nothing'], ['+/7/1']];

class World {
  storage = new FakeStorage();
  meta = new MemoryMeta();
  names = [];
  shard;
  options = { storage: this.storage, clock: systemClock, logger: silentLogger, maxDecompressedBytes: 1e6 };

  static async with(names) {
    const world = new World();
    world.shard = world.storage.shard(await world.storage.createTopic('mqtt'), 0);
    await world.append(names);
    return world;
  }

  async append(names) {
    for (let at = 0; at < names.length; at += 70) {
      const some = names.slice(at, at + 70);
      const records = some.map((name) => ({ timestamp: Date.now(), key: Buffer.from(name), value: Buffer.of(1) }));
      this.names.push(...some);
      await this.shard.append([encodeBatch(records)]);
    }
  }

  /** The result of a plain scan. */
  matching(filters, from) {
    return this.names.flatMap((name, at) => (at >= from && filters.some((one) => filterMatches(one, name)) ? at : []));
  }

  async runs() {
    const { entries } = await this.meta.list({ prefix: HEAD_PREFIX });
    return entries.flatMap(({ value, key }) => headCodec.decode(value, key).runs);
  }

  /** An index with small runs. Closing it writes nothing, so it is the same as a kill. */
  index(shapes = () => [0b1, 0b11, 0b111], isPaused = undefined) {
    const index = new ShardIndex(this.shard, {
      ...this.options,
      meta: this.meta,
      random: systemRandom,
      store: new RunStore({
        ...this.options,
        signal: new AbortController().signal,
        broker: 'mqtt',
        cacheBytes: 2 ** 25,
      }),
      startMargin: 16_384,
      hashRecord: ({ key }, hashes, all) => hashPrefixes(key, all, hashes),
      merges: new Semaphore(1),
      shapes,
      isPaused,
      maxRecentEntries: () => 700,
    });
    onTestFinished(() => index.close());
    return index;
  }

  /** Checks that no match is left out. @returns how many other offsets a subscriber would read */
  async surplus(index, filters = FILTERS[0], start = 0) {
    const read = new Set();
    for (let from = start, end = this.names.length; from < end;) {
      const { to, offsets } = await index.find({
        ...prefixesOf(mapping, { name: 'mqtt', internal: false }, filters),
        from,
        end,
      });
      expect(to).toBeGreaterThan(from);
      for (const offset of offsets ?? Array.from({ length: to - from }, (_, at) => from + at)) read.add(offset);
      from = to;
    }
    const wanted = this.matching(filters, start);
    expect(wanted.filter((offset) => !read.has(offset))).toEqual([]);
    return read.size - wanted.length;
  }

  async compare(index) {
    for (const filters of FILTERS)
      for (const from of [0, ...(await numbers(3, this.names.length))]) await this.surplus(index, filters, from);
  }

  feed(clock = systemClock) {
    const broker = { instance: 'mqtt', meta: this.meta, node: { id: 1 }, random: systemRandom };
    const options = { protocol: 'mqtt', mapping, metrics: noopMetrics, readBytes: 4096, broker, clock };
    const feed = new LiveFeed({ ...this.options, ...options });
    onTestFinished(() => feed.close());
    return feed;
  }
}

describe('the index of a shard leaves out nothing that a plain scan finds', () => {
  async function stored() {
    const world = await World.with(await randomNames(8000));
    const index = world.index();
    await eventually(() => world.surplus(index)).toBe(0);
    index.close();
    const pages = world.storage.shards(world.storage.topic(NAME_INDEX_TOPIC)).find(({ end }) => end > 0);
    return { world, pages };
  }

  test('after merges, a kill, and appends by a node without an index', async () => {
    const { world } = await stored();
    expect((await world.runs())[0].level).toBe(2);
    await world.append(await randomNames(2000, 1));
    const read = vi.spyOn(world.shard, 'read');
    const index = world.index();
    await world.compare(index);
    await eventually(() => world.surplus(index)).toBe(0);
    expect(Math.min(...read.mock.calls.map(([from]) => from))).toBeGreaterThan(7500);
  });

  test.each([3000, 9000])('when the log was replaced by %i other records', async (count) => {
    const { world } = await stored();
    const other = await World.with(await randomNames(count, 1));
    other.shard.topic = world.shard.topic;
    Object.assign(world, { shard: other.shard, names: other.names });
    await world.compare(world.index());
  });

  test('when its pages are gone, and is then rebuilt', async () => {
    const { world, pages } = await stored();
    await pages.trim(pages.end);
    const index = world.index();
    await world.compare(index);
    await eventually(() => world.surplus(index)).toBe(0);
  });

  test('when its pages cannot be written, and reports its lag meanwhile', async () => {
    const { world, pages } = await stored();
    const append = vi.spyOn(pages, 'append').mockRejectedValue(new StorageError('DISK_FULL', 'full'));
    await world.append(await randomNames(2000, 1));
    const index = world.index();
    await world.compare(index);
    expect(index.lagMs).toBeGreaterThan(0);
    append.mockRestore();
    await eventually(() => index.lagMs).toBe(0);
  });

  test('in shapes that are not indexed, or were added later', async () => {
    const world = await World.with(await randomNames(4000));
    let shapes = [0b1];
    const index = world.index(() => shapes);
    await world.compare(index);
    shapes = [0b1, 0b11];
    await world.append(await randomNames(1000, 1));
    await world.compare(index);
    await eventually(() => world.surplus(index)).toBe(0);
  });

  test('while it is paused, when only a lookup reads the log', async () => {
    const world = await World.with(await randomNames(10));
    const isPaused = vi.fn(() => true);
    const index = world.index(undefined, isPaused);
    await world.compare(index);
    const before = world.shard.reads;
    await world.append(await randomNames(1000, 1));
    await eventually(() => isPaused.mock.calls.length).toBeGreaterThan(1);
    expect(world.shard.reads).toBe(before);
    expect(await world.surplus(index)).toBe(0);
  });

  test('before its start, to which it grows once the scans there have cost as much as a rebuild', async () => {
    const world = await World.with(Array(20_000).fill('other'));
    const index = world.index();
    expect(await world.surplus(index)).toBeGreaterThan(3000);
    for (let device = 0; device < 5; device++) await world.surplus(index);
    await eventually(async () => (await world.runs())[0]?.from).toBe(0);
    await eventually(() => world.surplus(index)).toBe(0);
  });

  test('after retention, which also removes its runs', async () => {
    const { world } = await stored();
    await world.shard.trim(7000);
    expect(await world.surplus(world.index(), FILTERS[0], 7000)).toBe(0);
    expect((await world.runs())[0].to).toBeGreaterThan(7000);
  });

  test.each([
    ['before the round that finds it', 0, 7000, 0],
    ['of records that it had not reached', 8000, 9000, 100],
  ])('after an undo, %s', async (_, from, logStart, later) => {
    const { world } = await stored();
    const index = world.index(undefined, () => true);
    await world.surplus(index);
    await world.append(await randomNames(1100, 1));
    await world.shard.trim(logStart);
    world.shard.keptFrom = from;
    await world.surplus(index, FILTERS[0], logStart);
    await world.shard.trim(from);
    await world.append(await randomNames(later, 2));
    await world.surplus(index, FILTERS[2], from);
  });
});

describe('returning subscribers', () => {
  const subscription = (filter) => ({ filter, qos: 1, noLocal: false, retainAsPublished: false });

  /** The subscriber's queue is full for a moment after every `room` messages. */
  async function resume(feed, filters, from, room = 1e9) {
    const got = [];
    let isFull = false;
    const drain = () => {
      isFull = false;
      inbox.pump();
    };
    const take = ({ offset }) => {
      isFull = got.push(offset) % room === 0;
      if (isFull) setImmediate(drain);
    };
    const inbox = new Inbox({ clientId: 'c', hasRoom: () => !isFull, take }, feed);
    feed.holdFilters(filters, 60_000);
    await feed.resume(inbox, filters.map(subscription), () => from);
    return { got, inbox, filters, from };
  }

  async function expectServed(world, all) {
    for (const { got, filters, from } of all) {
      const wanted = world.matching(filters, from);
      await eventually(() => got.length).toBeGreaterThanOrEqual(wanted.length);
      expect(got).toEqual(wanted);
    }
  }

  test('get what a plain scan finds, in order, while more is published', async () => {
    const world = await World.with(await randomNames(12_000));
    const feed = world.feed();
    const all = [];
    for (const [at, from] of (await numbers(30, 11_000)).entries()) {
      const filters = [...FILTERS, ['+/3/#']][at] ?? [`dev/${at}/#`, ...(at % 7 === 0 ? ['hot'] : [])];
      all.push(await resume(feed, filters, from, 3 + at));
      await world.append(await randomNames(50, at));
      if (at % 10 === 9) await expectServed(world, all.slice(-1));
    }
    await expectServed(world, all);
  });

  test('get the history of a filter that they add during the catch-up', async () => {
    const world = await World.with(await randomNames(5000));
    const feed = world.feed();
    const gate = Promise.withResolvers();
    const get = world.meta.get.bind(world.meta);
    world.meta.get = (key) => gate.promise.then(() => get(key));
    const one = await resume(feed, ['dev/1/#'], 0);
    await feed.subscribe(one.inbox, subscription('dev/2/#'), { offset: 0 });
    gate.resolve();
    await expectServed(world, [{ ...one, filters: ['dev/1/#', 'dev/2/#'] }]);
  });

  test('skip the other traffic in a crowd too, although they left before there was an index', async () => {
    const own = Array.from({ length: 300 }, (_, at) => `dev/${at}`);
    const world = await World.with([...own, ...Array(90_000).fill('dev/other')]);
    const feed = world.feed();
    await expectServed(world, [await resume(feed, ['dev/0'], 0)]);
    const before = world.shard.reads;
    const all = await Promise.all(own.map((name) => resume(feed, [name], 0)));
    await eventually(() => all.every(({ inbox }) => inbox.behind === 0)).toBe(true);
    expect(all.map(({ got }) => got)).toEqual(own.map((_, at) => [at]));
    expect(world.shard.reads - before).toBeLessThan(30); // one pass takes fifty large reads
  });

  test('do not wait for a subscriber that reads everything', async () => {
    const world = await World.with([...Array(40_000).fill('dev/other'), 'dev/1', 'dev/2']);
    const feed = world.feed();
    await expectServed(world, [await resume(feed, ['dev/1'], 0)]);
    const [began, gate] = [Promise.withResolvers(), Promise.withResolvers()];
    const read = world.shard.read.bind(world.shard);
    world.shard.read = async (from, options) => {
      if (from === 0) await (began.resolve() ?? gate.promise);
      return read(from, options);
    };
    const backend = await resume(feed, ['dev/other'], 0);
    await began.promise;
    const devices = [await resume(feed, ['dev/2'], 0), await resume(feed, ['dev/1'], 39_990)];
    await expectServed(world, devices);
    await world.append(['dev/1', 'dev/2']);
    await expectServed(world, devices);
    gate.resolve();
    await expectServed(world, [backend, ...devices]);
  });

  const offsetsRead = (read, end) =>
    read.mock.calls.flatMap(([from, { isolation }]) => (isolation === 'stable' && from < end ? from : []));

  test.each(['dev/#', 'ota/1/update'])(
    'skip the other traffic although they add %s on their return',
    async (filter) => {
      const world = await World.with(Array.from({ length: 5000 }, (_, at) => `dev/${at % 2500}`));
      const read = vi.spyOn(world.shard, 'read');
      const feed = world.feed();
      const { got, inbox } = await resume(feed, ['dev/7'], 0);
      await feed.subscribe(inbox, subscription(filter));
      await world.append([filter.replace('#', 'new')]);
      await eventually(() => got).toEqual([7, 2507, 5000]);
      expect(offsetsRead(read, 5000)).toEqual([7, 2507]);
    },
  );

  test('skip the other traffic in a crowd that gets the same few messages', async () => {
    const world = await World.with(Array.from({ length: 5000 }, (_, at) => (at % 2500 === 7 ? 'all' : 'other')));
    const read = vi.spyOn(world.shard, 'read');
    const feed = world.feed();
    await expectServed(world, await Promise.all(Array.from({ length: 300 }, () => resume(feed, ['all'], 0))));
    expect(new Set(offsetsRead(read, 5000))).toEqual(new Set([7, 2507]));
  });

  test.each(['dev/+/7', '+/a/7'])('skip the other traffic with the filter %s', async (filter) => {
    const world = await World.with(Array.from({ length: 5000 }, (_, at) => `dev/a/${at % 2500}`));
    const read = vi.spyOn(world.shard, 'read');
    await expectServed(world, [await resume(world.feed(), [filter], 0)]);
    expect(offsetsRead(read, 5000)).toEqual([7, 2507]);
  });

  test('get their messages when their filters have more shapes than are indexed', async () => {
    const levels = (bits, other) => [0, 1, 2, 3].map((at) => (bits & (1 << at) ? 'a' : other)).join('/');
    const world = await World.with(Array.from({ length: 160 }, (_, at) => levels(at, 'b')));
    const feed = world.feed();
    const all = [];
    for (let bits = 15; bits > 0; bits--) all.push(await resume(feed, [levels(bits, '+')], 0));
    await expectServed(world, all);
    const wanted = async () => wantedCodec.decode((await world.meta.get(WANTED_KEY)).value, WANTED_KEY).wants;
    await eventually(async () => (await wanted()).map(([, shape]) => shape)).toEqual([
      15, 14, 13, 12, 11, 10, 9, 8, 7, 1, 3,
    ]);
  });

  test('leave no index behind when their sessions have expired', async () => {
    const world = await World.with([]);
    const heads = async () => (await world.meta.list({ prefix: HEAD_PREFIX })).entries;
    const feed = world.feed();
    feed.holdFilters(['dev/1'], 60_000);
    await eventually(heads).toHaveLength(1);
    feed.close();
    world.feed({ ...systemClock, wall: () => Date.now() + 2 * 86_400_000 });
    await eventually(heads).toEqual([]);
  });
});
