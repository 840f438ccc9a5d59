import { nodeFileSystem, type StorageEngine } from '@robustmq/core';
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { DiskSpace } from '../src/disk-space.ts';
import type { Change, Condition } from '../src/index.ts';
import { batchAt, CREATE, drive, openOn } from './instance.ts';
import { MemoryStore } from './memory-store.ts';

const MiB = 1024 * 1024;
const VALUE = 'x'.repeat(400_000);

/** Refuses puts above a quota, and accepts deletions. */
class QuotaStore extends MemoryStore {
  quota = 10 * MiB;
  /** How many times a batch itself counts. */
  weight = 1;

  override async batch(changes: readonly Change[], condition?: Condition): Promise<boolean> {
    const added = changes.reduce((sum, each) => sum + (each.type === 'put' ? each.value.length : 0), 0);
    const used = this.entries.reduce((sum, [, value]) => sum + value.length, 0);
    if (added > 0 && used + this.weight * added > this.quota) throw new Error('refused');
    return await super.batch(changes, condition);
  }
}

describe.each([
  { shared: false, weight: 1 },
  { shared: true, weight: 3 },
  { shared: true, weight: 0 },
])('a store with a quota, %j', ({ shared, weight }) => {
  async function startFull() {
    const world = { clock: new VirtualClock(), random: new SeededRandom(1), shared, reportsRoom: false };
    const store = Object.assign(new QuotaStore(), { weight });
    const open = (node = 1) =>
      drive(
        world.clock,
        openOn(store, (call) => call(), { ...world, node }),
      );
    const fill = async (engine: StorageEngine, id: string): Promise<{ end: number; code: string }> => {
      let end = 0;
      const append = async (): Promise<never> => {
        const writer = await engine.create(id, CREATE);
        for (; ; end++) await writer.append([batchAt(end, VALUE)], { base: end });
      };
      return await drive(world.clock, append()).catch(({ code }) => ({ end, code }));
    };
    const instance = await open();
    return { ...world, store, open, fill, instance, end: (await fill(instance.engine, 'a')).end };
  }

  test('reports that it is full, and after a restart recovers and deletes an open segment', async () => {
    const { clock, open, fill, instance, end } = await startFull();
    for (const id of 'bcdefg') await fill(instance.engine, id);
    expect(await fill(instance.engine, 'h')).toEqual({ end: 0, code: 'DISK_FULL' });
    await clock.advance(3000);
    expect(instance.health.status).toBe('full');
    await instance.close();
    const { engine } = await open(shared ? 2 : 1);
    expect(await drive(clock, engine.recover('a', { epoch: 2 }))).toEqual({ end });
    for (const id of 'abcdefgh') await drive(clock, engine.delete(id));
    expect((await fill(engine, 'z')).end).toBeGreaterThanOrEqual(end - 1);
  });

  test('shrinks a large segment in place, also for a reader that is already open', async () => {
    const { clock, fill, instance, end } = await startFull();
    const { engine } = instance;
    await drive(clock, engine.recover('a', { epoch: 2 }));
    const [reader, other] = [await engine.openReader('a'), await engine.openReader('a')];
    const rest = { offset: 10, state: Buffer.from('later'), bytes: (end - 10) * batchAt(0, VALUE).length };
    await drive(clock, engine.discardTrimmed('a', rest));
    expect((await reader.read(0, { maxBytes: 1 })).next).toBe(11);
    expect(await reader.offsetForTimestamp(3)).toBe(10);
    expect(await other.state()).toEqual(rest.state);
    await clock.advance(3000);
    expect((await fill(engine, 'b')).end).toBeGreaterThanOrEqual(9);
  });

  test('deletes although the space of the reserve is gone, and is healthy again without traffic', async () => {
    const { clock, store, fill, instance } = await startFull();
    store.quota = 4 * MiB;
    await drive(clock, instance.engine.delete('a'));
    await clock.advance(3000);
    expect(instance.health.status).toBe('ok');
    expect((await fill(instance.engine, 'b')).end).toBeGreaterThan(2);
  });
});

test.each([
  { free: 40, used: 100, hasRoom: true },
  { free: 30, used: 100, hasRoom: false },
  { free: 30, used: 90, hasRoom: true },
  { free: 10, used: 90, hasRoom: false },
  { free: 10, used: 10, hasRoom: true },
])('a file of 100 MiB that holds $used, with $free free on its disk, has room: $hasRoom', async (each) => {
  const spy = vi.spyOn(nodeFileSystem, 'freeBytes').mockResolvedValue(each.free * MiB);
  onTestFinished(() => spy.mockRestore());
  const disk = new DiskSpace('/unused', () => ({ bytes: each.used * MiB, peakBytes: 100 * MiB }));
  expect(await disk.hasRoom(1)).toBe(each.hasRoom);
});

test('a store that has returned its space does not fill a disk that others have taken since', async () => {
  let bytes = 0;
  const spy = vi.spyOn(nodeFileSystem, 'freeBytes').mockImplementation(async () => 60 * MiB - bytes);
  onTestFinished(() => spy.mockRestore());
  const disk = new DiskSpace('/unused', () => ({ bytes, peakBytes: 180 * MiB }));
  while (await disk.hasRoom(MiB)) bytes += MiB;
  expect(bytes).toBe(45 * MiB);
});
