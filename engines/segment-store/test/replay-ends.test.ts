import { copyFileSync, mkdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type FileSystem, nodeFileSystem } from '@robustmq/core';
import { describe, expect, test } from 'vitest';
import { encodePrepared, entryBytes, groupFileBytes, readEntryHeader } from '../src/wal/frames.ts';
import { LogReads } from '../src/wal/log-reads.ts';
import { type ReplayFile, type ReplayVisitor, replay } from '../src/wal/replay.ts';
import { surveyWal, sweepUnfinished } from '../src/wal/survey.ts';
import { temporaryDirectory } from './harness.ts';
import { replayed, type TestEntry, TestLog } from './wal-log.ts';

const entry = (number: number, offset: number, payloadBytes = 40): TestEntry => ({ number, offset, payloadBytes });
const START = { position: 0, sequence: 0, offset: 0 };
const path = (dir: string, name: number): string => join(dir, `00000${name}.wal`);

/** Writes three log files of two groups each. Each group has one entry, with offsets 0 to 5. */
async function threeFiles(): Promise<{ dir: string; ends: number[] }> {
  const dir = await temporaryDirectory();
  const log = new TestLog(dir, { generation: 4, position: 0, fileBytes: 8192 });
  for (let file = 0; file < 3; file++) log.use(file, file + 1);
  const ends = [0, 1, 2, 3, 4, 5].map((offset) => {
    log.group([entry(1, offset)]);
    return log.position;
  });
  log.close();
  return { dir, ends };
}

function garble(file: string, at: number): void {
  const bytes = readFileSync(file);
  bytes[at] = (bytes[at] ?? 0) ^ 0x10;
  writeFileSync(file, bytes);
}

const noopVisitor: ReplayVisitor = { entry: () => {}, damaged: () => {}, lost: () => {} };

describe('the survey of a log', () => {
  test("finds each file's sequence, and which files are needed", async () => {
    const { dir } = await threeFiles();
    const survey = await surveyWal(nodeFileSystem, dir, 2);
    const file = { generation: 4, zeroedBytes: 8192, present: true };
    expect(survey).toEqual({
      files: [
        { ...file, path: path(dir, 0), sequence: 1, state: 'free' },
        { ...file, path: path(dir, 1), sequence: 2, state: 'used' },
        { ...file, path: path(dir, 2), sequence: 3, state: 'used' },
      ],
      replay: [
        { path: path(dir, 1), sequence: 2, generation: 4 },
        { path: path(dir, 2), sequence: 3, generation: 4 },
      ],
      highestSequence: 3,
      highestGeneration: 4,
    });
  });

  test('orders files by sequence, not by name', async () => {
    const { dir } = await threeFiles();
    copyFileSync(path(dir, 0), path(dir, 9));
    rmSync(path(dir, 0));
    const { replay: files } = await surveyWal(nodeFileSystem, dir, 0);
    expect(files.map(({ sequence }) => sequence)).toEqual([1, 2, 3]);
  });

  test('is empty for a missing directory, and fails for an unreadable one', async () => {
    const dir = join(await temporaryDirectory(), 'none');
    const empty = { files: [], replay: [], highestSequence: 0, highestGeneration: 0 };
    expect(await surveyWal(nodeFileSystem, dir, 0)).toEqual(empty);
    mkdirSync(dir);
    expect(await surveyWal(nodeFileSystem, dir, 0)).toEqual(empty);
    const readdir = () => Promise.reject(Object.assign(new Error('EIO'), { code: 'EIO' }));
    const broken: FileSystem = { ...nodeFileSystem, readdir };
    await expect(surveyWal(broken, dir, 0)).rejects.toMatchObject({ code: 'EIO' });
  });

  test('identifies a file with a damaged start by its newest group', async () => {
    const { dir } = await threeFiles();
    for (const name of [0, 1]) garble(path(dir, name), 20);
    const { replay: files } = await surveyWal(nodeFileSystem, dir, 0);
    expect(files.slice(0, 2)).toEqual([
      { path: path(dir, 0), sequence: 1, generation: 4 },
      { path: path(dir, 1), sequence: 2, generation: 4 },
    ]);
    // a group of the current sequence may be followed by one from an earlier use of the file
    const mixed = Buffer.concat([
      Buffer.from('no group'.padEnd(4096, '-')),
      readFileSync(path(dir, 2)).subarray(4096),
      readFileSync(path(dir, 0)).subarray(4096),
    ]);
    writeFileSync(path(dir, 8), mixed);
    const { replay: after } = await surveyWal(nodeFileSystem, dir, 0);
    expect(after).toContainEqual({ path: path(dir, 8), sequence: 3, generation: 4 });
  });

  test('treats an empty, prepared or unrecognisable file as free', async () => {
    const dir = await temporaryDirectory();
    writeFileSync(path(dir, 0), '');
    writeFileSync(path(dir, 1), Buffer.concat([encodePrepared(), Buffer.alloc(8180)]));
    writeFileSync(path(dir, 2), Buffer.alloc(8192, 7));
    writeFileSync(join(dir, 'notes.txt'), 'x');
    const { files, replay: needed } = await surveyWal(nodeFileSystem, dir, 0);
    expect(files.map(({ state, sequence, zeroedBytes }) => [state, sequence, zeroedBytes])).toEqual([
      ['free', 0, 0],
      ['free', 0, 8192],
      ['free', 0, 8192],
    ]);
    expect(needed).toEqual([]);
  });

  test('ignores an unfinished prepared file, which the sweep removes', async () => {
    const { dir } = await threeFiles();
    writeFileSync(join(dir, '000007.wal.new'), 'x');
    expect((await surveyWal(nodeFileSystem, dir, 0)).files.length).toBe(3);
    await sweepUnfinished(nodeFileSystem, dir);
    expect((await nodeFileSystem.readdir(dir)).sort()).toEqual(['000000.wal', '000001.wal', '000002.wal']);
  });
});

describe('a replay', () => {
  test('starts at the given position, and ends after the last entry', async () => {
    const { dir, ends } = await threeFiles();
    const position = ends[2] ?? 0;
    const { entries, end, torn } = await replayed(dir, { position, sequence: 2, offset: 4096 });
    expect(entries.map(({ offset }) => offset)).toEqual([3, 4, 5]);
    expect([end, torn]).toEqual([ends[5], false]);
  });

  test('stops where it is told to', async () => {
    const { dir, ends } = await threeFiles();
    const { replay: files } = await surveyWal(nodeFileSystem, dir, 0);
    const seen: number[] = [];
    const visitor = { ...noopVisitor, entry: ({ offset }: { offset: number }) => void seen.push(offset) };
    const at = await replay(new LogReads(nodeFileSystem), files, START, 8192, visitor, ends[3]);
    expect(seen).toEqual([0, 1, 2, 3]);
    expect(at).toEqual({ end: ends[3], torn: false });
  });

  test('reports a missing file in the middle', async () => {
    const { dir, ends } = await threeFiles();
    rmSync(path(dir, 1));
    const { gap, lost, entries } = await replayed(dir);
    expect(gap).toEqual({ after: 1, before: 3 });
    expect(lost).toEqual([{ from: ends[1], to: ends[3] }]);
    expect(entries.map(({ offset }) => offset)).toEqual([0, 1, 4, 5]);
  });

  test('reports a missing file at the start', async () => {
    const { dir, ends } = await threeFiles();
    rmSync(path(dir, 0));
    expect((await replayed(dir, { position: 0, sequence: 1, offset: 0 })).gap).toEqual({ after: 0, before: 2 });
    // No gap is reported if the missing file held nothing after the start position.
    const position = ends[1] ?? 0;
    expect((await replayed(dir, { position, sequence: 1, offset: 8192 })).gap).toBeUndefined();
  });

  test('treats a granted but unused file as empty', async () => {
    const { dir, ends } = await threeFiles();
    const { replay: files } = await surveyWal(nodeFileSystem, dir, 0);
    const granted: ReplayFile = { path: path(dir, 7), sequence: 4, generation: 4 };
    const reads = new LogReads(nodeFileSystem);
    expect(await replay(reads, [...files, granted], START, 8192, noopVisitor)).toMatchObject({ end: ends[5] });
    expect(reads.open).toBe(0);
  });

  test('is not bounded by a next file that now has another sequence', async () => {
    const { dir, ends } = await threeFiles();
    const { replay: files } = await surveyWal(nodeFileSystem, dir, 0);
    const [first, second] = files;
    if (first === undefined || second === undefined) throw new Error('expected three log files');
    const other = { ...second, sequence: 9, generation: 5 };
    const seen: number[] = [];
    const visitor = { ...noopVisitor, entry: ({ offset }: { offset: number }) => void seen.push(offset) };
    const result = await replay(new LogReads(nodeFileSystem), [first, other], START, 8192, visitor);
    expect(seen).toEqual([0, 1]);
    expect(result.end).toBe(ends[1]);
  });

  test('of no files ends where it starts', async () => {
    const from = { position: 77, sequence: 3, offset: 0 };
    expect(await replay(new LogReads(nodeFileSystem), [], from, 8192, noopVisitor)).toEqual({ end: 77, torn: false });
  });

  test('is bounded only by a next file with the expected sequence', async () => {
    const { dir } = await threeFiles();
    const { replay: files } = await surveyWal(nodeFileSystem, dir, 0);
    const [stale, file] = files;
    if (stale === undefined || file === undefined) throw new Error('expected three log files');
    const seen: number[] = [];
    const visitor = { ...noopVisitor, entry: ({ offset }: { offset: number }) => void seen.push(offset) };
    const granted = { ...stale, sequence: 9, generation: 5 };
    await replay(new LogReads(nodeFileSystem), [file, granted], { ...START, sequence: 2 }, 8192, visitor);
    expect(seen).toEqual([2, 3]);
  });

  test('reports as lost the entries before the file offset where it starts', async () => {
    const { dir, ends } = await threeFiles();
    const { lost, entries } = await replayed(dir, { position: 0, sequence: 1, offset: 4096 });
    expect(lost).toEqual([{ from: 0, to: ends[0] }]);
    expect(entries.map(({ offset }) => offset)).toEqual([1, 2, 3, 4, 5]);
  });

  test('reports no missing file for a skipped sequence or a truncated file', async () => {
    const dir = await temporaryDirectory();
    const log = new TestLog(dir, { generation: 4, position: 0, fileBytes: 8192 });
    for (const [name, sequence] of [
      [0, 1],
      [1, 3],
    ] as const)
      log.use(name, sequence);
    for (const offset of [0, 1, 2]) log.group([entry(1, offset)]);
    log.close();
    const jumped = await replayed(dir);
    expect([jumped.gap, jumped.lost, jumped.entries.length]).toEqual([undefined, [], 3]);
    const { dir: other, ends } = await threeFiles();
    truncateSync(path(other, 0), 4096);
    const { gap, lost } = await replayed(other);
    expect([gap, lost]).toEqual([undefined, [{ from: ends[0], to: ends[1] }]]);
  });

  test('continues when a file is missing and the start of the next is damaged', async () => {
    const { dir } = await threeFiles();
    rmSync(path(dir, 0));
    garble(path(dir, 1), 20);
    const { entries, lost } = await replayed(dir, { position: 0, sequence: 1, offset: 0 });
    expect(entries.map(({ offset }) => offset)).toEqual([3, 4, 5]);
    expect(lost.length).toBe(1);
  });

  test('reports whether the end of the log was torn', async () => {
    const { dir, ends } = await threeFiles();
    garble(path(dir, 2), 4096 + 64 + 60);
    expect(await replayed(dir)).toMatchObject({ torn: true, end: ends[4], damaged: [], lost: [] });
    const whole = await threeFiles();
    truncateSync(path(whole.dir, 2), 4096);
    expect(await replayed(whole.dir)).toMatchObject({ torn: false, end: ends[4] });
  });

  test('reads past a damaged group header if its entries are intact', async () => {
    const { dir, ends } = await threeFiles();
    for (let file = 0; file < 2; file++) garble(path(dir, file), 4096 + 30);
    const { entries, damaged, lost, end } = await replayed(dir);
    expect(entries.map(({ offset }) => offset)).toEqual([0, 1, 2, 3, 4, 5]);
    expect([damaged, lost, end]).toEqual([[], [], ends[5]]);
  });

  test('reports damage before a later group that proves it durable, even across files', async () => {
    const { dir, ends } = await threeFiles();
    garble(path(dir, 0), 4096 + 64 + 60);
    garble(path(dir, 1), 64 + 10);
    const { entries, damaged, lost, end } = await replayed(dir);
    expect(damaged).toEqual([entry(1, 1)]);
    expect(lost).toEqual([{ from: ends[1], to: ends[2] }]);
    expect(entries.map(({ offset }) => offset)).toEqual([0, 3, 4, 5]);
    expect(end).toBe(ends[5]);
  });

  test('reports missing data up to the stop position', async () => {
    const { dir, ends } = await threeFiles();
    truncateSync(path(dir, 2), 4096);
    const { replay: files } = await surveyWal(nodeFileSystem, dir, 0);
    const lost: number[][] = [];
    const visitor = { ...noopVisitor, lost: (from: number, to: number) => void lost.push([from, to]) };
    const result = await replay(new LogReads(nodeFileSystem), files, START, 8192, visitor, ends[5]);
    expect([result, lost]).toEqual([{ end: ends[5], torn: false }, [[ends[4], ends[5]]]]);
  });

  test('treats a last group with a damaged header and incomplete entries as torn', async () => {
    const dir = await temporaryDirectory();
    const log = new TestLog(dir, { generation: 4, position: 0, fileBytes: 32 * 1024 });
    log.use(0, 1);
    log.group([entry(1, 0)]);
    const { offset } = log.group([entry(1, 1), entry(1, 2)]);
    log.close();
    garble(path(dir, 0), offset + 20);
    const size = log.position / 3;
    expect(await replayed(dir)).toMatchObject({ torn: true, end: 3 * size, lost: [] });
    garble(path(dir, 0), offset + 64 + size + 60);
    const { entries, torn, end, lost, damaged } = await replayed(dir);
    expect(entries.map((one) => one.offset)).toEqual([0, 1]);
    expect([torn, end, lost, damaged]).toEqual([true, 2 * size, [], []]);
  });

  test('reports no missing file before or after one with a damaged header', async () => {
    for (const [file, at] of [
      [0, 20],
      [1, 20],
    ] as const) {
      const dir = await temporaryDirectory();
      const log = new TestLog(dir, { generation: 4, position: 0, fileBytes: 8192 });
      log.use(0, 1);
      log.use(1, 3);
      for (const offset of [0, 1, 2, 3]) log.group([entry(1, offset)]);
      log.close();
      garble(path(dir, file), at);
      const { gap, lost, entries } = await replayed(dir);
      expect([gap, lost, entries.map(({ offset }) => offset)]).toEqual([undefined, [], [0, 1, 2, 3]]);
    }
  });

  test('reads past a damaged header up to the end that the next group records', async () => {
    const dir = await temporaryDirectory();
    const log = new TestLog(dir, { generation: 4, position: 0, fileBytes: 32 * 1024 });
    log.use(0, 1);
    log.group([entry(1, 0)]);
    const { offset } = log.group([entry(1, 1), entry(1, 2)]);
    log.group([entry(1, 3)]);
    log.close();
    garble(path(dir, 0), offset + 20);
    const { entries, lost, end } = await replayed(dir);
    expect([entries.map((one) => one.offset), lost, end]).toEqual([[0, 1, 2, 3], [], log.position]);
  });

  test('passes on each body and its position, however large the file', async () => {
    const dir = await temporaryDirectory();
    const log = new TestLog(dir, { generation: 4, position: 0, fileBytes: 6 * 1024 * 1024 });
    log.use(0, 1);
    // entries straddle the read window, some with their header and some with their body
    for (let at = 0; at < 12; at++) log.group([0, 1, 2, 3].map((one) => entry(one, 4 * at + one, 100_000 + 997 * at)));
    log.close();
    const bytes = readFileSync(path(dir, 0));
    const { replay: files } = await surveyWal(nodeFileSystem, dir, 0);
    const seen: number[] = [];
    const visitor: ReplayVisitor = {
      ...noopVisitor,
      entry: ({ offset, bodyBytes }, body, _file, place) => {
        if (bodyBytes === body.length && body.equals(bytes.subarray(place, place + bodyBytes))) seen.push(offset);
      },
    };
    const { end } = await replay(new LogReads(nodeFileSystem), files, START, 1024 * 1024, visitor);
    expect(seen).toEqual(Array.from({ length: 48 }, (_, offset) => offset));
    expect(end).toBe(log.position);
  });

  test('finds an entry whose header straddles the read window', async () => {
    const dir = await temporaryDirectory();
    const log = new TestLog(dir, { generation: 4, position: 0, fileBytes: 6 * 1024 * 1024 });
    log.use(0, 1);
    const windowBytes = 2 * 1024 * 1024;
    let at = 0;
    for (const offset of [0, 1]) {
      log.group([entry(1, offset, 700_000)]);
      at += groupFileBytes(entryBytes(700_000 + 61));
    }
    const large = windowBytes - 16 - (at + 64) - 48 - 61;
    const { offset } = log.group([entry(1, 2, large), entry(1, 3)]);
    expect(offset).toBe(at);
    log.close();
    expect(
      readEntryHeader(readFileSync(path(dir, 0)), windowBytes - 16, log.position - entryBytes(101), 4),
    ).toBeDefined();
    const { entries, end } = await replayed(dir);
    expect([entries.map((one) => one.offset), end]).toEqual([[0, 1, 2, 3], log.position]);
  });

  test('ignores groups of another sequence or generation after its end, whatever their position', async () => {
    for (const [generation, sequence] of [
      [4, 7],
      [3, 1],
    ] as const) {
      const dir = await temporaryDirectory();
      const old = new TestLog(dir, { generation, position: 1_000_000, fileBytes: 12 * 1024 });
      old.use(5, sequence);
      for (const offset of [7, 8, 9]) old.group([entry(1, offset)]);
      old.close();
      const log = new TestLog(dir, { generation: 4, position: 0, fileBytes: 12 * 1024 });
      log.use(0, 1);
      log.group([entry(1, 0)]);
      log.close();
      const left = readFileSync(path(dir, 5)).subarray(4096);
      writeFileSync(path(dir, 0), Buffer.concat([readFileSync(path(dir, 0)).subarray(0, 4096), left]));
      rmSync(path(dir, 5));
      const files: ReplayFile[] = [{ path: path(dir, 0), sequence: 1, generation: 4 }];
      const lost: number[][] = [];
      const visitor = { ...noopVisitor, lost: (from: number, to: number) => void lost.push([from, to]) };
      const result = await replay(new LogReads(nodeFileSystem), files, START, 8192, visitor);
      expect([result, lost]).toEqual([{ end: log.position, torn: false }, []]);
    }
  });
});
