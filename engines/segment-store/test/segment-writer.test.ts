import { type SegmentState, StorageError } from '@robustmq/core';
import { expect, test } from 'vitest';
import type { DiskSpace } from '../src/disk-space.ts';
import type { FileCache } from '../src/file-cache.ts';
import { fencedError, OpenSegment } from '../src/segment/open-segment.ts';
import { SegmentPaths } from '../src/segment/segment-files.ts';
import { SegmentLog } from '../src/segment/segment-log.ts';
import { StoreWriter } from '../src/segment/segment-writer.ts';
import { SparseIndex } from '../src/segment/sparse-index.ts';
import { SegmentTable } from '../src/segment-table.ts';
import type { Pending, Wal } from '../src/wal/wal.ts';
import type { WriteBack } from '../src/write-back.ts';
import { batch } from './batches.ts';
import { newRing } from './buffers.ts';

const diskError = new StorageError('IO_ERROR', 'the disk is broken');
const notApplied = (code: string) => ({ code, outcome: 'none' });

function setUp() {
  const index = new SparseIndex(4096);
  // no file is read here
  const log = new SegmentLog('a', new SegmentPaths('dir'), {} as FileCache, { base: 5, end: 5, bytes: 0, index });
  const segment = new OpenSegment({ id: 'a', number: 7, nonce: 9, base: 5, epoch: 2, log });
  const table = new SegmentTable();
  const asked = {
    appends: [] as { readonly fields: readonly number[]; readonly pending: Pending }[],
    seals: [] as { readonly fields: unknown; readonly done: () => void }[],
    sealFails: undefined as unknown,
    committed: 0,
    flushes: 0,
  };
  const may = { hasRoom: true, full: false, overfull: false, admit: true, dead: undefined as StorageError | undefined };
  const wait = { room: undefined as Promise<void> | undefined, writeBack: undefined as Promise<void> | undefined };
  // stubs with only the members that a writer uses
  const wal = {
    get dead() {
      return may.dead;
    },
    hasRoom: () => may.hasRoom,
    room: () => wait.room,
    append: (
      number: number,
      epoch: number,
      base: number,
      count: number,
      _: unknown,
      bytes: number,
      pending: Pending,
    ) => {
      asked.appends.push({ fields: [number, epoch, base, count, bytes], pending });
      return 0;
    },
    write: (_kind: string, fields: unknown, _body: unknown, onDurable: () => void): Promise<void> => {
      if (asked.sealFails !== undefined) return Promise.reject(asked.sealFails);
      return new Promise((resolve) => {
        const done = (): void => {
          onDurable();
          resolve();
        };
        asked.seals.push({ fields, done });
      });
    },
    settledSoFar: async () => void asked.flushes++,
  } as unknown as Wal;
  const writeBack = {
    buffer: newRing(4096).buffer,
    get full() {
      return may.full;
    },
    get overfull() {
      return may.overfull;
    },
    room: () => wait.writeBack,
    committed: () => void asked.committed++,
  } as unknown as WriteBack;
  const space = { admit: () => may.admit } as unknown as DiskSpace;
  const state = (): Promise<SegmentState> => Promise.resolve(Buffer.from('state'));
  const writer = new StoreWriter(segment, { wal, writeBack, space, table, state });
  const append = (base: number): Promise<unknown> =>
    writer.append([batch(base)], { base }).catch((error: unknown) => error);
  return { segment, table, asked, may, wait, writer, append };
}

test('an append is committed when it is on the disk, and not before', async () => {
  const { segment, table, asked, writer } = setUp();
  const appended = writer.append([batch(5, 10), batch(6, 20, 3)], { base: 5 });
  expect(writer.offsets()).toEqual({ base: 5, committed: 5, end: 9, sealed: false });
  expect(asked.appends[0]?.fields).toEqual([7, 2, 5, 4, 2 * 61 + 30]);
  expect([table.dirtyCount, asked.committed]).toEqual([0, 0]);
  asked.appends[0]?.pending.durable();
  expect(await appended).toEqual({ next: 9 });
  expect(writer.offsets()).toEqual({ base: 5, committed: 9, end: 9, sealed: false });
  expect([table.dirtyCount, asked.committed, segment.log.bytes]).toEqual([1, 1, 152]);
});

test('a failed append fails its writer, which refuses all later calls with that cause', async () => {
  const { asked, append, writer } = setUp();
  const first = append(5);
  asked.appends[0]?.pending.failed(diskError);
  expect(await first).toBe(diskError);
  expect(await append(6)).toMatchObject({ ...notApplied('WRITER_FAILED'), cause: diskError, hint: expect.any(String) });
  await expect(writer.ready(1)).rejects.toMatchObject(notApplied('WRITER_FAILED'));
  await expect(writer.seal()).rejects.toMatchObject(notApplied('WRITER_FAILED'));
  expect(asked.appends.length).toBe(1);
});

test('an append that becomes durable after its writer failed is applied, but is acknowledged only if the failure was a takeover', async () => {
  for (const [failure, settled] of [
    [diskError, diskError],
    [undefined, { next: 6 }],
  ] as const) {
    const { segment, asked, append } = setUp();
    const appended = append(5);
    segment.fail(failure ?? fencedError(segment, 'taken over'));
    asked.appends[0]?.pending.durable();
    expect(await appended).toEqual(settled);
    expect([segment.log.end, segment.dispatched]).toEqual([6, 6]);
  }
});

test("an append that becomes durable after its segment's deletion is not applied", async () => {
  for (const failure of [undefined, diskError]) {
    const { segment, asked, append } = setUp();
    const appended = append(5);
    segment.deleted = true;
    if (failure !== undefined) segment.fail(failure);
    asked.appends[0]?.pending.durable();
    expect(await appended).toMatchObject({ code: failure?.code ?? 'FENCED' });
    expect([segment.log.end, asked.committed]).toEqual([5, 0]);
  }
});

test('nothing is accepted once the log is dead', async () => {
  const { asked, may, append, writer } = setUp();
  may.dead = diskError;
  expect(await append(5)).toMatchObject({ ...notApplied('WRITER_FAILED'), cause: diskError });
  await expect(writer.ready(1)).rejects.toMatchObject(notApplied('WRITER_FAILED'));
  await expect(writer.seal()).rejects.toMatchObject(notApplied('WRITER_FAILED'));
  expect([asked.appends, asked.seals]).toEqual([[], []]);
});

test('nothing is accepted without capacity, and a refused append leaves no trace', async () => {
  const { asked, may, append, writer } = setUp();
  may.hasRoom = false;
  expect(await append(5)).toMatchObject(notApplied('BACKPRESSURE'));
  may.hasRoom = true;
  may.full = true;
  expect(await append(5)).toMatchObject(notApplied('BACKPRESSURE'));
  may.full = false;
  may.admit = false;
  expect(await append(5)).toMatchObject({ ...notApplied('DISK_FULL'), hint: expect.any(String) });
  may.admit = true;
  expect([asked.appends, writer.offsets().end]).toEqual([[], 5]);
  void append(5);
  expect(asked.appends.length).toBe(1);
});

test('capacity granted by ready() guarantees one append, unless the ring or the log buffer is full', async () => {
  const { asked, may, wait, append, writer } = setUp();
  expect(writer.ready(1)).toBeUndefined();
  let free = (): void => {};
  wait.writeBack = new Promise((resolve) => {
    free = resolve;
  });
  const events: string[] = [];
  const ready = writer.ready(1)?.then(() => events.push('ready'));
  let room = (): void => {};
  wait.room = new Promise((resolve) => {
    room = resolve;
  });
  free();
  await new Promise((resolve) => setImmediate(resolve));
  // write-back has capacity, but the log does not
  expect(events).toEqual([]);
  room();
  await ready;
  may.full = true;
  expect(writer.ready(1)).toBeUndefined();
  may.hasRoom = false;
  expect(writer.ready(1)).toBeInstanceOf(Promise);
  expect(await append(5)).toMatchObject(notApplied('BACKPRESSURE'));
  may.hasRoom = true;
  may.overfull = true;
  expect(writer.ready(1)).toBeInstanceOf(Promise);
  expect(await append(5)).toMatchObject(notApplied('BACKPRESSURE'));
  may.overfull = false;
  void append(5);
  expect(asked.appends.length).toBe(1);
  expect(await append(6)).toMatchObject(notApplied('BACKPRESSURE'));
});

test('a wait in ready() fails if the writer failed meanwhile', async () => {
  const { segment, wait, writer } = setUp();
  wait.room = Promise.resolve();
  const ready = writer.ready(1);
  segment.fail(diskError);
  await expect(ready).rejects.toMatchObject(notApplied('WRITER_FAILED'));
});

test('a flush waits only when appends are in flight', async () => {
  const { asked, append, writer } = setUp();
  await writer.flush();
  expect(asked.flushes).toBe(0);
  void append(5);
  await writer.flush();
  expect(asked.flushes).toBe(1);
  asked.appends[0]?.pending.durable();
  await writer.flush();
  expect(asked.flushes).toBe(1);
});

test('a seal follows in-flight appends, and completes once it is durable', async () => {
  const { segment, table, asked, append, writer } = setUp();
  void append(5);
  const sealed = writer.seal();
  expect(asked.seals[0]?.fields).toEqual({ number: 7, epoch: 2, offset: 6 });
  expect(segment.sealed).toBe(false);
  expect(await append(6)).toMatchObject(notApplied('SEGMENT_SEALED'));
  asked.appends[0]?.pending.durable();
  table.takeDirty();
  asked.seals[0]?.done();
  expect(await sealed).toEqual({ end: 6 });
  expect([segment.sealed, table.dirtyCount]).toEqual([true, 1]);
});

test('a failed seal fails the writer, because its outcome is unknown', async () => {
  const { segment, asked, append, writer } = setUp();
  asked.sealFails = diskError;
  await expect(writer.seal()).rejects.toBe(diskError);
  expect([segment.failure, segment.sealed]).toEqual([diskError, false]);
  expect(await append(5)).toMatchObject({ ...notApplied('WRITER_FAILED'), cause: diskError });
});
