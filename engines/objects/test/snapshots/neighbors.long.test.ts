/** Several clusters in one backup store. */
import { StorageError } from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { YearCluster } from '../year/cluster.ts';
import { DAY, HOUR, MINUTE } from '../year/skipping-clock.ts';
import { Backup } from './backup.ts';
import { keysOf, open } from './world.ts';

const filesOf = ({ files, id }) => [...files.keys()].filter((name) => name.startsWith(id));

async function withOrders(settings = {}) {
  const world = await open({ orders: {} }, settings);
  await world.write('orders', 'precious');
  await world.pass(3 * MINUTE);
  return world;
}

/** Starts an empty cluster on the same store. The other one stands still, because each has a clock of its own. */
async function startBeside(other, { size = 1, afterMs = MINUTE, before = () => {} } = {}) {
  const cluster = new YearCluster(new SeededRandom(2), {});
  const backup = Object.assign(new Backup(cluster, {}, other.backup.files), { before });
  const { clock } = cluster;
  await clock.skipTo(other.clock.monotonic() + afterMs);
  await (size > 1 ? cluster.found(size) : cluster.start(1));
  await clock.advance(20_000);
  const createTopic = () => clock.run(cluster.running[0].storage.createTopic('new'));
  return { cluster, backup, clock, createTopic, conflict: async () => (await backup.row()).conflict };
}

test.each([1, 3])(
  '%i empty nodes beside a stopped cluster name the restore, and --latest ignores them',
  async (size) => {
    const old = await withOrders();
    const { cluster, backup, clock, conflict } = await startBeside(old, { size });
    const command = `snapshot restore --latest --old-cluster-is-gone --cluster ${old.backup.id}`;
    expect(await conflict()).toContain(command);
    const { id, process } = cluster.nodes.get((await backup.row()).node);
    process.kill();
    if (size === 1) await cluster.start(id);
    await clock.advance(5 * MINUTE);
    expect(await conflict()).toContain(command);
    expect(await keysOf(await backup.restored(), 'orders')).toEqual(['precious']);
    expect((await backup.restored({ from: backup.id })).manifest.cluster).toBe(backup.id);
  },
);

test('with a topic it counts for --latest, and the warning ends after a week', async () => {
  const { backup, clock, conflict, createTopic } = await startBeside(await withOrders());
  await createTopic();
  await clock.advance(MINUTE);
  await expect(backup.restored()).rejects.toThrow('ambiguous');
  await clock.skipTo(6 * DAY);
  expect(await conflict()).toBeDefined();
  await clock.skipTo(8 * DAY);
  expect(await conflict()).toBeUndefined();
});

test('it warns although the store was down until it had topics and was restarted', async () => {
  const before = () => Promise.reject(new StorageError('STORE_UNAVAILABLE', 'down'));
  const { cluster, backup, clock, conflict, createTopic } = await startBeside(await withOrders(), { before });
  await createTopic();
  cluster.running[0].process.kill();
  await cluster.start(1);
  backup.before = () => {};
  await clock.advance(MINUTE);
  expect(await conflict()).toContain('snapshot restore');
});

test.each(['', 'manifests'])('the warning outlasts a store that denies access to "%s"', async (part) => {
  const { backup, clock, conflict } = await startBeside(await withOrders());
  backup.before = (_, name) => name.includes(part) && Promise.reject(new StorageError('STORE_DENIED', 'no'));
  await clock.advance(15 * MINUTE);
  backup.before = () => {};
  await clock.advance(15 * MINUTE);
  expect(await conflict()).toContain('snapshot restore');
});

test('two running clusters share a store without a warning, from the next snapshot of the first', async () => {
  const first = await withOrders();
  const second = await startBeside(first);
  await first.pass();
  await second.clock.advance(MINUTE);
  await first.clock.advance(15 * MINUTE);
  await second.clock.advance(HOUR);
  for (const { backup } of [first, second]) {
    const { conflict, newest } = await backup.row();
    expect([conflict, newest?.name]).toEqual([undefined, expect.any(String)]);
  }
});

test.each(['old', 'without topics', 'closed'])('snapshots that are %s cause no warning', async (how) => {
  const other = how === 'without topics' ? await open({}) : await withOrders();
  await other.pass();
  const before = (_, name) =>
    how === 'closed' && name.startsWith(other.backup.id) && Promise.reject(new StorageError('STORE_DENIED', 'no'));
  const { backup, conflict } = await startBeside(other, { afterMs: how === 'old' ? 8 * DAY : MINUTE, before });
  expect([await conflict(), (await backup.row()).newest?.name]).toEqual([undefined, expect.any(String)]);
});

test.each(['fails', 'hangs', 'is down'])('a cluster that was replaced while it %s writes no more', async (how) => {
  const { cluster, backup, pass } = await withOrders({ keepMs: 5 * MINUTE });
  const back = Promise.withResolvers();
  if (how === 'is down') cluster.running[0].process.kill();
  backup.before = () => (how === 'hangs' ? back.promise : Promise.reject(new StorageError('STORE_UNAVAILABLE', 'cut')));
  await pass(4 * MINUTE);
  backup.before = how === 'hangs' ? backup.before : () => {};
  const successor = await replace(backup);
  const manifests = () => filesOf(backup).filter((name) => name.includes('/manifests/'));
  const before = manifests();
  back.resolve();
  if (how === 'is down') await cluster.start(1);
  await cluster.clock.advance(20 * MINUTE);
  expect(manifests()).toEqual(before);
  expect((await backup.row()).conflict).toContain(`cluster ${successor.id} has replaced this one`);
  expect((await successor.row()).conflict).toBeUndefined();

  for (const name of filesOf(successor)) backup.files.delete(name);
  await cluster.clock.advance(11 * MINUTE);
  expect((await backup.row()).conflict).toBeUndefined();
  expect(manifests()).not.toEqual(before);
});

test.each([true, false])('a running cluster is stopped by a takeover, but not by a drill (%s)', async (takesOver) => {
  const { cluster, backup, pass } = await withOrders();
  await replace(backup, takesOver);
  await cluster.clock.advance(11 * MINUTE);
  const before = filesOf(backup).length;
  await pass(3 * MINUTE);
  expect([filesOf(backup).length === before, (await backup.row()).conflict !== undefined]).toEqual([
    takesOver,
    takesOver,
  ]);
});

/** Restores from a copy of the store, and adds the first snapshots of the result to the store itself. */
async function replace(backup, takesOver = true) {
  const restored = await backup.restored({ takesOver });
  await restored.cluster.clock.advance(MINUTE);
  for (const name of filesOf(restored.backup)) backup.files.set(name, restored.backup.files.get(name));
  return Object.assign(restored.backup, { files: backup.files });
}
