import type { SegmentWriter, StorageEngine } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { describe, expect, test, vi } from 'vitest';
import { decodeCheckpoint } from '../src/checkpoint.ts';
import { batch } from './batches.ts';
import { errorWithCode, MemoryDisk } from './memory-disk.ts';
import { openInMemory } from './memory-engine.ts';

vi.mock('../src/wal/wal-worker.ts', () => import('./inline-wal-worker.ts'));

const STATE = Buffer.from('a fold');
const settle = async () => {
  for (let i = 0; i < 10; i++) await new Promise((resolve) => setImmediate(resolve));
};
const none = (code: string) => ({ code, outcome: 'none' });

const create = (engine: StorageEngine, id: string, epoch = 1, state: Uint8Array = STATE) =>
  engine.create(id, { base: 0, epoch, config: {}, state });

async function append(writer: SegmentWriter, from: number, end: number, payloadBytes = 100): Promise<void> {
  for (let base = from; base < end; base++) await writer.append([batch(base, payloadBytes)], { base });
}

async function writeSegment(engine: StorageEngine, id: string, end: number, payloadBytes = 100) {
  const writer = await create(engine, id);
  await append(writer, 0, end, payloadBytes);
  return writer;
}

const bytesOf = (end: number, payloadBytes = 100): Buffer =>
  Buffer.concat(Array.from({ length: end }, (_, base) => batch(base, payloadBytes)));

async function contentOf(engine: StorageEngine, id: string): Promise<Buffer> {
  const reader = await engine.openReader(id);
  return Buffer.from((await reader.read(0, { maxBytes: 1 << 24 })).bytes);
}

async function* chunks(...given: Buffer[]): AsyncGenerator<Uint8Array> {
  yield* given;
}

const INGEST_OPTIONS = { base: 0, end: 3, epoch: 1, state: STATE, uid: 'one' };
const isWalWrite = (call: string): boolean => call.startsWith('write /r/wal');

/** The disk of a cleanly closed engine, with these segments stored only in their files. */
async function closedDisk(sealed: Readonly<Record<string, number>>, open: Readonly<Record<string, number>> = {}) {
  const disk = new MemoryDisk();
  const { engine } = await openInMemory(disk);
  for (const [id, end] of Object.entries(sealed)) await (await writeSegment(engine, id, end)).seal();
  for (const [id, end] of Object.entries(open)) await writeSegment(engine, id, end);
  await engine.close();
  return disk;
}

describe('creating', () => {
  test('refuses a name that is taken, by an open segment, a footer or a log', async () => {
    const disk = await closedDisk({ sealed: 1 });
    const { engine } = await openInMemory(disk);
    await create(engine, 'open');
    disk.files.set('/r/segments/left.log', Buffer.alloc(10));
    disk.files.set('/r/segments/half.footer', Buffer.alloc(10));
    disk.calls.length = 0;
    for (const id of ['open', 'sealed', 'left', 'half'])
      await expect(create(engine, id), id).rejects.toMatchObject(none('SEGMENT_EXISTS'));
    expect(disk.calls.filter(isWalWrite)).toEqual([]);
    // only one of two concurrent creates succeeds
    const both = await Promise.allSettled([create(engine, 'twice'), create(engine, 'twice')]);
    expect(both.map(({ status }) => status)).toEqual(['fulfilled', 'rejected']);
    await engine.close();
  });

  test("copies the state, so that the caller's buffer can be reused", async () => {
    const disk = new MemoryDisk();
    const { engine } = await openInMemory(disk);
    for (const [id, size] of [
      ['small', 20],
      ['large', 2000],
    ] as const) {
      const state = Buffer.alloc(size, 7);
      const writer = await create(engine, id, 1, state);
      state.fill(8);
      expect(Buffer.from(await writer.state())).toEqual(Buffer.alloc(size, 7));
      await append(writer, 0, 1);
      await writer.seal();
      const reader = await engine.openReader(id);
      expect(Buffer.from(await reader.state())).toEqual(Buffer.alloc(size, 7));
    }
    const left = disk.copy();
    await engine.close();
    for (const one of [left, disk]) {
      const again = await openInMemory(one);
      for (const [id, size] of [
        ['small', 20],
        ['large', 2000],
      ] as const)
        expect(Buffer.from(await (await again.engine.openReader(id)).state())).toEqual(Buffer.alloc(size, 7));
      await again.engine.close();
    }
  });

  test('segments that are created concurrently each get their own number and data', async () => {
    const disk = new MemoryDisk();
    const { engine } = await openInMemory(disk);
    const ids = ['a', 'b', 'c', 'd'];
    const writers = await Promise.all(ids.map((id) => create(engine, id)));
    await Promise.all(writers.map((writer, i) => append(writer, 0, 3, 100 + i)));
    const left = disk.copy();
    await engine.close();
    for (const one of [left, disk]) {
      const again = await openInMemory(one);
      for (const [i, id] of ids.entries()) {
        expect(await again.engine.recover(id, { epoch: 2 })).toEqual({ end: 3 });
        expect(await contentOf(again.engine, id)).toEqual(bytesOf(3, 100 + i));
      }
      await again.engine.close();
    }
  });

  test('persists the state before the log is released, even without appends', async () => {
    const disk = new MemoryDisk();
    const { engine } = await openInMemory(disk);
    for (const size of [20, 2000]) await create(engine, `a-${size}`, 1, Buffer.alloc(size, 7));
    await engine.close();
    const again = await openInMemory(disk);
    for (const size of [20, 2000]) {
      expect(await again.engine.recover(`a-${size}`, { epoch: 2 })).toEqual({ end: 0 });
      expect(Buffer.from(await (await again.engine.openReader(`a-${size}`)).state())).toEqual(Buffer.alloc(size, 7));
    }
    await again.engine.close();
  });

  test('that fails leaves no segment', async () => {
    const disk = new MemoryDisk();
    const { engine } = await openInMemory(disk);
    disk.fault = (call) => (call.startsWith('write /r/wal/0') ? errorWithCode('EIO') : undefined);
    await expect(create(engine, 'a')).rejects.toMatchObject({ code: 'IO_ERROR' });
    disk.fault = () => undefined;
    await settle();
    expect(await engine.list({ prefix: '', limit: 9 })).toEqual([]);
    const writer = await writeSegment(engine, 'a', 2);
    expect(await writer.seal()).toEqual({ end: 2 });
    await engine.close();
  });

  test('gives each segment its own nonce, which distinguishes it from a later one of the same name', async () => {
    const disk = new MemoryDisk();
    const { engine } = await openInMemory(disk);
    const nonces = new Set<unknown>();
    for (let i = 0; i < 5; i++) {
      await writeSegment(engine, 'a', 1);
      const left = disk.copy();
      const again = await openInMemory(left);
      await again.engine.close();
      const row = decodeCheckpoint(left.files.get('/r/checkpoint') as Buffer, '')?.segments[0];
      nonces.add(row?.nonce);
      await engine.delete('a');
    }
    expect(nonces.size).toBe(5);
    for (const nonce of nonces) expect(Number.isInteger(nonce) && Number(nonce) > 1000).toBe(true);
    await engine.close();
  });
});

describe('recovering', () => {
  test('an open segment fences its writer, persists the epoch and the end, and refuses a lower epoch', async () => {
    const disk = new MemoryDisk();
    const { engine } = await openInMemory(disk);
    const writer = await writeSegment(engine, 'a', 3);
    await expect(engine.recover('a', { epoch: 0 })).rejects.toMatchObject(none('FENCED'));
    // a refused recovery does not stop the writer
    await append(writer, 3, 4);
    const recovering = engine.recover('a', { epoch: 5 });
    await settle();
    await expect(writer.append([batch(4)], { base: 4 })).rejects.toMatchObject({ code: 'FENCED' });
    expect(await recovering).toEqual({ end: 4 });
    await expect(engine.recover('a', { epoch: 4 })).rejects.toMatchObject(none('FENCED'));
    disk.calls.length = 0;
    expect(await engine.recover('a', { epoch: 5 })).toEqual({ end: 4 });
    expect(disk.calls.filter(isWalWrite)).toEqual([]);
    expect(await engine.recover('a', { epoch: 6 })).toEqual({ end: 4 });
    const left = disk.copy();
    await engine.close();
    for (const one of [left, disk]) {
      const again = await openInMemory(one);
      await expect(again.engine.recover('a', { epoch: 5 })).rejects.toMatchObject(none('FENCED'));
      expect(await again.engine.recover('a', { epoch: 6 })).toEqual({ end: 4 });
      expect(await contentOf(again.engine, 'a')).toEqual(bytesOf(4));
      await again.engine.close();
    }
  });

  test("in the segment's current epoch is also persisted, fencing the earlier writer", async () => {
    const disk = await closedDisk({}, { a: 2 });
    const { engine } = await openInMemory(disk);
    disk.calls.length = 0;
    expect(await engine.recover('a', { epoch: 1 })).toEqual({ end: 2 });
    expect(disk.calls.filter(isWalWrite).length).toBeGreaterThan(1);
    await engine.close();
  });

  test('a sealed segment persists only a new epoch', async () => {
    const disk = await closedDisk({ a: 2 });
    const { engine } = await openInMemory(disk);
    disk.calls.length = 0;
    expect(await engine.recover('a', { epoch: 1 })).toEqual({ end: 2 });
    expect(disk.calls).toEqual([]);
    expect(await engine.recover('a', { epoch: 3 })).toEqual({ end: 2 });
    expect(disk.calls.filter(isWalWrite).length).toBeGreaterThan(0);
    await expect(engine.recover('a', { epoch: 2 })).rejects.toMatchObject(none('FENCED'));
    expect(await contentOf(engine, 'a')).toEqual(bytesOf(2));
    const left = disk.copy();
    await engine.close();
    for (const one of [left, disk]) {
      const again = await openInMemory(one);
      await expect(again.engine.recover('a', { epoch: 2 })).rejects.toMatchObject(none('FENCED'));
      expect(await again.engine.recover('a', { epoch: 3 })).toEqual({ end: 2 });
      expect(await contentOf(again.engine, 'a')).toEqual(bytesOf(2));
      await again.engine.close();
    }
  });

  test('distinguishes unknown, lost and corrupt segments', async () => {
    const disk = await closedDisk({ gone: 2, short: 2 });
    const { engine } = await openInMemory(disk);
    for (const kind of ['log', 'index', 'head']) disk.files.set(`/r/segments/only-${kind}.${kind}`, Buffer.alloc(200));
    disk.files.delete('/r/segments/gone.log');
    disk.files.set('/r/segments/short.log', bytesOf(2).subarray(1));
    disk.files.set('/r/segments/bad.footer', Buffer.alloc(200));
    disk.calls.length = 0;
    for (const [id, code] of [
      ['never', 'SEGMENT_UNKNOWN'],
      ['only-log', 'SEGMENT_LOST'],
      ['only-index', 'SEGMENT_LOST'],
      ['only-head', 'SEGMENT_LOST'],
      ['gone', 'SEGMENT_LOST'],
      ['short', 'CORRUPT'],
      ['bad', 'CORRUPT'],
    ] as const) {
      await expect(engine.recover(id, { epoch: 9 }), id).rejects.toMatchObject({ code });
      await expect(engine.openReader(id), id).rejects.toMatchObject({ code });
    }
    expect(disk.calls).toEqual([]);
    await engine.close();
  });

  test('an open segment checks whether its file is missing or truncated', async () => {
    const cases: readonly (readonly [file: Buffer | undefined, code: string | undefined])[] = [
      [undefined, 'SEGMENT_LOST'],
      [bytesOf(2).subarray(1), 'CORRUPT'],
      [bytesOf(2), undefined],
      [Buffer.concat([bytesOf(2), Buffer.alloc(50)]), undefined],
    ];
    for (const [file, code] of cases) {
      const disk = await closedDisk({}, { a: 2 });
      if (file === undefined) disk.files.delete('/r/segments/a.log');
      else disk.files.set('/r/segments/a.log', file);
      const { engine } = await openInMemory(disk);
      if (code === undefined) {
        expect(await engine.recover('a', { epoch: 2 })).toEqual({ end: 2 });
        expect(await contentOf(engine, 'a')).toEqual(bytesOf(2));
      } else {
        await expect(engine.recover('a', { epoch: 2 })).rejects.toMatchObject({ code });
        // the error is repeated on a second recovery
        await expect(engine.recover('a', { epoch: 3 })).rejects.toMatchObject({ code });
        if (code === 'CORRUPT') await expect(engine.openReader('a')).rejects.toMatchObject({ code });
      }
      await engine.close();
    }
  });

  test('an empty open segment needs no file', async () => {
    const disk = await closedDisk({}, { empty: 0 });
    const { engine } = await openInMemory(disk);
    expect(disk.files.has('/r/segments/empty.log')).toBe(false);
    expect(await engine.recover('empty', { epoch: 2 })).toEqual({ end: 0 });
    await engine.close();
  });

  test('after a failed sync rewrites the segment file from the log first, and fails until the rewrite succeeds', async () => {
    const disk = new MemoryDisk();
    const clock = new VirtualClock();
    const { engine } = await openInMemory(disk, { clock, config: { checkpointBytes: 4096 } });
    disk.fault = (call) => (call === 'sync /r/segments/a.log' ? errorWithCode('EIO') : undefined);
    await writeSegment(engine, 'a', 1, 6000);
    await settle();
    // the page cache considers the file clean, but the disk holds different data
    disk.files.set('/r/segments/a.log', Buffer.alloc(bytesOf(1, 6000).length));
    disk.fault = (call) => (call === 'write /r/segments/a.log' ? errorWithCode('EIO') : undefined);
    await expect(engine.recover('a', { epoch: 2 })).rejects.toMatchObject({
      code: 'IO_ERROR',
      where: '/r/segments/a.log',
    });
    disk.fault = () => undefined;
    expect(await engine.recover('a', { epoch: 2 })).toEqual({ end: 1 });
    expect(disk.files.get('/r/segments/a.log')).toEqual(bytesOf(1, 6000));
    expect(await contentOf(engine, 'a')).toEqual(bytesOf(1, 6000));
    await engine.close();
    expect(clock.pending).toBe(0);
  });
});

test.each([
  ['was being written', 'create /r/segments/a.footer.tmp', true],
  ['was being renamed', 'rename /r/segments/a.footer', true],
  ['was being synced', 'syncDirectory /r/segments', true],
  ['was replacing the in-memory segment', 'syncDirectory /r/segments', false],
])('an epoch that arrived while the footer %s is not lost', async (_, step, waits) => {
  const disk = new MemoryDisk();
  const { engine } = await openInMemory(disk, { config: { checkpointBytes: 16_384 } });
  await (await writeSegment(engine, 'a', 2)).seal();
  await settle();
  let resume: (() => void) | undefined;
  disk.hold = (call) => {
    if (call !== step) return undefined;
    disk.hold = () => undefined;
    return new Promise<void>((resolve) => (resume = resolve));
  };
  // triggers a checkpoint round
  await writeSegment(engine, 'other', 3, 9000);
  await settle();
  expect(resume).toBeDefined();
  const crashStates: MemoryDisk[] = [];
  const recovering = engine.recover('a', { epoch: 5 });
  if (waits) await recovering;
  for (let turn = 0; turn < 3; turn++) {
    resume?.();
    expect(await recovering).toEqual({ end: 2 });
    crashStates.push(disk.copy());
    await settle();
    await expect(engine.recover('a', { epoch: 4 })).rejects.toMatchObject(none('FENCED'));
    expect(await contentOf(engine, 'a')).toEqual(bytesOf(2));
    crashStates.push(disk.copy());
    // and after more rounds, when the segment is no longer in the log
    await writeSegment(engine, `more ${turn}`, 3, 9000);
    await settle();
  }
  await engine.close();
  for (const [at, left] of [...crashStates, disk].entries()) {
    const again = await openInMemory(left);
    expect(await contentOf(again.engine, 'a'), `${at}`).toEqual(bytesOf(2));
    await expect(again.engine.recover('a', { epoch: 4 }), `${at}`).rejects.toMatchObject(none('FENCED'));
    expect(await again.engine.recover('a', { epoch: 5 })).toEqual({ end: 2 });
    await again.engine.close();
  }
});

test('sealed segments stay sealed even if one of their files cannot be removed', async () => {
  const disk = new MemoryDisk();
  const clock = new VirtualClock();
  const { engine } = await openInMemory(disk, { clock, config: { checkpointBytes: 80_000 } });
  // the WAL's first group commit triggers a checkpoint round
  await create(engine, 'first');
  await settle();
  const ids = ['a', 'b', 'c'];
  for (const id of ids) await (await writeSegment(engine, id, 2)).seal();
  for (const id of ids) disk.files.set(`/r/segments/${id}.head`, Buffer.alloc(10));
  let failed = 0;
  disk.fault = (call) => (call === 'unlink /r/segments/a.head' && failed++ === 0 ? errorWithCode('EIO') : undefined);
  for (let round = 0; round < 4; round++) {
    await writeSegment(engine, `more ${round}`, 5, 15_000);
    await settle();
    await clock.advance(1000);
    await settle();
  }
  expect(failed).toBe(1);
  const left = disk.copy();
  await engine.close();
  for (const one of [left, disk]) {
    const again = await openInMemory(one);
    for (const id of ids) expect(await contentOf(again.engine, id), id).toEqual(bytesOf(2));
    await again.engine.close();
  }
});

describe('reading a sealed segment', () => {
  test('works while it is still in the log, and is refused before it is sealed', async () => {
    const disk = new MemoryDisk();
    const { engine } = await openInMemory(disk);
    const writer = await writeSegment(engine, 'a', 2);
    await expect(engine.openReader('a')).rejects.toMatchObject(none('SEGMENT_NOT_SEALED'));
    await writer.seal();
    const reader = await engine.openReader('a');
    expect(reader.offsets()).toEqual({ base: 0, committed: 2, end: 2, sealed: true });
    expect(Buffer.from(await reader.state())).toEqual(STATE);
    await engine.close();
  });
});

describe('ingesting', () => {
  test('is idempotent for the same uid at any stage, and refused for another', async () => {
    const disk = new MemoryDisk();
    const { engine } = await openInMemory(disk);
    const result = await engine.ingest('a', INGEST_OPTIONS, chunks(bytesOf(3)));
    disk.calls.length = 0;
    const unreadSource = chunks(Buffer.from('nobody looks at it'));
    expect(await engine.ingest('a', INGEST_OPTIONS, unreadSource)).toEqual(result);
    await expect(engine.ingest('a', { ...INGEST_OPTIONS, uid: 'two' }, unreadSource)).rejects.toMatchObject(
      none('SEGMENT_EXISTS'),
    );
    expect(disk.calls).toEqual([]);
    // recording a new epoch puts the segment in the engine's table of open segments
    await engine.recover('a', { epoch: 4 });
    expect(await engine.ingest('a', INGEST_OPTIONS, unreadSource)).toEqual(result);
    await expect(engine.ingest('a', { ...INGEST_OPTIONS, uid: 'two' }, unreadSource)).rejects.toMatchObject(
      none('SEGMENT_EXISTS'),
    );
    await (await writeSegment(engine, 'own', 1)).seal();
    await writeSegment(engine, 'open', 1);
    disk.files.set('/r/segments/left.log', Buffer.alloc(10));
    for (const id of ['own', 'open', 'left'])
      for (const uid of ['one', ''])
        await expect(engine.ingest(id, { ...INGEST_OPTIONS, uid }, unreadSource), id).rejects.toMatchObject(
          none('SEGMENT_EXISTS'),
        );
    await engine.close();
    const again = await openInMemory(disk);
    for (const id of ['own'])
      for (const uid of ['one', ''])
        await expect(again.engine.ingest(id, { ...INGEST_OPTIONS, uid }, unreadSource)).rejects.toMatchObject(
          none('SEGMENT_EXISTS'),
        );
    // a footer counts as a segment even if its log is missing
    const log = disk.files.get('/r/segments/own.log') as Buffer;
    disk.files.delete('/r/segments/own.log');
    await expect(again.engine.ingest('own', INGEST_OPTIONS, unreadSource)).rejects.toMatchObject(
      none('SEGMENT_EXISTS'),
    );
    disk.files.set('/r/segments/own.log', log);
    expect(await again.engine.ingest('a', INGEST_OPTIONS, unreadSource)).toEqual(result);
    expect(await contentOf(again.engine, 'a')).toEqual(bytesOf(3));
    await again.engine.close();
  });

  test('hides the segment until it is complete', async () => {
    const disk = new MemoryDisk();
    const { engine } = await openInMemory(disk);
    const seen: string[][] = [];
    disk.hold = async () => {
      disk.hold = async (call) => {
        if (call.startsWith('rename') || call.startsWith('syncDirectory'))
          seen.push(await engine.list({ prefix: '', limit: 9 }));
      };
    };
    await engine.ingest('a', INGEST_OPTIONS, chunks(bytesOf(3)));
    disk.hold = () => undefined;
    expect(seen.length).toBeGreaterThan(3);
    expect(seen.flat()).toEqual([]);
    expect(await engine.list({ prefix: '', limit: 9 })).toEqual(['a']);
    // a failed ingest does not hide a later segment of the same name
    disk.fault = (call) => (call.startsWith('rename') ? errorWithCode('EIO') : undefined);
    await expect(engine.ingest('b', INGEST_OPTIONS, chunks(bytesOf(3)))).rejects.toMatchObject({ code: 'IO_ERROR' });
    disk.fault = () => undefined;
    await engine.ingest('b', INGEST_OPTIONS, chunks(bytesOf(3)));
    expect(await engine.list({ prefix: '', limit: 9 })).toEqual(['a', 'b']);
    await engine.close();
  });

  test('under the name of a deleted segment serves the new bytes, not a cached handle of the old file', async () => {
    const disk = new MemoryDisk();
    const { engine } = await openInMemory(disk);
    for (const end of [3, 2, 1]) {
      const options = { ...INGEST_OPTIONS, end, uid: `${end}` };
      const content = Buffer.concat([batch(0, 50 * end)]);
      await engine.ingest('a', options, chunks(content));
      const reader = await engine.openReader('a');
      expect(Buffer.from((await reader.read(0, { maxBytes: 1 << 20 })).bytes)).toEqual(content);
      await engine.delete('a');
    }
    await engine.close();
  });

  test('is refused on a full disk before anything is written', async () => {
    const disk = new MemoryDisk();
    const clock = new VirtualClock();
    disk.free = 0;
    const { engine } = await openInMemory(disk, { clock });
    disk.calls.length = 0;
    await expect(engine.ingest('a', INGEST_OPTIONS, chunks(bytesOf(3)))).rejects.toMatchObject(none('DISK_FULL'));
    expect(disk.calls).toEqual([]);
    await engine.close();
  });
});

describe('deleting', () => {
  test('an open segment fences its writer, removes all its files, and survives a crash', async () => {
    const disk = await closedDisk({}, { a: 2 });
    const { engine } = await openInMemory(disk, { config: { writeBackBytes: 4096 } });
    const writer = await create(engine, 'b', 1, Buffer.alloc(2000));
    await append(writer, 0, 3, 3000);
    await settle();
    for (const kind of ['log', 'index', 'head', 'footer'])
      if (!disk.files.has(`/r/segments/b.${kind}`)) disk.files.set(`/r/segments/b.${kind}`, Buffer.alloc(3));
    const deleting = engine.delete('b');
    await settle();
    await expect(writer.append([batch(3)], { base: 3 })).rejects.toMatchObject({ code: 'FENCED' });
    await deleting;
    await engine.delete('a');
    expect([...disk.files.keys()].filter((path) => path.startsWith('/r/segments/'))).toEqual([]);
    expect(await engine.list({ prefix: '', limit: 9 })).toEqual([]);
    const left = disk.copy();
    await engine.close();
    for (const one of [left, disk]) {
      const again = await openInMemory(one);
      for (const id of ['a', 'b'])
        await expect(again.engine.recover(id, { epoch: 2 })).rejects.toMatchObject({ code: 'SEGMENT_UNKNOWN' });
      await again.engine.close();
    }
  });

  test('an unknown segment writes nothing, and deleting an incomplete one removes its files', async () => {
    const disk = await closedDisk({ a: 1 });
    const { engine } = await openInMemory(disk);
    disk.calls.length = 0;
    await engine.delete('never');
    expect(disk.calls).toEqual([]);
    const kinds = ['log', 'index', 'head', 'footer'];
    for (const kind of kinds) disk.files.set(`/r/segments/only-${kind}.${kind}`, Buffer.alloc(10));
    for (const kind of kinds) await engine.delete(`only-${kind}`);
    await engine.delete('a');
    await engine.delete('a');
    expect([...disk.files.keys()].filter((path) => path.startsWith('/r/segments/'))).toEqual([]);
    await expect(engine.openReader('a')).rejects.toMatchObject({ code: 'SEGMENT_UNKNOWN' });
    await engine.close();
  });

  test('is logged before any file is removed, and the next checkpoint syncs the directory', async () => {
    const disk = await closedDisk({ a: 1 });
    const { engine } = await openInMemory(disk);
    disk.calls.length = 0;
    await engine.delete('a');
    const first = disk.calls.findIndex((call) => call.startsWith('unlink'));
    expect(disk.calls.slice(0, first).some(isWalWrite)).toBe(true);
    disk.calls.length = 0;
    await engine.close();
    const names = disk.calls.indexOf('syncDirectory /r/segments');
    expect(names).toBeGreaterThanOrEqual(0);
    expect(names).toBeLessThan(disk.calls.indexOf('rename /r/checkpoint'));
  });

  test('removes nothing if it cannot be logged', async () => {
    const disk = await closedDisk({ a: 2 }, { b: 2 });
    const { engine } = await openInMemory(disk);
    disk.fault = (call) => (call.startsWith('write /r/wal/0') ? errorWithCode('EIO') : undefined);
    for (const id of ['a', 'b']) await expect(engine.delete(id)).rejects.toMatchObject({ code: 'IO_ERROR' });
    disk.fault = () => undefined;
    expect(await contentOf(engine, 'a')).toEqual(bytesOf(2));
    expect(await engine.recover('b', { epoch: 2 })).toEqual({ end: 2 });
    await engine.close();
  });

  test('takes effect for a checkpoint in progress and for open readers', async () => {
    const disk = new MemoryDisk();
    const clock = new VirtualClock();
    const { engine } = await openInMemory(disk, { clock, config: { checkpointBytes: 60_000 } });
    await writeSegment(engine, 'first', 1);
    await settle();
    // as many segments as a round writes concurrently
    for (const id of ['x', 'y', 'z']) await writeSegment(engine, id, 1);
    await (await writeSegment(engine, 'a', 2)).seal();
    await engine.ingest('b', INGEST_OPTIONS, chunks(bytesOf(3)));
    const waiting: (() => void)[] = [];
    disk.hold = (call) =>
      /^sync .*segments.[xyz].log/.test(call) ? new Promise<void>((resolve) => waiting.push(resolve)) : undefined;
    // triggers a checkpoint round
    const more = await writeSegment(engine, 'more', 5, 12_000);
    await settle();
    expect([waiting.length, disk.files.has('/r/segments/a.log')]).toEqual([3, false]);
    const readers = [await engine.openReader('a'), await engine.openReader('b')];
    await readers[1]?.read(0, { maxBytes: 100 });
    await engine.delete('a');
    await engine.delete('b');
    for (const resume of waiting) resume();
    await settle();
    expect([...disk.files.keys()].filter((path) => /segments.[ab]\./.test(path))).toEqual([]);
    // this segment is not in memory
    await expect(readers[1]?.read(0, { maxBytes: 100 })).rejects.toMatchObject({ code: 'SEGMENT_LOST' });
    await more.close();
    await engine.close();
  });

  test('a segment already written to its file is reported to readers as unknown, not lost', async () => {
    const disk = new MemoryDisk();
    const { engine } = await openInMemory(disk, { config: { writeBackBytes: 4096 } });
    const writer = await writeSegment(engine, 'a', 1, 5000);
    await settle();
    await writer.seal();
    const reader = await engine.openReader('a');
    await engine.delete('a');
    await expect(reader.read(0, { maxBytes: 100 })).rejects.toMatchObject({ code: 'SEGMENT_UNKNOWN' });
    await engine.close();
  });

  test('is durable before the log is released, even with nothing else to write', async () => {
    const disk = new MemoryDisk();
    const { engine } = await openInMemory(disk, { config: { writeBackBytes: 4096 } });
    await writeSegment(engine, 'a', 1, 5000);
    await settle();
    await engine.delete('a');
    await engine.close();
    const since = disk.calls.slice(disk.calls.indexOf('unlink /r/segments/a.log'));
    const order = ['syncDirectory /r/segments', 'rename /r/checkpoint'];
    expect(since.filter((call) => order.includes(call)).slice(-2)).toEqual(order);
  });

  test('during a checkpoint leaves no unexplained log entries, so missing segments are unknown, not lost', async () => {
    const disk = new MemoryDisk();
    const clock = new VirtualClock();
    const { engine } = await openInMemory(disk, { clock, config: { checkpointBytes: 60_000 } });
    const writer = await writeSegment(engine, 'a', 1);
    await settle();
    let resume: (() => void) | undefined;
    disk.hold = (call) =>
      resume === undefined && call === 'syncDirectory /r/segments'
        ? new Promise<void>((resolve) => (resume = resolve))
        : undefined;
    await writeSegment(engine, 'more', 5, 12_000);
    await settle();
    expect(resume).toBeDefined();
    // these entries are logged after the checkpoint's position, and the checkpoint will not list the segment
    await append(writer, 1, 3);
    await engine.delete('a');
    resume?.();
    await settle();
    const left = disk.copy();
    await engine.close();
    const place = decodeCheckpoint(left.files.get('/r/checkpoint') as Buffer, '');
    expect(place?.segments.map(({ id }) => id)).toEqual(['more']);
    const again = await openInMemory(left);
    for (const id of ['a', 'never'])
      await expect(again.engine.openReader(id)).rejects.toMatchObject({ code: 'SEGMENT_UNKNOWN' });
    await again.engine.close();
  });

  test('waits for a write in progress, so that the file is not recreated', async () => {
    const disk = new MemoryDisk();
    const { engine } = await openInMemory(disk, { config: { writeBackBytes: 4096 } });
    let resume = (): void => {};
    disk.hold = (call) =>
      call === 'create /r/segments/a.log' ? new Promise<void>((resolve) => (resume = resolve)) : undefined;
    await writeSegment(engine, 'a', 1, 5000);
    await settle();
    let deleted = false;
    const deleting = engine.delete('a').then(() => {
      deleted = true;
    });
    await settle();
    expect(deleted).toBe(false);
    disk.hold = () => undefined;
    resume();
    await deleting;
    await settle();
    expect([...disk.files.keys()].filter((path) => path.startsWith('/r/segments/'))).toEqual([]);
    await engine.close();
  });
});

describe('listing', () => {
  test('returns open and stored segments once each, sorted, filtered by prefix and paged', async () => {
    const disk = await closedDisk({ 'x-3': 1, 'x-1': 1, y: 1 }, { 'x-5': 1 });
    const { engine } = await openInMemory(disk);
    await create(engine, 'x-2');
    disk.files.set('/r/segments/x-4.index', Buffer.alloc(1));
    disk.files.set('/r/segments/x-6.log.tmp', Buffer.alloc(1));
    disk.files.set('/r/segments/x-7.head', Buffer.alloc(1));
    disk.files.set('/r/segments/what else', Buffer.alloc(1));
    const list = (prefix: string, limit: number, after?: string) =>
      engine.list({ prefix, limit, ...(after === undefined ? {} : { after }) });
    expect(await list('', 99)).toEqual(['x-1', 'x-2', 'x-3', 'x-5', 'x-7', 'y']);
    expect(await list('x', 2)).toEqual(['x-1', 'x-2']);
    expect(await list('x', 9, 'x-2')).toEqual(['x-3', 'x-5', 'x-7']);
    expect(await list('-', 9)).toEqual([]);
    await engine.close();
  });
});

describe('closing', () => {
  test('stops writers, flushes everything to files and releases all resources, once', async () => {
    const disk = new MemoryDisk();
    const clock = new VirtualClock();
    const { engine, locks } = await openInMemory(disk, { clock });
    const writer = await writeSegment(engine, 'a', 3);
    const sealed = await writeSegment(engine, 'b', 3);
    await sealed.seal();
    const closing = engine.close();
    expect(engine.close()).toBe(closing);
    await expect(writer.append([batch(3)], { base: 3 })).rejects.toMatchObject({
      ...none('WRITER_FAILED'),
      cause: { code: 'CLOSED', outcome: 'unknown' },
    });
    await expect(sealed.append([batch(3)], { base: 3 })).rejects.toMatchObject({ code: 'SEGMENT_SEALED' });
    await closing;
    expect([locks.held, clock.pending, disk.openHandles]).toEqual([0, 0, 0]);
    expect(disk.files.get('/r/segments/a.log')).toEqual(bytesOf(3));
    expect(disk.files.get('/r/segments/b.log')).toEqual(bytesOf(3));
    const checkpoint = decodeCheckpoint(disk.files.get('/r/checkpoint') as Buffer, '');
    expect(checkpoint?.segments).toMatchObject([{ id: 'a', end: 3 }]);
  });

  test('releases the lock and the log even if it fails', async () => {
    const disk = new MemoryDisk();
    const clock = new VirtualClock();
    const { engine, locks } = await openInMemory(disk, { clock });
    await writeSegment(engine, 'a', 3);
    const left = disk.copy();
    await engine.close();
    const second = await openInMemory(left, { locks, clock });
    expect(locks.held).toBe(1);
    left.fault = () => errorWithCode('EIO');
    await second.engine.close().catch(() => {});
    expect([locks.held, clock.pending, left.openHandles]).toEqual([0, 0, 0]);
    left.fault = () => undefined;
    const third = await openInMemory(left);
    expect(await third.engine.recover('a', { epoch: 2 })).toEqual({ end: 3 });
    expect(await contentOf(third.engine, 'a')).toEqual(bytesOf(3));
    await third.engine.close();
  });

  test('on a full disk fails waiting appends with an unknown outcome', async () => {
    const disk = new MemoryDisk();
    const clock = new VirtualClock();
    const { engine, locks } = await openInMemory(disk, { clock });
    const writer = await writeSegment(engine, 'a', 1);
    disk.fault = (call) => (call.startsWith('write /r/wal') ? errorWithCode('ENOSPC') : undefined);
    const waiting = writer.append([batch(1)], { base: 1 }).catch((error: unknown) => error);
    await settle();
    await engine.close();
    expect(await waiting).toMatchObject({ code: 'CLOSED', outcome: 'unknown' });
    expect([locks.held, clock.pending]).toEqual([0, 0]);
    disk.fault = () => undefined;
    const again = await openInMemory(disk);
    expect(await again.engine.recover('a', { epoch: 2 })).toEqual({ end: 1 });
    await again.engine.close();
  });
});

describe('when the disk has space again', () => {
  test('buffered data is written and the failed checkpoint is retried automatically', async () => {
    const disk = new MemoryDisk();
    const clock = new VirtualClock();
    const { engine } = await openInMemory(disk, { clock, config: { writeBackBytes: 4096, checkpointBytes: 1 << 20 } });
    await settle();
    disk.fault = (call) => (/segments/.test(call) ? errorWithCode('ENOSPC') : undefined);
    await writeSegment(engine, 'a', 1, 5000);
    await settle();
    disk.fault = () => undefined;
    expect(disk.files.get('/r/segments/a.log')?.length ?? 0).toBe(0);
    await clock.advance(500);
    await settle();
    expect(disk.files.get('/r/segments/a.log')).toEqual(bytesOf(1, 5000));
    await engine.close();
  });

  test('but less than the reserve, a waiting append and the deletion behind it complete', async () => {
    const disk = new MemoryDisk();
    const clock = new VirtualClock();
    const { engine, health } = await openInMemory(disk, { clock, config: { reserveBytes: 64 << 20 } });
    await writeSegment(engine, 'old', 1);
    const writer = await writeSegment(engine, 'a', 1);
    disk.free = 0;
    disk.fault = (call) => (call.startsWith('write /r/wal') ? errorWithCode('ENOSPC') : undefined);
    const done = [];
    void writer.append([batch(1)], { base: 1 }).then(() => done.push('append'));
    void engine.delete('old').then(() => done.push('deletion'));
    await settle();
    disk.fault = () => undefined;
    const doneWith = async (free: number) => {
      disk.free = free;
      await clock.advance(500);
      await settle();
      return done;
    };
    // the last bytes are left to Meta
    expect(await doneWith(1 << 20)).toEqual([]);
    expect(await doneWith(32 << 20)).toEqual(['append', 'deletion']);
    expect(health.at(-1)?.status).toBe('full');
    await expect(writer.append([batch(2)], { base: 2 })).rejects.toMatchObject({ code: 'DISK_FULL' });
    await engine.close();
  });

  test('a failed checkpoint is retried immediately', async () => {
    const disk = new MemoryDisk();
    const clock = new VirtualClock();
    const { engine } = await openInMemory(disk, { clock, config: { checkpointBytes: 6000 } });
    // the WAL's first group commit triggers a checkpoint round
    await create(engine, 'first');
    await settle();
    disk.fault = (call) => (/segments|checkpoint/.test(call) ? errorWithCode('ENOSPC') : undefined);
    await writeSegment(engine, 'a', 1, 9000);
    await settle();
    disk.fault = () => undefined;
    await clock.advance(500);
    await settle();
    // the regular retry would come after a second
    const place = decodeCheckpoint(disk.files.get('/r/checkpoint') as Buffer, '')?.place.position;
    expect(place).toBeGreaterThan(9000);
    await engine.close();
  });
});

test('usage reports segments, files, and bytes in memory and in the log', async () => {
  const disk = new MemoryDisk();
  const { engine, groups } = await openInMemory(disk, { config: { writeBackBytes: 4096 } });
  expect(engine.usage()).toEqual({ walBytes: 0, tailBytes: 0, openSegments: 0, openFiles: 0 });
  await writeSegment(engine, 'a', 1);
  await settle();
  expect(engine.usage()).toMatchObject({ openSegments: 1, openFiles: 0 });
  expect(engine.usage().tailBytes).toBeGreaterThan(100);
  expect(engine.usage().walBytes).toBeGreaterThan(100);
  expect(groups.written).toBeGreaterThanOrEqual(2);
  await writeSegment(engine, 'b', 1, 5000);
  await settle();
  expect(engine.usage()).toMatchObject({ openSegments: 2, openFiles: 1 });
  for (const id of ['a', 'b']) await engine.delete(id);
  expect(engine.usage()).toMatchObject({ openSegments: 0, openFiles: 0, tailBytes: 0 });
  await engine.close();
});
