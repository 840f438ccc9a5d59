/** Mirrors, and `topic restore` on either side. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { Copier } from '../../../../core/src/mirror/copier.ts';
import { append, recordsOf, shardOf } from '../snapshots/site.ts';
import { following, startSite } from './site.ts';

const SNAPSHOTS = ['snapshots.dir=./snapshots'];
const RECORDS = ['0 a', '1 b', '2 c'];
const poll = (read) => expect.poll(read, { timeout: 20_000 });
const statusOf = async (copy) => (await copy.http('GET', '/api/v1/mirror')).topics[0];

async function backedUpSource() {
  const source = await startSite(SNAPSHOTS);
  await source.run('topic create orders --shards 1');
  await append(source.node, 'orders', ['a', 'b', 'c']);
  await source.run('snapshot create');
  return source;
}

async function deleteAndRestore(site) {
  await site.run('topic delete orders');
  await site.run('topic restore orders');
}

/** Mirrors store nothing until the result is called. */
function holdCopies() {
  const { promise, resolve } = Promise.withResolvers<void>();
  const { copy } = Copier.prototype;
  const spy = vi.spyOn(Copier.prototype, 'copy').mockImplementation(function (this: Copier, ...given) {
    return promise.then(() => copy.apply(this, given));
  });
  onTestFinished(() => {
    resolve();
    spy.mockRestore();
  });
  return resolve;
}

test("a mirror's lag leaves out a gap that lies ahead at the source", async () => {
  const source = await backedUpSource();
  await deleteAndRestore(source);
  await append(source.node, 'orders', ['d']);
  const copy = await startSite();
  const release = holdCopies();
  await copy.restart(following(source, 'timeoutMs=1000'));
  await poll(async () => (await statusOf(copy))?.lagRecords).toBe(4);
  await expect(copy.run('mirror verify')).rejects.toThrow(', 4 not copied yet');
  release();
  await poll(() => statusOf(copy)).toMatchObject({ lagRecords: 0 });
  expect(await recordsOf(copy.node, 'orders')).toEqual(await recordsOf(source.node, 'orders'));
});

test("a mirror's readers leave out the source's gap, also after a restart and a promotion", async () => {
  const source = await backedUpSource();
  await deleteAndRestore(source);
  await append(source.node, 'orders', ['d']);
  const copy = await startSite(following(source));
  const toRead = async () => /(\d+) records/.exec(await copy.run('topic delete orders --dry-run'))?.[1];
  await poll(() => statusOf(copy)).toMatchObject({ lagRecords: 0 });
  expect(await toRead()).toBe('4');
  await copy.restart();
  await copy.run('mirror promote orders');
  await append(copy.node, 'orders', ['e']);
  expect(await toRead()).toBe('5');
});

test('a mirror of a source that ends with a gap catches up, also after a restart, and is promoted', async () => {
  const source = await backedUpSource();
  await deleteAndRestore(source);
  const copy = await startSite(following(source));
  const caughtUp = { state: 'following', lagRecords: 0, lagSeconds: 0 };
  await poll(() => statusOf(copy)).toMatchObject(caughtUp);
  await copy.restart();
  await poll(() => statusOf(copy)).toMatchObject(caughtUp);
  expect(await copy.run('mirror verify')).toMatch(/^orders: equal. Records: 3 compared.* 0 not copied yet/);
  await copy.run('mirror promote orders');
  expect(await recordsOf(copy.node, 'orders')).toEqual(RECORDS);
});

test('a mirror stops and keeps its records if its source is deleted and restored', async () => {
  const source = await backedUpSource();
  await append(source.node, 'orders', ['after the snapshot']);
  const copy = await startSite(following(source));
  await poll(() => statusOf(copy)).toMatchObject({ lagRecords: 0 });
  await deleteAndRestore(source);
  await append(source.node, 'orders', ['d']);
  await poll(() => copy.run('status')).toMatch(/MIRROR_\w+ orders.*deleted orders and created it again/);
  expect((await recordsOf(copy.node, 'orders')).slice(0, 4)).toEqual([...RECORDS, '3 after the snapshot']);
  await expect(copy.run('mirror promote orders')).rejects.toThrow('created it again');
  await copy.run('topic delete orders');
  await poll(() => recordsOf(copy.node, 'orders')).toEqual(await recordsOf(source.node, 'orders'));
});

test("a mirror that has followed its source's log start is restored from the newest snapshot", async () => {
  const source = await backedUpSource();
  const copy = await startSite([...SNAPSHOTS, ...following(source, 'refreshIntervalMs=1000')]);
  await poll(() => statusOf(copy)).toMatchObject({ lagRecords: 0 });
  await copy.run('snapshot create early');
  await shardOf(source.node, 'orders').trim(2);
  await poll(() => recordsOf(copy.node, 'orders')).toEqual(['2 c']);
  await copy.run('snapshot create late');
  expect(await copy.run('topic restore orders --as beside')).toContain('from snapshot late');
});

test('a mirror is restored as an ordinary topic, and the status says so if that takes its name', async () => {
  const source = await backedUpSource();
  const sets = [...SNAPSHOTS, ...following(source)];
  const copy = await startSite(sets);
  await poll(() => statusOf(copy)).toMatchObject({ lagRecords: 0 });
  await copy.run('snapshot create');
  expect(await copy.run('topic restore orders --as before')).toContain('its link to the source old');
  await copy.run('pub before writable');
  await append(source.node, 'orders', ['d']);
  await poll(() => recordsOf(copy.node, 'orders')).toEqual([...RECORDS, '3 d']);
  await copy.restart(SNAPSHOTS);
  await deleteAndRestore(copy);
  await copy.restart(sets);
  await poll(() => copy.run('mirror status')).toContain('topic orders is not mirrored');
  expect(await recordsOf(copy.node, 'orders')).toEqual(RECORDS);
});
