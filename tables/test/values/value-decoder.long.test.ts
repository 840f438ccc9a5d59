import { StorageError } from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { framed, openEncoder } from '../parquet/harness.ts';

const { table, schemas } = openEncoder(afterAll);
const failure = (value, text) => ({ value: Buffer.from(value), error: expect.stringContaining(text) });

test('finds the schema by id, by guid, in a header, or without any', async () => {
  const events = table('AVRO');
  const id = await events.register('int');
  const { guid } = (await (await schemas.registry()).catalog()).schema(id);
  const inHeader = { value: Buffer.of(6), headers: [{ key: '__value_schema_id', value: framed(id) }] };
  const rows = await events.write(
    framed(id, [2]),
    Buffer.from(`01${guid.replaceAll('-', '')}04`, 'hex'),
    inHeader,
    [8],
    null,
  );
  expect(rows).toEqual([...[1, 2, 3, 4].map((value) => ({ data: { value } })), {}]);
});

test('plain Avro may look like a schema id, unless the topic requires one', async () => {
  const [any, confluent] = [table('AVRO'), table('AVRO', { schemaFraming: 'confluent' })];
  for (const events of [any, confluent]) await events.register('double');
  expect(await any.write(Buffer.alloc(8))).toEqual([{ data: { value: 0 } }]);
  expect(await confluent.write(Buffer.alloc(8))).toEqual([failure(Buffer.alloc(8), 'schema id 0')]);
});

test('follows references, but does not decode with the schema of another subject', async () => {
  const [places, events] = [table('JSON'), table('JSON')];
  const foreign = framed(await places.register({ type: 'string' }), '"a"');
  await events.register({ properties: { at: { $ref: 'place' } } }, [
    { name: 'place', subject: places.name, version: 1 },
  ]);
  expect(await events.write('{"at":"a"}', foreign)).toEqual([
    { data: { at: 'a' } },
    failure(foreign, 'not a version of'),
  ]);
});

test('decodes with earlier and soft-deleted versions', async () => {
  const events = table('AVRO');
  const id = await events.register('int');
  await events.register('double');
  await (await schemas.registry()).delete(events.name, 1, false);
  const rows = await events.write(framed(id, [2]), Float64Array.of(0.1).buffer, [4]);
  expect(rows).toEqual([{ data: { value: 1 } }, { data: { value_double: 0.1 } }, { data: { value: 2 } }]);
});

test('says why a value does not decode', async () => {
  const events = table('JSON');
  expect(await events.write('1')).toEqual([failure('1', 'has no schema')]);
  await events.register({ properties: { n: { type: 'integer' } } });
  const [large, ...rows] = await events.write(Buffer.alloc(2 ** 21 + 1, '1'), '{', '{"n":1.5}');
  expect([large.error, large.value.length]).toEqual(['the value is larger than 2097152 bytes', 2 ** 21 + 1]);
  expect(rows).toEqual([failure('{', 'not JSON'), failure('{"n":1.5}', 'n: must be an integer')]);
});

test('fails instead of writing errors while the registry cannot catch up', async () => {
  const error = new StorageError('META_UNAVAILABLE', 'no leader');
  const behind = { registry: async () => ({ catalog: () => Promise.reject(error) }) };
  await expect(openEncoder(onTestFinished, { schemas: behind }).table('JSON').write('1')).rejects.toBe(error);
});

test.each([
  [
    'AVRO',
    { type: 'array', items: ['long', 'string', { type: 'map', values: 'boolean' }] },
    [6, 0, 9, 2, 2, 97, 4, 2, 2, 97, 1, 0, 0],
  ],
  [
    'PROTOBUF',
    'syntax = "proto3"; message M { repeated uint64 a = 1; M m = 2; map<bool, string> s = 3; }',
    [10, 2, 1, 2, 18, 2, 8, 1, 26, 5, 8, 1, 18, 1, 97],
  ],
  ['JSON', { properties: { a: { type: 'array', items: { type: 'integer' } }, b: {} } }, '{"a":[1000,20],"b":"text"}'],
])('each mutated %s value is decoded or kept', async (type, schema, valid) => {
  const [events, random] = [table(type), new SeededRandom(1)];
  await events.register(schema);
  const mutate = (byte) => (random.next() < 0.08 ? byte ^ (1 << (random.next() * 8)) : byte);
  const values = Array.from({ length: 500 }, () => Buffer.from(valid).map(mutate));
  const rows = await events.write(...values);
  expect(rows).toHaveLength(values.length);
  expect(new Set(rows.map(({ error }) => error === undefined)).size).toBe(2);
  for (const [at, row] of rows.entries())
    if (row.data === undefined || row.error) expect(row).toEqual(failure(values[at], 'the value'));
});
