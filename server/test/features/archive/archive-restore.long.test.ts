import { readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { decodeDocument, encodeDocument } from '../../../../core/src/archive/manifest.ts';
import { run } from '../../support/engine-nodes.ts';
import { connectionTo, withStore } from '../../support/engine-stores.ts';
import { command, urlOf } from '../../support/node-fixture.ts';
import { append, recordsOf, Site } from '../snapshots/site.ts';

const DIRECTORY_ENGINE = join(import.meta.dirname, '../../../../core/test/archive/directory-engine.ts');
const FAST = ['storage.maintenanceIntervalMs=20', 'storage.manifestIntervalMs=20', 'storage.deleteGraceMs=0'];
const HOURLY = ['storage.maintenanceIntervalMs=1h', 'storage.manifestIntervalMs=1h'];
/** Each poll runs a command in the node's event loop, so a shorter interval starves the node. */
const POLL_OPTIONS = { timeout: 20_000, interval: 300 };
const RESTORE = 'restore --data new --old-cluster-is-gone';
const QUICKLY = { after: 1, keepLocal: 0 };

/** A site with the topic `orders` in the stores `hot` and `cold`, and `audit` in `lake`. Its node has stopped. */
async function openSite(store) {
  const site = await Site.open(FAST);
  const engines = {
    hot: { ...connectionTo(store), bucket: 'archive' },
    cold: { use: DIRECTORY_ENGINE, path: join(site.cwd, 'cold') },
    lake: { use: DIRECTORY_ENGINE, path: join(site.cwd, 'lake') },
  };
  const setsFor = (names) => names.map((name) => `engines.${name}=${JSON.stringify(engines[name])}`);
  const all = Object.keys(engines);
  const archive = (line, names = all) =>
    command(['archive', ...line.split(' '), ...setsFor(names).flatMap((set) => ['--set', set])], { cwd: site.cwd });
  const listed = async (name) => {
    const skips = all.map((other) => `--skip-tier ${other}`).join(' ');
    const { topics = [] } = JSON.parse((await archive(`ls --engine ${name} ${skips} --json`, [name])).out || '{}');
    return topics.flatMap(({ shards }) => shards.flatMap(({ segments }) => segments.map(({ base }) => base)));
  };
  const node = await site.start('old', setsFor(all));
  const orders = { engine: 'hot', segment: { ms: 1 }, archive: { to: 'cold', ...QUICKLY } };
  await node.storage.createTopic('orders', { overrides: orders });
  await node.storage.createTopic('audit', { overrides: { archive: { to: 'lake', ...QUICKLY } } });
  await append(node, 'orders', ['old']);
  for (const [offset, value] of ['a', 'b', 'c'].entries()) {
    await append(node, 'audit', [value]);
    await expect.poll(() => listed('lake'), POLL_OPTIONS).toContain(offset);
  }
  await expect.poll(() => listed('cold'), POLL_OPTIONS).toEqual([0]);
  await node.storage.alterTopic('orders', { archive: { after: 86_400_000 } });
  await append(node, 'orders', ['new']);
  await expect.poll(() => listed('hot'), POLL_OPTIONS).toEqual([1]);
  await node.stop();
  await rm(join(site.cwd, 'old'), { recursive: true });
  const folderOf = async (name) => join(engines[name].path, (await readdir(engines[name].path))[0]);
  return { archive, folderOf, start: (names = all) => site.start('new', setsFor(names)) };
}

async function editNewestManifest(folder, edit) {
  const number = Math.max(...(await readdir(join(folder, 'manifest'))).map(Number));
  const file = join(folder, 'manifest', String(number));
  const document = decodeDocument(await readFile(file), number);
  edit(document);
  await writeFile(file, encodeDocument(document));
}

test.each(['hot', 'cold', 'lake'])('all records and settings come back if %s is named first', (first) =>
  withStore(async (store) => {
    const { archive, start } = await openSite(store);
    expect(await archive(`cat orders --engine ${first}`)).toMatchObject({ code: 0, out: 'old\nnew\n', error: '' });
    const restored = await archive(`${RESTORE} --engine ${first} --json`);
    expect(JSON.parse(restored.out)).toMatchObject({ missing: [], notRestored: [] });
    expect(restored.out).not.toContain('changed');
    const second = first === 'lake' ? 'cold' : 'lake';
    expect(await archive(`${RESTORE} --engine ${second}`)).toMatchObject({
      error: expect.stringContaining('already exists'),
    });
    const node = await start();
    expect(await recordsOf(node, 'orders')).toEqual(['0 old', '1 new']);
    expect(await recordsOf(node, 'audit')).toEqual(['0 a', '1 b', '2 c']);
    expect(node.storage.topic('orders').settings).toMatchObject({ engine: 'hot', archive: { to: 'cold' } });
    await run(node, 'pub orders later');
  }),
);

test("a manifest of an older release leads to the topic's engine, and other stores are pointed out", () =>
  withStore(async (store) => {
    const { archive, folderOf } = await openSite(store);
    await editNewestManifest(await folderOf('cold'), (document) => delete document.otherArchives);
    expect((await archive('cat orders --engine cold')).out).toBe('old\nnew\n');
    expect((await archive(`${RESTORE} --engine cold --skip-tier hot`)).out).toContain('Nothing was restored from lake');
  }));

test('a store that is not configured stops a restore until it is skipped, and changed settings are listed', () =>
  withStore(async (store) => {
    const { archive, start } = await openSite(store);
    const names = ['cold', 'lake'];
    for (const line of [RESTORE, 'ls', 'cat orders', 'verify'])
      expect(await archive(`${line} --engine cold`, names)).toMatchObject({
        code: 1,
        error: expect.stringMatching(/cannot read tier hot.*--skip-tier hot/s),
      });
    const { code, out } = await archive(`${RESTORE} --engine cold --skip-tier hot`, names);
    expect([code, out]).toEqual([0, expect.stringMatching(/^engine +hot +local +orders$/m)]);
    expect(await recordsOf(await start(names), 'orders')).toEqual(['0 old']);
  }));

test('a lost object stops a restore until it is put back', () =>
  withStore(async (store) => {
    const { archive, folderOf, start } = await openSite(store);
    const folder = await folderOf('lake');
    const last = (await readdir(join(folder, 'seg'))).sort().at(-1);
    await rename(join(folder, 'seg', last), join(folder, 'backup'));
    const { code, out, error } = await archive(`${RESTORE} --engine cold --skip-tier hot`);
    expect([code, error]).toEqual([1, expect.stringMatching(/^SEGMENT_LOST.*--accept-loss/s)]);
    expect(out).toMatch(new RegExp(`^audit +0 +2 +3 .*seg/${last} in lake$`, 'm'));
    await expect(start()).rejects.toMatchObject({ code: 'RESTORE_UNFINISHED' });
    await rename(join(folder, 'backup'), join(folder, 'seg', last));
    expect(await archive(`${RESTORE} --engine cold --skip-tier hot`)).toMatchObject({ code: 0 });
    expect(await recordsOf(await start(), 'audit')).toEqual(['0 a', '1 b', '2 c']);
  }));

test('offsets that no manifest lists are reported, and stop a restore until their loss is accepted', () =>
  withStore(async (store) => {
    const { archive, folderOf, start } = await openSite(store);
    await editNewestManifest(await folderOf('lake'), ({ topics }) => topics[0].shards[0].segments.splice(1, 1));
    for (const line of ['ls', 'cat audit', 'verify'])
      expect((await archive(`${line} --engine lake`)).error).toMatch(/^audit +0 +1 +2 /m);
    const objects = store.objects();
    const { code, out } = await archive(`${RESTORE} --engine hot --json`);
    expect([code, JSON.parse(out)]).toEqual([1, { missing: [{ topic: 'audit', shard: 0, base: 1, end: 2 }] }]);
    expect(store.objects()).toEqual(objects);
    const accepted = await archive(`${RESTORE} --engine cold --accept-loss`);
    expect(accepted).toMatchObject({ code: 0, out: expect.stringContaining('These records are missing') });
    expect(await recordsOf(await start(), 'audit')).toEqual(['0 a', '2 c']);
  }));

/** A running node whose topic `orders` has one sealed record in the bucket `hot`. */
async function openBucketSite(store, sets) {
  const site = await Site.open([...FAST, ...sets]);
  const engine = `engines.hot=${JSON.stringify({ ...connectionTo(store), bucket: 'archive' })}`;
  const archive = (line) => command(['archive', ...line.split(' '), '--set', engine], { cwd: site.cwd });
  const start = (data, ...more) => site.start(data, [engine, ...more]);
  const first = await start('old');
  await first.storage.createTopic('orders', { overrides: { engine: 'hot' } });
  await append(first, 'orders', ['sealed']);
  await first.stop();
  return { archive, start, node: await start('old') };
}

/** Leaves the bucket as after a crash, except that a restore need not wait for an answer from the node. */
async function loseNode({ bucket: { objects } }, node, editLog = (_bytes) => {}) {
  const before = [...objects].filter(([key]) => !key.includes('/lease/'));
  await node.stop();
  objects.clear();
  for (const [key, object] of before) objects.set(key, object);
  editLog(before.findLast(([key]) => key.includes('/log/'))[1].bytes);
}

const asOfEarlierRelease = (bytes) => bytes.set([0, 1], 4);

test('a restore has open segments, new topics and schemas, and only a dry run works beside the cluster', () =>
  withStore(async (store) => {
    const { archive, start, node } = await openBucketSite(store, HOURLY);
    const register = async (on, type) => {
      const request = { method: 'POST', body: JSON.stringify({ schema: `"${type}"` }) };
      const headers = { 'content-type': 'application/json' };
      return (await (await fetch(`${urlOf(on)}/subjects/${type}/versions`, { ...request, headers })).json()).id;
    };
    const id = await register(node, 'int');
    expect(store.objects().join()).toContain('/schemas');
    await append(node, 'orders', ['open']);
    await node.storage.createTopic('young', { overrides: { engine: 'hot' } });
    const refused = await archive(RESTORE);
    expect(refused).toMatchObject({ code: 1, error: expect.stringContaining('the old cluster is running') });
    await append(node, 'young', ['open']);
    store.refuses = '/';
    const planned = await archive('restore --data new --dry-run');
    expect(planned).toMatchObject({ code: 0, out: expect.stringMatching(/^young +0 +hot +1 .*nothing was changed/ms) });
    const unarchived = await register(node, 'long');
    store.refuses = undefined;
    await loseNode(store, node);

    expect(await archive(RESTORE)).toMatchObject({ code: 0, out: expect.not.stringContaining('missing') });
    const restored = await start('new');
    expect(await recordsOf(restored, 'orders')).toEqual(['0 sealed', '1 open']);
    expect(await recordsOf(restored, 'young')).toEqual(['0 open']);
    expect(await register(restored, 'string')).toBeGreaterThan(unarchived);
    expect(await (await fetch(`${urlOf(restored)}/schemas/ids/${id}`)).json()).toMatchObject({ schema: '"int"' });
    expect(await register(restored, 'int')).toBe(id);
  }));

/** The lost node had the topic `young` in the store `late`, which no manifest names. */
async function openLateSite(store) {
  const { archive, start, node: first } = await openBucketSite(store, HOURLY);
  await first.stop();
  const late = lateEngine(store);
  const node = await start('old', late);
  await append(node, 'orders', ['open']);
  await node.storage.createTopic('young', { overrides: { engine: 'late' } });
  await append(node, 'young', ['open']);
  await loseNode(store, node);
  return { archive, start, late };
}

function lateEngine(store) {
  return `engines.late=${JSON.stringify({ ...connectionTo(store), bucket: 'archive', prefix: 'late/' })}`;
}

function addDamagedManifest({ bucket: { objects } }, folder) {
  const [key] = [...objects].find(([name]) => name.includes('/manifest/'));
  const [, other] = [...objects].find(([name]) => name.includes('/seg/'));
  objects.set(key.replace(/^[^/]+/, `late/${folder}`), other);
}

test('an unnamed store stops a restore if a listing fails or its own manifest is damaged', () =>
  withStore(async (store) => {
    const { archive, late } = await openLateSite(store);
    const [, own] = store
      .objects()
      .find((key) => /^late.*\/log\//.test(key))
      .split('/');
    const { objects } = store.bucket;
    objects.set(`late/${crypto.randomUUID()}/medium`, [...objects.values()][0]);
    const refused = { code: 1, error: expect.stringContaining('--skip-tier late') };
    for (const prefix of ['late/(&|$)', `late/${own}/manifest`]) {
      store.failsOnce = new RegExp(`prefix=${prefix}`);
      expect(await archive(`${RESTORE} --engine hot --set ${late}`), prefix).toMatchObject(refused);
    }
    addDamagedManifest(store, own);
    expect(await archive(`${RESTORE} --engine hot --set ${late}`)).toMatchObject(refused);
  }));

test("an unnamed store does not stop a restore with another cluster's damaged manifest", () =>
  withStore(async (store) => {
    const { archive, start, node } = await openBucketSite(store, []);
    await node.stop();
    const folder = crypto.randomUUID();
    addDamagedManifest(store, folder);
    const restored = await archive(`${RESTORE} --engine hot --set ${lateEngine(store)}`);
    expect(restored).toMatchObject({ code: 0, error: expect.stringContaining(folder) });
    expect(await recordsOf(await start('new'), 'orders')).toEqual(['0 sealed']);
  }));

test.each(['hot', 'late'])('a restore from %s includes a store that no manifest names yet', (named) =>
  withStore(async (store) => {
    const { archive, start, late } = await openLateSite(store);
    if (named === 'hot') {
      const unreadable = await archive(`${RESTORE} --engine hot --set ${late} --set engines.late.bucket=absent`);
      expect(unreadable).toMatchObject({ code: 1, error: expect.stringContaining('--skip-tier late') });
      const { objects } = store.bucket;
      objects.set(`late/${crypto.randomUUID()}/medium`, [...objects.values()][0]);
    }
    expect(await archive(`${RESTORE} --engine ${named} --set ${late}`)).toMatchObject({ code: 0 });
    const restored = await start('new', late);
    expect(await recordsOf(restored, 'orders')).toEqual(['0 sealed', '1 open']);
    expect(await recordsOf(restored, 'young')).toEqual(['0 open']);
  }),
);

test('a damaged segment that a restore reads stops it until the loss is accepted', () =>
  withStore(async (store) => {
    const { archive, node } = await openBucketSite(store, []);
    await node.stop();
    for (const [key, { bytes }] of store.bucket.objects) if (key.includes('/seg/')) bytes.fill(0);
    for (const line of ['restore --dry-run', RESTORE])
      expect(await archive(line)).toMatchObject({ code: 1, out: expect.stringMatching(/^orders +0 +0 +1 .*seg/m) });
    expect(await archive(`${RESTORE} --accept-loss`)).toMatchObject({ code: 0 });
  }));

test('a dry run repeats itself if the cluster changes the store meanwhile', () =>
  withStore(async (store) => {
    const { archive, node } = await openBucketSite(store, []);
    await append(node, 'orders', ['open']);
    await expect.poll(async () => (await archive('ls --json')).out, POLL_OPTIONS).toContain('unsealedFrom');
    const { objects } = store.bucket;
    const before = new Map(objects);
    await node.stop();
    const after = [...objects].filter(([key]) => !key.includes('/log/'));
    const show = (entries) => {
      objects.clear();
      for (const [key, object] of entries) objects.set(key, object);
    };
    show(before);
    objects.get = (key) => {
      if (key.includes('/log/')) show(after);
      return Map.prototype.get.call(objects, key);
    };
    expect(await archive('restore --dry-run')).toMatchObject({ code: 0, out: expect.not.stringContaining('missing') });
  }));

test('clusters that share a bucket are named with their last manifest and their topics', () =>
  withStore(async (store) => {
    const { archive, start, node } = await openBucketSite(store, []);
    await node.stop();
    const other = await start('other');
    await other.storage.createTopic('staging', { overrides: { engine: 'hot' } });
    await other.stop();
    expect((await archive(RESTORE)).error).toMatch(/\(last manifest at \S+ topics: staging\), .* topics: orders\)/);
  }));

test.each([
  ['an earlier release', asOfEarlierRelease],
  ['a damaged object', (bytes) => bytes.set([0], 20)],
])('appends of %s after the newest manifest stop a restore until their loss is accepted', (_, editLog) =>
  withStore(async (store) => {
    const { archive, start, node } = await openBucketSite(store, HOURLY);
    // the store's times may have a resolution of a second
    const written = Date.now();
    await expect.poll(() => Date.now(), POLL_OPTIONS).toBeGreaterThan(written + 1000);
    await append(node, 'orders', ['open']);
    await loseNode(store, node, editLog);
    const { code, out } = await archive(`${RESTORE} --json`);
    expect([code, JSON.parse(out).appendedLater]).toEqual([1, [{ instance: 'hot', bytes: expect.any(Number) }]]);
    expect(await archive('restore --dry-run --json')).toMatchObject({
      out,
      error: expect.stringContaining('SEGMENT_LOST'),
    });
    await expect.poll(() => Date.now(), POLL_OPTIONS).toBeGreaterThan(Date.now() + 1000);
    const accepted = await archive(`${RESTORE} --accept-loss`);
    expect(accepted).toMatchObject({ code: 0, out: expect.stringContaining('appended to hot after its manifest') });
    // the old cluster has lost its store by now
    expect(accepted.out).not.toContain('stop it');
    const restored = await start('new');
    expect(await recordsOf(restored, 'orders')).toEqual(['0 sealed']);
    await restored.stop();
    expect(await archive('restore --dry-run')).toMatchObject({ code: 0 });
  }),
);

test.each([
  ['stay, also after a refused restore that would erase them', ['--erase-unlisted', '--accept-loss'], false],
  ['are erased if a repeated restore requests it', ['--accept-loss', '--accept-loss --erase-unlisted'], true],
])('objects that the manifest does not list %s', (_, attempts, areErased) =>
  withStore(async (store) => {
    const { archive, start, node } = await openBucketSite(store, []);
    const objectsIn = (folder) => store.objects().filter((name) => name.includes(`/${folder}/`));
    await expect.poll(() => objectsIn('log'), POLL_OPTIONS).toEqual([]);
    await append(node, 'orders', ['open']);
    await expect.poll(async () => (await archive('ls --json')).out, POLL_OPTIONS).toContain('unsealedFrom');
    await loseNode(store, node, asOfEarlierRelease);
    expect((await archive('restore --dry-run')).out).toMatch(
      /^orders +0 +1 +unknown +an open segment in hot$.*stop it/ms,
    );
    const [listed] = objectsIn('seg');
    let out = '';
    for (const flags of attempts) ({ out } = await archive(`${RESTORE} ${flags}`));
    expect(out).toContain(areErased ? 'will erase these objects' : 'repeat this command with --erase-unlisted');
    // the command itself deletes nothing
    expect(objectsIn('log')).toHaveLength(1);
    const restored = await start('new');
    if (areErased) await expect.poll(() => objectsIn('log'), POLL_OPTIONS).toEqual([]);
    expect(await recordsOf(restored, 'orders')).toEqual(['0 sealed']);
    await restored.storage.deleteTopic('orders');
    await expect.poll(() => objectsIn('seg'), POLL_OPTIONS).not.toContain(listed);
    expect(objectsIn('log')).toHaveLength(areErased ? 0 : 1);
  }),
);
