import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { SnapshotFolder } from '../../../../core/src/snapshot/folder.ts';
import { Site } from './site.ts';

test('a node has stopped only when its scheduled snapshot no longer uses the folder', async () => {
  const started = Promise.withResolvers<void>();
  let isUsing = false;
  const spy = vi.spyOn(SnapshotFolder.prototype, 'names').mockImplementation(async () => {
    isUsing = true;
    started.resolve();
    await sleep(500);
    isUsing = false;
    return [];
  });
  onTestFinished(() => spy.mockRestore());
  const node = await (await Site.open(['snapshots.dir=./snapshots', 'snapshots.every=1s'])).start();
  await started.promise;
  await node.stop();
  expect(isUsing).toBe(false);
});
