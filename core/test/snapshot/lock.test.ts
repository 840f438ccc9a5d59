import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { SnapshotFolder } from '../../src/snapshot/folder.ts';
import { withLock } from '../../src/snapshot/lock.ts';

const HOUR = 3_600_000;

function setUp() {
  const [clock, random, files] = [new VirtualClock(), new SeededRandom(1), new Set()];
  const store = {
    put: async (name) => files.add(name),
    delete: async (name) => files.delete(name),
    list: async (folder) => [...files].map((name) => name.slice(folder.length)),
  };
  /** Holds a lock until `release`, on a machine whose clock is `aheadMs` ahead. */
  const hold = (kind, aheadMs = 0) => {
    const own = { wall: () => clock.wall() + aheadMs, timer: (ms, run) => clock.timer(ms, run) };
    const released = Promise.withResolvers();
    const holder = { release: released.resolve };
    holder.ended = withLock(new SnapshotFolder(store, 'c'), kind, { clock: own, random }, (lock) => {
      holder.lock = lock;
      return released.promise;
    });
    return holder;
  };
  return { clock, files, hold };
}

test('a lock is renewed for hours, keeps the other kind out, and leaves no file', async () => {
  const { clock, files, hold } = setUp();
  const create = hold('create');
  await clock.advance(0);
  await clock.advance(2 * HOUR);
  await expect(hold('prune').ended).rejects.toThrow('a snapshot is being taken');
  expect(files.size).toBe(1);
  create.lock.check();
  await create.lock.confirm();
  create.release();
  await create.ended;
  expect(files.size).toBe(0);
});

test.each([0, 30_000, HOUR])('a lock that a fast clock removed is not confirmed %i ms later', async (ms) => {
  const { clock, hold } = setUp();
  const create = hold('create');
  await clock.advance(1000);
  const prune = hold('prune', HOUR);
  prune.release();
  await prune.ended;
  await clock.advance(ms);
  await expect(create.lock.confirm()).rejects.toMatchObject({ code: 'SNAPSHOT_BUSY' });
});

test('a snapshot with a fast clock starts only after a running prune has stopped deleting', async () => {
  const { clock, hold } = setUp();
  const prune = hold('prune');
  await clock.advance(1000);
  const create = hold('create', HOUR);
  while (create.lock === undefined) await clock.advance(1000);
  expect(prune.lock.check).toThrow('could not be renewed');
  create.lock.check();
});
