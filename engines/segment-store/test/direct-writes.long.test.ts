import { noopMetrics, type SegmentWriter } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import type { SegmentStoreSettings } from '../src/settings.ts';
import type { SegmentStore } from '../src/store.ts';
import { batch } from './batches.ts';
import { create, readAll } from './harness.ts';
import { errorWithCode, MemoryDisk } from './memory-disk.ts';
import { openInMemory } from './memory-engine.ts';

vi.mock('../src/wal/wal-worker.ts', () => import('./inline-wal-worker.ts'));

const SMALL = 300;
const LARGE = 10_000;
const FILE = '/r/segments/a.log';

describe('a large append', () => {
  test('is synced in its file, with the directory entry, before the log commits it', async () => {
    const { disk, append, counter, expectIntact } = await setUp();
    disk.calls.length = 0;
    await append(LARGE);
    const wal = expect.stringMatching(/^write .*\.wal$/);
    expect(disk.calls).toEqual([`create ${FILE}`, `write ${FILE}`, `sync ${FILE}`, 'syncDirectory /r/segments', wal]);
    disk.calls.length = 0;
    await append(LARGE);
    expect(disk.calls).toEqual([`write ${FILE}`, `sync ${FILE}`, wal]);
    expect(counter.value).toBe(2 * LARGE);
    await expectIntact(2);
  });

  test('keeps its place among pipelined appends of any size', async () => {
    const { engine, writer, append, counter, expectIntact } = await setUp();
    // another segment holds these
    const { tailBytes } = engine.usage();
    const settled: number[] = [];
    const sizes = [SMALL, LARGE, SMALL, SMALL, LARGE, SMALL];
    for (const size of sizes) void append(size).then(({ next }) => settled.push(next));
    await writer.flush();
    expect(settled).toEqual([1, 2, 3, 4, 5, 6]);
    // the appends that queued behind the first large one were written together
    expect([counter.value, engine.usage().tailBytes]).toEqual([2 * LARGE + 3 * SMALL, tailBytes]);
    void append(LARGE);
    void append(SMALL);
    expect(await writer.seal()).toEqual({ end: 8 });
    expect(counter.value).toBe(3 * LARGE + 3 * SMALL);
    const reader = await expectIntact(8);
    expect(await reader.offsetForTimestamp(1006)).toBe(6);
    expect(Buffer.from((await reader.read(6, { maxBytes: 1 })).bytes)).toEqual(sized(6, LARGE));
  });

  test('goes to the log while a reader takes small pieces, but not once that reader is gone', async () => {
    const { writer, append, counter, expectIntact } = await setUp();
    await append(LARGE);
    await writer.read(0, { maxBytes: LARGE });
    await append(LARGE);
    expect(counter.value).toBe(2 * LARGE);
    await writer.read(1, { maxBytes: SMALL });
    await append(LARGE);
    expect(counter.value).toBe(2 * LARGE);
    for (let count = 0; count < 40; count++) await append(LARGE);
    expect(counter.value).toBeGreaterThan(2 * LARGE);
    await expectIntact(43);
  });

  test('makes its writer wait while too much is queued', async () => {
    const { disk, writer, append, expectIntact } = await setUp();
    const release = hold(disk, `sync ${FILE}`);
    let count = 0;
    for (; writer.ready(LARGE) === undefined; count++) void append(LARGE);
    expect(count).toBe(7);
    await expect(writer.append([sized(7, LARGE)], { base: 7 })).rejects.toMatchObject({ code: 'BACKPRESSURE' });
    const ready = writer.ready(LARGE);
    release();
    await ready;
    await append(LARGE);
    await expectIntact(8);
  });

  test('uses the log while sixteen other segments are writing', async () => {
    const { engine, append, counter, disk } = await setUp({ ringBytes: 512 * 1024, walFileBytes: 1 << 20 });
    const others = await Promise.all(Array.from({ length: 16 }, (_, i) => create(engine, `other${i}`)));
    const release = hold(disk, 'sync /r/segments/other');
    const appends = others.map((other) => other.append([sized(0, LARGE)], { base: 0 }));
    await append(LARGE);
    release();
    await Promise.all(appends);
    expect(counter.value).toBe(16 * LARGE);
    await engine.close();
  });
});

describe('a direct write in progress', () => {
  test('is not committed after a fence, and the next writer overwrites it', async () => {
    const { disk, engine, append, expected, expectIntact } = await setUp();
    await append(LARGE);
    const release = hold(disk, `sync ${FILE}`);
    const results = Promise.allSettled([append(2 * LARGE), append(SMALL)]);
    await settle();
    const fenced = engine.copies.fence('a', { epoch: 2 });
    await settle();
    release();
    expect(await fenced).toMatchObject({ end: 1, bytes: LARGE });
    expect(await results).toMatchObject(Array(2).fill({ reason: { code: 'FENCED', outcome: 'unknown' } }));
    expected.length = 1;
    await append(LARGE + 1, await engine.copies.resume('a', { epoch: 2 }));
    await expectIntact(2);
  });

  test('leaves no file behind a deletion', async () => {
    const { disk, engine, append } = await setUp();
    const release = hold(disk, `create ${FILE}`);
    const refused = expect(append(LARGE)).rejects.toMatchObject({ code: 'FENCED' });
    await settle();
    const deleted = engine.delete('a');
    await settle();
    release();
    await Promise.all([deleted, refused]);
    await engine.close();
    expect(disk.files.has(FILE)).toBe(false);
  });

  test('ends before the engine closes', async () => {
    const { disk, engine, append } = await setUp();
    const release = hold(disk, `write ${FILE}`);
    const refused = expect(append(LARGE)).rejects.toMatchObject({ code: 'CLOSED' });
    await settle();
    const closed = engine.close().then(() => disk.openHandles);
    await settle();
    release();
    await refused;
    expect(await closed).toBe(0);
  });
});

describe('a faulty disk', () => {
  test.each([`write ${FILE}`, `sync ${FILE}`, 'syncDirectory /r/segments', 'write /r/wal'])(
    'fails the append, those behind it and the seal: %s',
    async (step) => {
      const { disk, writer, append, expectIntact } = await setUp();
      await append(SMALL);
      failOnce(disk, step, 'EIO');
      const results = await Promise.allSettled([append(LARGE), append(SMALL), writer.seal()]);
      const failed = { reason: { code: 'IO_ERROR', outcome: 'unknown' } };
      expect(results).toMatchObject([failed, failed, { reason: { code: 'WRITER_FAILED' } }]);
      await expectIntact(1);
    },
  );

  test('that has no space for the file leaves the append to the log', async () => {
    const { disk, append, counter, expectIntact } = await setUp();
    failOnce(disk, `write ${FILE}`, 'ENOSPC');
    await append(LARGE);
    expect(counter.value).toBe(0);
    await append(LARGE);
    expect(counter.value).toBe(LARGE);
    await expectIntact(2);
  });

  test('that destroys the rewritten sector in a failed sync loses nothing', async () => {
    const { disk, append, expectIntact } = await setUp();
    for (const size of [SMALL, LARGE, SMALL]) await append(size);
    failOnce(disk, `sync ${FILE}`, 'EIO');
    await expect(append(LARGE)).rejects.toMatchObject({ code: 'IO_ERROR' });
    disk.files.get(FILE)?.fill(0xff, 8192);
    await expectIntact(3);
  });

  test("that reports a lost write only to the checkpoint's sync fails the append", async () => {
    const { disk, engine, append, expectIntact } = await setUp({ checkpointBytes: 64 * 1024 });
    await append(LARGE);
    const release = hold(disk, `sync ${FILE}`);
    const other = await create(engine, 'other');
    disk.calls.length = 0;
    for (let base = 0; !disk.calls.includes(`sync ${FILE}`); base++) await other.append([batch(base)], { base });
    // a later sync would succeed at once
    disk.hold = () => undefined;
    const refused = expect(append(LARGE)).rejects.toMatchObject({ code: 'IO_ERROR' });
    await settle();
    failOnce(disk, `sync ${FILE}`, 'EIO');
    release();
    await refused;
    await expectIntact(1);
  });

  test.each([
    ['truncated', (disk: MemoryDisk) => disk.files.set(FILE, Buffer.alloc(4096))],
    ['missing', (disk: MemoryDisk) => disk.files.delete(FILE)],
    ['committed by a damaged entry', damageDirectEntry],
  ])('is reported if the file is %s', async (_, damage) => {
    const { disk, engine, append } = await setUp();
    await append(LARGE);
    await create(engine, 'later');
    const crashed = disk.copy();
    await engine.close();
    damage(crashed);
    const again = await openInMemory(crashed);
    await expect(again.engine.recover('a', { epoch: 2 })).rejects.toMatchObject({ code: 'CORRUPT' });
    await again.engine.close();
  });
});

describe('a directory of format 1', () => {
  test.each([
    ['gets format 2 when it opens', undefined, [2, LARGE]],
    ['opens without direct writes if there is no space to change its format', 'ENOSPC', [1, 0]],
  ])('%s', async (_, fault, expected) => {
    const disk = new MemoryDisk();
    await (await openInMemory(disk)).engine.close();
    disk.files.get('/r/INSTANCE')?.write('RMQL 1');
    if (fault !== undefined) failOnce(disk, 'write /r/INSTANCE', fault);
    const { append, counter, expectIntact } = await setUp({}, disk);
    await append(LARGE);
    expect([formatOf(disk), counter.value]).toEqual(expected);
    await expectIntact(1);
  });
});

test('directWriteBytes 0 turns direct writes off', async () => {
  const { append, counter, expectIntact } = await setUp({ directWriteBytes: 0 });
  await append(LARGE);
  expect(counter.value).toBe(0);
  await expectIntact(1);
});

/** Opens a store with the empty segment `a`. */
async function setUp(config: Partial<SegmentStoreSettings> = {}, disk = new MemoryDisk()) {
  const clock = new VirtualClock();
  const counter = { value: 0 };
  const { engine } = await openInMemory(disk, {
    config: { directWriteBytes: 8192, walFileBytes: 512 * 1024, ...config },
    clock,
    context: { metrics: { ...noopMetrics, counter: () => counter } },
  });
  const writer = await create(engine, 'a');
  const expected: Buffer[] = [];
  const append = (bytes: number, to: SegmentWriter = writer): Promise<{ readonly next: number }> => {
    const base = expected.length;
    expected.push(sized(base, bytes));
    return to.append(expected.slice(base), { base });
  };
  const expectIn = async (store: SegmentStore, end: number) => {
    expect(await store.recover('a', { epoch: 9 })).toEqual({ end });
    const reader = await store.openReader('a');
    expect((await readAll(reader, 0)).equals(Buffer.concat(expected.slice(0, end)))).toBe(true);
    return reader;
  };
  /** Checks `a` now, after a close and after a crash. Returns the reader after the crash. */
  const expectIntact = async (end: number) => {
    const crashed = disk.copy();
    await expectIn(engine, end);
    await engine.close();
    await expectIn(await reopen(disk), end);
    return await expectIn(await reopen(crashed), end);
  };
  return { disk, clock, counter, engine, writer, expected, append, expectIntact };
}

async function reopen(disk: MemoryDisk): Promise<SegmentStore> {
  const { engine } = await openInMemory(disk);
  onTestFinished(() => engine.close());
  return engine;
}

function sized(base: number, bytes: number): Buffer {
  return batch(base, bytes - 61);
}

/** Blocks the disk's steps that start with `prefix`, until the returned function is called. */
function hold(disk: MemoryDisk, prefix: string): () => void {
  let release = (): void => {};
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  disk.hold = (call) => (call.startsWith(prefix) ? released : undefined);
  return release;
}

function failOnce(disk: MemoryDisk, prefix: string, code: string): void {
  disk.fault = (call) => {
    if (!call.startsWith(prefix)) return undefined;
    disk.fault = () => undefined;
    return errorWithCode(code);
  };
}

/** Flips a bit in the last copy of a large batch's end in the log. */
function damageDirectEntry(disk: MemoryDisk): void {
  for (const [path, bytes] of disk.files) {
    const at = bytes.lastIndexOf(sized(0, LARGE).subarray(-100));
    if (path.endsWith('.wal') && at >= 0) bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at);
  }
}

function formatOf(disk: MemoryDisk): number {
  return Number(disk.files.get('/r/INSTANCE')?.toString()[5]);
}

/** Lets everything run that does not wait for a blocked step. */
async function settle(): Promise<void> {
  for (let i = 0; i < 10; i++) await new Promise((resolve) => setImmediate(resolve));
}
