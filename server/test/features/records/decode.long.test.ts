import avsc from 'avsc';
import { afterAll, expect, test } from 'vitest';
import { startPlantedNode } from '../../support/planted-node.ts';

const node = await startPlantedNode();
afterAll(() => node.stop());

const register = async (subject, schema, more = {}) =>
  (
    await node.api(`/subjects/${subject}/versions`, {
      schema: typeof schema === 'string' ? schema : JSON.stringify(schema),
      ...more,
    })
  ).id;
const base64 = (...parts) => Buffer.concat(parts.map((part) => Buffer.from(part))).toString('base64');
const frame = (id) => [0, 0, 0, 0, id];
const search = async (topic, user = 'admin') => (await node.requestAs(user, `topics/${topic}/search?decode`)).records;
const valuesOf = async (topic, user?) =>
  (await search(topic, user)).map(({ decodedValue }) => decodedValue?.json ?? decodedValue?.error);

const CITY = { type: 'record', name: 'City', fields: [{ name: 'name', type: 'string' }] };
const OSLO = avsc.Type.forSchema(CITY).toBuffer({ name: 'Oslo' });
const MONEY = 'syntax = "proto3"; message Money { enum Currency { EUR = 0; NOK = 1; } Currency currency = 1; }';
const ids = {
  key: await register('mixed-key', '"long"'),
  avro: await register('mixed-value', CITY),
  json: await register('events', { type: 'object' }, { schemaType: 'JSON' }),
  money: await register('money', MONEY, { schemaType: 'PROTOBUF' }),
  proto: await register('bills-value', 'syntax = "proto3"; import "money.proto"; message Bill { Money total = 1; }', {
    schemaType: 'PROTOBUF',
    references: [{ name: 'money.proto', subject: 'money', version: 1 }],
  }),
};
await node.api('topics', { name: 'mixed' });
await node.api('topics/mixed/records', {
  records: [
    {
      keyBase64: base64(frame(ids.key), [0xfe, ...Array(8).fill(0xff), 1]),
      valueBase64: base64(frame(ids.avro), OSLO),
    },
    { valueBase64: base64(frame(ids.json), '{"id":9007199254740993}') },
    { valueBase64: base64(frame(ids.proto), [0, 10, 2, 8, 1]) },
    { valueBase64: base64(OSLO), headers: [{ key: '__value_schema_id', valueBase64: base64(frame(ids.avro)) }] },
    { valueBase64: base64(frame(ids.avro), [100]) },
    { valueBase64: base64(frame(200), OSLO) },
    { value: 'plain text' },
    { key: 'deleted' },
  ],
});

test('a search decodes keys and values of each schema type, and gives the reason where it cannot', async () => {
  expect(await valuesOf('mixed')).toEqual([
    '{"name":"Oslo"}',
    '{"id":9007199254740993}',
    '{"total":{"currency":"NOK"}}',
    '{"name":"Oslo"}',
    'it does not fit version 1 of mixed-value: name: a length of 50, with 0 bytes left',
    'the registry has no schema 200',
    undefined,
    undefined,
  ]);
  expect((await search('mixed'))[0].decodedKey).toMatchObject({ json: '9223372036854775807', subject: 'mixed-key' });
  expect((await node.api('topics/mixed/search')).records[0].decodedValue).toBeUndefined();
});

test('a reader sees only what the subjects that they may describe decode, including referenced ones', async () => {
  await node.addUser('ann', 'read topic mixed', 'describe topic bills');
  expect((await valuesOf('mixed', 'ann')).slice(0, 3)).toEqual([
    '{"name":"Oslo"}',
    `you may not describe any subject of schema ${ids.json}`,
    `you may not describe every subject that schema ${ids.proto} refers to`,
  ]);
  const record = { valueBase64: base64(frame(ids.json), '{}') };
  expect((await node.requestAs('ann', 'decode', record)).decodedValue).toEqual({
    error: expect.stringMatching(/may not/),
  });
  expect((await node.requestAs('ann', 'subjects')).subjects.map(({ name }) => name)).toEqual([
    'bills-value',
    'mixed-key',
    'mixed-value',
  ]);
  expect(await node.requestAs('ann', 'subjects/money')).toMatchObject({ code: 'NOT_AUTHORIZED' });
});

test("values without a schema id are decoded with the topic's schema, also after it has changed", async () => {
  await register('cities', CITY);
  await node.api('topics', { name: 'plain', settings: { valueSchema: 'cities' } });
  await node.api('topics/plain/records', { records: [{ valueBase64: base64(OSLO) }] });
  await register('cities', { ...CITY, fields: [...CITY.fields, { name: 'size', type: 'int', default: 0 }] });
  const long = avsc.Type.forSchema(CITY).toBuffer({ name: 'x'.repeat(10_000) });
  await node.api('topics/plain/records', { records: [OSLO, long].map((name) => ({ valueBase64: base64(name, [4]) })) });
  expect((await search('plain')).map(({ decodedValue }) => decodedValue)).toMatchObject([
    { version: 1, json: '{"name":"Oslo"}' },
    { version: 2, json: '{"name":"Oslo","size":2}' },
    { version: 2, isTruncated: true },
  ]);
  const { decodedValue } = await node.api('decode', { topic: 'plain', valueBase64: base64(long, [4]) });
  expect(JSON.parse(decodedValue.json).name).toHaveLength(10_000);
});

test('a value without a schema id is not decoded if another version may have written it', async () => {
  const fields = ['x', 'y'].map((name) => ({ name, type: 'int' }));
  await register('points', { ...CITY, fields });
  await node.api('topics', { name: 'points', settings: { valueSchema: 'points' } });
  await node.api('topics/points/records', { records: [4, 2].map((y) => ({ valueBase64: base64([2, y]) })) });
  await register('points', { ...CITY, fields: fields.toReversed() });
  expect(await valuesOf('points')).toEqual([
    'it has no schema id, and the versions of points disagree: version 2 reads {"y":1,"x":2}, and version 1 reads {"x":1,"y":2}',
    '{"y":1,"x":1}',
  ]);
  for (const query of ['', '?permanent=true'])
    await node.api(`/subjects/points/versions/1${query}`, undefined, 'DELETE');
  expect((await valuesOf('points'))[0]).toContain('a version of points was permanently deleted');
});

test('a payload of 2 MiB is decoded, and a larger one is not', async () => {
  const decode = async (length) =>
    (await node.api('decode', { valueBase64: base64(frame(ids.json), `"${'x'.repeat(length - 2)}"`) })).decodedValue;
  expect(await decode(2 ** 21)).toMatchObject({ isTruncated: true });
  expect(await decode(2 ** 21 + 1)).toEqual({ error: 'it is larger than 2097152 bytes' });
});

test('subjects are searched and paged, and show their versions, references and topics', async () => {
  expect(await node.api('subjects?search=MIXED&skip=1')).toMatchObject({
    total: 2,
    subjects: [{ name: 'mixed-value', type: 'AVRO', topics: [{ name: 'mixed', side: 'value', isChecked: false }] }],
  });
  expect((await node.api('subjects/money')).shown).toMatchObject({ schema: MONEY, referencedBy: ['bills-value'] });
  await node.api('/subjects/cities/versions/1', undefined, 'DELETE');
  expect(await node.api('subjects/cities?version=1')).toMatchObject({
    compatibility: 'BACKWARD',
    versions: [{ version: 2 }, { version: 1, deleted: true }],
    shown: { version: 1, deleted: true },
    topics: [{ name: 'plain', isChecked: true }],
  });
  expect(await node.requestAs('admin', 'subjects/cities?version=3')).toMatchObject({ code: 'SCHEMA_VERSION_UNKNOWN' });
  expect(await node.requestAs('admin', 'subjects/none')).toMatchObject({ code: 'SUBJECT_UNKNOWN' });
});
