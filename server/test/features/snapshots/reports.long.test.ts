import { systemClock, systemRandom } from '@robustmq/core';
import { expect, onTestFinished, test, vi } from 'vitest';
import { Bucket } from '../../../../engines/objects/test/support/bucket.ts';
import { HttpStore } from '../../../../engines/s3/test/support/http-store.ts';
import { command } from '../../support/node-fixture.ts';
import { append, nextSnapshot, recordsOf, Site } from './site.ts';

vi.setConfig({ testTimeout: 120_000 });
const POLL = { timeout: 60_000, interval: 300 };

async function open() {
  const bucket = new Bucket({ clock: systemClock, random: systemRandom });
  const access = { isReadOnly: false };
  const http = await HttpStore.start({
    bucket,
    interfere: ({ method }, response) =>
      access.isReadOnly && method === 'PUT' && Boolean(response.writeHead(403).end()),
  });
  onTestFinished(() => http.close());
  const s3 = { use: 's3', bucket: 'bucket', endpoint: http.endpoint, accessKeyId: 'key', secretAccessKey: 'secret' };
  const site = await Site.open([`engines.cold=${JSON.stringify(s3)}`, 'snapshots.engine=cold']);
  const keys = (part) => [...bucket.objects.keys()].filter((key) => key.includes(part));
  return { site, access, keys, objects: bucket.objects };
}

test('create claims no check, and verify says whether the next snapshot knows of the damage', async () => {
  const { site, access, keys, objects } = await open();
  const node = await site.start('old', ['snapshots.every=1s']);
  await node.storage.createTopic('orders');
  const created = await command(['snapshot', 'create', 'one'], { node });
  const { name } = await nextSnapshot(node);
  await node.stop();
  for (const key of [...keys('/data/'), ...keys('/packs/')]) objects.delete(key);
  const expectAdvice = async (snapshot, advice) =>
    expect(await site.run('verify', snapshot)).toMatchObject({ code: 1, out: expect.stringMatching(advice) });
  access.isReadOnly = true;
  await expectAdvice('one', /could not be recorded.*--full/);
  await expectAdvice(name, /could not be recorded.*delete the newest scheduled/);
  access.isReadOnly = false;
  await expectAdvice('one', /will not reuse/);
  expect(created.out).toContain('Not verified');
});

test('status and restore report a record that is archived, but not in the manifest', async () => {
  const { site, keys, objects } = await open();
  const node = await site.start('old', ['storage.maintenanceIntervalMs=50', 'storage.manifestIntervalMs=1h']);
  await node.storage.createTopic('orders', { overrides: { archive: { to: 'cold', after: 50 } } });
  const status = async () => (await command(['archive', 'status'], { node })).out;
  await append(node, 'orders', ['a']);
  await expect.poll(status, POLL).toMatch(/^orders +0 +cold +0 +1 /m);
  await site.create(node, 'one');
  const earlier = keys('/seg/');
  await append(node, 'orders', ['b']);
  await expect.poll(status, POLL).toMatch(/^orders +0 +cold +0 +2 /m);
  expect.soft(await status()).toMatch(/^orders +the records that no manifest lists yet/m);
  const object = keys('/seg/').find((key) => !earlier.includes(key));
  // as after a crash, since a clean stop writes a manifest
  const manifests = new Map(keys('/manifest').map((key) => [key, objects.get(key)]));
  await node.stop();
  for (const key of keys('/manifest')) objects.delete(key);
  for (const [key, value] of manifests) objects.set(key, value);

  const { code, out } = await site.run('restore', '--latest', '--old-cluster-is-gone', '--data', 'new');
  expect(await recordsOf(await site.start('new'), 'orders')).toEqual(['0 a']);
  expect([code, out]).toEqual([0, expect.stringMatching(/not in the manifest.*Could not tell/s)]);
  expect(out).toContain(object.split('/').at(-1));
  expect(objects.has(object)).toBe(true);
});

test("a restore with a cluster's configuration names only `cluster init`", async () => {
  const site = await Site.open();
  await site.create(await site.start(), 'one');
  const { out } = await site.run('restore', 'one', '--data', 'new', '--set', 'meta.use=raft');
  expect(out.match(/robust-server .* --data/g)).toEqual(['robust-server cluster init --data']);
});
