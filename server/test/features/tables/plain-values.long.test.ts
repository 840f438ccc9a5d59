/** Avro values without a schema id, whose bytes fit both schemas. */
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { connectAsync } from 'mqtt';
import { expect, test } from 'vitest';
import { rowsOf } from '../../../../tables/test/parquet/harness.ts';
import { run } from '../../support/engine-nodes.ts';
import { portOf, urlOf } from '../../support/node-fixture.ts';
import { Site } from '../snapshots/site.ts';
import { get, tableWith } from './tables.ts';

const [FLOATS, DOUBLE] = [{ celsius: 'float', humidity: 'float' }, { celsius: 'double' }];
const [OLD, NEW] = [Buffer.from(Float32Array.of(21.5, 60).buffer), Buffer.from(Float64Array.of(22.5).buffer)];
const FLAGGED = { value: OLD, error: expect.stringContaining('the topic had a schema') };
const rule = (subject) => [`defaults.valueSchema=${subject}`];

test.each(['altered', 'switched by the configuration', 'erased'])(
  'a value is flagged if its subject was %s before the table began',
  async (change) => {
    const site = await Site.open();
    let node = await site.start('old', rule('first'));
    await register(node, 'first', FLOATS);
    await register(node, 'second', DOUBLE);
    await run(node, 'topic create t');
    await publish(node, OLD);
    if (change === 'altered') await node.storage.alterTopic('t', { valueSchema: 'second' });
    else if (change === 'erased') {
      await replace(node, 'first', DOUBLE);
      await site.create(node, 'one');
      node = await site.restored('one');
    } else {
      await node.stop();
      node = await site.start('old', rule('second'));
    }
    await run(node, 'topic alter t --table-every 1s');
    expect(await lastRow(node, 1)).toEqual(FLAGGED);
  },
);

test('a subject that was erased before the first record flags nothing', async () => {
  const node = await (await Site.open()).start('old', rule('first'));
  await register(node, 'first', FLOATS);
  await run(node, 'topic create t --table-every 1s');
  await replace(node, 'first', DOUBLE);
  await publish(node, NEW);
  expect(await lastRow(node, 1)).toEqual({ data: { celsius: 22.5 } });
});

test('the version in force survives a restart, and is unknown after the restore of a snapshot', async () => {
  const site = await Site.open(['snapshots.dir=./snapshots', ...rule('first')]);
  let node = await site.start();
  for (const fields of [FLOATS, DOUBLE]) await register(node, 'first', fields);
  await run(node, 'topic create t --table-every 1s');
  let rows = 0;
  const write = () => publish(node, NEW).then(() => lastRow(node, ++rows));
  while ((await write()).error !== undefined);
  await node.stop();
  node = await site.start();
  expect(await write()).toEqual({ data: { celsius: 22.5 }, value: NEW });
  expect(await run(node, 'table describe t')).toMatch(/^Ambiguous rows +2 /m);
  expect(await (await fetch(`${urlOf(node)}/metrics`)).text()).toMatch(/^robust_table_ambiguous_rows_total 1$/m);
  await site.create(node, 'one');
  await node.stop();
  node = await site.restored('one');
  await tableWith(node, rows);
  expect(await get(node, 'tables/t')).toMatchObject({ undecoded: rows, ambiguous: 0 });
});

async function register(node, subject, types) {
  const fields = Object.entries(types).map(([name, type]) => ({ name, type }));
  const body = JSON.stringify({ schema: JSON.stringify({ type: 'record', name: 'Reading', fields }) });
  const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body };
  expect((await fetch(`${urlOf(node)}/subjects/${subject}/versions`, request)).status).toBe(200);
}

async function replace(node, subject, types) {
  for (const query of ['', '?permanent=true'])
    expect((await fetch(`${urlOf(node)}/subjects/${subject}${query}`, { method: 'DELETE' })).status).toBe(200);
  await register(node, subject, types);
}

async function publish(node, value) {
  const client = await connectAsync(`mqtt://127.0.0.1:${portOf(node, 'mqtt')}`, { protocolVersion: 5 });
  await client.publishAsync('t', value, { qos: 1 }).finally(() => client.endAsync());
}

async function lastRow(node, count) {
  const folder = join((await tableWith(node, count)).location, 'data');
  const names = (await readdir(folder, { recursive: true })).filter((name) => name.endsWith('.parquet'));
  const files = names.map(async (name) => ({ content: new Uint8Array(await readFile(join(folder, name))) }));
  const rows = await rowsOf(...(await Promise.all(files)));
  const { data, value, error } = rows.find(({ offset }) => Number(offset) === count - 1);
  return { data, value, error };
}
