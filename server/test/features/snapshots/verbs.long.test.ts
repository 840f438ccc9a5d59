import { cp, mkdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { encodeBatch, systemClock, systemRandom } from '@robustmq/core';
import mqtt from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { presenceOf } from '../../../../brokers/mqtt/test/event-watcher.ts';
import { Bucket } from '../../../../engines/objects/test/support/bucket.ts';
import { HttpStore } from '../../../../engines/s3/test/support/http-store.ts';
import { command, portOf, urlOf } from '../../support/node-fixture.ts';
import { append, numberedValues, recordsOf, Site, shardOf } from './site.ts';

const SMALL_SEGMENTS = { overrides: { segment: { bytes: 1024 } } };
const POLL_OPTIONS = { timeout: 30_000 };

test('a restored node has the topics, records, sessions, retained messages and users of the snapshot, and nothing later', async () => {
  const site = await Site.open(['snapshots.dir=./snapshots', 'access.anonymous=admin']);
  const old = await site.start('old', ['defaults.retention.ms=30d']);
  const url = (node) => `mqtt://127.0.0.1:${portOf(node, 'mqtt')}`;
  await old.storage.createTopic('orders', { overrides: { ...SMALL_SEGMENTS.overrides, shards: 3 } });
  await old.storage.createTopic('cache', { overrides: { engine: 'memory' } });
  await append(old, 'orders', numberedValues('o', 12), 1);
  await shardOf(old, 'orders', 1).trim(7);
  await append(old, 'cache', ['a', 'b']);
  const producerId = await old.storage.allocateProducerId();
  const transactionalBatch = (sequence: number) => {
    const producer = { id: producerId, epoch: 0, sequence };
    return encodeBatch([{ timestamp: 1, key: null, value: Buffer.from(`t${sequence}`) }], {
      producer,
      transactional: true,
    });
  };
  for (const [sequence, outcome] of (['abort', 'commit'] as const).entries()) {
    await shardOf(old, 'orders').append([transactionalBatch(sequence)]);
    await shardOf(old, 'orders').endTransaction({ producerId, producerEpoch: 0, outcome });
  }
  const device = await mqtt.connectAsync(url(old), { clientId: 'device', clean: false });
  await device.subscribeAsync('cmd/#', { qos: 1 });
  await device.endAsync();
  const sender = await mqtt.connectAsync(url(old));
  await sender.publishAsync('cmd/1', 'missed', { qos: 2 });
  await sender.publishAsync('state/1', 'retained', { qos: 1, retain: true });
  for (const words of [
    ['user', 'add', 'ann', '--role', 'read'],
    ['acl', 'add', 'allow', 'ann', 'write', 'topic', 'orders'],
    ['quota', 'set', '--user', 'ann', '--bytes-in', '1MiB'],
  ])
    expect(await command(words, { node: old })).toMatchObject({ code: 0 });
  const unknownRow = { key: 'of-a-later-feature/1', value: Buffer.from([0, 255]) };
  await old.meta.commit({ id: 'later', puts: [unknownRow] });
  const records = (node) =>
    Promise.all([recordsOf(node, 'orders'), recordsOf(node, 'orders', 1), recordsOf(node, 'cache')]);
  const before = await records(old);

  await site.create(old, 'one');
  await sender.publishAsync('cmd/1', 'too late', { qos: 1 });
  await sender.endAsync();
  await append(old, 'orders', ['too late'], 1);
  const lastOld = await old.storage.allocateProducerId();
  const node = await site.restored('one');

  expect(await records(node)).toEqual(before);
  expect(before[0]).toEqual(['2 t1']);
  expect(node.clusterId).not.toBe(old.clusterId);
  for (const name of ['orders', 'cache']) {
    const { id, shards, settings } = old.storage.topic(name);
    expect(node.storage.topic(name)).toMatchObject({ id, shards, settings });
  }
  // only settings that the new configuration would change become topic overrides
  expect(node.storage.topic('orders').origins).toMatchObject({ 'retention.ms': 'topic', 'segment.ms': 'default' });
  for (const verb of ['user', 'acl', 'quota'])
    expect((await command([verb, 'ls'], { node })).out).toBe((await command([verb, 'ls'], { node: old })).out);
  expect(Buffer.from((await node.meta.get(unknownRow.key)).value)).toEqual(unknownRow.value);
  expect(await node.storage.allocateProducerId()).toBeGreaterThan(lastOld + 1_000_000);
  expect(await shardOf(node, 'orders').append([transactionalBatch(1)])).toMatchObject({ base: 2, duplicate: true });
  const [orders, cache] = await Promise.all([shardOf(node, 'orders', 1).offsets(), shardOf(node, 'cache').offsets()]);
  expect(orders.gaps).toEqual([{ base: 12, end: orders.committed }]);
  await append(node, 'orders', ['next'], 1);
  await append(node, 'cache', ['c']);
  expect((await recordsOf(node, 'orders', 1)).at(-1)).toBe(`${orders.committed} next`);
  expect(await recordsOf(node, 'cache')).toEqual(['0 a', '1 b', `${cache.committed} c`]);

  const got: string[] = [];
  const back = mqtt.connect(url(node), { clientId: 'device', clean: false });
  onTestFinished(() => back.endAsync(true));
  back.on('message', (_, payload) => got.push(String(payload)));
  await expect.poll(() => got, POLL_OPTIONS).toEqual(['missed']);
  await back.subscribeAsync('state/#', { qos: 1 });
  await expect.poll(() => got, POLL_OPTIONS).toEqual(['missed', 'retained']);
});

test('delayed messages, queues and schemas are restored too', async () => {
  const site = await Site.open();
  const old = await site.start();
  const runCli = async (node, ...words: string[]) => {
    const { out, error } = await command(words, { node, cwd: site.cwd });
    return out + error;
  };
  const postToQueue = async (node, action: string, body: object) => {
    const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
    return (await fetch(`${urlOf(node)}/api/v1/queues/workers/${action}`, request)).json();
  };
  const receive = async (node, max: number) =>
    (await postToQueue(node, 'receive', { topic: 'jobs', max, waitMs: 20_000 })).messages;
  await writeFile(join(site.cwd, 'job.json'), '{"type":"number"}');
  await runCli(old, 'schema', 'add', 'job', 'job.json');
  await runCli(old, 'topic', 'create', 'jobs', '--value-schema', 'job');
  await runCli(old, 'queue', 'set', 'workers', '--from', 'earliest');
  for (const job of ['1', '2']) await runCli(old, 'pub', 'jobs', job);
  await postToQueue(old, 'settle', { receipts: (await receive(old, 1)).map(({ receipt }) => receipt) });
  await runCli(old, 'later', 'add', 'jobs', '4', '--delay', '100d');
  await runCli(old, 'later', 'add', 'jobs', '3', '--delay', '300ms');
  await site.create(old, 'one');

  const node = await site.restored('one');
  // The delayed message is delivered whether it became due before or after the snapshot was taken.
  await expect.poll(() => recordsOf(node, 'jobs'), POLL_OPTIONS).toEqual(['0 1', '1 2', expect.stringMatching(/ 3$/)]);
  expect((await runCli(node, 'later', 'ls')).match(/ jobs /g)).toHaveLength(1);
  // one response does not span the restore's gap
  const received = [...(await receive(node, 1)), ...(await receive(node, 10))];
  expect(received.map(({ value }) => value)).toEqual(['2', '3']);
  expect(await runCli(node, 'schema', 'get', 'job')).toContain('number');
  expect(await runCli(node, 'pub', 'jobs', '"text"')).toMatch(/^SCHEMA_MISMATCH/);
});

test('a restored node has the presence topic, and reports the clients of the old node as disconnected', async () => {
  const site = await Site.open(['snapshots.dir=./snapshots', 'brokers.mqtt.presence=true']);
  const old = await site.start();
  const device = await mqtt.connectAsync(`mqtt://127.0.0.1:${portOf(old, 'mqtt')}`, { clientId: 'device' });
  await expect.poll(() => presenceOf(old.storage, 'device'), POLL_OPTIONS).toEqual(['device@1 connected']);
  await site.create(old, 'one');
  await device.endAsync();
  const { storage } = await site.restored('one');
  await expect
    .poll(() => presenceOf(storage, 'device'), POLL_OPTIONS)
    .toEqual(['device@1 connected', 'device@1 node_down']);
});

test('a snapshot stores only new data, even after segments have moved, and deleting one leaves the others intact', async () => {
  const site = await Site.open(['snapshots.dir=./snapshots', 'engines.other.use=local-file']);
  const old = await site.start('old', ['storage.maintenanceIntervalMs=20']);
  await old.storage.createTopic('orders', { overrides: { segment: { bytes: 100_000 } } });
  const large = (prefix: string) => numberedValues(prefix, 5).map((value) => value.repeat(200));
  await append(old, 'orders', large('a'));
  const first = await site.create(old, 'first');
  await append(old, 'orders', ['small']);
  expect((await site.create(old, 'second')).newBytes).toBeLessThan(first.bytes / 50);
  const read = async () => /^robust_\w*read_bytes_total (\d+)/m.exec(await old.metrics.text())[1];
  const readBefore = Number(await read());
  await site.create(old, 'unchanged');
  expect(Number(await read())).toBe(readBefore);
  await old.storage.alterTopic('orders', { engine: 'other' });
  const isMoved = ({ instance, state }) => instance === 'other' || state === 'DELETING';
  await expect.poll(async () => (await shardOf(old, 'orders').segments()).every(isMoved), POLL_OPTIONS).toBe(true);
  expect((await site.create(old, 'third')).newBytes).toBeLessThan(first.bytes / 50);

  expect((await command(['snapshot', 'create', 'third'], { node: old })).error).toMatch(/^SNAPSHOT_EXISTS/);
  expect((await site.run('prune', '--keep', '2')).out).toMatch(/^Deleted snapshot first\nDeleted snapshot second\n/);
  expect((await site.run('delete', 'unchanged')).code).toBe(0);
  expect(await site.names()).toEqual(['third']);
  expect(await recordsOf(await site.restored('third'), 'orders')).toEqual(await recordsOf(old, 'orders'));
  await site.run('delete', 'third');
  expect(await site.files(old)).toEqual([]);
});

test('a node started from an older copy of its files does not reuse the data of later snapshots', async () => {
  const site = await Site.open();
  const first = await site.start();
  await first.storage.createTopic('orders');
  await first.stop();
  await cp(join(site.cwd, 'old'), join(site.cwd, 'copy'), { recursive: true });
  const old = await site.start();
  for (const name of ['one', 'two']) {
    await append(old, 'orders', [name]);
    await site.create(old, name);
  }
  const copy = await site.start('copy');
  await append(copy, 'orders', ['a', 'b', 'c']);
  await site.create(copy, 'three');
  expect(await recordsOf(await site.restored('three'), 'orders')).toEqual(['0 a', '1 b', '2 c']);
});

test('damage to any file is detected; after a restore fails on a damaged file, the node does not start, and the restore resumes after repair', async () => {
  const site = await Site.open();
  const old = await site.start();
  for (const name of ['audit', 'orders']) {
    await old.storage.createTopic(name, SMALL_SEGMENTS);
    await append(old, name, numberedValues(name, 8));
  }
  await site.create(old, 'one');
  const manifest = join(site.cwd, 'snapshots', old.clusterId, 'manifests/one');
  expect((await stat(manifest)).mode & 0o077).toBe(0);
  let last = '';
  for (const file of [manifest, ...(await site.files(old))]) {
    const bytes = await readFile(file);
    if (bytes.includes('orders7=')) last = file;
    await writeFile(file, bytes.with(bytes.length >> 1, bytes[bytes.length >> 1] ^ 1));
    const { code, out, error } = await site.run('verify', 'one');
    expect([code, out + error]).toEqual([1, expect.stringContaining('does not match its checksum')]);
    await writeFile(file, bytes);
  }
  expect((await site.run('verify', 'one')).code).toBe(0);

  await writeFile(last, 'something else');
  expect((await site.run('verify', 'one')).out).toMatch(/^orders\/0, offsets \d to 7: /);
  expect((await site.run('restore', 'one', '--data', 'one')).error).toMatch(/^SNAPSHOT_DAMAGED/);
  await expect(site.start('one')).rejects.toMatchObject({ code: 'RESTORE_UNFINISHED' });
  await site.create(old, 'two', '--full');
  expect((await site.run('restore', 'two', '--data', 'one')).error).toMatch(/^RESTORE_UNFINISHED/);
  const node = await site.restored('one');
  for (const name of ['audit', 'orders']) expect(await recordsOf(node, name)).toEqual(await recordsOf(old, name));

  // if a manifest is unreadable, prune cannot know which files its snapshot needs
  await writeFile(manifest, '');
  await rm(join(manifest, '../two'));
  const files = await site.files(old);
  expect((await site.run('ls')).out).toMatch(/^one +SNAPSHOT_DAMAGED/m);
  expect((await site.run('prune')).error).toMatch(/^SNAPSHOT_DAMAGED/);
  expect(await site.files(old)).toEqual(files);
});

test.each(['a damaged list', 'damaged records', 'a missing file'])(
  'prune does not count a snapshot with %s',
  async (fault) => {
    const site = await Site.open();
    const old = await site.start();
    await old.storage.createTopic('orders');
    let shared = [];
    for (const name of ['oldest', 'good', 'faulty']) {
      if (name === 'faulty') shared = await site.files(old);
      await append(old, 'orders', [name]);
      await site.create(old, name);
    }
    const text = fault === 'a damaged list' ? '"chunks"' : 'faulty';
    for (const file of await site.files(old))
      if (!shared.includes(file) && (await readFile(file)).includes(text))
        await (fault === 'a missing file' ? rm(file) : writeFile(file, 'damaged'));
    if (fault === 'damaged records') await site.run('verify', 'faulty');
    const { out, error } = await site.run('prune', '--keep', '1');
    expect(await site.names()).toEqual(['good', 'faulty']);
    expect(out + error).toMatch(/oldest.*faulty/s);
    expect(await recordsOf(await site.restored('good'), 'orders')).toEqual(['0 oldest', '1 good']);
    await site.create(old, 'repaired');
    await site.run('prune', '--keep', '1');
    expect(await site.names()).toEqual(['repaired']);
  },
);

test('a new snapshot replaces damaged files instead of reusing them, also beyond its sample', async () => {
  const site = await Site.open();
  const old = await site.start();
  const names = Array.from({ length: 40 }, (_, at) => `t${at}`);
  for (const name of names) {
    await old.storage.createTopic(name);
    await append(old, name, [name]);
  }
  await site.create(old, 'one');
  for (const file of await site.files(old)) await writeFile(file, 'damaged');
  await site.create(old, 'two');
  expect((await site.run('verify', 'two')).code).toBe(0);
  const node = await site.restored('two');
  for (const name of names) expect(await recordsOf(node, name)).toEqual([`0 ${name}`]);
});

test.each([[[]], [['--old-cluster-is-gone']]])(
  'a manual snapshot that is restored with %j skips the offsets used since',
  async (flags) => {
    const site = await Site.open();
    const old = await site.start();
    await old.storage.createTopic('t');
    await append(old, 't', ['saved']);
    await site.create(old, 'one');
    await append(old, 't', ['lost']);
    await old.stop();
    expect((await site.run('restore', 'one', '--data', 'new', ...flags)).code).toBe(0);
    const node = await site.start('new');
    await append(node, 't', ['new']);
    const next = Number.parseInt((await recordsOf(node, 't'))[1], 10);
    expect(next).toBeGreaterThan(500_000);
    expect(next).toBeLessThan(510_000);
  },
);

test('a restore rejects any target that already holds data', async () => {
  const site = await Site.open(['snapshots.dir=./snapshots', 'engines.own.use=local-file']);
  const own = `engines.own.dir=${join(site.cwd, 'own')}`;
  const old = await site.start('old', [own]);
  await site.create(old, 'one');
  await old.stop();
  await mkdir(join(site.cwd, 'papers'));
  await writeFile(join(site.cwd, 'papers/thesis'), '');
  const refusal = async (...words: string[]) => (await site.run('restore', ...words)).error;
  expect(await refusal('one', '--data', 'old')).toMatch(/^DATA_NOT_EMPTY/);
  expect(await refusal('one', '--data', 'papers')).toMatch(/^DATA_FOREIGN/);
  expect(await refusal('one', '--data', 'new', '--set', own)).toMatch(/^DATA_NOT_EMPTY.*engine own/);
  expect(await refusal('../one', '--data', 'new')).toMatch(/^SNAPSHOT_UNKNOWN/);
  expect(await refusal('one', '--data', 'new')).toBe('');
  expect(await refusal('one', '--data', 'new')).toMatch(/^DATA_NOT_EMPTY/);
});

test('only an admin can take a snapshot, and only into the configured location', async () => {
  const site = await Site.open(['access.anonymous=admin']);
  const node = await site.start('old', ['snapshots.dir=./snapshots']);
  await command(['user', 'add', 'ann', '--role', 'write', '--password-file', '-'], { node, stdin: 'a long password' });
  const post = async (body: object, more = {}) => {
    const headers = { 'content-type': 'application/json', ...more };
    const answer = await fetch(`${urlOf(node)}/api/v1/snapshots`, {
      method: 'POST',
      headers,
      body: JSON.stringify(body),
    });
    return `${answer.status} ${(await answer.json()).code}`;
  };
  expect(await post({}, { authorization: `Basic ${btoa('ann:a long password')}` })).toBe('403 NOT_AUTHORIZED');
  expect(await post({ dir: join(site.cwd, 'elsewhere') })).toBe('400 REQUEST_INVALID');
  for (const name of ['../x', 'a/b', '..', '', 'x'.repeat(65)])
    expect(await post({ name })).toBe('400 INVALID_ARGUMENT');
  expect((await site.run('ls')).error).toMatch(/^SNAPSHOTS_OFF/);
  expect((await site.run('ls', '--set', 'snapshots.engine=local')).error).toMatch(/^CONFIG_VALUE/);
  expect((await site.run('ls', '--dir', 'snapshots')).out).toMatch(/^There is no snapshot/);
  expect(await post({})).toBe('201 undefined');
  expect((await site.run('ls', '--dir', 'snapshots')).out).toMatch(/^\d{8}-\d{6}-\d{3} /m);
});

test("in a bucket: a failed snapshot is not listed, and a restored node leaves the old node's objects untouched", async () => {
  const bucket = new Bucket({ clock: systemClock, random: systemRandom });
  let isRefusing = true;
  const http = await HttpStore.start({
    bucket,
    interfere: ({ method, key }, response) =>
      isRefusing && method === 'PUT' && key.includes('/manifests/') && Boolean(response.writeHead(400).end()),
  });
  onTestFinished(() => http.close());
  const s3 = { use: 's3', bucket: 'bucket', endpoint: http.endpoint, accessKeyId: 'key', secretAccessKey: 'secret' };
  const site = await Site.open([
    ...[`engines.cold=${JSON.stringify(s3)}`, 'snapshots.engine=cold'],
    ...['storage.maintenanceIntervalMs=20', 'storage.manifestIntervalMs=20', 'storage.deleteGraceMs=0'],
  ]);
  const old = await site.start();
  await old.storage.createTopic('orders', { overrides: { archive: { to: 'cold', after: 50, keepLocal: 0 } } });
  await append(old, 'orders', numberedValues('o', 5));
  const instancesOf = async (node) => [
    ...new Set((await shardOf(node, 'orders').segments()).flatMap((one) => (one.isGap ? [] : one.instance))),
  ];
  await expect.poll(() => instancesOf(old), POLL_OPTIONS).toEqual(['cold']);
  expect((await command(['snapshot', 'create', 'one'], { node: old })).code).toBe(1);
  expect(await site.names()).toEqual([]);
  isRefusing = false;
  expect((await site.create(old, 'one')).newBytes).toBe(0);
  const records = await recordsOf(old, 'orders');
  await old.stop();

  const oldPrefixes = new Set([...bucket.objects.keys()].map((key) => /^(snapshots\/)?[^/]+/.exec(key)[0]));
  http.requests.length = 0;
  const node = await site.restored('one');
  expect(await recordsOf(node, 'orders')).toEqual(records);
  expect(await instancesOf(node)).toEqual(['cold']);
  await site.create(node, 'two');
  await node.storage.deleteTopic('orders');
  await expect
    .poll(() => http.requests.some(({ method, key }) => method === 'DELETE' && /\/seg\//.test(key)), POLL_OPTIONS)
    .toBe(true);
  expect((await site.run('prune', '--keep', '1', '--set', 'admin.port=0')).error).toMatch(/--cluster/);
  expect((await site.run('delete', 'two')).code).toBe(0);
  const changed = http.requests.filter(({ method }) => method !== 'GET' && method !== 'HEAD').map(({ key }) => key);
  expect(changed.filter((key) => [...oldPrefixes].some((prefix) => key.startsWith(prefix)))).toEqual([]);
  expect(oldPrefixes.size).toBe(2);
  expect((await site.run('verify', 'one')).code).toBe(0);
});

test('after a restore, prune applies to the snapshots of the node that runs with its configuration', async () => {
  const site = await Site.open();
  const old = await site.start();
  for (const name of ['a', 'b']) await site.create(old, name);
  const node = await site.restored('b');
  for (const name of ['c', 'd']) await site.create(node, name);
  const prune = (...more: string[]) =>
    site.run('prune', '--keep', '1', '--set', `admin.port=${portOf(node, 'admin')}`, ...more);
  expect((await prune('--dir', 'snapshots')).error).toMatch(/--cluster/);
  expect((await prune()).code).toBe(0);
  expect(await site.names()).toEqual(['a', 'b', 'd']);
});
