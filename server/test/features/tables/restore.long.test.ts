import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { encodeBatch } from '@robustmq/core';
import { Kafka, logLevel } from 'kafkajs';
import { expect, test } from 'vitest';
import { decodeManifest } from '../../../../tables/src/iceberg/manifest.ts';
import { decodeManifestList } from '../../../../tables/src/iceberg/manifest-list.ts';
import { rowsOf } from '../../../../tables/test/parquet/harness.ts';
import { run } from '../../support/engine-nodes.ts';
import { withStore } from '../../support/engine-stores.ts';
import { portOf } from '../../support/node-fixture.ts';
import { append, Site, shardOf } from '../snapshots/site.ts';
import { get, lake, POLL, tableWith } from './tables.ts';

const SETTINGS = ['snapshots.dir=./snapshots', 'tables.dir=./lake'];

test('a table keeps its old rows through two disasters, and loses those of later transactions', () =>
  withStore(async (store) => {
    const site = await Site.open([...SETTINGS, lake(store), 'storage.manifestIntervalMs=100']);
    let node = await site.start();
    await run(node, 'topic create t --engine lake --shards 2 --table-every 1s');
    await append(node, 't', ['trimmed']);
    await tableWith(node, 1);
    await shardOf(node, 't').trim(1);
    const written = ['trimmed'];
    for (const id of [1, 2]) {
      await append(node, 't', [`before ${id}`], 1);
      await site.create(node);
      const options = { producer: { id, epoch: 0, sequence: 0 }, transactional: true };
      await shardOf(node, 't').append([
        encodeBatch([{ timestamp: 1, key: null, value: Buffer.from('undone') }], options),
      ]);
      await shardOf(node, 't').endTransaction({ producerId: id, producerEpoch: 0, outcome: 'commit', transaction: 1 });
      await append(node, 't', [`after ${id}`]);
      written.push(`before ${id}`, `after ${id}`);
      await expectRows(site, node, [...written, 'undone']);
      await node.stop();

      node = await takeOver(site, '--latest', `new${id}`);
      await append(node, 't', [`restored ${id}`]);
      written.push(`restored ${id}`);
      await expectRows(site, node, written);
    }
  }));

test('a transaction that was open at the cut leaves the table', async () => {
  const site = await Site.open(SETTINGS);
  const old = await site.start();
  await run(old, 'topic create t --table-every 1s');
  await tableWith(old, 0);
  const kafka = new Kafka({ brokers: [`127.0.0.1:${portOf(old, 'kafka')}`], logLevel: logLevel.NOTHING });
  const producer = kafka.producer({ transactionalId: 'one' });
  await producer.connect();
  const transaction = await producer.transaction();
  await transaction.send({ topic: 't', messages: [{ value: 'undone' }] });
  await append(old, 't', ['plain']);
  await site.create(old);
  await transaction.commit();
  await producer.disconnect();
  await expectRows(site, old, ['undone', 'plain']);
  await old.stop();
  await expectRows(site, await takeOver(site, '--latest', 'new'), ['plain']);
});

test('a closed folder is reopened, and a later snapshot can be restored after an earlier one', async () => {
  const site = await Site.open(SETTINGS);
  const old = await site.start();
  await run(old, 'topic create t --table-every 1s');
  for (const [at, name] of ['one', 'two'].entries()) {
    await append(old, 't', [name]);
    await tableWith(old, at + 1);
    await site.create(old, name);
  }
  await old.storage.deleteTopic('t');
  await run(old, 'topic create t');
  await old.stop();

  const first = await takeOver(site, 'one', 'first');
  await append(first, 't', ['abandoned']);
  await expectRows(site, first, ['one', 'abandoned']);
  await first.stop();
  await expectRows(site, await takeOver(site, 'two', 'second'), ['one', 'two']);
});

test('a table continues in a bucket that has no records of the log, but not while the old node runs', () =>
  withStore(async (store) => {
    const site = await Site.open(['snapshots.dir=./snapshots', lake(store)]);
    const old = await site.start();
    await run(old, 'topic create t --table-to lake --table-every 1s');
    await append(old, 't', ['trimmed']);
    await tableWith(old, 1);
    await shardOf(old, 't').trim(1);
    await site.create(old);
    const restore = () => site.run('restore', '--latest', '--old-cluster-is-gone', '--data', 'new');
    expect((await restore()).error).toContain('Stop it first');
    await old.stop();

    expect(await restore()).toMatchObject({ code: 0, out: expect.stringContaining('Table t in lake: continues') });
    const node = await site.start('new');
    await append(node, 't', ['restored']);
    await expect.poll(() => get(node, 'tables/t'), POLL).toMatchObject({ folder: 't', rows: 2, missed: 0 });
  }));

test.each([
  ['a drill', SETTINGS, [], 'a new table has only'],
  ['a takeover without the files', SETTINGS.slice(0, 1), ['--old-cluster-is-gone'], 'its files are gone'],
])('%s begins a new table, and says so', async (_, settings, flags, text) => {
  const site = await Site.open(settings);
  const old = await site.start();
  await run(old, 'topic create t --table-every 1s');
  await append(old, 't', ['a']);
  const { location } = await tableWith(old, 1);
  await site.create(old);
  await old.stop();
  const before = await readdir(location, { recursive: true });

  expect((await site.run('restore', '--latest', ...flags, '--data', 'new')).out).toContain(
    `Table t in directory: ${text}`,
  );
  const node = await site.start('new');
  await append(node, 't', ['b']);
  expect(await tableWith(node, 2)).not.toHaveProperty('missed');
  expect(await readdir(location, { recursive: true })).toEqual(before);
});

async function takeOver(site, which, data) {
  const result = await site.run('restore', which, '--old-cluster-is-gone', '--data', data);
  expect(result).toMatchObject({ code: 0, out: expect.stringContaining('Table t in directory: continues') });
  return await site.start(data);
}

async function expectRows(site, node, values) {
  await expect.poll(() => valuesIn(join(site.cwd, 'lake/t')), POLL).toEqual(values.toSorted());
  await expect
    .poll(() => get(node, 'tables/t'), POLL)
    .toMatchObject({ folder: 't', rows: values.length, lag: 0, missed: 0 });
  const { offsets, skipped } = await get(node, 'tables/t');
  expect(skipped.reduce((sum, { count }) => sum + count, values.length)).toBe(offsets);
}

/** What a reader finds that follows the highest version. */
async function valuesIn(folder) {
  const read = (path) => readFile(join(folder, path));
  const versions = (await readdir(join(folder, 'metadata'))).map((name) => Number(/^v(\d+)\./.exec(name)?.[1] ?? 0));
  const { snapshots } = JSON.parse(await read(`metadata/v${Math.max(...versions)}.metadata.json`));
  const list = snapshots.at(-1)['manifest-list'];
  const files = [];
  for (const { path, files: count } of decodeManifestList(await readFile(new URL(list)), list))
    for (const file of count > 0 ? decodeManifest(await read(path), path) : [])
      files.push({ content: new Uint8Array(await read(file.path)) });
  return (await rowsOf(...files)).map(({ value }) => `${value}`).sort();
}
