/** Data found in the log at startup stays there until it is copied into segment files. Readers must not notice. */
import { type Clock, type FileHandle, type FileSystem, type StorageEngine, systemClock } from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { eventually } from '../../../test/support/wait.ts';
import { logBufferFor } from '../src/buffer/sizes.ts';
import type { SegmentStoreSettings } from '../src/index.ts';
import { STORE_DEFAULTS } from '../src/settings.ts';
import { batch, create, faulty, open, readAll, SMALL_SETTINGS, snapshot, temporaryDirectory } from './harness.ts';

const MiB = 1024 * 1024;
const LARGE_LOG: Partial<SegmentStoreSettings> = { checkpointBytes: 512 * MiB, walFiles: 64 };
const IDS = ['a', 'b', 'c'] as const;

/** The directory after a kill -9, with three interleaved segments, and the expected contents of each. */
async function crashedDirectory(seed: number, bytes: number): Promise<{ dir: string; expected: Map<string, Buffer> }> {
  const dir = await temporaryDirectory();
  // these settings keep all data out of segment files
  const { engine } = await open(dir, { config: { ...LARGE_LOG, tailBytes: 64 * MiB, writeBackBytes: 64 * MiB } });
  const random = new SeededRandom(seed);
  const randomBelow = (bound: number): number => Math.floor(random.next() * bound);
  const writers = await Promise.all(IDS.map((id) => create(engine, id)));
  const batches = IDS.map((): Buffer[] => []);
  let appends: Promise<unknown>[] = [];
  for (let written = 0; written < bytes;) {
    const at = randomBelow(3);
    const base = batches[at]?.length ?? 0;
    const one = batch(base, 20 + randomBelow(randomBelow(8) === 0 ? 60_000 : 2000));
    written += one.length;
    await writers[at]?.ready(one.length);
    appends.push(writers[at]?.append([one], { base }) ?? Promise.resolve());
    batches[at]?.push(one);
    if (appends.length < 20) continue;
    await Promise.all(appends);
    appends = [];
  }
  await Promise.all(appends);
  const copy = await snapshot(dir);
  await engine.close();
  return { dir: copy, expected: new Map(IDS.map((id, at) => [id, Buffer.concat(batches[at] ?? [])])) };
}

/** A clock whose long timers run only when `fire` is called. */
function manualTimerClock(): { readonly clock: Clock; fire(): void } {
  const waiting = new Set<() => void>();
  const timer: Clock['timer'] = (delayMs, run) => {
    if (delayMs < 1000) return systemClock.timer(delayMs, run);
    waiting.add(run);
    return { cancel: () => void waiting.delete(run) };
  };
  const clock: Clock = { monotonic: () => systemClock.monotonic(), wall: () => systemClock.wall(), timer };
  const fire = (): void => {
    for (const run of [...waiting]) {
      waiting.delete(run);
      run();
    }
  };
  return { clock, fire };
}

/** Tracks the open handles of log files, and can block one read on demand. */
function trackWalHandles(fs: FileSystem): {
  readonly fs: FileSystem;
  readonly open: Set<FileHandle>;
  hold(): () => void;
} {
  const opened = new Set<FileHandle>();
  let gate: Promise<void> | undefined;
  const watch = (file: FileHandle): FileHandle => {
    const handle: FileHandle = {
      read: async (into, intoOffset, length, position) => {
        const wait = gate;
        gate = undefined;
        await wait;
        return await file.read(into, intoOffset, length, position);
      },
      write: (bytes, position) => file.write(bytes, position),
      datasync: () => file.datasync(),
      truncate: (length) => file.truncate(length),
      size: () => file.size(),
      close: () => {
        opened.delete(handle);
        return file.close();
      },
    };
    opened.add(handle);
    return handle;
  };
  return {
    fs: {
      ...fs,
      open: async (path, flags) => {
        const file = await fs.open(path, flags);
        return flags === 'r' && path.endsWith('.wal') ? watch(file) : file;
      },
    },
    open: opened,
    hold: () => {
      let release = (): void => {};
      gate = new Promise((resolve) => {
        release = resolve;
      });
      return release;
    },
  };
}

async function expectAll(engine: StorageEngine, expected: Map<string, Buffer>, maxBytes: number): Promise<void> {
  for (const [id, bytes] of expected) {
    const reader = await engine.openReader(id);
    expect((await readAll(reader, 0, maxBytes)).equals(bytes), id).toBe(true);
    const { end } = reader.offsets();
    for (const offset of [0, 1, end >> 1, end - 1]) expect(await reader.offsetForTimestamp(1000 + offset)).toBe(offset);
    expect(await reader.offsetForTimestamp(1000 + end)).toBe(undefined);
  }
}

async function recoverAll(engine: StorageEngine, epoch: number): Promise<void> {
  for (const id of IDS) await engine.recover(id, { epoch });
}

test('readers see the same data before, during and after the copy, and after the log is overwritten', async () => {
  const { dir, expected } = await crashedDirectory(3, 6 * MiB);
  const { fs: faultyFs, plan } = faulty();
  const { fs, open: handles } = trackWalHandles(faultyFs);
  const { clock, fire } = manualTimerClock();
  const { engine } = await open(dir, { fs, clock, config: LARGE_LOG });
  expect(handles.size).toBeGreaterThan(5);
  await recoverAll(engine, 2);
  await expectAll(engine, expected, 1000);
  await expectAll(engine, expected, 300_000);
  expect(plan.writtenBytes(/\.log$/)).toBe(0);
  const stalled = plan.stall('write', /\.log$/, { after: 1 });
  fire();
  await eventually(() => stalled() > 0);
  expect(plan.writtenBytes(/\.log$/)).toBeGreaterThan(0);
  await expectAll(engine, expected, 20_000);
  plan.release();
  for (let round = 0; handles.size > 0; round++) await expectAll(engine, expected, 5000 + round);
  await expectAll(engine, expected, 20_000);
  const total = [...expected.values()].reduce((sum, bytes) => sum + bytes.length, 0);
  expect(plan.writtenBytes(/\.log$/)).toBe(total);
  await engine.close();
  const again = await open(dir);
  await expectAll(again.engine, expected, 100_000);
  await again.engine.close();
});

test('a read overtaken by the copy, a checkpoint and new writes to the same file returns the right data', async () => {
  const { dir, expected } = await crashedDirectory(5, MiB);
  const { fs, open: handles, hold } = trackWalHandles(faulty().fs);
  const { clock, fire } = manualTimerClock();
  // few files, so that released ones are soon reused
  const { engine } = await open(dir, { fs, clock, config: { walFiles: 8, checkpointBytes: MiB } });
  await recoverAll(engine, 2);
  const reader = await engine.openReader('a');
  const release = hold();
  const read = reader.read(0, { maxBytes: 1000 });
  fire();
  // all handles are closed except the one that is being read
  await eventually(() => handles.size === 1);
  const writer = await create(engine, 'new');
  for (let base = 0; base < 400; base++) {
    await writer.ready(20_000);
    await writer.append([batch(base, 20_000)], { base });
  }
  release();
  const { bytes } = await read;
  expect(bytes.length).toBeGreaterThan(0);
  expect(expected.get('a')?.subarray(0, bytes.length).equals(bytes)).toBe(true);
  await eventually(() => handles.size === 0);
  await engine.close();
});

test('two successive crashes during the copy change nothing', async () => {
  const { dir, expected } = await crashedDirectory(7, 5 * MiB);
  for (const after of [0, 1, 3, 5]) {
    let copy = await snapshot(dir);
    for (let round = 0; round < 2; round++) {
      const { fs, plan } = faulty();
      const { clock, fire } = manualTimerClock();
      const { engine } = await open(copy, { fs, clock, config: LARGE_LOG });
      if (round === 1) await recoverAll(engine, 2);
      const stalled = plan.stall('write', /\.log$/, { after });
      fire();
      await eventually(() => stalled() > 0);
      copy = await snapshot(copy);
      plan.release();
      await engine.close();
    }
    const { engine } = await open(copy);
    await recoverAll(engine, 3);
    await expectAll(engine, expected, 50_000);
    await engine.close();
  }
}, 30_000);

test('startup holds a fraction of the log in memory and one handle per file; delete and close release them', async () => {
  const config = { ...LARGE_LOG, walFileBytes: 8 * MiB, ringBytes: 4 * MiB, directWriteBytes: 0 };
  const dir = await temporaryDirectory();
  const { engine: first } = await open(dir, { config });
  const writer = await create(first, 'a');
  const size = 64 * MiB;
  for (let base = 0; base < size / (256 * 1024); base++) {
    await writer.ready(300_000);
    await writer.append([batch(base, 256 * 1024)], { base });
  }
  const other = await create(first, 'b');
  await other.append([batch(0)], { base: 0 });
  const copy = await snapshot(dir);
  await first.close();
  const { fs: faultyFs, plan } = faulty();
  const { fs, open: handles } = trackWalHandles(faultyFs);
  // the log buffer is reserved whole, however little of it is used
  const reserved = logBufferFor({ ...STORE_DEFAULTS, ...SMALL_SETTINGS, ...config }).blocks.bytes.length;
  const before = process.memoryUsage().arrayBuffers;
  const { engine } = await open(copy, { fs, clock: manualTimerClock().clock, config });
  expect(engine.usage().tailBytes).toBe(0);
  expect(process.memoryUsage().arrayBuffers - before - reserved).toBeLessThan(size / 4);
  expect(plan.readBytes(/\.wal$/)).toBeGreaterThan(size);
  const files = handles.size;
  expect(files).toBeGreaterThanOrEqual(8);
  expect(files).toBeLessThanOrEqual(10);
  await engine.delete('a');
  // the last file holds the other segment's data
  await eventually(() => handles.size === 1);
  // handles are released even if the copy never finishes
  plan.fail('write', /\.log$/, { code: 'EIO', times: Number.POSITIVE_INFINITY });
  await engine.close();
  expect(handles.size).toBe(0);
}, 30_000);

test('a failed start leaves no file open', async () => {
  const { dir } = await crashedDirectory(9, 3 * MiB);
  const { fs: faultyFs, plan } = faulty();
  const { fs, open: handles } = trackWalHandles(faultyFs);
  plan.fail('write', /checkpoint/, { code: 'EIO' });
  await expect(open(dir, { fs, config: LARGE_LOG })).rejects.toMatchObject({ name: 'StorageError' });
  expect(handles.size).toBe(0);
});
