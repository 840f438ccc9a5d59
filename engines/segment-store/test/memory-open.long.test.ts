import type { StorageEngine } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { describe, expect, test, vi } from 'vitest';
import { type Checkpoint, decodeCheckpoint, encodeCheckpoint } from '../src/checkpoint.ts';
import { surveyWal } from '../src/wal/survey.ts';
import { batch } from './batches.ts';
import { errorWithCode, MemoryDisk } from './memory-disk.ts';
import { openInMemory } from './memory-engine.ts';

vi.mock('../src/wal/wal-worker.ts', () => import('./inline-wal-worker.ts'));

const STATE = Buffer.from('a fold');
const settle = async () => {
  for (let i = 0; i < 10; i++) await new Promise((resolve) => setImmediate(resolve));
};

const create = (engine: StorageEngine, id: string, epoch = 1) =>
  engine.create(id, { base: 0, epoch, config: {}, state: STATE });

/** Appends [0, end) to a new segment. */
async function writeSegment(engine: StorageEngine, id: string, end: number, payloadBytes = 100) {
  const writer = await create(engine, id);
  for (let base = 0; base < end; base++) await writer.append([batch(base, payloadBytes)], { base });
  return writer;
}

const bytesOf = (end: number, payloadBytes = 100): Buffer =>
  Buffer.concat(Array.from({ length: end }, (_, base) => batch(base, payloadBytes)));

async function contentOf(engine: StorageEngine, id: string): Promise<Buffer> {
  const reader = await engine.openReader(id);
  expect(Buffer.from(await reader.state())).toEqual(STATE);
  return Buffer.from((await reader.read(0, { maxBytes: 1 << 24 })).bytes);
}

function checkpointOf(disk: MemoryDisk): Checkpoint {
  const found = decodeCheckpoint(disk.files.get('/r/checkpoint') ?? Buffer.alloc(0), '');
  if (found === undefined) throw new Error('there is no valid checkpoint');
  return found;
}

/** The disk after a kill -9, with open, sealed, deleted, ingested and recovered segments, and unfinished operations. */
async function crashedDisk(): Promise<MemoryDisk> {
  const disk = new MemoryDisk();
  const { engine } = await openInMemory(disk);
  await (await writeSegment(engine, 'sealed', 3)).seal();
  await (await writeSegment(engine, 'fenced', 2)).seal();
  async function* batches() {
    yield bytesOf(4);
  }
  await engine.ingest('ingested', { base: 0, end: 4, epoch: 1, state: STATE, uid: 'one' }, batches());
  await engine.close();
  const second = (await openInMemory(disk)).engine;
  await second.recover('fenced', { epoch: 7 });
  await writeSegment(second, 'open', 5, 1000);
  await (await writeSegment(second, 'late', 3)).seal();
  await (await writeSegment(second, 'deleted', 2)).seal();
  const before = disk.copy();
  await second.delete('deleted');
  await second.delete('ingested');
  const left = disk.copy();
  await second.close();
  // simulate unlinks that the crash undid because no sync had made them durable
  for (const [path, bytes] of before.files) if (path.includes('/ingested.')) left.files.set(path, bytes);
  left.files.set('/r/wal/000009.wal.new', Buffer.alloc(100));
  left.files.set('/r/segments/never.log', Buffer.alloc(100));
  left.files.set('/r/segments/never.footer.tmp', Buffer.alloc(100));
  left.files.set('/r/segments/open.head.tmp', Buffer.alloc(100));
  return left;
}

async function expectFullRecovery(disk: MemoryDisk): Promise<void> {
  const { engine, locks } = await openInMemory(disk);
  expect([...disk.files.keys()].filter((path) => /tmp$|new$|never|ingested|deleted/.test(path))).toEqual([]);
  expect(await engine.list({ prefix: '', limit: 100 })).toEqual(['fenced', 'late', 'open', 'sealed']);
  await expect(engine.recover('fenced', { epoch: 6 })).rejects.toMatchObject({ code: 'FENCED' });
  expect(await engine.recover('open', { epoch: 2 })).toEqual({ end: 5 });
  expect(await contentOf(engine, 'open')).toEqual(bytesOf(5, 1000));
  expect(await contentOf(engine, 'sealed')).toEqual(bytesOf(3));
  expect(await contentOf(engine, 'fenced')).toEqual(bytesOf(2));
  expect(await contentOf(engine, 'late')).toEqual(bytesOf(3));
  for (const id of ['deleted', 'ingested', 'never'])
    await expect(engine.openReader(id)).rejects.toMatchObject({ code: 'SEGMENT_UNKNOWN' });
  await engine.close();
  expect([disk.openHandles, locks.held]).toEqual([0, 0]);
}

describe('a start', () => {
  test('in a new directory writes INSTANCE, the first log file and a checkpoint, each durable before the next', async () => {
    const disk = new MemoryDisk();
    const clock = new VirtualClock();
    const { engine, logged } = await openInMemory(disk, { clock });
    expect(disk.calls).toEqual([
      'mkdir /r',
      'mkdir /r/wal',
      'mkdir /r/segments',
      'syncDirectory /',
      'create /r/INSTANCE.tmp',
      'write /r/INSTANCE.tmp',
      'sync /r/INSTANCE.tmp',
      'rename /r/INSTANCE',
      'syncDirectory /r',
      'create /r/wal/000000.wal',
      'syncDirectory /r/wal',
      'create /r/checkpoint.tmp',
      'write /r/checkpoint.tmp',
      'sync /r/checkpoint.tmp',
      'rename /r/checkpoint',
      'syncDirectory /r',
    ]);
    expect(logged).toEqual(['info: store is open']);
    expect(checkpointOf(disk)).toMatchObject({
      generation: 1,
      nextSequence: 2,
      logFiles: ['000000.wal'],
      suspect: false,
    });
    // nothing has to be copied from the log
    expect(clock.pending).toBe(0);
    await engine.close();
    disk.calls.length = 0;
    const again = await openInMemory(disk, { seed: 2 });
    expect(again.engine.incarnation).toBe(engine.incarnation);
    expect(disk.calls.filter((call) => /mkdir|INSTANCE|syncDirectory \/$/.test(call))).toEqual([]);
    await again.engine.close();
  });

  test('finds all acknowledged data, finishes interrupted operations, and removes leftovers', async () => {
    await expectFullRecovery(await crashedDisk());
  });

  test('that fails at any step loses nothing, and leaves nothing open', async () => {
    const left = await crashedDisk();
    for (let failing = 0; ; failing++) {
      expect(failing).toBeLessThan(100);
      const disk = left.copy();
      const locks = { held: 0 };
      const clock = new VirtualClock();
      let steps = 0;
      disk.fault = () => (steps++ === failing ? errorWithCode('EIO') : undefined);
      const started = await openInMemory(disk, { locks, clock }).catch((error: unknown) => error);
      disk.fault = () => undefined;
      const isOpen = steps <= failing;
      if (isOpen) await (started as { engine: StorageEngine }).engine.close();
      else {
        expect(started, `step ${failing}`).toMatchObject({ code: 'IO_ERROR', where: '/r', cause: { code: 'EIO' } });
        expect([disk.openHandles, locks.held, clock.pending], `step ${failing}`).toEqual([0, 0, 0]);
      }
      await expectFullRecovery(disk);
      if (!isOpen) continue;
      expect(failing).toBeGreaterThan(8);
      break;
    }
  });

  test('that cannot read any one file or directory fails, and loses nothing', async () => {
    const left = await crashedDisk();
    for (let failing = 0; ; failing++) {
      expect(failing).toBeLessThan(100);
      const disk = left.copy();
      const locks = { held: 0 };
      const readPaths: string[] = [];
      disk.unreadable = (path) =>
        readPaths.push(path) > failing && readPaths.length === failing + 1 ? errorWithCode('EIO') : undefined;
      const started = await openInMemory(disk, { locks }).catch((error: unknown) => error);
      disk.unreadable = () => undefined;
      if (readPaths.length <= failing) {
        await (started as { engine: StorageEngine }).engine.close();
        expect(readPaths).toEqual(expect.arrayContaining(['/r/segments', '/r/wal', '/r/segments/fenced.footer']));
        break;
      }
      expect(started, readPaths.at(-1)).toMatchObject({ code: 'IO_ERROR', cause: { code: 'EIO' } });
      expect([disk.openHandles, locks.held], readPaths.at(-1)).toEqual([0, 0]);
      await expectFullRecovery(disk);
    }
  });

  test('that crashes at any step loses nothing', async () => {
    const left = await crashedDisk();
    const disk = left.copy();
    const crashStates: MemoryDisk[] = [];
    disk.hold = () => {
      crashStates.push(disk.copy());
      return undefined;
    };
    const { engine } = await openInMemory(disk);
    disk.hold = () => undefined;
    await engine.close();
    expect(crashStates.length).toBeGreaterThan(8);
    for (const cut of crashStates) await expectFullRecovery(cut);
  });

  test('on a full disk fails with DISK_FULL', async () => {
    const disk = new MemoryDisk();
    disk.fault = (call) => (call.startsWith('write') ? errorWithCode('ENOSPC') : undefined);
    const locks = { held: 0 };
    await expect(openInMemory(disk, { locks })).rejects.toMatchObject({ code: 'DISK_FULL', where: '/r' });
    expect(locks.held).toBe(0);
  });

  test('also derives the generation and file sequence from the log, in case an old checkpoint was restored', async () => {
    const disk = new MemoryDisk();
    const { engine } = await openInMemory(disk);
    const old = disk.files.get('/r/checkpoint') as Buffer;
    await writeSegment(engine, 'a', 2);
    const left = disk.copy();
    await engine.close();
    const second = await openInMemory(left);
    await writeSegment(second.engine, 'b', 2);
    const crashedAgain = left.copy();
    const { generation, nextSequence } = checkpointOf(crashedAgain);
    await second.engine.close();
    crashedAgain.files.set('/r/checkpoint', old);
    const third = await openInMemory(crashedAgain);
    expect(checkpointOf(crashedAgain).generation).toBe(generation + 1);
    expect(checkpointOf(crashedAgain).nextSequence).toBeGreaterThan(nextSequence - 1);
    expect(await third.engine.recover('a', { epoch: 2 })).toEqual({ end: 2 });
    expect(await third.engine.recover('b', { epoch: 2 })).toEqual({ end: 2 });
    await writeSegment(third.engine, 'c', 2);
    const last = crashedAgain.copy();
    const { files } = await surveyWal(last.fs, '/r/wal', 0);
    const sequences = files.map(({ sequence }) => sequence).filter((sequence) => sequence > 0);
    expect(sequences.length).toBeGreaterThan(2);
    expect(new Set(sequences).size).toBe(sequences.length);
    await third.engine.close();
    const fourth = await openInMemory(last);
    for (const id of ['a', 'b']) expect(await contentOf(fourth.engine, id)).toEqual(bytesOf(2));
    expect(await fourth.engine.recover('c', { epoch: 2 })).toEqual({ end: 2 });
    await fourth.engine.close();
  });

  test('increments the generation even without writes', async () => {
    const disk = new MemoryDisk();
    for (let generation = 1; generation < 4; generation++) {
      const { engine } = await openInMemory(disk);
      expect(checkpointOf(disk).generation).toBe(generation);
      await engine.close();
    }
  });

  test('reads the largest group ever written, whatever the current settings', async () => {
    const disk = new MemoryDisk();
    const large = { ringBytes: 512 * 1024, walFileBytes: 1024 * 1024 };
    const small = { ringBytes: 32 * 1024, walFileBytes: 64 * 1024 };
    const { engine } = await openInMemory(disk, { config: large });
    const { maxGroupBytes } = checkpointOf(disk);
    expect(maxGroupBytes).toBeGreaterThanOrEqual(large.ringBytes);
    await writeSegment(engine, 'a', 2, 200_000);
    const left = disk.copy();
    await engine.close();
    for (const config of [small, small, large]) {
      const again = await openInMemory(left, { config });
      expect(checkpointOf(left).maxGroupBytes).toBe(maxGroupBytes);
      await again.engine.recover('a', { epoch: 2 });
      expect(await contentOf(again.engine, 'a')).toEqual(bytesOf(2, 200_000));
      await again.engine.close();
    }
  });

  test('recovers an append larger than the normal ring, and the appends around it', async () => {
    const disk = new MemoryDisk();
    const { engine } = await openInMemory(disk, { config: { ringBytes: 32 * 1024, walFileBytes: 128 * 1024 } });
    const writer = await writeSegment(engine, 'a', 3, 9000);
    const sizes = [60_000, 9000, 100_000, 9000, 9000];
    const batches = sizes.map((size, at) => batch(3 + at, size));
    for (const [at, one] of batches.entries()) {
      await writer.ready(one.length);
      await writer.append([one], { base: 3 + at });
    }
    const again = await openInMemory(disk.copy());
    expect(await again.engine.recover('a', { epoch: 2 })).toEqual({ end: 8 });
    expect((await contentOf(again.engine, 'a')).equals(Buffer.concat([bytesOf(3, 9000), ...batches]))).toBe(true);
    await Promise.all([engine.close(), again.engine.close()]);
  });

  test('copies data from the log into segment files, after a delay for recoveries', async () => {
    const clock = new VirtualClock();
    const left = await crashedDisk();
    const { engine } = await openInMemory(left, { clock });
    const place = checkpointOf(left).place.position;
    await clock.advance(4999);
    await settle();
    expect([left.files.has('/r/segments/open.log'), checkpointOf(left).place.position]).toEqual([false, place]);
    await clock.advance(1);
    await settle();
    await settle();
    expect(left.files.get('/r/segments/open.log')).toEqual(bytesOf(5, 1000));
    expect(checkpointOf(left).place.position).toBeGreaterThan(place);
    await engine.close();
    await expectFullRecovery(left);
  });
});

describe('settings', () => {
  test('can override the directory that core provides', async () => {
    const disk = new MemoryDisk();
    const { engine } = await openInMemory(disk, { config: { dir: '/other/place' } });
    await engine.close();
    expect([...disk.files.keys()].every((path) => path.startsWith('/other/place/'))).toBe(true);
    expect(disk.calls).toContain('syncDirectory /other');
  });

  test.each([
    [{ ringBytes: 64 * 1024, walFileBytes: 72 * 1024 - 1 }, 'walFileBytes'],
    [{ ringBytes: 64 * 1024 + 4, walFileBytes: 1 << 20 }, 'multiple'],
  ])('that are invalid are refused before any disk access: %o', async (config, what) => {
    const disk = new MemoryDisk();
    const refused = openInMemory(disk, { config });
    await expect(refused).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', message: expect.stringContaining(what) });
    expect(disk.calls).toEqual([]);
  });

  test('at the limit are accepted', async () => {
    const config = { ringBytes: 64 * 1024, walFileBytes: 72 * 1024 };
    const { engine } = await openInMemory(new MemoryDisk(), { config });
    await engine.close();
  });
});

describe('an incomplete log', () => {
  const refused = async (disk: MemoryDisk, what: string): Promise<void> => {
    const before = disk.copy();
    disk.calls.length = 0;
    const locks = { held: 0 };
    await expect(openInMemory(disk, { locks })).rejects.toMatchObject({
      code: 'CORRUPT',
      outcome: 'none',
      message: expect.stringContaining(what),
      hint: expect.stringContaining('/r/checkpoint'),
    });
    // writing a checkpoint now would make the loss permanent
    expect(disk.calls).toEqual([]);
    expect([...disk.files]).toEqual([...before.files]);
    expect([disk.openHandles, locks.held]).toEqual([0, 0]);
  };
  const full = async () => {
    const disk = new MemoryDisk();
    const { engine } = await openInMemory(disk);
    const writer = await writeSegment(engine, 'a', 8, 30_000);
    const left = disk.copy();
    await writer.close();
    await engine.close();
    const names = [...left.files.keys()].filter((path) => path.endsWith('.wal')).sort();
    expect(names.length).toBeGreaterThan(3);
    return { left, names };
  };

  test('is refused without any writes, whichever file is missing', async () => {
    const { left, names } = await full();
    for (const name of names) {
      const disk = left.copy();
      disk.files.delete(name);
      await refused(disk, name.slice(-10));
    }
  });

  test('is detected from a sequence gap if the checkpoint does not list the files', async () => {
    const { left, names } = await full();
    const { logFiles: _, ...older } = checkpointOf(left);
    left.files.set('/r/checkpoint', encodeCheckpoint(older));
    for (const name of names.slice(1, 3)) {
      const disk = left.copy();
      disk.files.delete(name);
      await refused(disk, 'between sequences');
    }
    const { engine } = await openInMemory(left);
    expect(await engine.recover('a', { epoch: 2 })).toEqual({ end: 8 });
    expect(await contentOf(engine, 'a')).toEqual(bytesOf(8, 30_000));
    await engine.close();
  });

  test("is refused if the checkpoint's file is missing or shorter than its position", async () => {
    const disk = new MemoryDisk();
    const { engine } = await openInMemory(disk);
    await writeSegment(engine, 'a', 3);
    await engine.close();
    const { logFiles: _, ...older } = checkpointOf(disk);
    const { offset, sequence } = older.place;
    expect(offset).toBeGreaterThan(0);
    const gone = disk.copy();
    gone.files.set('/r/checkpoint', encodeCheckpoint(older));
    const { files } = await surveyWal(disk.fs, '/r/wal', 0);
    const path = files.find((file) => file.sequence === sequence)?.path ?? '';
    gone.files.delete(path);
    await refused(gone, `the file with sequence ${sequence} is gone`);
    const bytes = disk.files.get(path) as Buffer;
    const short = disk.copy();
    short.files.set(path, bytes.subarray(0, offset - 1));
    await refused(short, `has ${offset - 1} bytes, but the checkpoint refers to offset ${offset}`);
    const just = disk.copy();
    just.files.set(path, bytes.subarray(0, offset));
    const again = await openInMemory(just);
    expect(await again.engine.recover('a', { epoch: 2 })).toEqual({ end: 3 });
    await again.engine.close();
  });

  test("is refused if the checkpoint's log file is missing or truncated while the other log files are intact", async () => {
    const { left, names } = await full();
    const { logFiles: _, ...older } = checkpointOf(left);
    const [first = '', second = ''] = names;
    for (const [sequence, path] of [
      [1, first],
      [2, second],
    ] as const) {
      const place = { ...older.place, sequence, offset: 5000 };
      left.files.set('/r/checkpoint', encodeCheckpoint({ ...older, place }));
      const gone = left.copy();
      gone.files.delete(path);
      if (sequence === 1) await refused(gone, 'the file with sequence 1 is gone');
      const cut = left.copy();
      cut.files.set(path, (left.files.get(path) as Buffer).subarray(0, 4096));
      await refused(cut, 'has 4096 bytes, but the checkpoint refers to offset 5000');
    }
  });

  test('is refused if the checkpoint is missing or damaged', async () => {
    const { left } = await full();
    for (const checkpoint of [undefined, Buffer.alloc(20)]) {
      const disk = left.copy();
      if (checkpoint === undefined) disk.files.delete('/r/checkpoint');
      else disk.files.set('/r/checkpoint', checkpoint);
      await refused(disk, 'The checkpoint is gone or damaged');
    }
  });
});

describe('damage in the log', () => {
  test('is logged at startup', async () => {
    const disk = new MemoryDisk();
    const { engine } = await openInMemory(disk);
    await writeSegment(engine, 'a', 3);
    const left = disk.copy();
    await engine.close();
    const log = left.files.get('/r/wal/000000.wal') as Buffer;
    const at = log.indexOf('payload of 0;');
    log[at] = 1 ^ (log[at] ?? 0);
    const again = await openInMemory(left);
    expect(again.logged.at(-1)).toBe('error: store is open, with damage');
    await expect(again.engine.recover('a', { epoch: 2 })).rejects.toMatchObject({ code: 'CORRUPT' });
    await again.engine.close();
  });

  test('that cannot be attributed affects all open segments, but not those sealed later', async () => {
    const disk = new MemoryDisk();
    const { engine } = await openInMemory(disk);
    const [a, b, c] = [await create(engine, 'a'), await create(engine, 'b'), await create(engine, 'c')];
    for (const writer of [b, c]) await writer.append([batch(0)], { base: 0 });
    await a.append([batch(0, 300)], { base: 0 });
    await a.append([batch(1, 300)], { base: 1 });
    await c.append([batch(1)], { base: 1 });
    await c.seal();
    const left = disk.copy();
    await engine.close();
    const log = left.files.get('/r/wal/000000.wal') as Buffer;
    const at = log.indexOf('payload of 0;'.repeat(20));
    log.fill(0xff, at - (at % 4096), at - (at % 4096) + 4096);
    const again = await openInMemory(left);
    for (const id of ['a', 'b'])
      await expect(again.engine.recover(id, { epoch: 2 }), id).rejects.toMatchObject({ code: 'CORRUPT' });
    expect(await contentOf(again.engine, 'c')).toEqual(bytesOf(2));
    await expect(again.engine.openReader('d')).rejects.toMatchObject({ code: 'SEGMENT_LOST' });
    await again.engine.close();
  });

  test.each([
    ['is damaged', (disk: MemoryDisk) => disk.files.set('/r/checkpoint', Buffer.alloc(5)), true],
    [
      'is missing, and segment files exist',
      (disk: MemoryDisk) => disk.files.set('/r/segments/x.log', Buffer.alloc(5)),
      true,
    ],
    [
      'is missing, and log files exist',
      (disk: MemoryDisk) => disk.files.set('/r/wal/000003.wal', Buffer.alloc(0)),
      true,
    ],
    ['is missing, and no other files exist', () => {}, false],
  ])('is inferred from the remaining files when the checkpoint %s', async (_, change, suspect) => {
    const disk = new MemoryDisk();
    await (await openInMemory(disk)).engine.close();
    for (const path of disk.files.keys()) if (!path.endsWith('INSTANCE')) disk.files.delete(path);
    change(disk);
    const { engine, logged } = await openInMemory(disk);
    await expect(engine.openReader('b')).rejects.toMatchObject({ code: suspect ? 'SEGMENT_LOST' : 'SEGMENT_UNKNOWN' });
    expect(logged.filter((line) => line.includes('checkpoint is gone')).length).toBe(suspect ? 1 : 0);
    await engine.close();
  });

  test('is assumed if the segments directory is missing', async () => {
    const disk = new MemoryDisk();
    const { engine } = await openInMemory(disk);
    await (await writeSegment(engine, 'a', 2)).seal();
    await engine.close();
    const whole = await openInMemory(disk);
    await expect(whole.engine.openReader('b')).rejects.toMatchObject({ code: 'SEGMENT_UNKNOWN' });
    expect(whole.logged).toEqual(['info: store is open']);
    await whole.engine.close();
    for (const path of disk.files.keys()) if (path.startsWith('/r/segments/')) disk.files.delete(path);
    disk.directories.delete('/r/segments');
    const again = await openInMemory(disk);
    for (const id of ['a', 'b'])
      await expect(again.engine.openReader(id)).rejects.toMatchObject({ code: 'SEGMENT_LOST' });
    expect(again.logged[0]).toBe('error: the directory of segments is gone');
    await again.engine.close();
  });

  test('that cannot be attributed makes every missing segment count as lost, on all later starts too', async () => {
    const disk = new MemoryDisk();
    const { engine } = await openInMemory(disk);
    await engine.close();
    disk.files.set('/r/segments/old.log', Buffer.alloc(100));
    disk.files.delete('/r/checkpoint');
    for (let start = 0; start < 2; start++) {
      const again = await openInMemory(disk);
      expect(again.logged.at(-1)).toBe('error: store is open, with damage');
      await expect(again.engine.openReader('b')).rejects.toMatchObject({ code: 'SEGMENT_LOST' });
      await again.engine.close();
    }
  });
});

test('log entries of a deleted segment are not applied to its successor of the same name, even with a damaged footer', async () => {
  const disk = new MemoryDisk();
  const { engine } = await openInMemory(disk);
  await (await writeSegment(engine, 'a', 2)).seal();
  await engine.delete('a');
  async function* batches() {
    yield bytesOf(4);
  }
  await engine.ingest('a', { base: 0, end: 4, epoch: 1, state: STATE, uid: 'one' }, batches());
  const left = disk.copy();
  await engine.close();
  const whole = await openInMemory(left.copy());
  expect(await contentOf(whole.engine, 'a')).toEqual(bytesOf(4));
  await whole.engine.close();
  const footer = left.files.get('/r/segments/a.footer') as Buffer;
  left.files.set('/r/segments/a.footer', Buffer.from(footer).fill(0, 20, 40));
  const damaged = await openInMemory(left);
  await expect(damaged.engine.openReader('a')).rejects.toMatchObject({ code: 'CORRUPT' });
  await damaged.engine.close();
  // the footer is restored from a copy
  left.files.set('/r/segments/a.footer', footer);
  const again = await openInMemory(left);
  expect(await contentOf(again.engine, 'a')).toEqual(bytesOf(4));
  await again.engine.close();
});

describe('log entries for segments that are not open', () => {
  const NAMES = ['log', 'index', 'head', 'footer'].map((kind) => `/r/segments/a.${kind}`);

  /** An engine on a directory with one sealed segment, and that segment's files. */
  async function sealed() {
    const disk = new MemoryDisk();
    const { engine } = await openInMemory(disk);
    await (await writeSegment(engine, 'a', 2)).seal();
    await engine.close();
    const files = new Map([...disk.files].filter(([path]) => NAMES.includes(path)));
    expect(files.size).toBeGreaterThan(1);
    return { disk, engine: (await openInMemory(disk)).engine, files };
  }

  test('replay an epoch and a deletion, even if the files reappeared', async () => {
    const { disk, engine, files } = await sealed();
    await engine.recover('a', { epoch: 5 });
    await engine.delete('a');
    for (const cameBack of [false, true]) {
      const left = disk.copy();
      if (cameBack) for (const [path, bytes] of files) left.files.set(path, Buffer.from(bytes));
      const again = await openInMemory(left);
      await expect(again.engine.openReader('a')).rejects.toMatchObject({ code: 'SEGMENT_UNKNOWN' });
      expect(NAMES.filter((path) => left.files.has(path))).toEqual([]);
      await again.engine.close();
      const later = await openInMemory(left);
      expect(await later.engine.list({ prefix: '', limit: 9 })).toEqual([]);
      await later.engine.close();
    }
    await engine.close();
  });

  test('are not applied to a segment ingested under the same name', async () => {
    const { disk, engine } = await sealed();
    await engine.recover('a', { epoch: 5 });
    await engine.delete('a');
    async function* batches() {
      yield bytesOf(4);
    }
    await engine.ingest('a', { base: 0, end: 4, epoch: 1, state: STATE, uid: 'one' }, batches());
    for (const left of [disk.copy(), disk]) {
      const again = await openInMemory(left);
      expect(await contentOf(again.engine, 'a')).toEqual(bytesOf(4));
      // it has its own epoch, not its predecessor's
      expect(await again.engine.recover('a', { epoch: 2 })).toEqual({ end: 4 });
      await again.engine.close();
      if (left !== disk) await engine.close();
    }
  });

  test.each([false, true])(
    'are not applied to a recreated segment, which also ignores old files: sealed %s',
    async (isSealed) => {
      const { disk, engine, files } = await sealed();
      await engine.recover('a', { epoch: 5 });
      await engine.delete('a');
      const writer = await writeSegment(engine, 'a', 3, 200);
      if (isSealed) await writer.seal();
      const left = disk.copy();
      await engine.close();
      const footer = '/r/segments/a.footer';
      left.files.set(footer, Buffer.from(files.get(footer) ?? []));
      const again = await openInMemory(left);
      expect(left.files.has(footer)).toBe(false);
      expect(await again.engine.recover('a', { epoch: 2 })).toEqual({ end: 3 });
      expect(await contentOf(again.engine, 'a')).toEqual(bytesOf(3, 200));
      await again.engine.close();
      const later = await openInMemory(left);
      expect(await contentOf(later.engine, 'a')).toEqual(bytesOf(3, 200));
      await later.engine.close();
    },
  );

  test('do not affect the files of a recreated segment when replay starts before both', async () => {
    const { disk, engine: first } = await sealed();
    await first.close();
    const { engine } = await openInMemory(disk);
    const { place } = checkpointOf(disk);
    await engine.delete('a');
    await writeSegment(engine, 'a', 3, 200);
    await engine.close();
    // simulate a checkpoint that was written only to list log files, after a round synced this segment but failed for
    // another
    const last = checkpointOf(disk);
    expect(last).toMatchObject({ place: { sequence: place.sequence + 1 }, segments: [{ id: 'a', end: 3 }] });
    disk.files.set('/r/checkpoint', encodeCheckpoint({ ...last, place }));
    const again = await openInMemory(disk);
    expect(await again.engine.recover('a', { epoch: 2 })).toEqual({ end: 3 });
    expect(await contentOf(again.engine, 'a')).toEqual(bytesOf(3, 200));
    await again.engine.close();
  });

  test('apply the highest epoch, and ignore one that the footer already has', async () => {
    const { disk, engine } = await sealed();
    await engine.recover('a', { epoch: 3 });
    await engine.recover('a', { epoch: 5 });
    const left = disk.copy();
    await engine.close();
    for (const one of [left, disk]) {
      const again = await openInMemory(one);
      await expect(again.engine.recover('a', { epoch: 4 })).rejects.toMatchObject({ code: 'FENCED' });
      expect(await again.engine.recover('a', { epoch: 5 })).toEqual({ end: 2 });
      expect(await contentOf(again.engine, 'a')).toEqual(bytesOf(2));
      await again.engine.close();
    }
  });

  test('temporary files left by a crash are removed, but nothing that a segment needs', async () => {
    const { disk, engine } = await sealed();
    await writeSegment(engine, 'open', 2);
    await engine.close();
    const temporary = ['a.footer.tmp', 'a.index.tmp', 'open.footer.tmp', 'part.index.tmp'];
    for (const name of [...temporary, 'part.log', 'what else', 'x.tmp'])
      disk.files.set(`/r/segments/${name}`, Buffer.alloc(9));
    const again = await openInMemory(disk);
    expect([...disk.files.keys()].filter((path) => /tmp|else|part/.test(path)).sort()).toEqual(
      ['part.log', 'what else', 'x.tmp'].map((name) => `/r/segments/${name}`),
    );
    expect(await contentOf(again.engine, 'a')).toEqual(bytesOf(2));
    expect(await again.engine.recover('open', { epoch: 2 })).toEqual({ end: 2 });
    expect(await contentOf(again.engine, 'open')).toEqual(bytesOf(2));
    await again.engine.close();
  });
});

describe('the health of the directory', () => {
  const advance = async (clock: VirtualClock, ms: number): Promise<void> => {
    for (let i = 0; i < ms; i += 500) {
      await clock.advance(500);
      await settle();
    }
  };

  test('is full at startup, and ok once there is space', async () => {
    const disk = new MemoryDisk();
    const clock = new VirtualClock();
    disk.free = 10_000_000;
    const { engine, health } = await openInMemory(disk, { clock, config: { reserveBytes: 10_000_000 } });
    expect(health).toMatchObject([{ status: 'full', detail: expect.stringContaining('/r') }]);
    await expect(create(engine, 'a')).rejects.toMatchObject({ code: 'DISK_FULL', outcome: 'none' });
    disk.free = 20_000_000;
    await clock.advance(500);
    expect(health.at(-1)).toEqual({ status: 'ok', detail: '' });
    await create(engine, 'a');
    await engine.close();
    expect(clock.pending).toBe(0);
  });

  test('is full after a crash if the records in the log need the remaining space', async () => {
    const disk = new MemoryDisk();
    const options = { clock: new VirtualClock(), config: { reserveBytes: 10_000_000 } };
    const before = await openInMemory(disk, options);
    await (await create(before.engine, 'a')).append([batch(0, 30_000)], { base: 0 });
    const crashed = Object.assign(disk.copy(), { free: 10_020_000 });
    await before.engine.close();
    const { engine, health } = await openInMemory(crashed, options);
    expect(health).toMatchObject([{ status: 'full' }]);
    await engine.close();
  });

  test('is full when a segment file or the log runs out of space, and nothing is lost', async () => {
    for (const path of [/^write .*a\.log$/, /^write .*00000[1-9]\.wal/]) {
      const disk = new MemoryDisk();
      const clock = new VirtualClock();
      const { engine, health } = await openInMemory(disk, { clock, config: { writeBackBytes: 4096 } });
      disk.fault = (call) => (path.test(call) ? errorWithCode('ENOSPC') : undefined);
      const writer = await create(engine, 'a');
      const appends: Promise<unknown>[] = [];
      for (let base = 0; base < 4; base++) {
        appends.push(writer.append([batch(base, 30_000)], { base }).catch((error: unknown) => error));
        await settle();
      }
      await settle();
      expect(health.at(0), path.source).toMatchObject({ status: 'full', detail: expect.stringContaining('ENOSPC') });
      disk.fault = () => undefined;
      for (let i = 0; i < 5; i++) {
        await clock.advance(500);
        await settle();
      }
      expect(health.at(-1), path.source).toEqual({ status: 'ok', detail: '' });
      const results = await Promise.all(appends);
      const taken = results.filter((result) => typeof (result as { next?: number }).next === 'number').length;
      expect(await writer.seal()).toEqual({ end: taken });
      expect(await contentOf(engine, 'a')).toEqual(bytesOf(taken, 30_000));
      expect(taken).toBeGreaterThan(0);
      await engine.close();
    }
  });

  test('is failed while checkpoints fail, and then ok unless the disk is full', async () => {
    for (const full of [false, true]) {
      const disk = new MemoryDisk();
      const clock = new VirtualClock();
      const config = { checkpointBytes: 4096, writeBackBytes: 1 << 20 };
      const { engine, health } = await openInMemory(disk, { clock, config });
      disk.fault = (call) =>
        call.includes('/r/segments/') ? Object.assign(errorWithCode('EIO'), { message: 'bad' }) : undefined;
      await writeSegment(engine, 'a', 1, 5000);
      for (let i = 0; i < 13; i++) {
        await clock.advance(1000);
        await settle();
      }
      expect(health).toMatchObject([{ status: 'failed', detail: expect.stringContaining('bad') }]);
      expect(health[0]?.detail).toContain('/r/segments/a.log');
      disk.fault = () => undefined;
      if (full) {
        disk.free = 0;
        await create(engine, 'b');
        await clock.advance(1000);
        await settle();
      }
      for (let i = 0; i < 3; i++) {
        await clock.advance(1000);
        await settle();
      }
      expect(health.at(-1)).toMatchObject({ status: full ? 'full' : 'ok' });
      await engine.close();
    }
  });

  test('returns from full to failed if checkpoints still fail', async () => {
    const disk = new MemoryDisk();
    const clock = new VirtualClock();
    const { engine, health } = await openInMemory(disk, { clock, config: { checkpointBytes: 4096 } });
    disk.fault = (call) => (call.includes('/r/segments/') ? errorWithCode('EIO') : undefined);
    await writeSegment(engine, 'a', 1, 5000);
    await advance(clock, 13_000);
    disk.free = 0;
    await create(engine, 'b').catch(() => {});
    await settle();
    disk.free = 2 ** 40;
    await advance(clock, 2000);
    expect(health.map(({ status }) => status)).toEqual(['failed', 'full', 'ok', 'failed']);
    disk.fault = () => undefined;
    await advance(clock, 2000);
    expect(health.slice(4)).toEqual([{ status: 'ok', detail: '' }]);
    await engine.close();
  });

  test('is unchanged by a failed log write: the failure is logged, and the log continues in another file', async () => {
    const disk = new MemoryDisk();
    const { engine, health, logged } = await openInMemory(disk);
    const writer = await writeSegment(engine, 'a', 2);
    disk.fault = (call) =>
      call.startsWith('write /r/wal/0') ? Object.assign(errorWithCode('EIO'), { message: 'bad sector' }) : undefined;
    await expect(writer.append([batch(2)], { base: 2 })).rejects.toMatchObject({
      code: 'IO_ERROR',
      where: '/r/wal',
      message: expect.stringContaining('EIO'),
      cause: { message: 'bad sector' },
    });
    disk.fault = () => undefined;
    expect(logged).toContain('error: writing the write-ahead log failed');
    expect(health).toEqual([]);
    expect(await engine.recover('a', { epoch: 2 })).toEqual({ end: 2 });
    await writeSegment(engine, 'b', 2);
    const left = disk.copy();
    await engine.close();
    const again = await openInMemory(left);
    expect(await again.engine.recover('b', { epoch: 2 })).toEqual({ end: 2 });
    expect(await contentOf(again.engine, 'a')).toEqual(bytesOf(2));
    await again.engine.close();
  });

  test('is failed when no log file can be written', async () => {
    const disk = new MemoryDisk();
    const { engine, health } = await openInMemory(disk, { clock: new VirtualClock() });
    await writeSegment(engine, 'a', 2);
    disk.fault = (call) => (call.startsWith('write /r/wal/0') ? errorWithCode('EIO') : undefined);
    for (let i = 0; i < 60 && health.length === 0; i++) {
      await create(engine, `x${i}`).catch(() => {});
      await settle();
    }
    expect(health).toMatchObject([
      { status: 'failed', detail: expect.stringContaining('Appends resume once it works') },
    ]);
    disk.fault = () => undefined;
    await expect(create(engine, 'late')).rejects.toMatchObject({ code: 'IO_ERROR' });
    const left = disk.copy();
    await engine.close();
    const again = await openInMemory(left);
    expect(await again.engine.recover('a', { epoch: 2 })).toEqual({ end: 2 });
    await again.engine.close();
  });

  test.each([
    ['the log is shortened', []],
    ['a full disk has space again', ['ENOSPC']],
  ])('is ok again after the log has stopped, once %s', async (_, faults) => {
    const disk = new MemoryDisk();
    const clock = new VirtualClock();
    const { engine, health } = await openInMemory(disk, { clock, config: { checkpointBytes: 4096 } });
    disk.fault = (call) => (call.includes('/r/segments/') ? errorWithCode('EIO') : undefined);
    await writeSegment(engine, 'a', 1, 5000);
    await advance(clock, 13_000);
    disk.fault = (call) => (/^write .r.wal.0|segments/.test(call) ? errorWithCode('EIO') : undefined);
    for (let i = 0; i < 60 && health.length === 1; i++) {
      await create(engine, `x${i}`).catch(() => {});
      await settle();
    }
    for (const code of faults) {
      disk.fault = (call) => (call.includes('/r/segments/') ? errorWithCode(code) : undefined);
      await advance(clock, 3000);
    }
    disk.fault = () => undefined;
    await advance(clock, 3000);
    expect(disk.files.get('/r/segments/a.log')).toEqual(bytesOf(1, 5000));
    expect(health.slice(0, 2)).toMatchObject([
      { status: 'failed', detail: expect.stringContaining('cannot be truncated') },
      { status: 'failed', detail: expect.stringContaining('Appends resume once it works') },
    ]);
    expect(health.at(-1)?.status).toBe('ok');
    await writeSegment(engine, 'b', 2);
    await engine.close();
  });
});

test('the name of a new copy is not looked up on the disk, and a name from before a restart is still taken', async () => {
  const disk = new MemoryDisk();
  const first = await openInMemory(disk);
  await (await writeSegment(first.engine, 'old', 1)).seal();
  await first.engine.close();
  const { engine } = await openInMemory(disk, { holdsCopies: true });
  const calls = [];
  disk.unreadable = (call) => void calls.push(call);
  expect(await engine.copies.has('new')).toBe(false);
  await create(engine, 'new');
  expect(calls.filter((call) => call.includes('/new.'))).toEqual([]);
  await expect(create(engine, 'old')).rejects.toMatchObject({ code: 'SEGMENT_EXISTS' });
  expect(calls.filter((call) => call.includes('/old.'))).not.toEqual([]);
  await engine.close();
});

describe('a store of copies whose checkpoint round is interrupted', () => {
  const IDS = ['a', 'b', 'c', 'd'];
  const INDEXED_BYTES = 3000;
  const reopen = (disk, clock = new VirtualClock()) => openInMemory(disk, { holdsCopies: true, clock });
  const written = (disk) => IDS.filter((id) => disk.calls.some((call) => call.startsWith(`write /r/segments/${id}.`)));

  /** The disk after a kill -9 when the first two segments have their files. */
  async function interrupted() {
    const first = new MemoryDisk();
    const { engine } = await reopen(first);
    for (const id of IDS) await (await writeSegment(engine, id, 3, INDEXED_BYTES)).seal();
    const [disk, clock] = [first.copy(), new VirtualClock()];
    const isReached = new Promise((resolve) => {
      disk.hold = (call) => (call.includes('/c.') ? new Promise(resolve) : undefined);
    });
    await reopen(disk, clock);
    await clock.advance(5000);
    await isReached;
    return disk.copy();
  }

  async function expectWhole(disk) {
    expect(checkpointOf(disk).segments).toEqual([]);
    const { engine } = await reopen(disk.copy());
    expect(engine.usage().openSegments).toBe(0);
    for (const id of IDS) expect(await contentOf(engine, id), id).toEqual(bytesOf(3, INDEXED_BYTES));
  }

  test('continues where it was, instead of writing every file again', async () => {
    const disk = await interrupted();
    const { engine } = await reopen(disk);
    await engine.close();
    expect(written(disk)).toEqual(['c', 'd']);
    await expectWhole(disk);
  });

  test.each(['log', 'index'])('removes a footer whose %s a power cut has taken, and then writes both', async (kind) => {
    const disk = await interrupted();
    disk.files.delete(`/r/segments/a.${kind}`);
    const { engine } = await reopen(disk);
    await engine.close();
    expect(written(disk)).toEqual(['a', 'c', 'd']);
    const beforeWrites = disk.calls.slice(0, disk.calls.indexOf('write /r/segments/a.log'));
    const removedAt = beforeWrites.indexOf('unlink /r/segments/a.footer');
    expect(removedAt).toBeGreaterThan(-1);
    expect(beforeWrites.slice(removedAt)).toContain('syncDirectory /r/segments');
    await expectWhole(disk);
  });

  test('writes a footer again that cannot be read', async () => {
    const disk = await interrupted();
    const { engine } = await reopen(disk);
    disk.unreadable = (path) => (path.endsWith('/a.footer') ? errorWithCode('EIO') : undefined);
    await engine.close();
    expect(written(disk)).toEqual(['a', 'c', 'd']);
    await expectWhole(disk);
  });

  test('keeps a fence that is newer than the footer', async () => {
    const disk = await interrupted();
    const { engine } = await reopen(disk);
    await engine.recover('a', { epoch: 7 });
    await engine.close();
    await expectWhole(disk);
    const after = await reopen(disk);
    await expect(after.engine.recover('a', { epoch: 6 })).rejects.toMatchObject({ code: 'FENCED' });
  });

  test('by every restart, until the log has no file left, opens only when it can write again', async () => {
    let disk = new MemoryDisk();
    const warnings = [];
    for (let restart = 0; restart < 8; restart++) {
      const { engine, logged } = await reopen(disk);
      warnings.push(...logged.filter((line) => line.startsWith('warn')));
      // no round can finish from now on, so the write needs a file that is free already
      disk.hold = (call) => (call.includes('/segments') ? new Promise(() => {}) : undefined);
      await (await writeSegment(engine, `s${restart}`, 3)).seal();
      disk = disk.copy();
    }
    expect(warnings).toEqual(['warn: the write-ahead log is full: syncing segment files first']);
    const { engine } = await reopen(disk);
    for (let at = 0; at < 8; at++) expect(await contentOf(engine, `s${at}`)).toEqual(bytesOf(3));
  });
});
