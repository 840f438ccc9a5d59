/** The store loses the records of an open segment while its node runs. */
import { encodeBatch, StorageError } from '@robustmq/core';
import { describe, expect, test, vi } from 'vitest';
import { lakeWorld } from '../year/lake-world.ts';
import { MINUTE } from '../year/skipping-clock.ts';

async function emptiedWorld(kind: string, { isCached = true } = {}) {
  const world = await lakeWorld(kind);
  await world.create('t', { engine: 'lake' });
  await world.skip(MINUTE);
  const stored = [...(await world.write('t', ['first'])), ...(await world.write('t', ['second']))];
  await world.read('t');
  const { instance, row } = world.shard('t').log.open;
  if (!isCached) await world.run(instance.engine.shelf.evict(row.id, { maxAgeMs: 0 }));
  world.bucket.objects.clear();
  return { ...world, stored };
}

async function expectToSurviveKill(world, records: string[]): Promise<void> {
  await world.restart();
  const more = await world.write('t', ['last']);
  expect([await world.read('t'), world.storage().status().problems]).toEqual([[...records, ...more], []]);
  world.cluster.kill();
}

describe.each(['objects', 'files'])('on a store of %s, accepting the loss', (kind) => {
  test('saves the records that are still cached', async () => {
    const world = await emptiedWorld(kind);
    const more = await world.write('t', ['third']);
    expect(await world.recover('t')).toEqual([]);
    await expectToSurviveKill(world, [...world.stored, ...more]);
  });

  test('gives up only the records that are no longer cached', async () => {
    const world = await emptiedWorld(kind, { isCached: false });
    const more = await world.write('t', ['third']);
    expect(await world.recover('t')).toEqual([{ shard: 0, base: 0, end: 2 }]);
    await expectToSurviveKill(world, more);
  });

  test.each(['lake', 'hot'])('saves cached records from an emptied store if the topic is on %s', async (engine) => {
    const world = await emptiedWorld(kind);
    await world.skip(7 * MINUTE);
    await world.run(world.storage().alterTopic('t', { engine }, { allowWeakerDurability: true }));
    await world.skip(1000);
    expect(await world.recover('t')).toEqual([]);
    await world.skip(2 * MINUTE);
    await expectToSurviveKill(world, world.stored);
  });

  test('saves the cached records of topics that shared a write', async () => {
    const world = await lakeWorld(kind);
    const names = ['a', 'b', 'c'];
    for (const name of names) await world.create(name, { engine: 'lake' });
    await world.skip(MINUTE);
    const record = (value) => encodeBatch([{ timestamp: 1, key: null, value: Buffer.from(value) }]);
    for (const value of ['first', 'second'])
      await world.run(Promise.all(names.map((name) => world.shard(name).append([record(value)]))));
    for (const name of names) await world.read(name);
    world.bucket.objects.clear();
    await world.skip(7 * MINUTE);
    for (const name of names) expect(await world.recover(name)).toEqual([]);
    await world.skip(2 * MINUTE);
    await world.restart();
    for (const name of names) expect(await world.read(name)).toEqual(['0:first', '1:second']);
    world.cluster.kill();
  });

  test('saves the cached records of sealed segments before the node has noticed the loss', async () => {
    const world = await lakeWorld(kind);
    const stored = {};
    for (const name of ['a', 'b']) await world.create(name, { engine: 'lake' });
    await world.skip(MINUTE);
    for (const name of ['a', 'b']) {
      stored[name] = await world.write(name, ['first', 'second']);
      await world.run(world.shard(name).log.rollNow());
    }
    await world.skip(7 * MINUTE);
    for (const name of ['a', 'b']) await world.read(name);
    world.bucket.objects.clear();
    for (const name of ['a', 'b']) expect(await world.recover(name)).toEqual([]);
    await world.skip(2 * MINUTE);
    await world.restart();
    for (const name of ['a', 'b']) expect(await world.read(name)).toEqual(stored[name]);
    world.cluster.kill();
  });

  test('gives up what is not cached if the store takes no writes because it is empty', async () => {
    const world = await emptiedWorld(kind, { isCached: false });
    await world.skip(7 * MINUTE);
    expect(await world.recover('t')).toEqual([{ shard: 0, base: 0, end: 2 }]);
    await world.skip(2 * MINUTE);
    await expectToSurviveKill(world, []);
  });
});

describe('accepting a loss', () => {
  async function damagedWorld() {
    const world = await lakeWorld();
    await world.create('t', { engine: 'lake', shards: 2 });
    for (const index of [0, 1])
      for (const value of ['kept', 'lost', 'last']) await world.write('t', [`${value} ${index}`], index);
    for (const index of [0, 1]) world.lose(`lost ${index}`);
    await world.restart();
    return world;
  }
  const ALL = [0, 1].map((shard) => ({ shard, base: 1, end: 2 }));

  test('works while a reader is opening the shard', async () => {
    const world = await damagedWorld();
    await world.skip(MINUTE);
    const { log } = world.shard('t');
    // a read is refused for a moment after the background's own attempt
    if (log.refusal() !== undefined) await world.skip(1000);
    const reading = world
      .shard('t')
      .offsets()
      .catch(() => {});
    expect(log.phase).toBe('loading');
    await world.run(
      (async () => {
        while (log.phase !== 'acquiring') await log.environment.meta.get('any');
        expect(await world.storage().acceptLosses('t')).toEqual(ALL);
        await reading;
      })(),
    );
    world.cluster.kill();
  });

  test('reports what a failed attempt has given up', async () => {
    const world = await damagedWorld();
    vi.spyOn(world.shard('t', 1).log, 'rollNow').mockImplementationOnce(() => {
      throw new Error('interrupted');
    });
    await expect(world.recover('t')).rejects.toThrow('interrupted');
    expect([await world.recover('t'), await world.recover('t')]).toEqual([ALL, []]);
    world.cluster.kill();
  });

  test('saves what only an open reader can still reach, as in a truncated file', async () => {
    const world = await lakeWorld();
    await world.create('t', { engine: 'lake' });
    const kept = await world.write('t', ['kept']);
    await world.write('t', ['lost']);
    const { log } = world.shard('t');
    await world.run(log.rollNow());
    const { engines, readers } = log.environment;
    const [{ id }, { engine }] = [log.rows[0], engines.get('lake')];
    const whole = await world.run(engine.openReader(id));
    const damaged = () => Promise.reject(new StorageError('CORRUPT', 'the file is too short'));
    const read = (from) => (from === 0 ? whole.read(0, { maxBytes: 1 }) : damaged());
    const truncated = { read, state: () => whole.state(), close: () => whole.close() };
    readers.drop(id);
    await readers.use(
      id,
      async () => truncated,
      async () => {},
    );
    const open = engine.openReader.bind(engine);
    vi.spyOn(engine, 'openReader').mockImplementation((one) => (one === id ? damaged() : open(one)));
    expect([await world.recover('t'), await world.read('t')]).toEqual([[{ shard: 0, base: 1, end: 2 }], kept]);
    world.cluster.kill();
  });

  test("works if the topic's instance is no longer configured", async () => {
    const world = await lakeWorld();
    await world.create('t', { engine: 'lake' });
    await world.write('t', ['lost']);
    world.cluster.stores = new Map();
    await world.restart();
    expect(await world.recover('t')).toMatchObject([{ shard: 0, base: 0 }]);
    world.cluster.kill();
  });
});

test('an idle topic is intact after its store was on an empty volume for a while', async () => {
  const world = await lakeWorld('objects');
  for (const name of ['idle', 'busy']) await world.create(name, { engine: 'lake' });
  await world.skip(MINUTE);
  const stored = await world.write('idle', ['first']);
  await world.write('busy', ['first']);
  await world.skip(MINUTE);
  const { objects } = world.bucket;
  const volume = new Map(objects);
  objects.clear();
  await world.write('busy', ['second']);
  await world.run(world.cluster.check());
  await world.skip(2 * MINUTE);
  objects.clear();
  for (const [key, object] of volume) objects.set(key, object);
  await world.restart();
  expect(await world.read('idle')).toEqual(stored);
  world.cluster.kill();
});
