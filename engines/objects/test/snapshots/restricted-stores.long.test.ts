/** Backup stores that refuse to overwrite or delete, or that delete by themselves. */
import { createHash, subtle } from 'node:crypto';
import { StorageError } from '@robustmq/core';
import { verifySnapshot } from '@robustmq/core/internal/snapshot';
import { beforeEach, expect, test, vi } from 'vitest';
import { SnapshotFolder } from '../../../../core/src/snapshot/folder.ts';
import { decodeManifest, nameAt } from '../../../../core/src/snapshot/format.ts';
import { DAY, HOUR, MINUTE } from '../year/skipping-clock.ts';
import { keysOf, open } from './world.ts';

vi.setConfig({ testTimeout: 5 * MINUTE });
// the virtual clock does not wait for the thread pool
beforeEach(() => {
  const digest = vi.spyOn(subtle, 'digest');
  digest.mockImplementation(async (_, bytes) => createHash('sha256').update(bytes).digest());
  return () => digest.mockRestore();
});
const FOREVER = { orders: { retention: { ms: -1 } } };

/** Applies a bucket's rules, and counts the requests. For `lockedMs`, a file can be neither replaced nor deleted. */
function restrict({ backup, clock }, { lockedMs = 0, mayDelete = true, maxVersions = Infinity } = {}) {
  const rules = { lockedMs, mayDelete, putAt: new Map(), versions: new Map(), requests: 0 };
  backup.before = (method, name) => {
    const pages = method === 'list' ? [...backup.files.keys()].filter((file) => file.startsWith(name)).length : 0;
    rules.requests += name === '' ? 1 : 1 + Math.floor(pages / 1000);
    if (method !== 'put' && method !== 'delete') return;
    const isLocked = backup.files.has(name) && clock.wall() < rules.putAt.get(name) + rules.lockedMs;
    const versions = rules.versions.get(name) ?? 0;
    if (isLocked || (method === 'put' ? versions >= maxVersions : !rules.mayDelete))
      throw new StorageError('STORE_DENIED', 'refused');
    if (method !== 'put') return;
    rules.versions.set(name, versions + 1);
    rules.putAt.set(name, clock.wall());
  };
  return rules;
}

async function restart({ cluster }) {
  cluster.running[0].process.kill();
  await cluster.start(1);
}

async function expectIntact(backup, last = Infinity) {
  for (const { folder, manifest } of (await backup.snapshots()).slice(-last))
    expect(await verifySnapshot(folder, manifest)).toEqual([]);
}

const manifestsIn = ({ files }) => [...files.keys()].filter((name) => name.includes('/manifests/auto-'));

/** @returns the names of the manifests that were written while a file that they need was gone */
function watchManifests({ backup }) {
  const broken = [];
  const store = backup.store.bind(backup);
  backup.store = (pass) => {
    const inner = store(pass);
    const put = async (name, bytes) => {
      if (name.includes('/manifests/auto-')) {
        const reader = { get: async (file) => backup.files.get(file), put: async () => {} };
        const damage = await verifySnapshot(new SnapshotFolder(reader, backup.id), decodeManifest(bytes, name));
        if (damage.length > 0) broken.push(name);
      }
      await inner.put(name, bytes);
    };
    return { ...inner, put };
  };
  return broken;
}

test.each([
  ['allows one version of a key', { maxVersions: 1 }, undefined],
  ['is write-once', { lockedMs: Infinity }, 'refused'],
  ['refuses deletions', { mayDelete: false }, 'refused'],
])('snapshots continue for three months in a store that %s', async (_, given, unpruned) => {
  const world = await open(FOREVER, { everyMs: 4 * HOUR });
  const { backup, clock, write, skip, manual } = world;
  restrict(world, given);
  for (let round = 1; round <= 90 * 6; round++) {
    await write('orders', `${round}`);
    await skip(4 * HOUR + 1000);
    if (round % 100 === 0) await clock.run(manual(`manual-${round}`));
    if (round % 130 === 0) await restart(world);
    expect((await backup.row()).error).toBeUndefined();
  }
  expect((await backup.row()).unpruned).toBe(unpruned);
  await expectIntact(backup, 10);
  expect(await keysOf(await backup.restored(), 'orders')).toHaveLength(90 * 6);
});

test('undeleted snapshots make neither a round nor a restart cost more, and are pruned once that is allowed', async () => {
  const world = await open(FOREVER);
  const { backup, clock, write, skip } = world;
  const rules = restrict(world, { mayDelete: false });
  await write('orders', 'precious');
  await skip();
  const [{ folder, manifest }] = (await backup.snapshots()).slice(-1);
  await skip(15 * DAY);
  for (let minute = 1; minute < 20_000; minute++) {
    const takenAt = manifest.takenAt + minute * MINUTE;
    await new SnapshotFolder({ put: (name, bytes) => backup.files.set(name, bytes) }, folder.cluster).putManifest({
      ...manifest,
      takenAt,
      name: `auto-${nameAt(takenAt)}`,
    });
  }
  const cost = async (rounds) => {
    const before = rules.requests;
    for (let round = 0; round < rounds; round++) await write('orders', `${clock.wall()}`).then(() => skip());
    return (rules.requests - before) / rounds;
  };
  await restart(world);
  expect(await cost(1)).toBeLessThan(1000);
  expect(await cost(63)).toBeLessThan(12);
  expect(await backup.row()).toMatchObject({ unpruned: 'refused' });
  rules.mayDelete = true;
  await cost(110);
  expect(manifestsIn(backup).length).toBeLessThan(100);
  expect((await backup.row()).unpruned).toBeUndefined();
  await expectIntact(backup);
});

test('files are deleted when their retention period has ended, and no listed snapshot loses any', async () => {
  const world = await open(
    { orders: { retention: { ms: HOUR }, segment: { bytes: 1024 } } },
    { everyMs: 10 * MINUTE, keepMs: DAY },
  );
  const { backup, write, skip } = world;
  restrict(world, { lockedMs: 3 * DAY });
  const counts = [];
  for (let day = 1; day <= 8; day++) {
    for (let round = 0; round < 144; round++) await write('orders', `${round}`).then(() => skip(10 * MINUTE + 100));
    counts.push(backup.files.size);
    if (day === 5) await restart(world);
  }
  expect(counts[7]).toBeLessThan(counts[4] * 1.1);
  await expectIntact(backup);
});

test('a pack whose answer was lost does not block a write-once store', async () => {
  const world = await open(FOREVER);
  const { backup, write, pass } = world;
  restrict(world, { lockedMs: Infinity });
  await pass();
  const set = vi.spyOn(backup.files, 'set').mockImplementationOnce((name, bytes) => {
    Map.prototype.set.call(backup.files, name, bytes);
    throw new StorageError('STORE_UNAVAILABLE', 'no answer');
  });
  await write('orders', 'precious');
  await pass(2 * MINUTE);
  set.mockRestore();
  expect((await backup.row()).error).toBeUndefined();
  expect(await keysOf(await backup.restored(), 'orders')).toEqual(['precious']);
});

test('damage marks that cannot be removed are acted on once, and count as recorded', async () => {
  const world = await open(FOREVER);
  const { backup, write, pass } = world;
  const rules = restrict(world, { lockedMs: Infinity });
  await write('orders', 'precious');
  await world.clock.advance(30 * MINUTE);
  const { folder, manifest } = (await backup.snapshots())[1];
  backup.files.get(folder.path('packs', manifest.topics[0].pack)).fill(0);
  for (const _ of [1, 2]) {
    const again = new SnapshotFolder(folder.store, folder.cluster);
    expect(await verifySnapshot(again, manifest)).not.toEqual([]);
    expect(again.marks.hasFailed).toBe(false);
  }
  await pass(2 * MINUTE);
  const before = rules.requests;
  await world.clock.advance(10 * MINUTE);
  expect(rules.requests - before).toBeLessThan(100);
  expect((await backup.row()).error).toBeUndefined();
  expect(await keysOf(await backup.restored(), 'orders')).toEqual(['precious']);
});

test.each([true, false])('no new snapshot needs a pack that has expired (may delete: %s)', async (mayDelete) => {
  const world = await open(FOREVER, { everyMs: 4 * HOUR });
  const { backup, clock, write, skip } = world;
  const { putAt } = restrict(world, { mayDelete });
  const broken = watchManifests(world);
  for (let round = 1; round <= 70 * 6; round++) {
    await write('orders', `${round}`, round % 100 === 1 ? 1_100_000 : 100);
    for (const [name, at] of putAt) if (at < clock.wall() - 30 * DAY) backup.files.delete(name);
    await skip(4 * HOUR + 1000);
    await world.pass(3000);
    if (round % 150 === 0) await restart(world);
  }
  expect(broken).toEqual([]);
  expect(await keysOf(await backup.restored(), 'orders')).toHaveLength(70 * 6);
});

test.each([true, false])('a store that was emptied gets only whole snapshots (may delete: %s)', async (mayDelete) => {
  const world = await open(FOREVER);
  const { backup, write, pass, skip } = world;
  restrict(world, { mayDelete });
  await write('orders', 'precious', 1_100_000);
  for (let hours = 0; hours < 30; hours += 6) await skip(6 * HOUR);
  const broken = watchManifests(world);
  const before = backup.bytesPut;
  backup.files.clear();
  await pass(2 * MINUTE);
  expect([broken, (await backup.row()).error]).toEqual([[], undefined]);
  expect(backup.bytesPut - before).toBeLessThan(2_000_000);
  expect(await keysOf(await backup.restored(), 'orders')).toEqual(['precious']);
});
