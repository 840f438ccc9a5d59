import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { readSchedule } from '../../../core/src/snapshot/scheduled/row.ts';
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
