import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { nodeFileSystem } from '@robustmq/core';
import { SparseBytes } from '@robustmq/core/internal/testing';
import { frameOf, readFrame } from '@robustmq/raft-core';
import { expect, it } from 'vitest';
import { bytePositions } from '../../../test/support/seeds.ts';
import { RaftLog } from '../../src/raft/log/raft-log.ts';
import { PowerDisk } from './power-disk.ts';
import { survivors } from './survivors.ts';

const DIR = '/log';
const ALL_SURVIVE = { names: (count) => count, sector: () => true, resized: () => true };
const NONE_SURVIVE = { names: () => 0, sector: () => false, resized: () => false };
/** Small limits, so that a short run creates many files and reads some entries from disk. */
const SMALL_LIMITS = { dir: DIR, fileBytes: 12_288, keepBytes: 16_384, cacheBytes: 8192 };

const open = (disk, options = SMALL_LIMITS) => RaftLog.open({ ...options, fs: disk.fs });

const entry = (index, term, size = 30) =>
  frameOf({ index, term, isChange: false, data: Buffer.alloc(size, `${index} in ${term};`) });
const entries = (first, count, term, size) => Array.from({ length: count }, (_, i) => entry(first + i, term, size));
const hardStateOf = (term, commit = 0, vote = 1) => ({ term, vote, commit });

/** Returns a log's complete observable state. */
function stateOf(log) {
  const frames = log.entries(log.first(), log.last() + 1, Number.MAX_SAFE_INTEGER);
  return { hardState: log.hardState, first: log.first(), before: log.term(log.first() - 1), frames };
}

/**
 * Compares two log states. Deleted files may reappear after a power cut, which is harmless because their entries are
 * valid.
 */
function isSame(found, expected) {
  const skipped = expected.first - found.first;
  const frames = found.frames.slice(Math.max(0, skipped));
  return (
    isDeepStrictEqual(found.hardState, expected.hardState) &&
    found.first + found.frames.length === expected.first + expected.frames.length &&
    isDeepStrictEqual(frames, expected.frames.slice(Math.max(0, -skipped)))
  );
}

/** A sequence of log operations that a member might perform. */
const STEPS = [
  (log) => log.append([], hardStateOf(1), true),
  (log) => log.append(entries(1, 3, 1), hardStateOf(1, 1), true),
  (log) => log.append(entries(4, 1, 1, 9000), undefined, true),
  // a new leader overwrites conflicting entries
  (log) => log.append(entries(3, 2, 2), hardStateOf(2, 2), true),
  (log) => log.append(entries(5, 40, 2, 200), hardStateOf(2, 4), true),
  (log) => log.append(entries(45, 2, 2), undefined, true),
  (log) => log.release(40),
  (log) => log.append(entries(40, 9, 5), hardStateOf(5, 39), true),
  (log) => log.append(entries(49, 1, 5, 5000), undefined, true),
  (log) => log.append(entries(50, 1, 5, 5000), undefined, true),
  (log) => log.release(50),
  (log) => log.append([], hardStateOf(6, 50, 0), true),
  (log) => log.restart(100, 6, hardStateOf(6, 100)),
  (log) => log.append(entries(101, 4, 6, 3000), undefined, true),
  (log) => log.release(104),
];

/** Returns the log's state after each step. */
async function statesAfterEachStep() {
  const log = await open(new PowerDisk());
  const seen = [stateOf(log)];
  for (const step of STEPS) {
    step(log);
    seen.push(stateOf(log));
  }
  return seen;
}

it('after a power cut at any moment, completed writes survive and no write is partial', async () => {
  const seen = await statesAfterEachStep();
  let isDone = false;
  for (let cutAt = 1; !isDone; cutAt++) {
    const disk = new PowerDisk();
    disk.cutAt = cutAt;
    let log: RaftLog | undefined;
    let number = 0;
    try {
      log = await open(disk);
      for (const step of STEPS) {
        number++;
        step(log);
      }
      isDone = true;
    } catch (error) {
      expect(error).toMatchObject({ code: log === undefined ? 'EIO' : 'IO_ERROR' });
      // the log rejects all further writes
      if (log !== undefined) expect(() => log.append([], hardStateOf(9), true)).toThrow(error);
    }
    for (const survives of [ALL_SURVIVE, NONE_SURVIVE, survivors(cutAt), survivors(-cutAt)]) {
      const after = await open(new PowerDisk(disk.left(survives)));
      const found = stateOf(after);
      const isKnown = seen
        .slice(isDone ? number : Math.max(0, number - 1), number + 1)
        .some((one) => isSame(found, one));
      expect(isKnown, `power cut at change ${cutAt}, in step ${number}`).toBe(true);
      after.append([entry(after.last() + 1, 9)], hardStateOf(9), true);
      expect(after.term(after.last())).toBe(9);
    }
  }
});

it('a power cut that leaves a whole record without its padding does not damage the record', async () => {
  const disk = new PowerDisk();
  const log = await open(disk);
  log.append(entries(1, 3, 1, 300), hardStateOf(1), true);
  const expected = stateOf(log);
  const image = disk.left(ALL_SURVIVE);
  const [bytes] = image.files.values();
  bytes.truncate(4096 - 512);
  const after = new PowerDisk(image);
  expect(stateOf(await open(after))).toEqual(expected);
  expect(stateOf(await open(new PowerDisk(after.left(ALL_SURVIVE))))).toEqual(expected);
});

it('a flipped bit anywhere is either detected or harmless', async () => {
  const disk = new PowerDisk();
  const log = await open(disk);
  for (const [from, count, term] of [
    [1, 2, 1],
    [3, 2, 1],
    [4, 1, 2],
    [5, 1, 2],
    [6, 2, 2],
  ])
    log.append(entries(from, count, term), hardStateOf(term, from - 1), true);
  const expected = stateOf(log);
  const image = disk.left(ALL_SURVIVE);
  let found = 0;
  for (const [path, bytes] of image.files) {
    const content = bytes.read(0, bytes.size);
    const meaningful = [...content.keys()].filter((at) => content[at] !== 0 || at % 4096 < 64);
    for (const place of bytePositions(meaningful.length)) {
      const at = meaningful[place];
      const changed = new SparseBytes(bytes);
      changed.write(at, 1, Buffer.from([content[at] ^ (1 << (place % 8))]));
      const files = new Map(image.files).set(path, changed);
      try {
        expect(isSame(stateOf(await open(new PowerDisk({ ...image, files }))), expected), `byte ${at} of ${path}`).toBe(
          true,
        );
      } catch (error) {
        if (error.code !== 'CORRUPT') throw error;
        expect(error.hint).toMatch(/a new id/);
        found++;
      }
    }
  }
  expect(found).toBeGreaterThan(50);
});

it('a missing file is reported as CORRUPT', async () => {
  const disk = new PowerDisk();
  const log = await open(disk);
  for (const step of STEPS.slice(0, 6)) step(log);
  const image = disk.left(ALL_SURVIVE);
  const [, second] = [...image.files.keys()].sort();
  const files = new Map(image.files);
  files.delete(second);
  await expect(open(new PowerDisk({ ...image, files }))).rejects.toMatchObject({ code: 'CORRUPT' });
});

it('the log keeps entries for lagging members, in few files and little memory', async () => {
  const disk = new PowerDisk();
  const log = await open(disk);
  for (let index = 1; index <= 100; index++) {
    log.append([entry(index, 1, 1000)], undefined, true);
    log.release(index - 1);
  }
  expect(disk.files.size).toBeLessThanOrEqual(4);
  expect(log.first()).toBeGreaterThan(80);
  expect(log.term(log.first() - 1)).toBe(1);
  expect(log.entries(1, 5, 1e6)).toBe('cut');
  expect(log.entries(99, 102, 1e6)).toBe('missing');
  // returns at least one entry, and otherwise no more than fit
  expect(log.entries(log.first(), 101, 10)).toHaveLength(1);
  expect(log.entries(log.first(), 101, 3000).map((frame) => readFrame(frame).index)).toEqual([
    log.first(),
    log.first() + 1,
  ]);
});

it('the log can be reopened on a real disk', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'robust-raft-'));
  try {
    const options = { dir: join(dir, 'log'), fs: nodeFileSystem, fileBytes: 100_000 };
    const log = await RaftLog.open(options);
    for (let index = 1; index < 60; index++)
      log.append([entry(index, index >> 3, 2000)], hardStateOf(index >> 3), true);
    log.release(20);
    const before = stateOf(log);
    log.close();
    const again = await RaftLog.open(options);
    expect(stateOf(again)).toEqual(before);
    again.close();
  } finally {
    await rm(dir, { recursive: true });
  }
});
