import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { StorageError, systemClock, systemRandom } from '@robustmq/core';
import { pruneSnapshots, type TakeOptions, takeSnapshot } from '@robustmq/core/internal/snapshot';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { SnapshotFolder } from '../../../../core/src/snapshot/folder.ts';
import { ExactlyOnce } from '../../../../test/faults/crash/transactions/exactly-once.ts';
import { expectRestored } from '../../../../test/faults/crash/transactions/restored.ts';
import { socketsTo } from '../../../../test/faults/crash/transactions/sockets.ts';
import { directoryStore } from '../../../src/features/snapshots/directory-store.ts';
import { command, portOf } from '../../support/node-fixture.ts';
import { append, numberedValues, recordsOf, Site, type SiteNode, shardOf } from './site.ts';

const FREQUENT_MAINTENANCE = ['storage.maintenanceIntervalMs=10', 'storage.deleteGraceMs=0'];
const COMPACTED_TOPIC = { overrides: { cleanup: 'compact', segment: { bytes: 1024 }, minDirtyRatio: 0 } } as const;
const POLL_OPTIONS = { timeout: 30_000, interval: 10 };

/**
 * Takes a snapshot, and calls `beforePut` before each data file is stored. The first file is stored after the
 * snapshot's cut (its end offsets) is fixed and before any record is read.
 */
function takeWithHook(
  site: Site,
  node: SiteNode,
  beforePut: (count: number) => Promise<void>,
  overrides: Partial<TakeOptions> = {},
): ReturnType<typeof takeSnapshot> {
  const { storage, meta, clusterId: cluster } = node;
  const store = directoryStore(join(site.cwd, 'snapshots'), systemRandom);
  let count = 0;
  const put = async (name: string, bytes: Uint8Array): Promise<void> => {
    if (!name.includes('/locks/')) await beforePut(++count);
    await store.put(name, bytes);
  };
  return takeSnapshot({
    storage,
    meta,
    cluster,
    store: { ...store, put },
    name: 'one',
    server: 'test',
    clock: systemClock,
    random: systemRandom,
    signal: new AbortController().signal,
    ask: async (request) => [storage.pauseForSnapshot(request)],
    ...overrides,
  });
}

async function startWithMetaRows(site: Site): Promise<SiteNode> {
  const node = await site.start('old', FREQUENT_MAINTENANCE);
  await node.storage.allocateProducerId();
  return node;
}

/**
 * Waits until the first eight records of `table` are compacted away. It keeps appending, because the newest segments
 * are not compacted.
 */
async function untilCompacted(node: SiteNode): Promise<void> {
  const first = async (): Promise<string> => {
    await append(node, 'table', numberedValues('x', 1));
    return (await recordsOf(node, 'table'))[0];
  };
  await expect.poll(first, POLL_OPTIONS).toMatch(/^8 /);
}

test('a snapshot fails if a prune whose clock is ahead has deleted its data', async () => {
  const site = await Site.open();
  const node = await startWithMetaRows(site);
  const folder = new SnapshotFolder(directoryStore(join(site.cwd, 'snapshots'), systemRandom), node.clusterId);
  const clock = { ...systemClock, wall: () => Date.now() + 3_600_000 };
  await node.storage.createTopic('orders');
  await append(node, 'orders', numberedValues('k', 8));
  let deleted = 0;
  const taking = takeWithHook(site, node, async () => {
    deleted ||= await pruneSnapshots(folder, [], { clock, random: systemRandom });
  });
  await expect(taking).rejects.toMatchObject({ code: 'SNAPSHOT_BUSY' });
  expect(deleted).toBeGreaterThan(0);
  expect(await folder.names()).toEqual([]);
});

test('compaction and retention wait for a snapshot; data that clients delete meanwhile is left out', async () => {
  const site = await Site.open();
  const old = await startWithMetaRows(site);
  await old.storage.createTopic('table', COMPACTED_TOPIC);
  for (const name of ['short', 'trimmed', 'deleted'])
    await old.storage.createTopic(name, { overrides: { segment: { bytes: 1024 } } });
  for (const name of ['table', 'short', 'trimmed', 'deleted']) await append(old, name, numberedValues('k', 8));
  const atCut = await recordsOf(old, 'short');
  await takeWithHook(site, old, async (count) => {
    if (count > 1) return;
    await append(old, 'table', [...numberedValues('k', 8), ...numberedValues('x', 8)]);
    await old.storage.alterTopic('short', { retention: { ms: 1 } });
    await shardOf(old, 'trimmed').trim(6);
    await old.storage.deleteTopic('deleted');
    expect((await command(['snapshot', 'create'], { node: old })).error).toMatch(/^SNAPSHOT_BUSY/);
    expect((await site.run('prune')).error).toMatch(/^SNAPSHOT_BUSY/);
    // long enough for many maintenance rounds
    await sleep(150);
  });
  await untilCompacted(old);
  await expect.poll(async () => (await shardOf(old, 'short').offsets()).logStart, POLL_OPTIONS).toBeGreaterThan(0);

  const node = await site.restored('one');
  expect(await recordsOf(node, 'table')).toEqual(atCut);
  expect(await recordsOf(node, 'short')).toEqual(atCut);
  expect(await recordsOf(node, 'trimmed')).toEqual(atCut.slice(6));
  expect(node.storage.topic('deleted')).toBeUndefined();
});

test('if a node misses the pause and compacts, the snapshot restarts and loses no key', async () => {
  const site = await Site.open();
  const old = await startWithMetaRows(site);
  await old.storage.createTopic('table', COMPACTED_TOPIC);
  await append(old, 'table', numberedValues('k', 8));
  let ignoresPause = true;
  const ask = async (request) =>
    ignoresPause && request.type === 'pause' ? [] : [old.storage.pauseForSnapshot(request)];
  const overwrite = async (count: number): Promise<void> => {
    if (count > 1) return;
    await append(old, 'table', [...numberedValues('k', 8), ...numberedValues('x', 8)]);
    await untilCompacted(old);
    ignoresPause = false;
  };
  await takeWithHook(site, old, overwrite, { ask });
  const keys = (await recordsOf(await site.restored('one'), 'table')).map((record) => record.split('=')[0]);
  expect(keys.slice(0, 8)).toEqual(Array.from({ length: 8 }, (_, i) => `${8 + i} k${i}`));
});

test('whichever write hits a full disk, no snapshot is listed, and prune removes the leftovers', async () => {
  const site = await Site.open();
  const old = await startWithMetaRows(site);
  await old.storage.createTopic('orders', { overrides: { shards: 2 } });
  for (const index of [0, 1]) await append(old, 'orders', numberedValues(`o${index}`, 2), index);
  // six writes: the rows, two chunks, the segment list, the topic list and the manifest
  for (let failing = 1; failing <= 6; failing++) {
    const full = async (count: number): Promise<void> => {
      if (count === failing) throw new StorageError('DISK_FULL', 'full');
    };
    await expect(takeWithHook(site, old, full, { full: true })).rejects.toMatchObject({ code: 'DISK_FULL' });
    expect(await site.names()).toEqual([]);
  }
  expect((await site.run('prune')).out).toBe('Deleted 5 unused files\n');
});

test('a snapshot taken during transactions contains each transaction, with its offsets, fully or not at all', async () => {
  const site = await Site.open();
  const old = await site.start('old', FREQUENT_MAINTENANCE);
  const load = new ExactlyOnce(
    socketsTo(() => [portOf(old, 'kafka')]),
    new SeededRandom(1),
  );
  await load.createTopics();
  const running = load.run(0);
  const names = ['one', 'two'];
  for (const name of names) {
    await Promise.race([running, expect.poll(load.progress(), POLL_OPTIONS).toBe(true)]);
    await site.create(old, name);
  }
  load.stop();
  await running;
  await Promise.all(
    names.map(async (name) => {
      const node = await site.restored(name);
      const positions = await expectRestored(
        load,
        socketsTo(() => [portOf(node, 'kafka')]),
      );
      expect(Math.min(...positions)).toBeGreaterThan(0);
    }),
  );
});
