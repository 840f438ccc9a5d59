import { encodeBatch, StorageError, systemClock, systemRandom } from '@robustmq/core';
import { restoreArchive } from '@robustmq/core/internal/archive';
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { afterEach, expect, it } from 'vitest';
import { linkParticipants } from '../../src/archive/links.ts';
import { encodeEnd } from '../../src/batch/transactions/control-batch.ts';
import { consume } from '../storage/consume.ts';
import { SHELF_ENGINES, ShelfWorld } from './shelf-world.ts';

let world: ShelfWorld;
afterEach(() => world?.remove());

const TOPICS = { a: 20, b: 20, c: 1 };
const SHARDS = Object.entries(TOPICS).flatMap(([name, n]) => Array.from({ length: n }, (_, at) => `${name}/${at}`));
const topicOf = (name) => world.node.storage.topic(name[0]);
const shardOf = (name) => world.node.storage.shard(topicOf(name), Number(name.slice(2)));

/** Three producers with overlapping transactions. Some abort, and some have shards without records. */
async function produce(below) {
  const sequences = new Map();
  const open = new Map();
  const ended = [];
  const mayRoll = (name) => below(3) === 0 && shardOf(name).log.rollNow();
  for (let step = 1; step < 40 || open.size > 0; step++) {
    const id = below(3);
    const current = open.get(id);
    if (current === undefined && step < 40) {
      const shards = below(4) === 0 ? SHARDS : ['a/0', 'a/1', 'b/0', 'c/0'].toSpliced(below(4), 1 + below(2));
      const offsets = new Map();
      for (const name of shards.slice(shards !== SHARDS && below(3) === 0 ? 1 : 0)) {
        const sequence = sequences.get(id + name) ?? 0;
        sequences.set(id + name, sequence + 1);
        const key = Buffer.from(`${step} ${name}`);
        const options = { producer: { id, epoch: 0, sequence }, transactional: true };
        offsets.set(
          name,
          (await shardOf(name).append([encodeBatch([{ timestamp: 1, key, value: key }], options)])).base,
        );
        await mayRoll(name);
      }
      open.set(id, { id, number: step, shards, offsets, ends: new Map(), outcome: below(4) ? 'commit' : 'abort' });
    } else if (current !== undefined) {
      const { shards, outcome, number, ends } = current;
      const partitions = {};
      if (outcome === 'commit')
        for (const name of shards)
          partitions[topicOf(name).id] = [...(partitions[topicOf(name).id] ?? []), Number(name.slice(2))];
      const linksOf = await linkParticipants(world.node.storage, new VirtualClock(0), partitions);
      for (const name of shards) {
        const links = linksOf(topicOf(name).id, Number(name.slice(2)));
        await shardOf(name).endTransaction({ producerId: id, producerEpoch: 0, outcome, transaction: number, links });
        ends.set(name, (await shardOf(name).offsets()).committed);
        await mayRoll(name);
      }
      open.delete(id);
      ended.push(current);
    }
  }
  return ended;
}

async function archiveAll() {
  let total = 0;
  for (const name of SHARDS) {
    await shardOf(name).log.rollNow();
    total += (await shardOf(name).offsets()).committed;
  }
  const listed = async () =>
    (await world.manifest()).topics
      .flatMap(({ shards }) => shards.flatMap(({ segments }) => segments))
      .reduce((sum, { base, end }) => sum + end - base, 0);
  await expect.poll(listed, { timeout: 60_000 }).toBe(total);
}

/** @returns the keys that a Kafka consumer reads afterwards, and the reported offsets by shard */
async function restore(manifest, names, damaged = []) {
  await world.loseAllButArchive();
  const options = { clock: systemClock, random: systemRandom, engines: SHELF_ENGINES, defaultEngine: 'hot' };
  const archive = await world.archive();
  const openReader = (place) =>
    damaged.includes(place) ? Promise.reject(new StorageError('CORRUPT', 'damaged')) : archive.openReader(place);
  const reader = new Proxy(archive, {
    get: (target, name) => (name === 'openReader' ? openReader : (target[name]?.bind?.(target) ?? target[name])),
  });
  const { topics } = await restoreArchive({ ...options, meta: world.meta, reader, manifest, instance: 'cold' });
  const unverified = {};
  for (const { name, shards } of topics)
    for (const one of shards) if (one.unverified) unverified[`${name}/${one.shard}`] = one.unverified;
  await world.start();
  const keys = new Set();
  for (const name of names)
    for (const key of (await consume(shardOf(name), (await shardOf(name).offsets()).logStart)).newest.keys())
      keys.add(key);
  return { keys, unverified };
}

it.each([1, 2])(
  'restores each transaction whole or not at all, wherever the archives end, and reports it at gaps and damage (seed %i)',
  async (seed) => {
    const random = new SeededRandom(seed);
    const below = (bound) => Number.parseInt(random.uuid().slice(0, 8), 16) % bound;
    world = await ShelfWorld.open();
    // small segments are not merged, and markers with links exceed this message size
    for (const [name, shards] of Object.entries(TOPICS))
      await world.node.storage.createTopic(name, {
        overrides: { shards, maxMessageBytes: 200, segment: { bytes: 1024 } },
      });
    const transactions = await produce(below);
    await archiveAll();
    await world.stop();
    const full = await world.manifest();
    // all restores use the same objects
    world.wrapCold = (instance) => {
      instance.engine.delete = async () => {};
      return instance;
    };
    const seen = { whole: 0, hidden: 0 };
    for (let round = 0; round < 15; round++) {
      const skipped = 'abc'[below(6)];
      const odds = [3, 10, 30][below(3)];
      const kept = new Map();
      const cut = (name, shard) => {
        const segments = shard.segments.slice(0, below(odds) === 0 ? below(shard.segments.length) : undefined);
        const logStart = below(8) === 0 ? (segments[below(segments.length + 1)]?.end ?? 0) : 0;
        kept.set(`${name}/${shard.shard}`, { logStart, end: segments.at(-1)?.end ?? 0 });
        return { ...shard, logStart, segments: segments.filter(({ end }) => end > logStart) };
      };
      const topics = full.topics
        .filter(({ name }) => name !== skipped)
        .map((topic) => ({ ...topic, shards: topic.shards.map((shard) => cut(topic.name, shard)) }));
      const { keys } = await restore({ ...full, topics }, kept.keys());

      const cutProducers = new Set();
      for (const { id, number, outcome, offsets, ends } of transactions) {
        const retained = [...offsets].filter(([name, offset]) => offset >= kept.get(name)?.logStart);
        const visible = retained.filter(([name]) => keys.has(`${number} ${name}`)).length;
        if (outcome === 'commit' && [...ends].some(([name, end]) => end > kept.get(name)?.end)) cutProducers.add(id);
        const allowed = outcome === 'abort' ? [0] : cutProducers.has(id) ? [0, retained.length] : [retained.length];
        expect(allowed, `round ${round}, transaction ${number}`).toContain(visible);
        if (outcome === 'commit') seen[visible > 0 ? 'whole' : 'hidden']++;
      }
      expect(await world.node.storage.allocateProducerId()).toBeGreaterThan(0);
    }
    expect(Math.min(seen.whole, seen.hidden)).toBeGreaterThan(20);

    expect((await restore(full, [])).unverified).toEqual({});
    let partial = 0;
    for (let round = 0; round < 12; round++) {
      const damaged = [];
      const harm = (segment) => {
        if (below(12) > 0) return segment;
        if (round % 2 === 0) return [];
        damaged.push(segment.place);
        return segment;
      };
      const cut = (shard) => ({ ...shard, segments: shard.shard < 2 ? shard.segments.flatMap(harm) : shard.segments });
      const topics = full.topics.map((topic) => ({ ...topic, shards: topic.shards.map(cut) }));
      if (round % 2 === 1) topics[2].shards[0].segments.splice(-3);
      const { keys, unverified } = await restore({ ...full, topics }, SHARDS, damaged);
      for (const { number, offsets, outcome } of transactions) {
        const visible = [...offsets].filter(([name]) => keys.has(`${number} ${name}`));
        if (outcome === 'commit' && visible.length === offsets.size) continue;
        partial += visible.length;
        const silent = visible.filter(([name, at]) => !(unverified[name]?.base <= at && at < unverified[name].end));
        expect(silent, `gaps or damage: round ${round}, transaction ${number}`).toEqual([]);
      }
    }
    expect(partial).toBeGreaterThan(10);
  },
  120_000,
);

/** Archives one transaction, between two segments of plain records. @returns the manifest */
async function archiveOne(names, linksOf, marker = { transaction: 1 }) {
  world = await ShelfWorld.open();
  for (const [name, shards] of Object.entries(TOPICS))
    await world.node.storage.createTopic(name, { overrides: { shards, segment: { bytes: 1024 } } });
  const append = async (name, key, options) => {
    const record = { timestamp: 1, key: Buffer.from(key), value: Buffer.alloc(600) };
    await shardOf(name).append([encodeBatch([record], options)]);
  };
  for (const name of names) {
    await append(name, 'plain');
    await shardOf(name).log.rollNow();
    await append(name, name, { producer: { id: 1, epoch: 0, sequence: 0 }, transactional: true });
    const links = linksOf(name);
    await shardOf(name).endTransaction({ producerId: 1, producerEpoch: 0, outcome: 'commit', ...marker, links });
    await shardOf(name).log.rollNow();
    await append(name, 'plain');
  }
  await archiveAll();
  await world.stop();
  return world.manifest();
}

const PAIR = ['a/0', 'b/0'];
const REPORTED = { 'a/0': { base: 1, end: 3 } };
const linkTo = (name, end) => ({ topicId: topicOf(name).id, shard: Number(name.slice(2)), end });

it.each([
  ['hides', 'is lost', () => ({ segments: [] }), [], {}],
  ['keeps', 'is archived', () => ({}), PAIR, {}],
  ['hides', 'has a fast clock', ([first]) => ({ segments: [{ ...first, appendMaxTs: Date.now() + 60_000 }] }), [], {}],
  ['reports', 'was emptied by retention', () => ({ segments: [], logStart: 1 }), ['a/0'], REPORTED],
  [
    'reports',
    'has expired around an owed record',
    ([first]) => ({ segments: [{ ...first, appendMaxTs: Date.now() + 60_000 }], expiredTo: 1 }),
    ['a/0'],
    REPORTED,
  ],
])('%s a transaction whose shard did not answer and %s', async (_, __, change, visible, unverified) => {
  const manifest = await archiveOne(PAIR, (name) => [linkTo(name === 'a/0' ? 'b/0' : 'a/0', -1)]);
  const [b] = manifest.topics[1].shards;
  Object.assign(b, change(b.segments));
  expect(await restore(manifest, PAIR)).toEqual({ keys: new Set(['plain', ...visible]), unverified });
});

it.each([
  ['reports a transaction that 0.1.0 committed', () => undefined, REPORTED],
  ['reports a transaction that 0.1.0 archived', () => [linkTo('b/0', 1)], REPORTED],
  ['does not report a transaction with one archived shard', () => [], {}],
])('%s', async (_, linksOf, unverified) => {
  const manifest = await archiveOne(['a/0'], linksOf);
  for (const segment of manifest.topics[0].shards[0].segments) delete segment.linked;
  expect((await restore(manifest, [])).unverified).toEqual(unverified);
});

it.each([
  ['reports a transaction that a mirror copied from Kafka', 'kafka', 3, REPORTED],
  ["does not report a broker's own transaction after a promotion", 'kafka', 1, {}],
  ["does not report a broker's own transaction on a standby", 'robustmq', 3, {}],
])('%s', async (_, kind, end, unverified) => {
  const manifest = await archiveOne(['a/0'], () => undefined, {});
  manifest.topics[0].promoted = { source: 'old', kind, at: 1, ends: [end], hadOwnRetention: true };
  expect((await restore(manifest, [])).unverified).toEqual(unverified);
});

it('reports a transaction if no remaining marker names its lost shard', async () => {
  const ring = SHARDS.slice(0, 18);
  const manifest = await archiveOne(ring, (name) =>
    Array.from({ length: 16 }, (_, at) => linkTo(ring[(ring.indexOf(name) + at + 1) % 18], 2)),
  );
  for (const shard of manifest.topics[0].shards.slice(1, 18))
    Object.assign(shard, { segments: [], logStart: shard.shard === 17 ? 0 : 4 });
  expect(await restore(manifest, ring)).toEqual({ keys: new Set(['plain', 'a/0']), unverified: REPORTED });
});

function storageWith(offsets) {
  return {
    topicById: (id) => ({ id, shards: 50_000 }),
    placement: { isArchived: ({ id }) => id !== 'local' },
    noteLinkedTopics() {},
    shard: (_, at) => ({ offsets: () => offsets(at) }),
  };
}

it('a marker stays small in a transaction of 5,000 shards', async () => {
  const partitions = { t: Array.from({ length: 5000 }, (_, at) => at) };
  const linksOf = await linkParticipants(
    storageWith(async () => ({ committed: 1e9 })),
    new VirtualClock(0),
    partitions,
  );
  for (const shard of [0, 4999])
    expect(
      encodeEnd({ producerId: 1, producerEpoch: 0, ending: 'commit', links: linksOf('t', shard) }, 0).length,
    ).toBeLessThan(500);
});

it('links a shard that fails or hangs without its offset, and no shard that is not archived', async () => {
  const clock = new VirtualClock(0);
  const storage = storageWith((at) => (at === 1 ? new Promise(() => {}) : Promise.reject(new Error('down'))));
  const linking = linkParticipants(storage, clock, { t: [0, 1, 2], local: [0] });
  await clock.advance(0);
  await clock.advance(1000);
  expect((await linking)('t', 0)).toEqual([1, 2].map((shard) => ({ topicId: 't', shard, end: -1 })));
});
