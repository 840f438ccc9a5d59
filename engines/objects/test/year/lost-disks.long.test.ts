/** All disks are lost at some moment. A consumer of the restored node is compared with what producers were told. */
import { encodeBatch } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { describe, expect, test } from 'vitest';
import { linkParticipants } from '../../../../core/src/archive/links.ts';
import { at as copied, mirrorOn } from '../../../../core/test/mirror/source-log.ts';
import { consume } from '../../../../core/test/storage/consume.ts';
import { batch, readAll } from '../../../../core/test/storage/harness.ts';
import { cases, seed } from '../../../../test/support/seeds.ts';
import { HEAVY_FAULTS, NO_FAULTS } from '../support/fault-profile.ts';
import { POLICY, YearCluster } from './cluster.ts';
import { HOUR, MINUTE } from './skipping-clock.ts';

async function openWorld(kind, { nodes = 1, from = 1 } = {}) {
  const cluster = new YearCluster(new SeededRandom(from), { lake: kind });
  await (nodes > 1 ? cluster.found(nodes) : cluster.start(1));
  return worldOf(cluster);
}

function worldOf(cluster) {
  const { clock, random } = cluster;
  const storage = () => cluster.running[0].storage;
  const shard = (name, index = 0) => cluster.shard(name, index)?.shard;
  const { objects } = cluster.stores.get('lake').bucket;
  return {
    cluster,
    clock,
    random,
    storage,
    shard,
    objects,
    logs: () => [...objects.keys()].filter((key) => key.includes('/log/')),
    pass: (ms) => clock.run(sleep(cluster, ms)),
    create: (name, more = {}) => clock.run(storage().createTopic(name, { overrides: { engine: 'lake', ...more } })),
    write: (name, value) => clock.run(shard(name).append([batch([value])])),
    read: (name, index = 0) => clock.run(readAll(shard(name, index))),
    names: () => [...storage().topics()].map(({ name }) => name).sort(),
    async restore() {
      let missing = [];
      const restored = await cluster.restored(random, { missing: (ranges) => (missing = ranges) });
      return { ...worldOf(restored), missing };
    },
  };
}

async function commit({ clock, storage, shard }, topics) {
  const linksOf = await linkParticipants(storage(), clock, Object.fromEntries(topics.map(({ id }) => [id, [0]])));
  const end = { producerId: 1, producerEpoch: 0, outcome: 'commit', transaction: 1 };
  for (const { id, name } of topics) await clock.run(shard(name).endTransaction({ ...end, links: linksOf(id, 0) }));
}

describe.each(['objects', 'files'])('a store of %s', (kind) => {
  test('has a record before its first manifest, and again right after a restore', async () => {
    const world = await openWorld(kind);
    await world.create('t', { shards: 2, retention: { ms: -1 } });
    await world.write('t', 'one');
    for (const key of world.objects.keys()) if (key.includes('/manifest/')) world.objects.delete(key);
    const first = await world.restore();
    expect(first.storage().topic('t').settings).toMatchObject({ shards: 2, engine: 'lake', retention: { ms: -1 } });
    const { base } = await first.write('t', 'two');
    const second = await first.restore();
    expect([await second.read('t'), second.missing]).toEqual([['0:one', `${base}:two`], []]);
    for (let hour = 0; hour < 8; hour++) await second.clock.skipTo(second.clock.monotonic() + HOUR);
    expect(second.logs().filter((key) => !world.objects.has(key))).toEqual([]);
    expect(await (await second.restore()).read('t')).toEqual(['0:one', `${base}:two`]);
  });

  test('does not bring back a deleted topic that shares an object, in any later restore', async () => {
    const world = await openWorld(kind);
    for (const name of ['kept', 'earlier']) await world.create(name);
    await world.pass(2 * MINUTE);
    await world.create('gone');
    await world.clock.run(Promise.all(['kept', 'gone'].map((name) => world.shard(name).append([batch([name])]))));
    world.cluster.stores.get('lake').weather = { ...NO_FAULTS, delayMs: 80 };
    for (const name of ['earlier', 'gone']) await world.clock.run(world.storage().deleteTopic(name));
    const first = await world.restore();
    await first.pass(20_000);
    expect([first.names(), (await first.restore()).names()]).toEqual([['kept'], ['kept']]);
  });

  test('shows committed transactions only, also after a large producer state', async () => {
    const world = await openWorld(kind);
    await world.create('t');
    const [shard, run] = [world.shard('t'), (promise) => world.clock.run(promise)];
    const send = (id) => {
      const key = Buffer.from(String(id));
      const options = { producer: { id, epoch: 0, sequence: 0 }, transactional: true };
      return shard.append([encodeBatch([{ timestamp: 1, key, value: key }], options)]);
    };
    await run(Promise.all(Array.from({ length: 400 }, (_, id) => send(id))));
    await run(shard.log.rollNow());
    for (const [producerId, outcome] of ['commit', 'abort', 'commit'].entries())
      await run(shard.endTransaction({ producerId, producerEpoch: 0, outcome, transaction: 1 }));
    const restored = await world.restore();
    await restored.pass(2 * MINUTE);
    for (const one of [restored, await restored.restore()])
      expect([...(await one.clock.run(consume(one.shard('t')))).newest.keys()]).toEqual(['0', '2']);
  });
});

test.each([
  ['deleted', [0]],
  ['deleted', [1]],
  ['damaged', [0]],
  ['damaged', [1, 3]],
  ['damaged', [4]],
])('a restore loses and reports only the %s objects %j of an open segment', async (what, lost) => {
  const world = await openWorld('objects');
  await world.create('t');
  await world.pass(2 * MINUTE);
  const told = [];
  for (const value of 'abcde') told.push(`${(await world.write('t', value)).base}:${value}`);
  for (const key of world.logs().filter((_, at) => lost.includes(at))) {
    const { bytes } = world.objects.get(key);
    if (what === 'deleted') world.objects.delete(key);
    else bytes[bytes.length - 1] ^= 1;
  }
  const kept = told.filter((_, at) => !lost.includes(at));
  const restored = await world.restore();
  expect(restored.missing).toMatchObject(lost.map((base) => ({ topic: 't', base })));
  expect(await restored.read('t')).toEqual(kept);
  await restored.pass(5 * MINUTE);
  const again = await restored.restore();
  expect([await again.read('t'), again.missing]).toEqual([kept, []]);
});

test('a restore knows of a longer retention, and of a deletion after a change of engine', async () => {
  const { create, write, storage, clock, pass, restore } = await openWorld('objects', { nodes: 3 });
  for (const name of ['kept', 'moved']) {
    await create(name, { retention: { ms: HOUR } });
    await write(name, 'a');
  }
  await pass(2 * MINUTE);
  await clock.run(storage().alterTopic('kept', { retention: { ms: -1 } }));
  expect((await restore()).storage().topic('kept').settings.retention.ms).toBe(-1);
  await clock.run(storage().alterTopic('moved', { engine: 'hot' }));
  await clock.run(storage().deleteTopic('moved'));
  expect((await restore()).names()).toEqual(['kept']);
});

test('acknowledged appends are reported if the only object that names their topic is gone', async () => {
  const { create, write, pass, objects, logs, cluster, clock } = await openWorld('objects');
  await create('old');
  await pass(2 * MINUTE);
  await create('new');
  for (const value of 'abc') await write('new', value);
  objects.delete(logs()[0]);
  const [{ reader, manifest }] = await clock.run(cluster.tiers());
  expect(await clock.run(reader.appendedAfter(manifest.number, () => false))).toBeGreaterThan(0);
  // without times, they cannot be told from what a deleted topic has left
  for (const [key, object] of objects) if (key.includes('/manifest/')) objects.set(key, { ...object, putAt: 0 });
  expect(await clock.run(reader.appendedAfter(manifest.number, () => false))).toBe(0);
});

test("a transaction stays whole around another producer's damaged append", async () => {
  const world = await openWorld('objects');
  const topic = await world.create('t');
  for (const [sequence, key] of [Buffer.from('first'), Buffer.from('second')].entries()) {
    const options = { producer: { id: 1, epoch: 0, sequence }, transactional: true };
    await world.clock.run(world.shard('t').append([encodeBatch([{ timestamp: 1, key, value: key }], options)]));
    if (sequence === 0) await world.write('t', 'lost');
  }
  await commit(world, [topic]);
  world.objects.delete(world.logs()[1]);
  const restored = await world.restore();
  expect([...(await restored.clock.run(consume(restored.shard('t')))).newest.keys()]).toEqual(['first', 'second']);
});

test('a restored node can be lost before its first manifest', async () => {
  const world = await openWorld('objects');
  const topics = [await world.create('fast'), await world.create('slow', { engine: 'hot', archive: { to: 'lake' } })];
  const key = Buffer.from('half');
  const options = { producer: { id: 1, epoch: 0, sequence: 0 }, transactional: true };
  for (const { name } of topics)
    await world.clock.run(world.shard(name).append([encodeBatch([{ timestamp: 1, key, value: key }], options)]));
  await commit(world, topics);
  for (let count = 0; count < 200; count++)
    await world.cluster.meta.commit({ id: `${count}`, puts: [{ key: 'a', value: key }] });
  await world.create('again');
  await world.write('again', 'old');
  await world.pass(2 * MINUTE);
  const first = await world.restore();
  await first.clock.run(first.storage().deleteTopic('again'));
  await first.create('again');
  await first.clock.run(first.storage().alterTopic('slow', { engine: 'lake', archive: { to: 'none' } }));
  for (const name of ['again', 'slow']) await first.write(name, 'new');
  for (const name of first.objects.keys()) if (name.includes('/manifest/')) first.objects.delete(name);
  for (const [name, object] of world.objects) first.objects.set(name, object);
  const second = await first.restore();
  expect.soft(await second.read('again')).toEqual(['0:new']);
  expect([...(await second.clock.run(consume(second.shard('fast')))).newest.keys()]).toEqual([]);
  expect(second.missing).toEqual([]);
});

test('a deletion waits for its manifest again after an outage, but not for the rewrite of segments', async () => {
  const { create, write, shard, storage, clock, cluster, pass, restore } = await openWorld('objects');
  const lake = cluster.stores.get('lake');
  for (const name of ['busy', 'first', 'second']) await create(name);
  await pass(2 * MINUTE);
  lake.weather = { ...NO_FAULTS, lost: 1 };
  await clock.run(storage().deleteTopic('first'));
  lake.weather = { ...NO_FAULTS, delayMs: 100 };
  await pass(20_000);
  for (let count = 0; count < 40; count++) await write('busy', 'a').then(() => clock.run(shard('busy').log.rollNow()));
  await clock.run(storage().deleteTopic('second'));
  const restored = await restore();
  expect([restored.names(), (await restored.read('busy')).length]).toEqual([['busy'], 40]);
});

test('a restore knows of a retention that the configuration has raised', async () => {
  const { create, storage, clock, pass, restore } = await openWorld('objects');
  for (const name of ['t', 'other']) await create(name);
  await clock.run(storage().deleteTopic('other'));
  storage().setPolicy({ ...POLICY, defaults: { ...POLICY.defaults, retention: { ms: -1, bytes: -1 } } });
  await pass(1000);
  expect((await restore()).storage().topic('t').settings.retention.ms).toBe(-1);
});

test('a topic that has just left the bucket is not taken for a deleted one', async () => {
  const { create, write, storage, clock, pass, restore } = await openWorld('objects');
  await create('t');
  await write('t', 'a');
  await create('other');
  await pass(2 * MINUTE);
  await clock.run(storage().alterTopic('t', { engine: 'hot' }));
  await write('t', 'b');
  await clock.run(storage().deleteTopic('other'));
  expect(await (await restore()).read('t')).toEqual(['0:a']);
});

test('a segment that only a repeated batch has opened is not reported as missing', async () => {
  const { create, shard, clock, cluster, pass, restore } = await openWorld('objects');
  await create('t');
  const sent = () =>
    encodeBatch([{ timestamp: 1, key: null, value: Buffer.from('a') }], { producer: { id: 1, epoch: 0, sequence: 0 } });
  await clock.run(shard('t').append([sent()]));
  cluster.running[0].process.kill();
  await cluster.start(1);
  await clock.run(shard('t').append([sent()]));
  await pass(3 * MINUTE);
  const restored = await restore();
  expect([await restored.read('t'), restored.missing]).toEqual([['0:a'], []]);
});

test('a damaged length in a file is not taken for an interrupted append', async () => {
  const { create, write, pass, objects, logs, cluster, clock } = await openWorld('files');
  await create('t');
  await pass(2 * MINUTE);
  await write('t', 'a');
  objects.get(logs()[0]).bytes[9] ^= 1;
  const [{ reader, manifest }] = await clock.run(cluster.tiers());
  expect(await clock.run(reader.appendedAfter(manifest.number))).toBeGreaterThan(0);
});

test('a mirror with holes can be restored as soon as it is promoted', async () => {
  const { storage, clock, pass, restore } = await openWorld('objects');
  const { shard, promote } = await clock.run(mirrorOn(storage()));
  await clock.run(storage().alterTopic('t', { engine: 'lake' }));
  await pass(2 * MINUTE);
  await clock.run(shard.copy([copied(0, 'a'), copied(5, 'b')], { from: 0 }));
  await clock.run(promote());
  expect(await (await restore()).read('t')).toEqual(['0:a', '5:b']);
});

test('a topic whose objects are gone, as from a full bucket, hides no transaction of another', async () => {
  const { create, shard, clock, storage, pass, objects, restore } = await openWorld('objects');
  const topics = [await create('freed'), await create('kept')];
  const key = Buffer.from('paid');
  const options = { producer: { id: 1, epoch: 0, sequence: 0 }, transactional: true };
  for (const { name } of topics)
    await clock.run(shard(name).append([encodeBatch([{ timestamp: 1, key, value: key }], options)]));
  await commit({ clock, storage, shard }, topics);
  await clock.run(shard('freed').log.rollNow());
  await pass(3 * MINUTE);
  for (const name of objects.keys()) if (name.includes('/seg/')) objects.delete(name);
  const restored = await restore();
  expect(restored.missing).toMatchObject([{ topic: 'freed' }]);
  expect([...(await restored.clock.run(consume(restored.shard('kept')))).newest.keys()]).toEqual(['paid']);
});

test.each([1, 2])(
  'records that were deleted up to offset %i of an open segment neither return nor count as missing',
  async (to) => {
    const { create, write, shard, clock, pass, restore } = await openWorld('objects');
    await create('t');
    for (const value of ['a', 'b']) await write('t', value);
    await pass(2 * MINUTE);
    await clock.run(shard('t').trim(to));
    await pass(2 * MINUTE);
    const restored = await restore();
    expect([await restored.read('t'), restored.missing]).toEqual([['0:a', '1:b'].slice(to), []]);
  },
);

test('compaction in a bucket keeps a value while a restore would hide its successor', async () => {
  const { create, shard, clock, storage, restore } = await openWorld('objects');
  const topics = [
    await create('state', { cleanup: 'compact' }),
    await create('slow', { engine: 'hot', archive: { to: 'lake', after: 24 * HOUR } }),
  ];
  const send = (name, key, value, options?) =>
    clock.run(
      shard(name).append([encodeBatch([{ timestamp: 1, key: Buffer.from(key), value: Buffer.from(value) }], options)]),
    );
  await send('state', 'k', 'old');
  for (const { name } of topics)
    await send(name, 'k', 'new', { producer: { id: 1, epoch: 0, sequence: 0 }, transactional: true });
  await commit({ clock, storage, shard }, topics);
  await clock.run(shard('state').log.rollNow());
  await send('state', 'other', 'value');
  for (let step = 0; step < 12; step++) await clock.skipTo(clock.monotonic() + 10 * MINUTE);
  const restored = await restore();
  expect((await restored.clock.run(consume(restored.shard('state')))).newest.get('k')).toBe('old');
  for (let hour = 0; hour < 60; hour++) await clock.skipTo(clock.monotonic() + HOUR);
  expect(await clock.run(readAll(shard('state')))).not.toContain('0:old');
});

const SEEDS = Array.from({ length: cases(24) }, (_, at) => seed + at);

test.each(SEEDS)('no acknowledged record is lost or displaced (seed %i)', { timeout: 5 * MINUTE }, async (from) => {
  const world = await openWorld(from % 2 ? 'objects' : 'files', { nodes: 3, from });
  const { cluster, clock, random, pass } = world;
  const pick = (all) => all[Math.floor(random.next() * all.length)];
  const told = new Map();
  let count = 0;
  const create = async () => {
    const name = `t${++count}`;
    await world.create(name, pick([{}, { segment: { ms: 2000 } }, { segment: { bytes: 1024 } }]));
    told.set(name, []);
  };
  const send = () => {
    for (const [name, records] of told) {
      const value = `v${++count}`.padEnd(300, '.');
      const sent = world.shard(name)?.append([batch([value])]);
      sent?.then(({ base }) => records.push(`${base}:${value}`)).catch(() => {});
    }
  };
  const load = async () => {
    for (let left = pick([2, 12]); left > 0; left--) await pass(pick([10, 300, 1500])).then(send);
  };
  const steps = [
    create,
    load,
    load,
    () => clock.skipTo(clock.monotonic() + pick([MINUTE, HOUR])),
    async () => {
      cluster.stores.get('lake').weather = { ...HEAVY_FAULTS, replyLost: 0.2 };
      await load();
      cluster.stores.get('lake').weather = NO_FAULTS;
    },
    // a frozen node uploads its buffer after others have taken its shards
    async () => {
      const { id, process } = pick(cluster.running);
      send();
      await pass(1);
      process[pick(['pause', 'pause', 'kill'])]();
      await pass(15_000);
      await load();
      await (process.isDead ? cluster.start(id) : process.resume());
      await pass(1000);
    },
  ];
  await create();
  await world.write('t1', 'first');
  for (let step = 0; step < 25; step++) {
    await pick(steps)();
    const expected = structuredClone(told);
    const restored = await world.restore();
    for (const [name, records] of expected) {
      const found = new Set(records.length > 0 ? await restored.read(name) : []);
      expect(
        records.filter((one) => !found.has(one)),
        `${name} at step ${step}`,
      ).toEqual([]);
    }
    // only a segment whose first upload has not arrived may look like a loss
    for (const { topic, base, unsealedIn } of restored.missing)
      expect([unsealedIn, expected.get(topic).filter((one) => Number.parseInt(one, 10) >= base)]).toEqual(['lake', []]);
    restored.cluster.running[0].process.kill();
  }
  expect([...told.values()].flat().length).toBeGreaterThan(20);
});
