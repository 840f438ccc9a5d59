import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { readSchedule } from '../../../../core/src/snapshot/scheduled/row.ts';
import { withStore } from '../../support/engine-stores.ts';
import { lake } from '../tables/tables.ts';
import { append, recordsOf, Site } from './site.ts';

const POLL_OPTIONS = { timeout: 30_000, interval: 100 };

test('an old copy of a node adds no snapshot to the directory of the original', async () => {
  const site = await Site.open(['snapshots.dir=./snapshots', 'snapshots.every=1s']);
  const rowOf = async ({ meta }) => (await readSchedule(meta)).row;
  const writeAndStop = async (value) => {
    const node = await site.start();
    await node.storage.ensureTopic('orders');
    await append(node, 'orders', [value]);
    const now = Date.now();
    await expect.poll(async () => (await rowOf(node))?.newest?.takenAt, POLL_OPTIONS).toBeGreaterThan(now);
    await node.stop();
  };
  await writeAndStop('first');
  await cp(join(site.cwd, 'old'), join(site.cwd, 'copy'), { recursive: true });
  await writeAndStop('second');
  const copy = await site.start('copy');
  await expect.poll(async () => (await rowOf(copy)).error, POLL_OPTIONS).toContain('takeOverStoresBefore');
  expect(await recordsOf(await site.restored('--latest', 'new'), 'orders')).toEqual(['0 first', '1 second']);
});

test('a takeover keeps the old node out of a bucket that has only snapshots', () =>
  withStore(async (store) => {
    const site = await Site.open([lake(store), 'snapshots.engine=lake']);
    for (const [from, to] of [
      ['old', 'new'],
      ['new', 'last'],
    ]) {
      const node = await site.start(from);
      await site.create(node);
      await node.stop();
      expect(await site.run('restore', '--latest', '--old-cluster-is-gone', '--data', to)).toMatchObject({ code: 0 });
      await expect(site.start(from)).rejects.toMatchObject({ code: 'INSTANCE_CHANGED' });
    }
  }));

test('--latest asks for the cluster if a replaced one has taken the newest snapshot', async () => {
  const site = await Site.open();
  const old = await site.start();
  await site.create(old);
  await site.run('restore', '--latest', '--old-cluster-is-gone', '--data', 'new');
  await site.create(await site.start('new'));
  await site.create(old);
  expect((await site.run('restore', '--latest', '--data', 'last')).error).toContain('--cluster');
});
