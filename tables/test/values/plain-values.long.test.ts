/** Values without a schema id, in a subject with several versions. */
import { afterAll, expect, test } from 'vitest';
import { framed, openEncoder } from '../parquet/harness.ts';

const { table, schemas } = openEncoder(afterAll);
const registry = await schemas.registry();
const flagged = (value, text) => ({ value: Buffer.from(value), error: expect.stringContaining(text) });
const record = (fields) => ({
  type: 'record',
  name: 'Reading',
  fields: Object.entries(fields).map(([name, type]) => ({ name, type })),
});
const message = (body) => `syntax = "proto3"; message M { ${body} }`;

const [FLOATS, DOUBLE] = [record({ celsius: 'float', humidity: 'float' }), record({ celsius: 'double' })];
const [OLD, NEW] = [Buffer.from(Float32Array.of(21.5, 60).buffer), Buffer.from(Float64Array.of(22.5).buffer)];

async function withVersions(type, ...versions) {
  const events = table(type);
  await registry.setCompatibility(events.name, 'NONE');
  for (const schema of versions) events.id = await events.register(schema);
  return events;
}

async function erase({ name }, version) {
  for (const isPermanent of [false, true]) await registry.delete(name, version, isPermanent);
}

test.each([
  ['other types', 'AVRO', FLOATS, DOUBLE, OLD],
  ['swapped fields', 'AVRO', record({ a: 'int', b: 'int' }), record({ b: 'int', a: 'int' }), [2, 4]],
  ['a reused number', 'PROTOBUF', message('int32 a = 1;'), message('int32 b = 1; int32 a = 2;'), [8, 1]],
  ['another type', 'PROTOBUF', message('int32 a = 1;'), message('bool a = 1;'), [8, 7]],
])('versions that disagree flag the row: %s in %s', async (_, type, first, second, bytes) => {
  const events = await withVersions(type, first, second);
  expect(await events.write(bytes)).toEqual([flagged(bytes, 'versions 1 and 2')]);
  await registry.delete(events.name, 1, false);
  expect(await events.write(bytes)).toEqual([flagged(bytes, 'versions 1 and 2')]);
});

test.each([
  ['a wider integer', 'AVRO', record({ a: 'int' }), record({ a: 'long' }), [2], { a: 1n }],
  ['a wider union', 'AVRO', record({ a: ['int'] }), record({ a: ['int', 'string'] }), [0, 2], { a: { int: 1 } }],
  ['a new field', 'PROTOBUF', message('int32 a = 1;'), message('int32 a = 1; int32 b = 2;'), [8, 1], { a: 1, b: 0 }],
  [
    'a new symbol',
    'PROTOBUF',
    message('enum E { A = 0; } E e = 1;'),
    message('enum E { A = 0; B = 1; } E e = 1;'),
    [8, 1],
    { e: 'B' },
  ],
  [
    'a removed property',
    'JSON',
    { properties: { a: { type: 'number' } } },
    { properties: { b: {} } },
    '{"a":1}',
    { a: 1 },
  ],
])('versions that agree decode the value: %s in %s', async (_, type, first, second, bytes, data) => {
  expect(await (await withVersions(type, first, second)).write(bytes)).toEqual([{ data }]);
});

test('the version in force decides from its first offset, until the subject changes', async () => {
  const events = await withVersions('AVRO', FLOATS, DOUBLE);
  await events.write(OLD);
  events.inForce = { ...events.inForce, from: [1] };
  expect(await events.write(OLD, NEW)).toEqual([flagged(OLD, 'differently'), { data: { celsius: 22.5 }, value: NEW }]);
  await events.register(record({ kelvin: 'double' }));
  await erase(events, 3);
  expect((await events.write(OLD, NEW))[1]).toEqual(flagged(NEW, 'permanently deleted'));
});

test('the version in force does not decide for a dead letter or its retry', async () => {
  const events = await withVersions('AVRO', FLOATS, DOUBLE);
  await events.write(OLD);
  events.inForce = { ...events.inForce, from: [0] };
  const withHeader = (key) => ({ value: OLD, headers: [{ key, value: Buffer.from('1') }] });
  const letters = ['robust.dead.topic', 'robust.dead.retries', 'x-first-death-queue'].map(withHeader);
  expect(await events.write(...letters)).toEqual(letters.map(() => flagged(OLD, 'differently')));
});

test('a permanently deleted version may have written any value, unless that has an id or is JSON', async () => {
  const [avro, json] = [await withVersions('AVRO', FLOATS, DOUBLE), await withVersions('JSON', {}, { type: 'number' })];
  for (const events of [avro, json]) await erase(events, 1);
  expect(await avro.write(OLD, framed(avro.id, NEW))).toEqual([
    flagged(OLD, 'permanently deleted'),
    { data: { celsius: 22.5 } },
  ]);
  expect(await json.write('1')).toEqual([{ data: { value: 1 } }]);
});

test('a table notices that its subject was deleted and registered again', async () => {
  const events = await withVersions('AVRO', FLOATS);
  await events.write(OLD);
  await erase(events, 'all');
  await events.register(DOUBLE);
  expect(await events.write(OLD)).toEqual([flagged(OLD, 'the topic had a schema')]);
});

test.each([
  [14, 'versions 1 and 16'],
  [15, 'versions 1 and 17'],
])('an old version still counts after %i others', async (length, reason) => {
  const others = Array.from({ length }, (_, at) => record({ [`f${at}`]: 'boolean' }));
  expect(await (await withVersions('AVRO', FLOATS, ...others, DOUBLE)).write(OLD)).toEqual([flagged(OLD, reason)]);
});

test('with table.schema, binary values without an id keep their bytes, and no version is in force', async () => {
  const events = table('AVRO', { valueSchema: 'none', table: { schema: '%t' } });
  const id = await events.register(DOUBLE);
  const data = { celsius: 22.5 };
  expect(await events.write(NEW, framed(id, NEW), 'online')).toEqual([
    { data, value: NEW },
    { data },
    flagged('online', 'does not fit'),
  ]);
  expect(events.inForce).toBeUndefined();
});
