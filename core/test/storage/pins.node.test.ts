import { encodeBatch } from '@robustmq/core';
import { holdAnnotations } from '@robustmq/core/internal/settings';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { isPinned } from '../../src/shard/pins.ts';
import { deleteSegment } from '../../src/shard/upkeep/deletion.ts';
import { pinsOn } from '../../src/shard/upkeep/pinned.ts';
import { relievePressure } from '../../src/shard/upkeep/pressure.ts';
import { servicesOf } from '../../src/storage/services.ts';
import { ArchiveWorld, MINUTE } from './archive-world.ts';

const ACTIONS = ['expire', 'evict', 'unlink', 'compact', 'rewrite', 'move', 'delete'];

/** A shard with six sealed segments of one record each, all with the same key. */
async function open({ isFull = false, overrides = {}, batchOptions = (_offset) => ({}), tuning = {} } = {}) {
  const world = await ArchiveWorld.open({});
  onTestFinished(() => world.close());
  await world.restart(tuning);
  const { storage } = world.node;
  await storage.createTopic('t', { overrides });
  const shard = await world.shard();
  const { log } = shard;
  for (let offset = 0; offset < 6; offset++) {
    const record = { key: Buffer.from('k'), value: Buffer.from(`${offset}`), timestamp: 1 };
    await shard.append([encodeBatch([record], batchOptions(offset))]);
    await log.rollNow();
  }
  if (isFull)
    for (const name of ['affects', 'isStoreFull']) vi.spyOn(log.environment.shortage, name).mockReturnValue(true);
  const maintain = async (changes = {}) => {
    await storage.alterTopic('t', changes);
    world.clock.shift += 30 * MINUTE;
    await world.rounds();
  };
  const isStored = async ({ instance, id }) =>
    (await world.instances.get(instance).engine.list({ prefix: id, limit: 1 })).length > 0;
  const waits = async () => (await shard.segments()).flatMap(({ waitsFor = [] }) => waitsFor);
  return { world, storage, shard, log, maintain, isStored, waits, pins: servicesOf(storage).pins };
}

/** Each does its action to the oldest segment, if it may. It returns whether it did. */
const OPERATIONS = {
  expire: ({ maintain, log }) => maintain({ retention: { ms: 1 } }).then(() => log.logStart > 0),
  unlink: ({ shard, log }, row) => shard.trim(1).then(() => !log.rows.includes(row)),
  compact: async ({ maintain, world }) => {
    await maintain({ cleanup: 'compact', maxCompactionLagMs: 1 });
    return !(await world.read()).includes('0:0');
  },
  rewrite: ({ maintain, log }, row) => maintain().then(() => !log.rows.includes(row)),
  move: ({ maintain, log }) => maintain({ engine: 'other' }).then(() => log.rows[0].instance === 'other'),
  delete: async ({ shard, maintain, isStored }, row) => {
    await shard.trim(1);
    await maintain();
    return !(await isStored(row));
  },
};

describe.each([false, true])('With a full store: %s', (isFull) => {
  test.each(ACTIONS)('a registered pin against %s stops that action, and no unrelated one', async (action) => {
    const stopped = [];
    for (const [name, operate] of Object.entries(OPERATIONS)) {
      const site = await open({ isFull });
      site.pins.inShards.set('test', { against: [action], of: () => ({ waitsFor: 'the test' }) });
      if (!(await operate(site, site.log.rows[0]))) stopped.push(name);
    }
    expect(stopped).toEqual({ evict: [], rewrite: ['compact', 'rewrite', 'move'] }[action] ?? [action]);
  });

  const producer = { id: 7, epoch: 0, sequence: 0 };
  const pause = ({ storage }) => storage.pauseForSnapshot({ type: 'pause', holder: 'a', compaction: true });
  test.each([
    [
      "queue 'q'",
      ['expire', 'evict', 'compact'],
      { overrides: { annotations: holdAnnotations({ id: 'q', name: "queue 'q'", from: [3] }) } },
    ],
    [
      'an open transaction',
      ['expire', 'compact', 'rewrite', 'move'],
      { batchOptions: (offset) => (offset === 3 ? { producer, transactional: true } : {}) },
    ],
    ['its producers to write or expire', ['unlink'], { batchOptions: (offset) => (offset === 5 ? { producer } : {}) }],
    ['a snapshot that is being taken', ['expire'], {}, pause],
    [
      'a snapshot that is being taken',
      ['expire', 'compact', 'rewrite', 'move'],
      { overrides: { cleanup: 'compact' } },
      pause,
    ],
  ])('a sealed segment waits for %s against %j', async (name, actions, options, prepare = undefined) => {
    const site = await open({ isFull, ...options });
    prepare?.(site);
    const { log } = site;
    const against = (row) =>
      ACTIONS.filter((action) => pinsOn(log, action).some((pin) => pin.waitsFor === name && isPinned([pin], row)));
    expect(against(log.rows.at(-1))).toEqual(actions);
    expect(against(log.rows[0])).toEqual(prepare ? actions : []);
  });

  test.each([
    ['has a replacement', undefined, true],
    ['has expired', 'expired', !isFull],
    ['belonged to a deleted topic', 'topic-deleted', !isFull],
    ['was evicted', 'evicted', false],
  ])("a store's pin on a segment that %s", async (_, loss, isKept) => {
    const { pins, log, isStored } = await open({ isFull });
    pins.inStores.set('test', () => 'the test');
    const [row] = log.rows;
    expect([await deleteSegment(log.environment, { ...row, loss }), await isStored(row)]).toEqual([!isKept, isKept]);
  });

  test("a store's pin outlasts the deletion of the topic, unless the store is full", async () => {
    const { pins, log, storage, world, isStored } = await open({ isFull });
    const [first, last] = [log.rows[0], log.rows.at(-1)];
    pins.inStores.set('test', ({ id }) => id === first.id && 'the test');
    await storage.deleteTopic('t');
    await expect.poll(() => isStored(last)).toBe(false);
    expect(await isStored(first)).toBe(!isFull);
    await world.restart({ maintenanceIntervalMs: 10 });
    await expect.poll(() => isStored(first)).toBe(false);
  });

  test('a snapshot keeps the grace period from being shortened', async () => {
    const site = await open({ isFull, tuning: { deleteGraceMs: MINUTE } });
    await site.shard.trim(1);
    site.world.clock.shift += MINUTE / 2;
    expect(await site.waits()).toEqual(isFull ? [] : ['its grace period']);
    pause(site);
    expect(await site.waits()).toContain('a snapshot that is being taken');
  });
});

test('eviction takes a segment without a pin first', async () => {
  const { pins, log, storage, world } = await open();
  const other = storage.shard(await storage.createTopic('other'), 0);
  world.clock.shift += MINUTE;
  await other.append([encodeBatch([{ key: null, value: Buffer.alloc(4000), timestamp: 1 }])]);
  await other.log.rollNow();
  pins.inShards.set('test', { against: ['evict'], of: ({ topic }) => topic.name === 't' && { waitsFor: 'the test' } });
  const instance = {
    name: 'hot',
    get health() {
      return { status: log.logStart + other.log.logStart === 0 ? 'pressure' : 'ok' };
    },
  };
  await relievePressure(instance, [log, other.log]);
  expect([log.logStart, other.log.logStart]).toEqual([0, 1]);
});

test.each([
  ['expire', true],
  ['compact', true],
  ['rewrite', true],
  ['unlink', false],
  ['move', false],
  ['delete', false],
])('a segment names a pin against %s, also before that is due: %s', async (action, isAlways) => {
  const site = await open();
  site.pins.inShards.set('test', { against: [action], of: () => ({ waitsFor: 'the test' }) });
  expect((await site.waits()).length > 0).toBe(isAlways);
  await OPERATIONS[action](site, site.log.rows[0]);
  expect(await site.waits()).toContain('the test');
  site.pins.inShards.delete('test');
  await site.maintain();
  expect(await site.waits()).toEqual([]);
});

test('the open segment names an open transaction', async () => {
  const { shard, waits } = await open();
  const options = { producer: { id: 7, epoch: 0, sequence: 0 }, transactional: true };
  await shard.append([encodeBatch([{ key: null, value: null, timestamp: 1 }], options)]);
  expect(await waits()).toEqual(['an open transaction']);
});

test('a local copy names only the time that it is kept for', async () => {
  const { maintain, waits } = await open();
  await maintain({ archive: { to: 'cold', keepLocal: 600 * MINUTE } });
  expect(new Set(await waits())).toEqual(new Set(['the end of keepLocal']));
});
