import { noopMetrics } from '@robustmq/core';
import {
  type DiskImage,
  RecordedDisk,
  RecordedLog,
  recordedFileSystem,
  SeededRandom,
} from '@robustmq/core/internal/testing';
import { expect, test, vi } from 'vitest';
import { seed } from '../../../test/support/seeds.ts';
import { batch } from './batches.ts';
import { create, readAll } from './harness.ts';
import { MemoryDisk } from './memory-disk.ts';
import { openInMemory } from './memory-engine.ts';

vi.mock('../src/wal/wal-worker.ts', () => import('./inline-wal-worker.ts'));

const CONFIG = { directWriteBytes: 4096, writeBackBytes: 4096, checkpointBytes: 48 * 1024 };
const BATCHES = 16;

/** The acknowledged end of each segment. */
type Ends = Record<string, number>;

test('a power cut at any step of mixed small and large appends loses nothing acknowledged', async () => {
  const random = new SeededRandom(seed);
  const sizes = [100, 900, 3000, 4096 - 61, 5000, 9000];
  const pick = (base: number): Buffer => batch(base, sizes[Math.floor(random.next() * sizes.length)]);
  const contents = new Map(['a', 'b'].map((id) => [id, Array.from({ length: BATCHES }, (_, base) => pick(base))]));
  const log = await record(contents, random);
  const disk = new RecordedDisk('/');
  const acknowledged: Ends = {};
  for (const [step, event] of log.events().entries()) {
    disk.apply(event);
    if (event.kind === 'mark') Object.assign(acknowledged, event.mark);
    if (event.kind === 'end') continue;
    for (const share of [0, 0.5]) {
      const survives = (key: number): boolean => new SeededRandom(step * 7919 + key).next() < share;
      const image = disk.left({
        names: (count, directory) => (survives(directory) ? count : 0),
        sector: (write, sector) => survives(write * 1009 + sector),
        resized: survives,
      });
      await expectAcknowledged(image, contents, acknowledged, `seed ${seed}, step ${step}, share ${share}`);
    }
  }
  expect(acknowledged).toEqual({ a: BATCHES, b: BATCHES });
});

/** Appends to the segments concurrently and sometimes pipelined, seals `a`, and closes the store. */
async function record(contents: ReadonlyMap<string, Buffer[]>, random: SeededRandom): Promise<RecordedLog> {
  const log = new RecordedLog();
  const disk = new MemoryDisk();
  disk.hold = () => new Promise((resolve) => setImmediate(resolve));
  const directBytes = { value: 0 };
  const context = { fs: recordedFileSystem(disk.fs, log), metrics: { ...noopMetrics, counter: () => directBytes } };
  const { engine } = await openInMemory(disk, { config: CONFIG, context });
  const fill = async ([id, batches]: [string, Buffer[]]): Promise<void> => {
    const writer = await create(engine, id);
    for (const [base, one] of batches.entries()) {
      await writer.ready(one.length);
      const appended = writer.append([one], { base }).then(({ next }) => log.mark({ [id]: next }));
      if (random.next() < 0.6) await appended;
    }
    await (id === 'a' ? writer.seal() : writer.flush());
  };
  await Promise.all([...contents].map(fill));
  await engine.close();
  expect(directBytes.value).toBeGreaterThan(0);
  return log;
}

async function expectAcknowledged(
  image: DiskImage,
  contents: ReadonlyMap<string, Buffer[]>,
  acknowledged: Ends,
  when: string,
): Promise<void> {
  const disk = new MemoryDisk();
  for (const path of image.directories) disk.directories.add(`/${path}`);
  for (const [path, bytes] of image.files) disk.files.set(`/${path}`, bytes.read(0, bytes.size));
  const { engine } = await openInMemory(disk, { config: CONFIG });
  for (const [id, least] of Object.entries(acknowledged)) {
    const { end } = await engine.recover(id, { epoch: 2 });
    expect(end, when).toBeGreaterThanOrEqual(least);
    const found = await readAll(await engine.openReader(id), 0, 1 << 20);
    expect(found.equals(Buffer.concat(contents.get(id)?.slice(0, end) ?? [])), when).toBe(true);
  }
  await engine.close();
}
