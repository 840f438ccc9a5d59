import { createHash } from 'node:crypto';
import { cp, mkdir, readdir, readFile, rm, stat, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { StorageError } from '@robustmq/core';
import { expect, onTestFinished, test, vi } from 'vitest';
import { SnapshotFolder } from '../../../../core/src/snapshot/folder.ts';
import { ROW_SHAPE } from '../../../../core/src/snapshot/format.ts';
import { run } from '../../support/engine-nodes.ts';
import { connectionTo, withStore } from '../../support/engine-stores.ts';
import { append, nextSnapshot, recordsOf, Site } from './site.ts';

const POLL = { timeout: 60_000, interval: 200 };
const TAKEOVER = ['--latest', '--old-cluster-is-gone'];
const digestOf = (bytes) => createHash('sha256').update(bytes).digest('hex');

/** Folders are included, because their times show a file that was created and deleted again. */
async function filesIn(folder) {
  const files = {};
  for (const name of ['.', ...(await readdir(folder, { recursive: true }))]) {
    const found = await stat(join(folder, name));
    files[name] = [found.mtimeMs, found.mode, found.isFile() && digestOf(await readFile(join(folder, name)))];
  }
  return files;
}

/** Checks that the dry runs change nothing, then restores. @returns the JSON of both, and the preview's text */
async function previewAndRestore(site, words, bucket?) {
  const state = async () => ({ files: await filesIn(site.cwd), objects: new Map(bucket?.objects) });
  const before = await state();
  const preview = await site.run('restore', ...words, '--dry-run', '--json');
  const { out: text } = await site.run('restore', ...words, '--dry-run');
  expect(await state()).toEqual(before);
  const real = await site.run('restore', ...words, '--json');
  expect({ code: preview.code, error: preview.error }).toEqual({ code: real.code, error: real.error });
  expect(withoutGapSizes(preview.out)).toEqual(withoutGapSizes(real.out));
  return { ...real, text, report: real.out && JSON.parse(real.out) };
}

/** The last gap grows with time. */
function withoutGapSizes(out) {
  return out && JSON.parse(out, (key, value) => (['next', 'end'].includes(key) && value >= 500_000 ? 'far' : value));
}

async function siteWithSnapshot() {
  const site = await Site.open();
  const node = await site.start();
  await node.storage.createTopic('orders');
  await append(node, 'orders', ['first', 'second']);
  await site.create(node, 'one');
  await node.stop();
  return { site, node };
}

test.each([
  ['takeover', TAKEOVER, 2],
  ['drill', ['--latest'], 1],
])('a dry run of a %s reports what the real one does, and changes nothing', (mode, words, kept) =>
  withStore(async (store) => {
    const cold = `engines.cold=${JSON.stringify({ ...connectionTo(store), bucket: 'archive' })}`;
    const site = await Site.open([cold, 'snapshots.engine=cold', 'storage.manifestIntervalMs=50']);
    let node = await site.start('old', ['snapshots.every=1s']);
    await node.storage.createTopic('orders', { overrides: { archive: { to: 'cold', within: 5000, keepLocal: 0 } } });
    const archive = async (value) => {
      await append(node, 'orders', [value]);
      await expect.poll(() => run(node, 'archive status'), POLL).toMatch(/^orders +5s +nothing$/m);
    };
    await archive('a');
    await nextSnapshot(node);
    await node.stop();
    node = await site.start('old');
    await archive('b');
    // the real run would write to the lease, to find out that this node is running
    const beside = await site.run('restore', ...words, '--dry-run', '--data', 'new');
    expect(beside).toMatchObject({ code: 0, error: '' });
    expect(beside.out.includes('did not check whether the old cluster is still running')).toBe(mode === 'takeover');
    await node.stop();

    const { code, text, report } = await previewAndRestore(site, [...words, '--data', 'new'], store.bucket);
    expect(code).toBe(0);
    expect(text).toMatch(new RegExp(`^orders +0 +0-${kept - 1} +${kept}-\\d+ +\\d+$`, 'm'));
    expect(text.includes('On cold it uses a new folder')).toBe(mode === 'drill');
    expect(text.includes('Took over cold')).toBe(mode === 'takeover');
    const restored = await site.start('new');
    await append(restored, 'orders', ['c']);
    const { next } = report.shards.find(({ topic }) => topic === 'orders');
    expect(await recordsOf(restored, 'orders')).toEqual([...['0 a', '1 b'].slice(0, kept), `${next} c`]);
  }),
);

test('a dry run refuses a takeover whose archive is not configured, as the real one does', () =>
  withStore(async (store) => {
    const cold = `engines.cold=${JSON.stringify({ ...connectionTo(store), bucket: 'archive' })}`;
    const site = await Site.open();
    const node = await site.start('old', [cold]);
    await node.storage.createTopic('orders', { overrides: { engine: 'cold' } });
    await append(node, 'orders', ['a']);
    await site.create(node, 'one');
    await node.stop();
    const { code, error, text } = await previewAndRestore(site, [...TAKEOVER, '--data', 'new'], store.bucket);
    expect({ code, error }).toEqual({ code: 1, error: expect.stringContaining('SEGMENT_LOST') });
    expect(text).toContain('Could not tell what cold holds');
  }));

test('a dry run shows that a restore by name leaves a gap too', async () => {
  const { site } = await siteWithSnapshot();
  expect((await previewAndRestore(site, ['one', '--data', 'new'])).text).toMatch(/^orders +0 +0-1 +2-5\d{5} +5\d{5}$/m);
});

test.each([
  ['refuses', [], 'SNAPSHOT_DAMAGED'],
  ['lists the loss in', ['--accept-loss'], ''],
])('a dry run %s a damaged snapshot, and leaves no damage mark', async (_, words, error) => {
  const { site, node } = await siteWithSnapshot();
  for (const file of await site.files(node)) if ((await readFile(file)).includes('second')) await rm(file);
  const result = await previewAndRestore(site, ['one', ...words, '--data', 'new']);
  expect(result).toMatchObject({ code: error ? 1 : 0, error: expect.stringContaining(error) });
  expect(/^orders +0 +0-1 +the snapshot's copy is damaged/m.test(result.text)).toBe(error === '');
});

test.each([
  ['a node', 'old', 'DATA_NOT_EMPTY'],
  ['a finished restore', 'restored', 'DATA_NOT_EMPTY'],
  ['other files', 'foreign', 'DATA_FOREIGN'],
])('a dry run refuses the directory of %s, as the real one does', async (_, data, error) => {
  const { site } = await siteWithSnapshot();
  await site.run('restore', 'one', '--data', 'restored');
  await mkdir(join(site.cwd, 'foreign'));
  await writeFile(join(site.cwd, 'foreign', 'notes'), '');
  expect((await previewAndRestore(site, ['one', '--data', data])).error).toContain(error);
});

test.each(['file', 'file/below', 'link'])('a dry run refuses the unusable directory %s', async (data) => {
  const { site } = await siteWithSnapshot();
  await writeFile(join(site.cwd, 'file'), '');
  await symlink('nowhere/else', join(site.cwd, 'link'));
  for (const words of [['--dry-run'], []])
    expect((await site.run('restore', 'one', '--data', data, ...words)).error).toMatch(/^DATA_UNUSABLE/);
});

test('a takeover into a directory that still has segments is refused before the archive is taken over', () =>
  withStore(async (store) => {
    const cold = `engines.cold=${JSON.stringify({ ...connectionTo(store), bucket: 'archive' })}`;
    const site = await Site.open([cold, 'snapshots.dir=./snapshots']);
    const node = await site.start();
    for (const engine of ['local', 'cold']) {
      await node.storage.createTopic(engine, { overrides: { engine } });
      await append(node, engine, ['a']);
    }
    await site.create(node, 'one');
    await node.stop();
    await cp(join(site.cwd, 'old'), join(site.cwd, 'half'), { recursive: true });
    for (const name of ['meta', 'CLUSTER']) await rm(join(site.cwd, 'half', name), { recursive: true, force: true });
    const { error } = await previewAndRestore(site, [...TAKEOVER, '--data', 'half'], store.bucket);
    expect(error).toMatch(/DATA_NOT_EMPTY.*engine local has segments/);
    expect(await recordsOf(await site.start(), 'cold')).toEqual(['0 a']);
  }));

test('a resumed restore also lists the shards that the first attempt has finished', async () => {
  const { site } = await siteWithSnapshot();
  const node = await site.start();
  await node.storage.createTopic('late');
  await append(node, 'late', ['third']);
  await site.create(node, 'two');
  await node.stop();
  // the restore reads the saved rows of Meta last
  const { list } = SnapshotFolder.prototype;
  const spy = vi.spyOn(SnapshotFolder.prototype, 'list').mockImplementation(function (pages, shape) {
    if (shape === ROW_SHAPE) throw new StorageError('IO_ERROR', 'interrupted');
    return list.call(this, pages, shape);
  });
  expect((await site.run('restore', 'two', '--data', 'new')).error).toContain('interrupted');
  spy.mockRestore();
  const { report } = await previewAndRestore(site, ['two', '--data', 'new']);
  expect(report.shards.map(({ topic, holes, next }) => [topic, holes[0].base, holes[0].end === next])).toEqual([
    ['late', 1, true],
    ['orders', 2, true],
  ]);
});

test('a snapshot that is pruned during a dry run is not called damaged', async () => {
  const { site, node } = await siteWithSnapshot();
  const { topics } = SnapshotFolder.prototype;
  const spy = vi.spyOn(SnapshotFolder.prototype, 'topics').mockImplementation(async function* (manifest) {
    await rm(join(site.cwd, 'snapshots', node.clusterId), { recursive: true, force: true });
    yield* topics.call(this, manifest);
  });
  onTestFinished(() => spy.mockRestore());
  expect((await site.run('restore', 'one', '--data', 'new', '--dry-run')).error).toMatch(/^SNAPSHOT_UNKNOWN/);
});
