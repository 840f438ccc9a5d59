import {
  RecordedDisk,
  RecordedLog,
  recordedFileSystem,
  SeededRandom,
  VirtualClock,
} from '@robustmq/core/internal/testing';
import { expect, test, vi } from 'vitest';
import { batch } from './batches.ts';
import { create, readAll } from './harness.ts';
import { MemoryDisk } from './memory-disk.ts';
import { type InMemoryEngine, openInMemory } from './memory-engine.ts';

vi.mock('../src/wal/wal-worker.ts', () => import('./inline-wal-worker.ts'));

const HOUR_MS = 3_600_000;
const ERASED = 'info: erased old records from the write-ahead log';
const secrets = Array.from({ length: 80 }, (_, base) => batch(base, 3000));
const kept = Array.from({ length: 12 }, (_, base) => batch(base, 100));
const turn = () => new Promise(setImmediate);

const filesWithSecrets = (disk: MemoryDisk) =>
  [...disk.files].flatMap(([path, bytes]) => (secrets.some((one) => Buffer.from(bytes).includes(one)) ? path : []));
const maintain = ({ engine }: InMemoryEngine, eraseWithinMs: number) =>
  engine.maintain?.({ requestBudget: 0, signal: new AbortController().signal, eraseWithinMs });

async function writeAndDelete({ engine }: InMemoryEngine, count: number) {
  const writer = await create(engine, 'secret');
  for (const [base, one] of secrets.slice(0, count).entries()) await writer.append([one], { base });
  await engine.delete('secret');
}

async function erase(store: InMemoryEngine, eraseWithinMs = 0, outcome = ERASED) {
  store.logged.length = 0;
  await maintain(store, eraseWithinMs);
  await expect.poll(() => store.logged, { interval: 1 }).toContain(outcome);
}

test.each([
  [1, 6],
  [80, 6],
  [80, 3],
])('%i deleted batches leave an idle log of up to %i files', async (count, walFiles) => {
  const disk = new MemoryDisk();
  const store = await openInMemory(disk, { config: { walFiles } });
  for (let round = 0; round < 8; round++) {
    await writeAndDelete(store, count);
    expect(filesWithSecrets(disk)).not.toEqual([]);
    await erase(store);
    expect(filesWithSecrets(disk)).toEqual([]);
  }
  await store.engine.close();
});

test('erasure waits for an eighth of the deadline, or for ten minutes after a restart', async () => {
  const [disk, clock] = [new MemoryDisk(), new VirtualClock()];
  const first = await openInMemory(disk, { clock });
  await writeAndDelete(first, 1);
  await clock.advance(2 * HOUR_MS);
  await maintain(first, 24 * HOUR_MS);
  for (let turns = 0; turns < 100; turns++) await turn();
  await first.engine.close();
  expect(filesWithSecrets(disk)).not.toEqual([]);
  const second = await openInMemory(disk, { clock });
  await clock.advance(HOUR_MS / 6);
  await erase(second, 24 * HOUR_MS);
  expect(filesWithSecrets(disk)).toEqual([]);
  await second.engine.close();
});

test('an erasure that fails is repeated', async () => {
  const disk = new MemoryDisk();
  let isBroken = false;
  const open = (path, mode) =>
    isBroken && path.endsWith('.wal') ? Promise.reject(new Error('EIO')) : disk.fs.open(path, mode);
  const store = await openInMemory(disk, { context: { fs: { ...disk.fs, open } } });
  await writeAndDelete(store, 1);
  isBroken = true;
  await erase(store, 0, 'warn: cannot erase old records from the write-ahead log yet');
  isBroken = false;
  await erase(store);
  expect(filesWithSecrets(disk)).toEqual([]);
  await store.engine.close();
});

test('a power cut at any step of an erasure beside appends loses nothing acknowledged', async () => {
  const [live, log] = [new MemoryDisk(), new RecordedLog()];
  live.hold = turn;
  const store = await openInMemory(live, { context: { fs: recordedFileSystem(live.fs, log) } });
  await writeAndDelete(store, 20);
  const writer = await create(store.engine, 'kept');
  let erasing: Promise<void> | undefined;
  for (const [base, one] of kept.entries()) {
    if (base === kept.length - 1) await erasing;
    log.mark({ end: (await writer.append([one], { base })).next });
    erasing ??= erase(store);
    for (let turns = 0; turns < 5; turns++) await turn();
  }
  await store.engine.close();
  expect(filesWithSecrets(live)).toEqual([]);

  const recorded = new RecordedDisk('/');
  let acknowledged = 0;
  for (const [step, event] of log.events().entries()) {
    recorded.apply(event);
    if (event.kind === 'mark') acknowledged = event.mark.end;
    if (event.kind === 'end' || acknowledged === 0) continue;
    const survives = (key: number): boolean => new SeededRandom(step * 7919 + key).next() < 0.5;
    const image = recorded.left({
      names: (count, directory) => (survives(directory) ? count : 0),
      sector: (write, sector) => survives(write * 1009 + sector),
      resized: survives,
    });
    const disk = new MemoryDisk();
    for (const path of image.directories) disk.directories.add(`/${path}`);
    for (const [path, bytes] of image.files) disk.files.set(`/${path}`, bytes.read(0, bytes.size));
    const { engine } = await openInMemory(disk);
    const { end } = await engine.recover('kept', { epoch: 2 });
    expect(end, `step ${step}`).toBeGreaterThanOrEqual(acknowledged);
    expect((await readAll(await engine.openReader('kept'), 0)).equals(Buffer.concat(kept.slice(0, end)))).toBe(true);
    expect(await engine.list({ prefix: '', limit: 9 })).toEqual(['kept']);
    await engine.close();
  }
  expect(acknowledged).toBe(kept.length);
});
