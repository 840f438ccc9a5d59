/** The store refuses every write, whatever is deleted from it. */
import { expect, test, vi } from 'vitest';
import { rewrite } from '../../../../core/src/shard/upkeep/rewrite.ts';
import { batch } from '../../../../core/test/storage/harness.ts';
import { errorResponse } from '../support/bucket.ts';
import { lakeWorld } from './lake-world.ts';
import { MINUTE } from './skipping-clock.ts';

const SETTINGS = {
  archived: { archive: { to: 'lake', after: 1000, keepLocal: 1000 } },
  direct: { engine: 'lake' },
};

/** @returns a function that raises the quota */
function fill({ bucket }) {
  const refuse = () => {
    throw errorResponse('full', 'QuotaExceeded', 507);
  };
  const spies = ['put', 'append'].map((method) => vi.spyOn(bucket, method).mockImplementation(refuse));
  return () => spies.map((spy) => spy.mockRestore());
}

test.each([
  ['archived', 1, false],
  ['archived', 1, true],
  ['archived', 3, true],
  ['direct', 1, false],
  ['direct', 3, true],
])('deletion and retention free %s topics (nodes: %i, restart: %s)', async (how, nodes, restarts) => {
  const world = await lakeWorld('objects', nodes);
  const told = {};
  for (const name of ['deleted', 'expired', 'wanted']) {
    await world.create(name, { ...SETTINGS[how], shards: nodes });
    for (const isLast of [false, true]) {
      for (let index = 1; index < nodes; index++) await world.write(name, [`${name} record`], index);
      told[name] = [...(told[name] ?? []), ...(await world.write(name, [`${name} record`]))];
      if (!isLast) await world.run(world.shard(name).log.rollNow());
      await world.skip(2 * MINUTE);
    }
  }
  // the manifest still lists the source of this rewrite
  const { log } = world.shard('wanted');
  await world.run(rewrite(log, [log.rows[0]], { to: log.environment.engines.get('lake') }));
  const raiseQuota = fill(world);
  if (restarts) await world.restart();
  await world.run(world.storage().deleteTopic('deleted'));
  await world.run(world.storage().alterTopic('expired', { retention: { ms: 1000 } }));
  for (const _ of [1, 2, 3]) {
    await world.skip(2 * MINUTE);
    expect(await (await world.restore()).read('wanted')).toEqual(told.wanted);
  }
  expect(['deleted record', 'expired record'].flatMap(world.holding).map(([key]) => key)).toEqual([]);
  const { length } = await world.cluster.rows('drop');
  await world.skip(4 * MINUTE);
  expect(await world.cluster.rows('drop')).toHaveLength(length);
  raiseQuota();
  const later = await world.write('expired', ['later']);
  await world.run(world.storage().alterTopic('expired', { retention: { ms: -1 } }));
  await world.skip(5 * MINUTE);
  const restored = await world.restore({ missing: (ranges) => expect(ranges).toEqual([]) });
  expect([await restored.read('wanted'), await restored.read('expired')]).toEqual([told.wanted, later]);
  expect([restored.storage().topic('deleted'), world.storage().status().problems]).toEqual([undefined, []]);
});

test('a file that is still open for appends is freed too', async () => {
  const world = await lakeWorld('files');
  await world.create('t', SETTINGS.archived);
  await world.write('t', ['deleted record']);
  await world.skip(2 * MINUTE);
  fill(world);
  await world.run(world.storage().deleteTopic('t'));
  await world.skip(2 * MINUTE);
  expect(world.holding('deleted record')).toHaveLength(0);
});

test('retention frees an open segment while a producer keeps trying', async () => {
  const world = await lakeWorld();
  await world.create('t', SETTINGS.direct);
  await world.write('t', ['expired record']);
  await world.skip(2 * MINUTE);
  fill(world);
  const send = () =>
    world
      .shard('t')
      .append([batch(['refused'])])
      .catch(() => world.cluster.clock.timer(100, send));
  void send();
  await world.cluster.pass(5000);
  await world.run(world.storage().alterTopic('t', { retention: { ms: 1000 } }));
  await world.cluster.pass(2 * MINUTE);
  expect(world.holding('expired record')).toHaveLength(0);
});
