import { int64At } from '@robustmq/core/internal/batch';
import { describe, expect, test } from 'vitest';
import { FileCache } from '../src/file-cache.ts';
import { openStored, sealedLog } from '../src/sealed-segments.ts';
import { baseOffsetAt, batchBytesAt, maxTimestampAt, nextOffsetAt, splitBatches } from '../src/segment/batch-fields.ts';
import { type Descriptor, encodeDescriptor } from '../src/segment/descriptor.ts';
import { OpenSegment } from '../src/segment/open-segment.ts';
import { parseSegmentFile, SegmentPaths } from '../src/segment/segment-files.ts';
import { SegmentLog } from '../src/segment/segment-log.ts';
import { SparseIndex } from '../src/segment/sparse-index.ts';
import { bodyOf, checkLog, descriptorBytesOf, exists, readFooter, stateOf } from '../src/segment/stored.ts';
import { SegmentTable } from '../src/segment-table.ts';
import { batch } from './batches.ts';
import { commitTo } from './buffers.ts';
import { errorWithCode, MemoryDisk } from './memory-disk.ts';

const paths = new SegmentPaths('/r');
const DESCRIPTOR: Descriptor = {
  number: 3,
  nonce: 77,
  sealed: true,
  ingested: true,
  base: 10,
  end: 30,
  epoch: 4,
  fencedEpoch: 6,
  bytes: 500,
  maxTimestamp: 1234,
  indexCount: 5,
  lastIndexed: 400,
  digest: 99,
};
const FOOTER = encodeDescriptor(DESCRIPTOR, 'a uid', Buffer.from('a fold'));

function diskWith(files: Readonly<Record<string, Buffer>> = {}) {
  const disk = new MemoryDisk();
  for (const [name, bytes] of Object.entries(files)) disk.files.set(`/r/segments/${name}`, bytes);
  return disk;
}

const flipped = (bytes: Buffer, at: number): Buffer => {
  const copy = Buffer.from(bytes);
  copy[at] = 1 ^ (copy[at] ?? 0);
  return copy;
};

/** A file system on which every open fails with this code. */
function failingFileSystem(code: string) {
  return { ...new MemoryDisk().fs, open: () => Promise.reject(errorWithCode(code)) };
}

describe("reading a segment's files", () => {
  test('returns an intact footer, and fails for a damaged one', async () => {
    expect(await readFooter(diskWith({ 'a.footer': FOOTER }).fs, paths, 'a')).toEqual(DESCRIPTOR);
    expect(await readFooter(diskWith().fs, paths, 'a')).toBeUndefined();
    for (const bytes of [flipped(FOOTER, 40), FOOTER.subarray(0, 127), Buffer.alloc(0)])
      await expect(readFooter(diskWith({ 'a.footer': bytes }).fs, paths, 'a')).rejects.toMatchObject({
        code: 'CORRUPT',
        where: 'segment a, /r/segments/a.footer',
        hint: expect.stringContaining('--accept-loss'),
      });
    await expect(readFooter(failingFileSystem('EIO'), paths, 'a')).rejects.toMatchObject({ code: 'EIO' });
  });

  test('takes the uid and state from the footer or else the head, and never from a damaged file', async () => {
    const head = encodeDescriptor({ ...DESCRIPTOR, sealed: false }, '', Buffer.from('of the head'));
    const bodies = { 'a.footer': FOOTER, 'b.head': head, 'c.footer': FOOTER, 'c.head': head };
    const { fs } = diskWith(bodies);
    expect(await bodyOf(fs, paths, 'a')).toEqual({ uid: 'a uid', state: Buffer.from('a fold') });
    expect((await stateOf(fs, paths, 'b')).toString()).toBe('of the head');
    expect((await stateOf(fs, paths, 'c')).toString()).toBe('a fold');
    await expect(bodyOf(fs, paths, 'd')).rejects.toMatchObject({ code: 'SEGMENT_LOST', where: 'segment d' });
    // damage in the fields, and in the body after them
    for (const at of [40, FOOTER.length - 1])
      for (const kind of ['footer', 'head'])
        await expect(stateOf(diskWith({ [`a.${kind}`]: flipped(FOOTER, at) }).fs, paths, 'a')).rejects.toMatchObject({
          code: 'CORRUPT',
          where: `segment a, /r/segments/a.${kind}`,
        });
    await expect(stateOf(failingFileSystem('EACCES'), paths, 'a')).rejects.toMatchObject({ code: 'EACCES' });
  });

  test('checks that the log is at least as long as the footer says', async () => {
    const disk = diskWith({ 'a.log': Buffer.alloc(500) });
    await checkLog(disk.fs, paths, 'a', 500);
    await checkLog(disk.fs, paths, 'a', 499);
    await expect(checkLog(disk.fs, paths, 'a', 501)).rejects.toMatchObject({
      code: 'CORRUPT',
      message: expect.stringContaining('has 500 bytes, but should have 501'),
    });
    await expect(checkLog(disk.fs, paths, 'b', 1)).rejects.toMatchObject({
      code: 'SEGMENT_LOST',
      where: 'segment b, /r/segments/b.log',
    });
    // an empty segment may have no log file
    await checkLog(disk.fs, paths, 'b', 0);
    expect(disk.openHandles).toBe(0);
    await expect(checkLog(failingFileSystem('EIO'), paths, 'a', 1)).rejects.toMatchObject({ code: 'EIO' });
  });

  test('distinguishes a missing file from an I/O error', async () => {
    const disk = diskWith({ 'a.log': Buffer.alloc(1) });
    expect(await exists(disk.fs, '/r/segments/a.log')).toBe(true);
    expect(await exists(disk.fs, '/r/segments/b.log')).toBe(false);
    expect(disk.openHandles).toBe(0);
    await expect(exists(failingFileSystem('EIO'), 'x')).rejects.toMatchObject({ code: 'EIO' });
  });
});

describe('a sealed segment', () => {
  test('round-trips through its footer', async () => {
    const disk = diskWith();
    const cache = new FileCache(disk.fs, () => 4);
    const log = new SegmentLog('a', paths, cache, { base: 10, end: 10, bytes: 0, index: new SparseIndex(300) });
    for (let offset = 10; offset < 20; offset++) commitTo(log, batch(offset), offset + 1);
    log.end = 25;
    const segment = new OpenSegment({ id: 'a', number: 3, nonce: 77, base: 10, epoch: 4, log });
    Object.assign(segment, { sealed: true, ingested: true, fencedEpoch: 6, digest: 99, uid: 'a uid' });
    disk.files.set(paths.of('a', 'footer'), descriptorBytesOf(segment, Buffer.from('a fold')));
    const footer = await readFooter(disk.fs, paths, 'a');
    if (footer === undefined) throw new Error('expected a footer');
    const { bytes, index } = log;
    expect(index.count).toBeGreaterThan(2);
    expect(footer).toEqual({
      ...DESCRIPTOR,
      end: 25,
      bytes,
      maxTimestamp: 1019,
      indexCount: index.count,
      lastIndexed: index.lastPosition,
    });
    const again = await openStored(disk.fs, paths, cache, 'a', footer, 300);
    expect(again).toMatchObject({
      id: 'a',
      number: 3,
      nonce: 77,
      base: 10,
      epoch: 4,
      fencedEpoch: 6,
      sealed: true,
      hasFooter: true,
      ingested: true,
      digest: 99,
      uid: 'a uid',
      state: Buffer.from('a fold'),
      dispatched: 25,
    });
    expect(again.log).toMatchObject({ base: 10, end: 25, bytes });
    expect(again.log.index).toMatchObject({
      interval: 300,
      count: index.count,
      unloaded: index.count,
      lastPosition: index.lastPosition,
      maxTimestamp: 1019,
    });
    // rewriting the footer with another epoch changes nothing else
    again.fencedEpoch = 8;
    disk.files.set(paths.of('a', 'footer'), descriptorBytesOf(again, again.state ?? Buffer.alloc(0)));
    expect(await readFooter(disk.fs, paths, 'a')).toEqual({ ...footer, fencedEpoch: 8 });
    expect((await bodyOf(disk.fs, paths, 'a')).uid).toBe('a uid');
  });

  test('is read from its files lazily', async () => {
    const disk = diskWith();
    const bytes = Buffer.concat([batch(10), batch(11)]);
    const facts = { ...DESCRIPTOR, end: 12, bytes: bytes.length, indexCount: 0, lastIndexed: 0 };
    const log = sealedLog(paths, new FileCache(disk.fs, () => 4), 'a', facts, 300);
    disk.files.set(paths.of('a', 'log'), bytes);
    expect(Buffer.from((await log.read(11, 1)).bytes)).toEqual(batch(11));
  });
});

test('segment file names are parsed, and other names are rejected', () => {
  for (const id of ['a', 'a.log', 'x.footer.tmp', 'with.dots'])
    for (const kind of ['log', 'index', 'head', 'footer'] as const) {
      const [own, temporary] = [paths.of(id, kind), paths.temporary(id, kind)];
      expect(own).toBe(`/r/segments/${id}.${kind}`);
      expect(parseSegmentFile(own.slice(12))).toEqual({ id, kind, temporary: false });
      expect(parseSegmentFile(temporary.slice(12))).toEqual({ id, kind, temporary: true });
    }
  for (const name of [
    '.log',
    'log',
    'a',
    'a.',
    'a.logs',
    'a.tmp',
    'a.log.old',
    'a.log.tmp.tmp',
    '',
    '.tmp',
    'alog.tmp',
  ])
    expect(parseSegmentFile(name), name).toBeUndefined();
});

test('batch fields are read at any position, with small and large values', () => {
  const first = batch(5, 33);
  for (const [offset, count, timestamp] of [
    [0, 1, 0],
    [2 ** 31 - 1, 3, 2 ** 31],
    [2 ** 32, 1000, 2 ** 40 + 12_345],
    [2 ** 52 + 2 ** 31 + 77, 70_000, -1],
  ] as const) {
    const one = batch(offset, 300, count, timestamp);
    for (const [bytes, at] of [
      [one, 0],
      [Buffer.concat([first, one]), first.length],
    ] as const) {
      expect(baseOffsetAt(bytes, at)).toBe(offset);
      expect(nextOffsetAt(bytes, at)).toBe(offset + count);
      expect(maxTimestampAt(bytes, at)).toBe(timestamp);
      expect(batchBytesAt(bytes, at)).toBe(one.length);
    }
    expect(splitBatches(Buffer.concat([first, one]))).toEqual({ batches: [first, one], next: offset + count });
  }
  expect(splitBatches(Buffer.alloc(0))).toEqual({ batches: [], next: 0 });
  expect(batchBytesAt(batch(0, 70_000), 0)).toBe(70_061);
  const large = Buffer.alloc(12);
  large.writeInt32BE(0x12345678, 8);
  expect(batchBytesAt(large, 0)).toBe(0x12345678 + 12);
  expect(int64At(Buffer.from('0001020380f1f2f3', 'hex'), 0)).toBe(0x0001020380f1f2f3);
});

describe('the table of segments', () => {
  // only these members are used
  const log = { end: 0, bytes: 0, index: { count: 0, lastPosition: 0, maxTimestamp: 0 } } as SegmentLog;
  const make = (id: string, number: number) => new OpenSegment({ id, number, nonce: number, base: 0, epoch: 1, log });

  test('finds segments by name and by number, and never reuses a number', () => {
    const table = new SegmentTable();
    const [a, b, old] = [make('a', 7), make('b', 3), make('c', 0)];
    for (const one of [a, b, old]) table.add(one);
    expect([table.size, table.nextNumber, [...table.all()]]).toEqual([3, 8, [a, b, old]]);
    expect(['a', 'b', 'c', 'd'].map((id) => table.get(id))).toEqual([a, b, old, undefined]);
    // the log never refers to a segment by number 0
    expect([7, 3, 0, 1].map((number) => table.byNumber(number))).toEqual([a, b, undefined, undefined]);
    table.remove(a);
    expect([table.size, table.get('a'), table.byNumber(7), table.nextNumber]).toEqual([2, undefined, undefined, 8]);
    expect(table.suspect).toBe(false);
  });

  test('keeps a segment when another with the same name or number is removed', () => {
    const table = new SegmentTable();
    const [first, second, third] = [make('a', 1), make('a', 2), make('b', 2)];
    for (const one of [first, second]) table.add(one);
    table.remove(first);
    expect([table.get('a'), table.byNumber(1), table.byNumber(2)]).toEqual([second, undefined, second]);
    table.add(third);
    table.remove(second);
    expect([table.get('a'), table.get('b'), table.byNumber(2)]).toEqual([undefined, third, third]);
  });

  test('tracks each dirty segment once, until it is taken or removed', () => {
    const table = new SegmentTable();
    const [a, b, c] = [make('a', 1), make('b', 2), make('c', 3)];
    for (const one of [a, b, c]) {
      table.add(one);
      table.touch(one);
      table.touch(one);
    }
    expect([table.dirtyCount, a.dirty]).toEqual([3, true]);
    table.remove(b);
    expect([table.dirtyCount, b.dirty]).toEqual([2, false]);
    expect(table.takeDirty()).toEqual([a, c]);
    expect([table.dirtyCount, a.dirty, c.dirty, table.takeDirty()]).toEqual([0, false, false, []]);
    table.touch(a);
    expect(table.takeDirty()).toEqual([a]);
  });
});
