import { StorageError } from '@robustmq/core';
import { pruneSnapshots, verifySnapshot } from '@robustmq/core/snapshot';
import { expect, test } from 'vitest';
import { DAY, MINUTE } from '../year/skipping-clock.ts';
import { keysOf, open } from './world.ts';

const marksIn = ({ files }) => [...files.keys()].filter((name) => name.includes('_damaged'));

async function verifyNewest(backup) {
  const { folder, manifest } = (await backup.snapshots()).at(-1);
  return await verifySnapshot(folder, manifest);
}

/** Has so many files that the sample misses a single damaged one. */
async function withManualSnapshot() {
  const world = await open({ orders: {}, many: { shards: 300 } }, { everyMs: DAY });
  const { clock, append, write, pass, manual } = world;
  await pass(5000);
  await clock.run(Promise.all(Array.from({ length: 300 }, (_, index) => append('many', `${index}`, index))));
  await write('orders', 'precious');
  const take = (name) => pass(1000).then(() => clock.run(manual(name)));
  await take('one');
  return { ...world, take };
}

test.each(['verify', 'restore', 'create'])(
  'a manual snapshot replaces a file that %s found damaged',
  async (finder) => {
    const { cluster, backup, clock, storage, holding, take } = await withManualSnapshot();
    // create reads the previous snapshot's lists of segments
    const text = finder === 'create' ? storage().topic('orders').id.replaceAll('-', '') : 'precious';
    for (const name of holding(text)) backup.files.get(name)[70] ^= 1;
    if (finder === 'verify') expect(await verifyNewest(backup)).toHaveLength(1);
    if (finder === 'restore') await expect(backup.restored({ files: backup.files })).rejects.toThrow('checksum');
    if (finder !== 'create') await clock.run(pruneSnapshots((await backup.snapshots())[0].folder, [], cluster));
    await take('two');
    expect(await keysOf(await backup.restored(), 'orders')).toEqual(['precious']);
    await take('three');
    expect(marksIn(backup)).toEqual([]);
  },
);

test('damage that a failed snapshot has found is not forgotten', async () => {
  const { backup, take } = await withManualSnapshot();
  let sampled: string;
  backup.before = (method, name) => {
    if (!name.includes('/data/')) return;
    if (method === 'put') throw new StorageError('DISK_FULL', 'full');
    if (method !== 'get' || sampled !== undefined) return;
    sampled = name;
    backup.files.get(name)[70] ^= 1;
  };
  await expect(take('two')).rejects.toThrow('full');
  backup.before = () => {};
  await take('two');
  expect(await verifyNewest(backup)).toEqual([]);
});

test.each(['flipped', 'unreadable', 'deleted'])(
  'no scheduled snapshot reuses a file that verify found %s',
  async (how) => {
    const { backup, write, pass, holding } = await open({ orders: {} }, { keepMs: 5 * MINUTE });
    await write('orders', 'precious');
    await pass();
    const before = (await backup.snapshots()).length;
    const [file] = holding('precious');
    backup.files.get(file)[70] ^= 1;
    if (how === 'deleted') backup.files.delete(file);
    if (how === 'unreadable')
      backup.before = (method, name) =>
        method === 'get' && name === file && Promise.reject(new StorageError('IO_ERROR', 'bad'));
    expect(await verifyNewest(backup).catch((error) => [error])).toHaveLength(1);
    await pass();
    const { manifest } = (await backup.snapshots())[before];
    expect(await keysOf(await backup.restored({ until: manifest.takenAt }), 'orders')).toEqual(['precious']);
    expect(await verifyNewest(backup)).toEqual([]);
    expect(await backup.row()).toMatchObject({ damagedFiles: 1 });
    await pass(7 * MINUTE);
    expect([marksIn(backup), (await backup.row()).damagedFiles]).toEqual([[], 0]);
  },
);
