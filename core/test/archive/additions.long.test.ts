import { readManifest } from '@robustmq/core/internal/archive';
import { describe, expect, it } from 'vitest';
import { manifestKey, manifestRowCodec } from '../../src/archive/manifest-row.ts';
import { overdueWarnings } from '../../src/archive/unlisted-records.ts';
import { withAdditions } from '../../src/archive/with-additions.ts';
import { RoundsWorld, WITHIN } from './rounds-world.ts';

async function started(options = {}) {
  const world = new RoundsWorld();
  await world.start(options);
  return world;
}

async function expectRoundsInTime(world, count, movesAt?) {
  for (let round = 0; round < count; round++) {
    await world.round(movesAt);
    expect([await world.restorable(), world.freed]).toEqual([world.moved, world.moved]);
  }
}

const directSegments = (count) => Array.from({ length: count }, (_, base) => ({ base, end: base + 1 }));

describe('With archive.within, the moves of a round are listed in time', () => {
  it('by one document, while old documents and merged segments are deleted', async () => {
    const world = await started();
    await expectRoundsInTime(world, 42);
    expect(world.puts).toHaveLength(1 + 42);
    expect(world.puts.slice(-4)).toEqual(['manifest', 'additions', 'manifest', 'additions']);
    expect(world.documents.size).toBe(20);
    expect([...world.rows.values()].filter(({ row }) => row.state === 'DELETING')).toEqual([]);
    await world.clock.advance(100 * WITHIN);
    expect(world.puts.slice(43)).toEqual(['manifest']);
  });

  it.each([16_000, 23_000, 29_000])('by one more document if a move comes after %i ms', async (lateMs) => {
    const world = await started();
    await expectRoundsInTime(world, 6, [2000, lateMs]);
    expect(world.puts.length).toBeLessThanOrEqual(1 + 2 * 6);
  });

  it('while a manifest with many pages is uploaded', async () => {
    const world = await started({ pageBytes: 2000, intervalMs: 5000 });
    await world.put('direct', 0, ...directSegments(90));
    world.step = (name) => name === 'put' && world.sleep(5000);
    await expectRoundsInTime(world, 12);
    expect(world.puts.join()).toMatch(/page,additions,page.*manifest/);
    expect(await world.missingForOlderReaders()).toEqual([]);
  });

  it.each([
    ['is slow', (world) => world.sleep(100_000)],
    ['fails', () => Promise.reject(new Error('damaged'))],
  ])("if locating another topic's segment %s, even before the first manifest", async (_, locate) => {
    const world = new RoundsWorld();
    await world.put('direct', 0, ...directSegments(1));
    world.step = (name, id) => name === 'place' && id.includes('direct') && locate(world);
    await world.start();
    await expectRoundsInTime(world, 8);
  });
});

describe('A restore finds every segment whose source was deleted', () => {
  /** Runs `fault` at each step of a writer in turn. Its manifests are slow, so that additions come between them. */
  async function atEachStep(fault) {
    for (let at = 1; ; at++) {
      const world = await started({ pageBytes: 1200, intervalMs: 20_000 });
      const standby = await world.start();
      const lacking = [];
      let steps = 0;
      world.step = async (name, id) => {
        if (name === 'place') return id.includes('direct') && world.sleep(35_000);
        if (name === 'put') await world.sleep(1000);
        if (++steps !== at) return;
        lacking.push(world.freed - (await world.restorable().catch(() => -1)));
        fault(world, standby);
      };
      await world.put('direct', 0, ...directSegments(1));
      for (let round = 0; round < 5; round++) {
        await world.round();
        expect(await world.restorable(), `step ${at}`).toBe(world.moved);
        expect(await world.missingForOlderReaders()).toEqual([]);
      }
      if (steps < at) return steps;
      expect(lacking[0], `step ${at}`).toBeLessThanOrEqual(0);
    }
  }

  it('if the writer is killed at any step, and a new controller continues in time', async () => {
    const takeOver = (world, standby) => {
      world.controller = standby;
    };
    expect(await atEachStep(takeOver)).toBeGreaterThan(30);
  });

  it('if any step fails or loses its reply', async () => {
    const fail = () => {
      throw new Error('timed out');
    };
    expect(await atEachStep(fail)).toBeGreaterThan(30);
  });
});

describe('A reader of additions', () => {
  it('finds those that the listing lacks, stops at a given number, and fails if one is lost', async () => {
    const world = await started({ intervalMs: 10 * WITHIN });
    await expectRoundsInTime(world, 3);
    expect(await readManifest(world.reader, 3)).toMatchObject({ number: 1, additions: { number: 3 } });
    expect(world.controller.status()).toMatchObject([{ number: 1, additions: { number: 4 }, segments: 6 }]);
    world.reader.manifests = async () => [4];
    expect(await world.restorable()).toBe(3);
    world.documents.delete(3);
    await expect(world.restorable()).rejects.toThrow('no document 3');
  });

  it('replaces a deleted topic with a new one of the same name', () => {
    const topic = (id) => ({ name: 't', id, shards: [] });
    expect(withAdditions([topic('old')], [[topic('new')]])).toEqual([topic('new')]);
  });
});

describe('The age of unlisted records', () => {
  const ageOn = (writer) => writer.unlisted()[0].ageMs;

  it.each(['is down', 'hangs'])('grows on all nodes while the store %s, also after a restart', async (fault) => {
    const world = await started();
    const writers = [world.controller, await world.start()];
    await world.round();
    expect(writers.map(ageOn)).toEqual([0, 0]);
    const back = world.sleep(WITHIN + 1);
    world.step = (name) => name === 'put' && (fault === 'hangs' ? back : Promise.reject(new Error('down')));
    await world.round();
    expect(overdueWarnings(world.controller.unlisted())).toEqual([]);
    await world.round();
    writers.push(await world.start());
    expect(writers.map(ageOn)).toEqual([89_999, 89_999, 89_999]);
    expect(overdueWarnings(writers[2].unlisted())).toMatchObject([{ code: 'ARCHIVE_OVERDUE', where: 'lake' }]);
    world.step = () => {};
    await expectRoundsInTime(world, 1);
    expect(writers.map(ageOn)).toEqual([0, 0, 0]);
  });
});

it('writes no additions to the manifest from before a restore', async () => {
  const world = new RoundsWorld();
  const row = { next: 2, era: 2, cleared: 1, durable: [{ number: 1, pages: 0, writtenAt: 0, digest: '' }] };
  await world.meta.commit({ id: 'restore', puts: [{ key: manifestKey('lake'), value: manifestRowCodec.encode(row) }] });
  await world.put('direct', 0, ...directSegments(20));
  world.step = (name, id) => name === 'place' && id.startsWith('direct') && world.sleep(WITHIN / 10);
  await world.start();
  for (let round = 0; round < 8; round++) await world.round();
  expect(world.puts[0]).toBe('manifest');
});
