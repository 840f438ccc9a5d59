import { expect, test, vi } from 'vitest';
import { isFullRun } from '../../../test/support/seeds.ts';
import { batch } from './batches.ts';
import { errorWithCode, MemoryDisk } from './memory-disk.ts';
import { openInMemory } from './memory-engine.ts';

vi.mock('../src/wal/wal-worker.ts', () => import('./inline-wal-worker.ts'));

const STATE = Buffer.from('a fold');
const none = (code) => ({ code, outcome: 'none' });
const createSegment = (engine) => engine.create('a', { base: 0, epoch: 1, config: {}, state: STATE });
const bytesOf = (end) => Buffer.concat(Array.from({ length: end }, (_, base) => batch(base)));

async function append(writer, from, end) {
  for (let base = from; base < end; base++) await writer.append([batch(base)], { base });
}

async function contentOf(engine) {
  const reader = await engine.copies.reader('a');
  return Buffer.from((await reader.read(0, { maxBytes: 1 << 20 })).bytes);
}

test('a fence stops the previous writer, and the next one continues after all in-flight appends', async () => {
  const { engine } = await openInMemory(new MemoryDisk());
  const first = await createSegment(engine);
  await append(first, 0, 3);
  const inFlight = [3, 4].map((base) => first.append([batch(base)], { base }));
  expect(await engine.copies.fence('a', { epoch: 2 })).toEqual({ base: 0, end: 5, bytes: bytesOf(5).length });
  await Promise.all(inFlight);
  await expect(first.append([batch(5)], { base: 5 })).rejects.toMatchObject({ code: 'FENCED' });
  await expect(first.seal()).rejects.toMatchObject({ code: 'FENCED' });
  await expect(engine.copies.resume('a', { epoch: 1 })).rejects.toMatchObject(none('FENCED'));
  await expect(engine.copies.fence('a', { epoch: 1 })).rejects.toMatchObject(none('FENCED'));
  const second = await engine.copies.resume('a', { epoch: 2 });
  expect(second.take([batch(7)], 7)).toMatchObject(none('OFFSET_MISMATCH'));
  expect(await second.take([batch(5)], 5)).toEqual({ next: 6 });
  expect(await engine.copies.fence('a', { epoch: 2 })).toMatchObject({ end: 6 });
  await append(second, 6, 7);
  expect((await contentOf(engine)).equals(bytesOf(7))).toBe(true);
  expect(await engine.recover('a', { epoch: 2 })).toEqual({ end: 7 });
  await expect(engine.copies.fence('a', { epoch: 3 })).rejects.toMatchObject({ code: 'SEGMENT_SEALED' });
  await expect(engine.copies.resume('a', { epoch: 2 })).rejects.toMatchObject({ code: 'SEGMENT_SEALED' });
  expect((await contentOf(engine)).equals(bytesOf(7))).toBe(true);
  await expect(engine.copies.fence('b', { epoch: 3 })).rejects.toMatchObject({ code: 'SEGMENT_UNKNOWN' });
  await engine.close();
});

test('after a restart a copy continues at its end, under the latest epoch it has seen', async () => {
  const disk = new MemoryDisk();
  const before = await openInMemory(disk);
  await append(await createSegment(before.engine), 0, 2);
  const crashed = disk.copy();
  await before.engine.copies.fence('a', { epoch: 5 });
  const fenced = disk.copy();
  await before.engine.close();
  for (const [left, epoch] of [
    [crashed, 1],
    [fenced, 5],
    [disk, 5],
  ]) {
    const { engine } = await openInMemory(left);
    await expect(engine.copies.resume('a', { epoch: epoch - 1 })).rejects.toMatchObject(none('FENCED'));
    await append(await engine.copies.resume('a', { epoch }), 2, 4);
    expect((await contentOf(engine)).equals(bytesOf(4))).toBe(true);
    await engine.close();
  }
});

test('whichever step fails, a copy keeps its synced data and acknowledged fences, and contains nothing else', async () => {
  for (let failing = 1; ; failing += isFullRun ? 1 : 3) {
    const disk = new MemoryDisk();
    const { engine } = await openInMemory(disk, { config: { writeBackBytes: 4096, checkpointBytes: 16_384 } });
    let steps = 0;
    let failed = '';
    disk.fault = (call) => {
      if (steps++ !== failing) return undefined;
      failed = call;
      return errorWithCode('EIO');
    };
    const known = { end: 0, epoch: 1 };
    await runWorkload(engine, known).catch((error) => {
      if (error.code === undefined) throw error;
    });
    disk.fault = () => undefined;
    const left = disk.copy();
    await engine.close();
    if (failed === '') break;
    for (const [when, medium] of Object.entries({ crashed: left, closed: disk })) {
      if (known.end === 0) continue;
      const what = `${when} after ${failed}, step ${failing}`;
      const { engine: next } = await openInMemory(medium);
      if (known.epoch > 1)
        await expect(next.copies.fence('a', { epoch: known.epoch - 1 }), what).rejects.toMatchObject(none('FENCED'));
      const { end } = await next.copies.fence('a', { epoch: 9 });
      expect(end, what).toBeGreaterThanOrEqual(known.end);
      await append(await next.copies.resume('a', { epoch: 9 }), end, end + 2);
      expect((await contentOf(next)).equals(bytesOf(end + 2)), what).toBe(true);
      await next.close();
    }
  }
});

/** Writes a copy that is repeatedly taken over, each time with an append in flight. */
async function runWorkload(engine, known) {
  let writer = await createSegment(engine);
  for (let epoch = 1; epoch < 4; epoch++) {
    for (let left = 30; left > 0; left--) {
      const base = known.end;
      await writer.append([batch(base)], { base });
      known.end = base + 1;
    }
    const late = writer.append([batch(known.end)], { base: known.end });
    late.catch(() => {});
    const { end } = await engine.copies.fence('a', { epoch: epoch + 1 });
    Object.assign(known, { end, epoch: epoch + 1 });
    writer = await engine.copies.resume('a', { epoch: epoch + 1 });
  }
}
