/** Copies and backups of a node whose records are in stores outside its data directory. */
import { cpSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { encodeBatch, silentLogger } from '@robustmq/core';
import { expect, onTestFinished, test } from 'vitest';
import { startHttpFs } from '../../../../engines/hdfs/test/support/http-fs.ts';
import { readTable } from '../../../../test/released/a633bc55/iceberg.mjs';
import { run } from '../../support/engine-nodes.ts';
import { connectionTo, withStore } from '../../support/engine-stores.ts';
import { command, urlOf } from '../../support/node-fixture.ts';
import { tableWith } from '../tables/tables.ts';
import { append, recordsOf, Site, shardOf } from './site.ts';

const FAST = ['storage.maintenanceIntervalMs=100', 'storage.manifestIntervalMs=100', 'storage.deleteGraceMs=0'];
const POLL = { timeout: 30_000, interval: 300 };
const plugIn = (file) => (_, site) => ({ use: join(import.meta.dirname, file), path: join(site.cwd, 'lake') });
const ENGINES = {
  s3: (store) => ({ ...connectionTo(store), bucket: 'archive' }),
  hdfs: async () => {
    const { server } = await startHttpFs();
    onTestFinished(() => server.close());
    return { use: 'hdfs', nameNodes: [server.address], path: '/robust', user: 'robust' };
  },
  'an object plug-in': plugIn('../../../../engines/objects/test/simple/folder-engine.ts'),
  'a key-value plug-in': plugIn('../../support/shared-key-value-engine.ts'),
};

const valuesOf = async (node, topic) => (await recordsOf(node, topic)).map((line) => line.split(' ')[1]);
const dataIn = (store) => store.objects().filter((key) => /\/(seg|log)\//.test(key));

async function open(store, engine = 's3', more = []) {
  const site = await Site.open(FAST);
  const sets = [`engines.lake=${JSON.stringify(await ENGINES[engine](store, site))}`, ...more];
  const start = (data, ...own) => site.start(data, [...sets, ...own]);
  const warnings = [];
  site.logger = {
    ...silentLogger,
    child: () => site.logger,
    warn: (fields, text) => warnings.push({ ...fields, text }),
  };
  return {
    /** The log's warnings with this text. */
    warned: (part) => warnings.filter(({ text }) => text.includes(part)),
    cwd: site.cwd,
    start,
    copy: () => cpSync(join(site.cwd, 'original'), join(site.cwd, 'copy'), { recursive: true }),
    archive: (line) => command(['archive', ...line.split(' '), ...sets.flatMap((set) => ['--set', set])], site),
    /** Does what the refusal says. */
    async goBack() {
      const { hint } = await start('copy').catch((error) => error);
      return await start('copy', /--set (\S+)/.exec(hint)[1]);
    },
  };
}

/** Commits one record to each topic. The key is the text before `=`. */
async function commit(node, producerId, topics, value) {
  const record = { timestamp: 1, key: Buffer.from(value.split('=')[0]), value: Buffer.from(value) };
  const options = { producer: { id: producerId, epoch: 0, sequence: 0 }, transactional: true };
  for (const topic of topics) await shardOf(node, topic).append([encodeBatch([record], options)]);
  for (const topic of topics)
    await shardOf(node, topic).endTransaction({ producerId, producerEpoch: 0, outcome: 'commit', transaction: 1 });
}

test.each(Object.keys(ENGINES))('on %s a backup is refused until it takes over, and then the original is', (engine) =>
  withStore(async (store) => {
    const { start, copy, goBack } = await open(store, engine);
    let node = await start('original');
    await run(node, 'topic create t --shards 1 --engine lake');
    await append(node, 't', ['before']);
    await node.stop();
    copy();
    node = await start('original');
    await expect(start('copy')).rejects.toThrow('a copy or a backup');
    await append(node, 't', ['after']);
    expect(await valuesOf(node, 't')).toEqual(['before', 'after']);
    await node.stop();

    await (await goBack()).stop();
    await expect(start('original')).rejects.toThrow('a copy or a backup');
    node = await start('copy');
    await append(node, 't', ['new']);
    const records = (await recordsOf(node, 't')).filter((record) => record !== '1 after');
    expect(records).toEqual(['0 before', expect.stringMatching(/^\d{7,} new$/)]);
    await node.stop();
  }),
);

test('status warns while a running node cannot write its lease, and its topic keeps working', () =>
  withStore(async (store) => {
    const node = await (await open(store, 's3')).start('original');
    await run(node, 'topic create t --shards 1 --engine lake');
    await append(node, 't', ['a']);
    store.refuses = '/lease/';
    await append(node, 't', ['b']);
    const codes = () => node.status().warnings.map(({ code }) => code);
    await expect.poll(codes, POLL).toEqual(['LEASE_FAILING']);
    await append(node, 't', ['c']);
    store.refuses = undefined;
    await expect.poll(codes, POLL).toEqual([]);
    expect(await valuesOf(node, 't')).toEqual(['a', 'b', 'c']);
    await node.stop();
  }));

test(
  'a copy of a running node that deletes a topic changes neither its records nor its table',
  () =>
    withStore(async (store) => {
      const { start, copy, cwd } = await open(store, 's3', ['tables.dir=./tables', 'node.drainTimeoutMs=1s']);
      let node = await start('original');
      await run(node, 'topic create t --shards 1 --engine lake --table-every 1s');
      await append(node, 't', ['before']);
      await expect.poll(async () => (await readTable(join(cwd, 'tables/t'))).rows, POLL).toHaveLength(1);
      const stored = () => [dataIn(store), readdirSync(join(cwd, 'tables/t'), { recursive: true })];
      const before = stored();
      // this delays the answer to the copy, so that it gets to start
      store.refuses = '/lease/';
      copy();
      const other = await start('copy');
      await other.storage.alterTopic('t', { table: { to: 'none' } });
      await run(other, 'table drop t --yes');
      await run(other, 'topic delete t');
      store.refuses = undefined;
      const readiness = async () => (await fetch(`${urlOf(other)}/readyz`)).text();
      await expect.poll(readiness, POLL).toMatch(/NODE_FAILED.*a copy or a backup/);
      await expect
        .poll(() => JSON.stringify(other.status().warnings), POLL)
        .toMatch(/TABLE_FAILING.*a copy or a backup/);
      await other.storage.createTopic('local');
      await expect(append(other, 'local', ['lost'])).rejects.toThrow('a copy or a backup');
      await other.stop();
      expect(stored()).toEqual(before);

      await append(node, 't', ['after']);
      await tableWith(node, 2);
      await node.stop();
      node = await start('original');
      expect(await valuesOf(node, 't')).toEqual(['before', 'after']);
      expect((await readTable(join(cwd, 'tables/t'))).rows).toHaveLength(2);
      await node.stop();
    }),
  120_000,
);

test(
  'a backup finds segments that were sealed or moved since, and a restore finds its new records',
  () =>
    withStore(async (store) => {
      const cold = `engines.cold=${JSON.stringify({ ...ENGINES.s3(store), prefix: 'cold/' })}`;
      const { start, copy, goBack, archive } = await open(store, 's3', [cold]);
      const toCold = { to: 'cold', after: 1, keepLocal: 0 };
      let node = await start('original');
      await node.storage.createTopic('moved', { overrides: { archive: { ...toCold, to: 'lake' } } });
      await node.storage.createTopic('open', { overrides: { engine: 'lake' } });
      await node.storage.createTopic('local');
      const topics = ['moved', 'open', 'local'];
      const cat = async (topic, engine) => (await archive(`cat ${topic} --engine ${engine}`)).out;
      for (const topic of topics) await append(node, topic, ['before']);
      await expect
        .poll(async () => (await shardOf(node, 'moved').segments()).map(({ instance }) => instance), POLL)
        .toEqual(['lake']);
      await expect.poll(() => cat('moved', 'lake'), POLL).toBe('before\n');
      copy();
      const old = dataIn(store);
      for (const topic of topics) await append(node, topic, ['after']);
      await node.storage.alterTopic('open', { segment: { ms: 1 } });
      for (const topic of ['moved', 'local']) await node.storage.alterTopic(topic, { archive: toCold });
      await expect.poll(() => dataIn(store).filter((key) => old.includes(key)), POLL).toEqual([]);
      await expect.poll(() => cat('local', 'cold'), POLL).toBe('before\nafter\n');
      await node.stop();

      node = await goBack();
      for (const topic of topics) {
        await append(node, topic, ['new']);
        expect(await valuesOf(node, topic), topic).toEqual(['before', 'after', 'new']);
      }
      await expect.poll(() => cat('moved', 'lake'), POLL).toBe('before\nafter\nnew\n');
      await node.stop();
      node = await start('copy');
      for (const topic of topics) expect(await valuesOf(node, topic), topic).toEqual(['before', 'after', 'new']);
      expect(node.status().problems).toEqual([]);
      await node.stop();
    }),
  120_000,
);

test('a backup finds the segments that a key-value store has merged since', async () => {
  const { start, copy, goBack } = await open(undefined, 'a key-value plug-in');
  let node = await start('original');
  await run(node, 'topic create t --shards 1 --engine lake');
  const ids = async () => (await shardOf(node, 't').segments()).map(({ id }) => id);
  await append(node, 't', ['before']);
  const [first] = await ids();
  await node.stop();
  copy();
  node = await start('original');
  for (let count = 0; count < 8; count++) {
    await append(node, 't', ['after']);
    await shardOf(node, 't').log.rollNow();
  }
  await expect.poll(ids, POLL).not.toContain(first);
  await node.stop();

  node = await goBack();
  await append(node, 't', ['new']);
  expect((await valuesOf(node, 't')).filter((value) => value !== 'after')).toEqual(['before', 'new']);
  await node.stop();
});

test('a backup keeps a key that a key-value store has compacted in favor of a later segment', async () => {
  const { start, copy, goBack } = await open(undefined, 'a key-value plug-in');
  let node = await start('original');
  const overrides = { shards: 1, engine: 'lake', cleanup: 'compact', minDirtyRatio: 0, segment: { bytes: 1024 } };
  await node.storage.createTopic('t', { overrides });
  const set = (key, value) => {
    const record = { timestamp: 1, key: Buffer.from(key), value: Buffer.from(value.padEnd(1024)) };
    return shardOf(node, 't').append([encodeBatch([record])]);
  };
  await set('key', 'old');
  await node.stop();
  copy();
  node = await start('original');
  for (const key of ['a', 'b', 'key', 'c', 'd']) await set(key, `new-${key}`);
  await expect.poll(() => valuesOf(node, 't'), POLL).not.toContain('old');
  await expect.poll(() => shardOf(node, 't').log.deleting, POLL).toEqual([]);
  await node.stop();

  node = await goBack();
  expect(await valuesOf(node, 't')).toContain('new-key');
  await node.stop();
});

test('a key-value store keeps what a takeover has deleted, until it is given back', async () => {
  const { start, copy, goBack } = await open(undefined, 'a key-value plug-in');
  let node = await start('original');
  for (const [topic, engine] of [
    ['t', 'lake'],
    ['local', 'local'],
  ]) {
    await run(node, `topic create ${topic} --shards 1 --engine ${engine}`);
    await append(node, topic, ['kept']);
  }
  await node.stop();
  copy();
  await (await start('original')).stop();
  node = await goBack();
  for (const topic of ['t', 'local']) await shardOf(node, topic).trim(1);
  // a round of upkeep has then visited both
  await expect.poll(() => shardOf(node, 'local').log.deleting, POLL).toEqual([]);
  expect((await command(['topic', 'describe', 't'], { node })).out).toMatch(/DELETING .* the store's previous owner$/m);
  await node.stop();
  node = await start('original', `node.takeOverStoresBefore=${new Date(Date.now() + 1).toISOString()}`);
  expect(await valuesOf(node, 't')).toEqual(['kept']);
  await node.stop();
});

test('a backup gets the archived topics and shards that are newer, and reuses no schema id', () =>
  withStore(async (store) => {
    const { start, copy, goBack, archive } = await open(store);
    const register = async (type, subject = type) => {
      const request = { method: 'POST', body: JSON.stringify({ schema: `"${type}"` }) };
      const headers = { 'content-type': 'application/json' };
      return (await (await fetch(`${urlOf(node)}/subjects/${subject}/versions`, { ...request, headers })).json()).id;
    };
    const overrides = { shards: 1, archive: { to: 'lake', after: 1 } };
    let node = await start('original');
    await node.storage.createTopic('grown', { overrides: { ...overrides, retention: { ms: 1 } } });
    await register('int');
    copy();
    await node.storage.createTopic('newer', { overrides });
    await node.storage.alterTopic('grown', { shards: 2, retention: { ms: -1 } });
    await append(node, 'newer', ['kept']);
    await append(node, 'grown', ['kept'], 1);
    for (const topic of ['newer', 'grown'])
      await expect.poll(async () => (await archive(`cat ${topic}`)).out, POLL).toBe('kept\n');
    const id = await register('long', 'int');
    await node.stop();

    node = await goBack();
    expect([await recordsOf(node, 'newer'), await recordsOf(node, 'grown', 1)]).toEqual([['0 kept'], ['0 kept']]);
    expect(node.storage.topic('grown').settings.retention.ms).toBe(-1);
    expect(await (await fetch(`${urlOf(node)}/subjects/int/versions/2`)).json()).toMatchObject({
      id,
      schema: '"long"',
    });
    expect(await register('string')).toBeGreaterThan(id);
    await node.stop();
  }));

test('a copy does not get tables.dir by creating the first table', async () => {
  const site = await Site.open([...FAST, 'tables.dir=./tables', 'node.drainTimeoutMs=1s']);
  await (await site.start('original')).stop();
  cpSync(join(site.cwd, 'original'), join(site.cwd, 'copy'), { recursive: true });
  const [node, other] = [await site.start('original'), await site.start('copy')];
  for (const one of [other, node]) {
    await run(one, 'topic create t --shards 1 --table-every 1s');
    await append(one, 't', ['row']);
  }
  await tableWith(node, 1);
  expect(JSON.stringify(other.status().warnings)).toContain('a copy or a backup');
  await Promise.all([node.stop(), other.stop()]);
});

test('a backup follows its records to a newer tier, and gets newer ones although its own have expired', () =>
  withStore(async (store) => {
    const { start, copy, archive } = await open(store);
    const cold = `engines.cold=${JSON.stringify({ ...ENGINES.s3(store), prefix: 'cold/' })}`;
    const toLake = { to: 'lake', after: 1, keepLocal: 0 };
    const instances = async (topic) => (await shardOf(node, topic).segments()).map(({ instance }) => instance);
    let node = await start('original');
    await node.storage.createTopic('moved', { overrides: { archive: toLake } });
    await node.storage.createTopic('expired');
    for (const topic of ['moved', 'expired']) await append(node, topic, ['before']);
    await expect.poll(() => instances('moved'), POLL).toEqual(['lake']);
    copy();
    const old = dataIn(store);
    await node.stop();
    node = await start('original', cold);
    await append(node, 'expired', ['after']);
    await shardOf(node, 'expired').trim(1);
    await node.storage.alterTopic('expired', { archive: toLake });
    await node.storage.alterTopic('moved', { archive: { ...toLake, to: 'cold' } });
    await expect.poll(() => dataIn(store).filter((key) => old.includes(key)), POLL).toEqual([]);
    await expect.poll(async () => (await archive('cat expired --skip-tier cold')).out, POLL).toBe('after\n');
    await node.stop();

    const takeOver = `node.takeOverStoresBefore=${new Date(Date.now() + 1).toISOString()}`;
    await expect(start('copy', takeOver)).rejects.toThrow('the instance cold');
    node = await start('copy', takeOver, cold);
    expect([await valuesOf(node, 'moved'), await valuesOf(node, 'expired')]).toEqual([['before'], ['before', 'after']]);
    await node.stop();
  }));

test('a takeover hides newer transactions in a key-value store, or says where it could not tell', async () => {
  const { start, copy, goBack, warned, cwd } = await open(undefined, 'a key-value plug-in');
  let node = await start('original');
  const shared = ['sealed', 'open', 'open-merged'];
  for (const topic of shared) await run(node, `topic create ${topic} --shards 1 --engine lake`);
  await run(node, 'topic create local --shards 1');
  await commit(node, 1, [...shared, 'local'], 'before');
  const ids = async (topic) => (await shardOf(node, topic).segments()).map(({ id }) => id);
  await shardOf(node, 'sealed').log.rollNow();
  await run(node, 'topic create plain --shards 1 --engine lake');
  await append(node, 'plain', ['before']);
  copy();
  cpSync(join(cwd, 'copy'), join(cwd, 'again'), { recursive: true });
  await commit(node, 2, [...shared, 'local'], 'after');
  for (const topic of ['sealed', 'open-merged']) {
    const [first] = await ids(topic);
    for (let count = 0; count < 8; count++) {
      await append(node, topic, ['plain']);
      await shardOf(node, topic).log.rollNow();
    }
    await expect.poll(() => ids(topic), POLL).not.toContain(first);
  }
  await node.stop();

  node = await goBack();
  const committed = async (topic) => (await recordsOf(node, topic)).filter((record) => !record.endsWith('plain'));
  for (const topic of ['local', 'sealed']) expect(await committed(topic), topic).toEqual(['0 before']);
  for (const topic of ['open', 'open-merged']) expect(await committed(topic), topic).toEqual(['0 before', '2 after']);
  expect(warned('could not tell')).toMatchObject([
    { topic: 'open', shard: 0, from: 0, to: 3 },
    { topic: 'open-merged', shard: 0, from: 0, to: 3 },
  ]);
  await node.stop();

  const first = warned('could not tell');
  await (await start('again', `node.takeOverStoresBefore=${new Date(Date.now() + 1).toISOString()}`)).stop();
  expect(warned('could not tell')).toEqual([...first, ...first]);
});

test('a takeover hides newer transactions in compacted segments, or says where it could not tell', () =>
  withStore(async (store) => {
    const { start, copy, goBack, archive, warned } = await open(store);
    let node = await start('original');
    const compacted = ['empty', 'overwritten'];
    const overrides = { shards: 1, engine: 'lake', cleanup: 'compact', maxCompactionLagMs: 1000 };
    for (const topic of compacted) await node.storage.createTopic(topic, { overrides });
    await node.storage.createTopic('local');
    await commit(node, 1, ['overwritten', 'local'], 'key=before');
    await node.stop();
    copy();
    node = await start('original');
    await commit(node, 2, [...compacted, 'local'], 'key=after');
    await commit(node, 3, [...compacted, 'local'], 'key=last');
    for (const topic of compacted) await shardOf(node, topic).log.rollNow();
    for (const topic of compacted)
      await expect.poll(async () => (await archive(`cat ${topic}`)).out, POLL).toBe('key=last\n');
    await node.stop();

    node = await goBack();
    expect([await valuesOf(node, 'local'), await valuesOf(node, 'empty')]).toEqual([['key=before'], []]);
    expect(await recordsOf(node, 'overwritten')).toEqual(['4 key=last']);
    expect(warned('could not tell')).toMatchObject([{ topic: 'overwritten', shard: 0, to: 5 }]);
    expect(warned('could not tell')[0].from).toBeLessThanOrEqual(4);
    await node.stop();
  }));

test("a takeover is stopped by a damaged manifest in its own newer tier, but not in another cluster's folder", () =>
  withStore(async (store) => {
    const { start, copy, warned } = await open(store);
    const cold = `engines.cold=${JSON.stringify({ ...ENGINES.s3(store), prefix: 'cold/' })}`;
    const manifests = () => store.objects().filter((key) => /cold\/.*manifest\//.test(key));
    const archiveOne = async (data) => {
      const node = await start(data, cold);
      await node.storage.createTopic('t', { overrides: { archive: { to: 'cold', after: 1, keepLocal: 0 } } });
      await append(node, 't', [data]);
      await expect.poll(() => shardOf(node, 't').segments(), POLL).toMatchObject([{ instance: 'cold' }]);
      await node.stop();
    };
    const { objects } = store.bucket;
    await archiveOne('stranger');
    const [foreign, damaged] = [manifests(), objects.get(dataIn(store)[0])];
    for (const key of foreign) objects.set(key, damaged);
    await (await start('original')).stop();
    copy();
    await archiveOne('original');
    const newest = manifests()
      .find((key) => !foreign.includes(key))
      .replace(/\d{3}$/, '999');
    objects.set(newest, damaged);

    const takeOver = `node.takeOverStoresBefore=${new Date(Date.now() + 1).toISOString()}`;
    await expect(start('copy', takeOver, cold)).rejects.toMatchObject({ code: 'CORRUPT' });
    objects.delete(newest);
    const node = await start('copy', takeOver, cold);
    expect(await valuesOf(node, 't')).toEqual(['original']);
    expect(foreign[0]).toContain(warned('folder is skipped')[0].folder);
    await node.stop();
  }));
