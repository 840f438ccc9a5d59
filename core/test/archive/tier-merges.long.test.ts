import { afterEach, describe, expect, it } from 'vitest';
import { Moves } from '../../src/archive/moves/moves.ts';
import { sweepDeleting } from '../../src/shard/upkeep/deletion.ts';
import { ArchiveWorld, MINUTE } from '../storage/archive-world.ts';
import { durableMemoryEngine } from '../storage/durable-memory-engine.ts';
import { ShelfWorld } from './shelf-world.ts';

const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;
const ARCHIVE = { to: 'cold', after: 10 * MINUTE, keepLocal: 0 };
const POLL_OPTIONS = { timeout: 20_000, interval: 5 };
const values = (count: number) => Array.from({ length: count }, (_, i) => `${i}:v${i}`);

describe('Small segments in a tier', () => {
  let world: ArchiveWorld;
  afterEach(() => world.close());

  /** Archives one segment at a time. @returns the shard's rows */
  async function trickle(count: number, from = 0) {
    for (let i = from; i < from + count; i++) {
      await world.fill(i, 1);
      world.clock.shift += 10 * MINUTE + 1;
      await world.rounds(2);
    }
    return (await world.shard()).log.rows;
  }

  it.each([
    ['a week', 7 * DAY],
    ['unlimited', -1],
  ])('number at most 64 after a week if the retention is %s', async (_, ms) => {
    world = await ArchiveWorld.open({ archive: ARCHIVE, retention: { ms, bytes: -1 } });
    const rows = await trickle(1000);
    expect(rows.length).toBeLessThanOrEqual(64);
    expect(rows.every(({ archived, instance }) => archived && instance === 'cold')).toBe(true);
    expect(await world.read()).toEqual(values(1000));
    expect(await world.leaked()).toEqual([]);
  });

  it('delay the retention by at most an eighth', async () => {
    world = await ArchiveWorld.open({ archive: ARCHIVE, retention: { ms: 16 * HOUR, bytes: -1 } });
    await trickle(96);
    for (let i = 96; i < 150; i++) {
      expect((await trickle(1, i)).length).toBeLessThan(40);
      expect((await world.read()).length).toBeLessThanOrEqual(96 + 12 + 1);
    }
  });

  it('delay a retention by size by at most an eighth', async () => {
    world = await ArchiveWorld.open({ archive: ARCHIVE, retention: { ms: -1, bytes: 8000 } });
    const rows = await trickle(250);
    expect(rows.length).toBeLessThan(40);
    for (const { bytes } of rows) expect(bytes).toBeLessThanOrEqual(1000);
  });

  it("delay the move to the next tier by a fraction of that tier's age", async () => {
    world = await ArchiveWorld.open({ archive: { ...ARCHIVE, tiers: [{ to: 'other', after: 16 * HOUR }] } });
    const warm = (await trickle(200)).filter(({ instance }) => instance === 'cold');
    expect(warm.length).toBeLessThan(40);
    // an eighth for the merge, and another for the window in which small segments move together
    expect(200 - warm[0].base).toBeLessThanOrEqual(96 + 2 * 12 + 1);
  });

  it('are not merged in a storage class with a minimum duration', async () => {
    const forecast = () => ({ leastMs: 30 * DAY }) as never; // nothing else is read
    world = await ArchiveWorld.open({ archive: ARCHIVE }, () => ({ ...durableMemoryEngine(), forecast }));
    expect(await trickle(20)).toHaveLength(20);
  });

  it.each([false, true])('survive a crash at each step of a merge (step applied: %s)', async (applied) => {
    for (let step = 1, hasCrashed = true; hasCrashed; step++) {
      await world?.close();
      world = await ArchiveWorld.open({ archive: ARCHIVE });
      await trickle(7);
      await world.fill(7, 1);
      world.clock.shift += HOUR;
      await (await world.shard()).log.part(Moves).next(() => {});
      world.steps.crashAt = { step: world.steps.count + step, applied };
      await Promise.race([world.rounds(), world.steps.crash.promise]);
      hasCrashed = world.steps.crashed;
      world.steps.crashAt = undefined;
      await world.restart();
      await world.rounds();
      expect(await world.chain()).toEqual(['0-8 cold']);
      expect(await world.read()).toEqual(values(8));
      expect(await world.leaked()).toEqual([]);
    }
  });
});

it('merged segments are deleted only once the newest manifest lists their replacement', async () => {
  let isRefusing = false;
  const world = await ShelfWorld.open((opening) => {
    opening.wrapCold = (instance) => {
      const real = instance.engine.shelf;
      const putManifest = (number: number, bytes: Uint8Array) =>
        isRefusing ? Promise.reject(new Error('refused')) : real.putManifest(number, bytes);
      Object.defineProperty(instance.engine, 'shelf', { value: { ...real, putManifest } });
      return instance;
    };
  });
  try {
    const { log } = await world.shard();
    const stored = () => world.node.engines.get('cold').engine.list({ prefix: '', limit: 100 });
    const ends = () => log.rows.filter(({ instance }) => instance === 'cold').map(({ end }) => end);
    for (let i = 0; i < 7; i++) {
      await world.fill(i, 1);
      await expect.poll(() => world.listed().catch(() => []), POLL_OPTIONS).toHaveLength(i + 1);
    }
    const listed = await stored();
    isRefusing = true;
    await world.fill(7, 1);
    await expect.poll(ends, POLL_OPTIONS).toEqual([8]);
    await sweepDeleting(log);
    expect(await stored()).toEqual(expect.arrayContaining(listed));
    isRefusing = false;
    await expect.poll(stored, POLL_OPTIONS).toHaveLength(1);
    expect(await world.listed()).toEqual(['0-8']);
  } finally {
    await world.remove();
  }
});
