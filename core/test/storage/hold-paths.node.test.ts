import { encodeBatch } from '@robustmq/core';
import { holdAnnotations, TABLE_HOLD } from '@robustmq/core/internal/settings';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { relievePressure } from '../../src/shard/upkeep/pressure.ts';
import { dropOldest } from '../../src/shard/upkeep/retention.ts';
import { ArchiveWorld, MINUTE } from './archive-world.ts';

const END = 6;
const queueHold = (extent) => ({ annotations: holdAnnotations({ id: 'q', name: 'q', ...extent }) });

/** `held` is the first offset that must stay, and `copied` the position that the table's owner reports. */
const HOLDS = {
  'a queue': { overrides: queueHold({ from: [3] }), held: 3 },
  'a stream': { overrides: queueHold({ from: [3], retention: { ms: -1, bytes: -1 } }), held: 0 },
  'a table': { overrides: { table: {} }, copied: 3, held: 3 },
  'a table whose owner has not started': { overrides: { table: {} }, held: 0 },
  'a table behind a queue': { overrides: { table: {}, ...queueHold({ from: [4] }) }, copied: 2, held: 2 },
  'a queue behind a table': { overrides: { table: {}, ...queueHold({ from: [2] }) }, copied: 4, held: 2 },
};

const RESPECT_HOLDS = {
  'retention by age': (node) => node.maintain({ retention: { ms: 1 } }),
  'retention by size': (node) => node.maintain({ retention: { bytes: 1 } }),
  'retention on a full disk': (node) => {
    vi.spyOn(node.shard.log.environment.shortage, 'affects').mockReturnValue(true);
    return node.maintain({ retention: { bytes: 1 } });
  },
  'expiry in the archive': (node) => node.maintain({ messageTtlMs: 1, archive: { to: 'cold', keepLocal: 0 } }),
  compaction: (node) => node.maintain({ cleanup: 'compact', maxCompactionLagMs: 1 }),
  "another reader's trim": trimAs('other'),
};

const IGNORE_HOLDS = {
  'an explicit trim, such as DeleteRecords,': ({ shard, end }) => shard.trim(end),
  'eviction under memory pressure': ({ shard }) => dropOldest(shard.log, 'hot'),
};

/** Runs `remove` after each segment, because segments that move together expire only if none of them is held. */
async function offsetsLeft({ overrides, copied }, remove) {
  const world = await ArchiveWorld.open({});
  onTestFinished(() => world.close());
  const { storage } = world.node;
  await storage.createTopic('t', { overrides: { ...overrides, segment: { bytes: 1024 } } });
  if (copied !== undefined) storage.services.holds.register(TABLE_HOLD, { from: () => copied });
  const shard = await world.shard();
  const maintain = async (changes) => {
    await storage.alterTopic('t', changes);
    world.clock.shift += 30 * MINUTE;
    await world.rounds();
  };
  for (let offset = 0; offset < END; offset++) {
    await shard.append([encodeBatch([{ key: Buffer.from('k'), value: Buffer.alloc(400), timestamp: 1 }])]);
    if (offset % 2 === 0) continue;
    await shard.log.rollNow();
    await remove({ storage, shard, maintain, end: offset + 1 });
  }
  return (await world.read()).map((record) => Number.parseInt(record, 10));
}

describe.each(Object.entries(HOLDS))('With the hold of %s', (_, hold) => {
  test.each(Object.entries(RESPECT_HOLDS))('%s removes only records that are not held', async (_, remove) => {
    const offsets = await offsetsLeft(hold, remove);
    expect(offsets.filter((offset) => offset >= hold.held)).toHaveLength(END - hold.held);
    expect(offsets.includes(0)).toBe(hold.held === 0);
  });

  test.each(Object.entries(IGNORE_HOLDS))('%s removes held records too', async (_, remove) => {
    expect(await offsetsLeft(hold, remove)).toEqual([]);
  });
});

test("a reader's trim passes its own hold, and stops at the next one", async () => {
  expect(await offsetsLeft(HOLDS['a queue behind a table'], trimAs('q'))).toEqual([4, 5]);
});

test.each([
  ['spares held segments, although they are the oldest', { held: 2, free: 5 }, [0, 2], 1],
  ['takes held segments while they are more than half of the data', { held: 5, free: 2 }, [2, 0], 2],
  ['adds up no sizes while the oldest segments have no hold', { free: 5, held: 2 }, [2, 0], 0],
])('eviction %s', async (_, segments, logStarts, scans) => {
  const world = await ArchiveWorld.open({});
  onTestFinished(() => world.close());
  const { storage } = world.node;
  const logs = [];
  for (const [name, count] of Object.entries(segments)) {
    await storage.createTopic(name, { overrides: name === 'held' ? queueHold({}) : {} });
    const shard = storage.shard(storage.topic(name), 0);
    for (let made = 0; made < count; made++) {
      await shard.append([encodeBatch([{ key: null, value: Buffer.alloc(400), timestamp: 1 }])]);
      await shard.log.rollNow();
    }
    logs.push(shard.log);
    world.clock.shift += MINUTE;
  }
  const health = {
    get status() {
      return logs.flatMap(({ rows }) => rows).length > 5 ? 'pressure' : 'ok';
    },
  };
  const readOpen = vi.fn();
  const emptyLog = Object.defineProperty({ rows: [], deleting: [] }, 'open', { get: readOpen });
  await relievePressure({ name: 'hot', health }, [...logs, emptyLog]);
  expect(readOpen).toHaveBeenCalledTimes(scans);
  expect(logs.map(({ logStart }) => logStart)).toEqual(logStarts);
});

function trimAs(reader) {
  return ({ storage, shard, end }) => storage.services.holds.trim(shard.topic, shard, end, reader);
}
