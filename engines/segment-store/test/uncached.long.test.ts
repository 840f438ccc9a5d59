import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import { join } from 'node:path';
import { systemClock } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { createSyncFileSystem } from '../../../core/src/runtime/fs/node-sync.ts';
import { Tail } from '../src/segment/tail.ts';
import { ALIGNMENT, openUncached } from '../src/uncached/aligned.ts';
import { withoutPageCache } from '../src/uncached/log-files.ts';
import { PieceThread } from '../src/uncached/piece-thread.ts';
import { appendTo, newBuffer, ringIn, through } from './buffers.ts';
import { batch, create, open, readAll, snapshot, temporaryDirectory } from './harness.ts';
import { errorWithCode } from './scripted-disk.ts';

async function emptyFile() {
  const path = join(await temporaryDirectory(), 'file');
  fs.writeFileSync(path, '');
  const fd = openUncached(path);
  if (fd !== undefined) fs.closeSync(fd);
  return { path, hasDirect: fd !== undefined };
}

describe('the thread for pieces', () => {
  function setUp() {
    const buffer = newBuffer(10_000, 400);
    const clock = new VirtualClock();
    const [ring, tail, thread] = [ringIn(buffer), new Tail(0), new PieceThread(buffer, clock)];
    onTestFinished(() => thread.close());
    const write = async (path, bytes, bypassesCache = true) => {
      appendTo(tail, bytes, ring);
      const outcome = await thread.write({
        path,
        position: tail.start,
        ranges: tail.rangesOf(bytes.length),
        bypassesCache,
      });
      tail.written(tail.end);
      return outcome;
    };
    return { write, thread, buffer, ring, clock };
  }

  test('writes any length at any position, and only partial sectors through the page cache', async () => {
    const [{ path, hasDirect }, { write, thread }] = [await emptyFile(), setUp()];
    const lengths = [
      ALIGNMENT,
      100,
      200,
      ALIGNMENT - 300,
      1,
      ALIGNMENT,
      50_000,
      thread.maxPieceBytes,
      3 * ALIGNMENT + 7,
    ];
    const pieces = lengths.map((length) => randomBytes(length));
    for (const [at, piece] of pieces.entries()) {
      const cached = await write(path, piece);
      expect(cached).toBeLessThanOrEqual(hasDirect ? 2 * ALIGNMENT : piece.length);
      // a reader has the file's last page in the cache before the next write
      expect(fs.readFileSync(path).equals(Buffer.concat(pieces.slice(0, at + 1)))).toBe(true);
    }
  });

  test('writes parts from outside the buffer, even if they are larger, and returns the blocks', async () => {
    const [{ path }, { thread, buffer }] = [await emptyFile(), setUp()];
    const parts = [1, 9999, 10_000, 5_000_000, 61].map((length) => randomBytes(length));
    const { availableBytes } = buffer;
    fs.writeFileSync(path, 'before');
    expect(await thread.writeCopy(path, 6, parts)).toBe(true);
    expect(fs.readFileSync(path).equals(Buffer.concat([Buffer.from('before'), ...parts]))).toBe(true);
    expect(await thread.writeCopy(`${path}-missing`, 0, parts)).toBe(false);
    expect(buffer.availableBytes).toBe(availableBytes);
  });

  test('is worthwhile only while the store takes many bytes, through the ring or past it', async () => {
    const { thread, ring, clock } = setUp();
    const afterSecondOf = async (megabytes, outside = 0) => {
      for (let left = megabytes; left > 0; left--) through(new Uint8Array(1 << 20), () => {}, ring);
      await clock.advance(1000);
      return thread.isWorthwhile(outside << 20);
    };
    expect(thread.isWorthwhile()).toBe(false);
    for (let second = 0; second < 5; second++) expect(await afterSecondOf(5)).toBe(false);
    expect([await afterSecondOf(9), await afterSecondOf(0, 9), await afterSecondOf(1)]).toEqual([true, true, false]);
  });

  test('uses the page cache when it is asked to', async () => {
    const [{ path }, { write }, piece] = [await emptyFile(), setUp(), randomBytes(50_000)];
    expect(await write(path, piece, false)).toBe(piece.length);
    expect(fs.readFileSync(path).equals(piece)).toBe(true);
  });

  test('leaves a piece that fails to its caller, creates no file, and continues', async () => {
    const [{ path }, { write }] = [await emptyFile(), setUp()];
    expect(await write(`${path}-missing`, randomBytes(50_000))).toBeUndefined();
    expect(fs.existsSync(`${path}-missing`)).toBe(false);
    expect(await write(path, randomBytes(50_000))).toBeDefined();
  });
});

describe('a file of the write-ahead log', () => {
  async function setUp(faultOfTwin?: string) {
    const { path, hasDirect } = await emptyFile();
    const real = createSyncFileSystem();
    const used = new Set();
    const disk = withoutPageCache({
      ...real,
      writev(to, buffers, position) {
        used.add(to === fd ? 'cached' : 'direct');
        if (to !== fd && faultOfTwin !== undefined) throw errorWithCode(faultOfTwin);
        real.writev(to, buffers, position);
      },
    });
    const fd = disk.open(path, 'r+ds');
    onTestFinished(() => disk.close(fd));
    return { path, hasDirect, used, write: (buffers, position) => disk.writev(fd, buffers, position) };
  }

  test('gets a group of any size past the page cache', async () => {
    const { path, hasDirect, used, write } = await setUp();
    const small = [randomBytes(64), randomBytes(ALIGNMENT - 64)];
    const large = [randomBytes(64), randomBytes(9 << 20), new Uint8Array(ALIGNMENT - 64)];
    write(small, 0);
    write(large, ALIGNMENT);
    expect(fs.readFileSync(path).equals(Buffer.concat([...small, ...large]))).toBe(true);
    expect([...used]).toEqual([hasDirect ? 'direct' : 'cached']);
  });

  test('gets it through the page cache where O_DIRECT is refused', async () => {
    const { path, used, write } = await setUp('EINVAL');
    const groups = [randomBytes(ALIGNMENT), randomBytes(ALIGNMENT)];
    write([groups[0]], 0);
    used.clear();
    write([groups[1]], ALIGNMENT);
    expect(fs.readFileSync(path).equals(Buffer.concat(groups))).toBe(true);
    expect([...used]).toEqual(['cached']);
  });

  test('reports any other error', async ({ skip }) => {
    const { hasDirect, write } = await setUp('EIO');
    skip(!hasDirect, 'the temporary folder has no O_DIRECT');
    expect(() => write([randomBytes(ALIGNMENT)], 0)).toThrow('EIO');
  });
});

test('segments that cycle through the log buffer many times are whole for readers, and after a crash', async () => {
  const dir = await temporaryDirectory();
  const config = { tailBytes: 1 << 20, writeBackBytes: 100_000, directWriteBytes: 0 };
  // time stands still, so the store counts as busy after its first megabytes
  const { engine } = await open(dir, { config, clock: { ...systemClock, monotonic: () => 0 } });
  const write = vi.spyOn(PieceThread.prototype, 'write');
  const batchesOf = (id) => Array.from({ length: 400 }, (_, at) => batch(at, ((at + id) * 7919) % 20_000));
  const segments = await Promise.all(
    [0, 1, 2, 3].map(async (id) => ({ id, all: batchesOf(id), writer: await create(engine, `s${id}`) })),
  );
  await Promise.all(
    segments.map(async ({ id, all, writer }) => {
      for (const [base, one] of all.entries()) {
        for (let wait = writer.ready(one.length); wait !== undefined; wait = writer.ready(one.length)) await wait;
        await writer.append([one], { base });
        // readers that keep up, that lag a little and that lag far
        const from = base - [0, 5, 200, 400][id];
        if (from >= 0) expect(all[from].equals((await writer.read(from, { maxBytes: 1 })).bytes)).toBe(true);
      }
    }),
  );
  expect(write.mock.settledResults.filter(({ value }) => value !== undefined).length).toBeGreaterThan(10);
  const { engine: restarted } = await open(await snapshot(dir), { config });
  onTestFinished(() => Promise.all([engine.close(), restarted.close()]));
  for (const { id, all } of segments) {
    await restarted.recover(`s${id}`, { epoch: 2 });
    expect((await readAll(await restarted.openReader(`s${id}`), 0, 1 << 20)).equals(Buffer.concat(all))).toBe(true);
  }
});
