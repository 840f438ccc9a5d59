import { encodeBatch, restoreArchive, systemClock, systemRandom } from '@robustmq/core';
import { SeededRandom, VirtualClock } from '@robustmq/core/testing';
import { afterEach, expect, it } from 'vitest';
import { encodeEnd } from '../../src/transactions/control-batch.ts';
import { linkParticipants } from '../../src/transactions/links.ts';
import { consume } from '../storage/consume.ts';
import { ShelfWorld } from './shelf-world.ts';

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

/** @returns the keys that a Kafka consumer reads afterwards */
async function restore(manifest, names) {
  await world.loseAllButArchive();
  const options = { clock: systemClock, random: systemRandom, engines: new Set(['hot', 'cold']), defaultEngine: 'hot' };
  await restoreArchive({ ...options, meta: world.meta, reader: await world.archive(), manifest, instance: 'cold' });
  await world.start();
  const keys = new Set();
  for (const name of names)
    for (const key of (await consume(shardOf(name), (await shardOf(name).offsets()).logStart)).newest.keys())
      keys.add(key);
  return keys;
}

it.each([1, 2])(
  'restores each transaction whole or not at all, wherever the archives end (seed %i)',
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
      const keys = await restore({ ...full, topics }, kept.keys());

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
  },
  120_000,
);

it.each([
  ['hides', 'lost', 0, []],
  ['keeps', 'archived', undefined, ['a/0', 'b/0']],
])('%s a transaction whose shard did not answer and is %s', async (_, __, segmentsOfB, expected) => {
  world = await ShelfWorld.open();
  for (const [name, shards] of Object.entries(TOPICS))
    await world.node.storage.createTopic(name, { overrides: { shards } });
  for (const [name, other] of [
    ['a/0', 'b'],
    ['b/0', 'a'],
  ]) {
    const key = Buffer.from(name);
    const options = { producer: { id: 1, epoch: 0, sequence: 0 }, transactional: true };
    await shardOf(name).append([encodeBatch([{ timestamp: 1, key, value: key }], options)]);
    const links = [{ topicId: topicOf(other).id, shard: 0, end: -1 }];
    await shardOf(name).endTransaction({ producerId: 1, producerEpoch: 0, outcome: 'commit', transaction: 1, links });
  }
  await archiveAll();
  await world.stop();
  const manifest = await world.manifest();
  const [b] = manifest.topics[1].shards;
  b.segments = b.segments.slice(0, segmentsOfB);
  expect([...(await restore(manifest, ['a/0', 'b/0']))]).toEqual(expected);
});

function storageWith(offsets) {
  return {
    topicById: (id) => ({ id, shards: 50_000 }),
    isArchived: ({ id }) => id !== 'local',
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
