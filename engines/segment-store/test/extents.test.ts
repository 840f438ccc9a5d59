import type { FileHandle } from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { describe, expect, test } from 'vitest';
import { Extents } from '../src/segment/extents.ts';
import { LogFile } from '../src/wal/log-reads.ts';

const KIB = 1024;

/** File contents that identify their file and position, cached by file name. */
const contents = new Map<string, Buffer>();
function contentOf(name: string): Buffer {
  const bytes = contents.get(name) ?? Buffer.alloc(1024 * KIB);
  if (!contents.has(name))
    for (let at = 0; at < bytes.length; at++) bytes[at] = at * 31 + (at >>> 8) + name.charCodeAt(0);
  contents.set(name, bytes);
  return bytes;
}

/** A log file that records its reads. */
function logFile(name: string) {
  const bytes = contentOf(name);
  const state = { name, bytes, cut: bytes.length, reads: [] as string[], isOpen: true, beforeRead: async () => {} };
  const handle = {
    read: async (into: Uint8Array, at: number, length: number, position: number) => {
      state.reads.push(`${position} ${length}`);
      await state.beforeRead();
      return position >= state.cut ? 0 : bytes.copy(into, at, position, Math.min(state.cut, position + length));
    },
  } as unknown as FileHandle; // only `read` is used
  const file = new LogFile(name, handle, () => {
    state.isOpen = false;
  });
  return Object.assign(state, { file });
}

type File = ReturnType<typeof logFile>;

/** Builds extents from `start` on, and the bytes they should yield. */
function extentsOf(start: number, pieces: readonly (readonly [File, place: number, length: number])[]) {
  const extents = new Extents(start);
  for (const [{ file }, place, length] of pieces) extents.add(file, place, length);
  const expected = Buffer.concat(pieces.map(([{ bytes }, place, length]) => bytes.subarray(place, place + length)));
  return { extents, expected };
}

/** Reads a range into the middle of a buffer, and also checks that the surrounding bytes are untouched. */
async function expectRead(extents: Extents, start: number, expected: Buffer, from: number, to: number): Promise<void> {
  const into = Buffer.alloc(to - from + 12, 0xee);
  await extents.read(into, 5, from, to - from);
  const wanted = Buffer.concat([
    Buffer.alloc(5, 0xee),
    expected.subarray(from - start, to - start),
    Buffer.alloc(7, 0xee),
  ]);
  expect(into.equals(wanted), `${from} to ${to}`).toBe(true);
}

describe('segment data in the log', () => {
  test.each([1, 2, 3, 4])('can be read at any range, wherever its pieces are: seed %i', async (seed) => {
    const random = new SeededRandom(seed);
    const upTo = (bound: number): number => Math.floor(random.next() * bound);
    const files = ['a', 'b', 'c'].map((name) => logFile(name));
    const pieces: [File, number, number][] = [];
    for (const file of files) {
      let place = upTo(100);
      for (let i = 0; i < 40; i++) {
        const length = 1 + upTo(i % 10 === 0 ? 20 * KIB : 300);
        pieces.push([file, place, length]);
        // the next piece is adjacent, near, far, or earlier in the file
        const step = upTo(8);
        place += step < 4 ? length : step < 6 ? length + upTo(500) : step < 7 ? length + 17 * KIB : 0;
        if (step === 7) place = upTo(place);
      }
    }
    const start = 1000;
    const { extents, expected } = extentsOf(start, pieces);
    expect(extents.end).toBe(start + expected.length);
    const edges = [start, extents.end];
    let at = start;
    for (const [, , length] of pieces) {
      at += length;
      edges.push(at - 1, at, at + 1);
    }
    const usable = edges.filter((edge) => edge >= start && edge <= extents.end);
    await expectRead(extents, start, expected, start, extents.end);
    for (let i = 0; i < 150; i++) {
      const [one = start, other = start] = [0, 1].map(() => usable[upTo(usable.length)] ?? start);
      await expectRead(extents, start, expected, Math.min(one, other), Math.max(one, other));
    }
  });

  test('is fetched in one read where pieces are close together', async () => {
    const near = 16 * KIB;
    const cases: readonly (readonly [what: string, second: number, length: number, reads: readonly string[]])[] = [
      ['next to each other', 100, 50, ['0 150']],
      ['adjacent, far into the file', 500 * KIB + 100, 50, ['512000 150']],
      ['a piece larger than the maximum read', 100, 300 * KIB, ['0 100', '100 307200']],
      ['at the largest gap that is merged', 100 + near, 50, [`0 ${150 + near}`]],
      ['gap too large to merge', 101 + near, 50, ['0 100', `${101 + near} 50`]],
      ['second piece before the first', 500 * KIB - 1, 50, ['512000 100', '511999 50']],
      ['exactly the maximum read', 100, 256 * KIB - 100, [`0 ${256 * KIB}`]],
      ['one byte more than the maximum read', 100, 256 * KIB - 99, ['0 100', `100 ${256 * KIB - 99}`]],
    ];
    for (const [what, second, length, reads] of cases) {
      const file = logFile('a');
      const first = what === 'second piece before the first' || what === 'adjacent, far into the file' ? 500 * KIB : 0;
      const { extents, expected } = extentsOf(0, [
        [file, first, 100],
        [file, second, length],
      ]);
      await expectRead(extents, 0, expected, 0, extents.end);
      expect(file.reads, what).toEqual(reads);
    }
  });

  test('is read no further than requested', async () => {
    const file = logFile('a');
    const other = logFile('b');
    const { extents, expected } = extentsOf(10, [
      [file, 0, 100],
      [file, 200, 100],
      [file, 400, 100],
      [other, 0, 100],
    ]);
    for (const [from, to, reads] of [
      [10, 110, ['0 100']],
      [109, 111, ['99 102']],
      [110, 210, ['200 100']],
      [150, 160, ['240 10']],
      [210, 310, ['400 100']],
      [110, 110, []],
      [309, 310, ['499 1']],
    ] as const) {
      file.reads.length = 0;
      await expectRead(extents, 10, expected, from, to);
      expect(file.reads, `${from} to ${to}`).toEqual(reads);
    }
    expect(other.reads).toEqual([]);
    await expectRead(extents, 10, expected, 310, 410);
    expect([file.reads, other.reads]).toEqual([['499 1'], ['0 100']]);
  });

  test('holds each file exactly until all its data in that file is released', async () => {
    const a = logFile('a');
    const b = logFile('b');
    const { extents, expected } = extentsOf(0, [
      [a, 0, 100],
      [a, 300, 100],
      [b, 0, 100],
      [a, 900, 100],
      [b, 500, 100],
    ]);
    for (const { file } of [a, b]) file.release();
    const open = (): boolean[] => [a.isOpen, b.isOpen];
    extents.releaseBefore(199);
    expect(open()).toEqual([true, true]);
    await expectRead(extents, 0, expected, 199, 500);
    // a later piece is in the same file
    extents.releaseBefore(200);
    expect(open()).toEqual([true, true]);
    extents.releaseBefore(300);
    await expectRead(extents, 0, expected, 300, 500);
    extents.releaseBefore(400);
    expect(open()).toEqual([false, true]);
    await expectRead(extents, 0, expected, 400, 500);
    extents.clear();
    expect(open()).toEqual([false, false]);
    expect(extents.end).toBe(500);
    extents.clear();
  });

  test('merges pieces that are contiguous in the file, even after a partial release', async () => {
    const a = logFile('a');
    const { extents } = extentsOf(0, [[a, 0, 100]]);
    a.file.release();
    extents.releaseBefore(50);
    extents.add(a.file, 100, 100);
    extents.releaseBefore(199);
    expect(a.isOpen).toBe(true);
    extents.releaseBefore(200);
    expect(a.isOpen).toBe(false);
  });

  test('is read completely even if it is released meanwhile', async () => {
    const a = logFile('a');
    const b = logFile('b');
    const { extents, expected } = extentsOf(0, [
      [a, 0, 100],
      [b, 0, 100],
    ]);
    a.beforeRead = async () => extents.clear();
    await expectRead(extents, 0, expected, 0, 200);
  });

  test.each([
    ['a single piece', [[100, 50]], 149],
    [
      'pieces that are read together',
      [
        [100, 50],
        [200, 50],
      ],
      249,
    ],
  ] as const)('fails if the file was truncated: %s', async (_, pieces, cut) => {
    const a = logFile('a');
    const { extents, expected } = extentsOf(
      0,
      pieces.map(([place, length]) => [a, place, length] as const),
    );
    a.cut = cut;
    await expect(extents.read(Buffer.alloc(200), 0, 0, expected.length)).rejects.toMatchObject({
      code: 'CORRUPT',
      where: 'a',
    });
    a.cut = cut + 1;
    await expectRead(extents, 0, expected, 0, expected.length);
  });
});
