/** The store loses the records of an open segment while its node runs. */
import { describe, expect, test } from 'vitest';
import { readAll } from '../../../../core/test/storage/harness.ts';
import { lakeWorld } from '../year/lake-world.ts';
import { MINUTE } from '../year/skipping-clock.ts';

async function emptiedWorld(kind: string) {
  const world = await lakeWorld(kind);
  await world.create('t', { engine: 'lake' });
  await world.skip(MINUTE);
  const stored = [...(await world.write('t', ['first'])), ...(await world.write('t', ['second']))];
  await world.read('t');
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
    const world = await emptiedWorld(kind);
    const { instance, row } = world.shard('t').log.open;
    await world.run(instance.engine.shelf.evict(row.id, { maxAgeMs: 0 }));
    const more = await world.write('t', ['third']);
    expect(await world.recover('t')).toEqual([{ shard: 0, base: 0, end: 2 }]);
    await expectToSurviveKill(world, more);
  });

  test('gives up cached records if the store takes no writes because it is empty', async () => {
    const world = await emptiedWorld(kind);
    await world.skip(7 * MINUTE);
    expect(await world.recover('t')).toEqual([{ shard: 0, base: 0, end: 2 }]);
    await world.skip(2 * MINUTE);
    await expectToSurviveKill(world, []);
  });
});

test.each([1, 3])('%i nodes save cached records by themselves after a check has found the loss', async (size) => {
  const world = await lakeWorld('objects', size);
  await world.create('t', { engine: 'lake', shards: size });
  await world.skip(MINUTE);
  const writeToAll = async (value: string) => {
    for (let index = 0; index < size; index++) await world.write('t', [value], index);
  };
  const missing = async () => (await world.run(world.cluster.check())).topics.flatMap((topic) => topic.missing);
  await writeToAll('first');
  await world.skip(MINUTE);
  world.bucket.objects.clear();
  await writeToAll('second');
  expect(await missing()).not.toEqual([]);
  await world.skip(2 * MINUTE);
  expect(await missing()).toEqual([]);
  await world.restart();
  await world.skip(MINUTE);
  for (let index = 0; index < size; index++)
    expect(await world.run(readAll(world.shard('t', index)))).toEqual(['0:first', '1:second']);
  world.cluster.kill();
});
