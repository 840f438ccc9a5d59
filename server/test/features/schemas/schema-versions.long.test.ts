/** Values without a schema id after compatible changes, in the Admin API and in tables. */
import { afterAll, expect, test } from 'vitest';
import { openEncoder } from '../../../../tables/test/parquet/harness.ts';
import { startPlantedNode } from '../../support/planted-node.ts';

const node = await startPlantedNode();
afterAll(() => node.stop());
const { table, schemas } = openEncoder(afterAll);
const registry = await schemas.registry();

const proto = (body) => `syntax = "proto3"; message M { ${body} }`;
const withEnum = (symbols) => `enum E { Z = 0; ${symbols} } E e = 1;`;
const avro = (...fields) => ({ type: 'record', name: 'R', fields });
const int = (name, ...aliases) => ({ name, type: 'int', default: 0, aliases });
const times = (length, make) => Array.from({ length }, (_, at) => make(at));
const VERSIONS = 210;

/** What the Admin API and a table read. Undefined stands for an error. */
async function readings(schemaType, versions, ...values) {
  const events = table(schemaType);
  const { name } = events;
  await registry.setCompatibility(name, 'NONE');
  await node.api(`/config/${name}`, { compatibility: 'NONE' }, 'PUT');
  for (const version of versions) {
    const schema = typeof version === 'string' ? version : JSON.stringify(version);
    await Promise.all([events.register(version), node.api(`/subjects/${name}/versions`, { schemaType, schema })]);
  }
  await node.api('topics', { name, settings: { valueSchema: name } });
  const api = [];
  for (const value of values) {
    const { decodedValue } = await node.api('decode', {
      topic: name,
      valueBase64: Buffer.from(value).toString('base64'),
    });
    api.push(decodedValue.json && JSON.parse(decodedValue.json));
  }
  return [api, (await events.write(...values)).map(({ data }) => data)];
}

test.each([
  ['twice', 'PROTOBUF', ['a', 'b', 'n'].map((name) => proto(`int32 ${name} = 1;`)), [8, 5], { n: 5 }],
  [
    'with its message',
    'PROTOBUF',
    [proto('message A { int32 a = 1; } repeated A a = 1;'), proto('message B { int32 n = 1; } repeated B b = 1;')],
    [10, 2, 8, 5],
    { b: [{ n: 5 }] },
  ],
  ['twice', 'AVRO', [avro(int('a')), avro(int('b', 'a')), avro(int('n', 'b'))], [10], { n: 5 }],
  ['once', 'JSON', ['n', 'b'].map((name) => ({ properties: { [name]: { type: 'number' } } })), '{"n":5}', { n: 5 }],
])('a field that was renamed %s is decoded in %s', async (_, type, versions, value, data) => {
  expect(await readings(type, versions, value)).toEqual([[data], [data]]);
});

test.each([
  ['a rename and a wider type', ['int32 a = 1;', 'uint32 n = 1;'], { n: 1 }, { n: 1n }],
  ['a rename and later an enum', ['int32 a = 1;', 'int32 e = 1;', withEnum('A = 1;')], { e: 'A' }],
  ['renamed symbols', ['A = 1;', 'B = 1;', 'C = 1;'].map(withEnum), { e: 'C' }],
  [
    'a renamed symbol in a list',
    ['A', 'B'].map((name) => `enum E { Z = 0; ${name} = 1; } repeated E e = 1;`),
    { e: ['B'] },
  ],
  [
    'a dropped field and a new enum',
    ['int32 n = 1; bool old = 2;', 'int32 n = 1; enum E { Z = 0; } E e = 3;'],
    { n: 1, e: 'Z' },
  ],
  ['a field became repeated', ['int32 n = 1;', 'repeated int32 all = 1;'], { all: [1] }],
  [
    'a field that it lacks became repeated',
    ['int32 n = 1; string tag = 2;', 'int32 n = 1; repeated string tags = 2;'],
    { n: 1 },
  ],
  ['a replaced field that it lacks', ['int32 n = 1; bool a = 2;', 'int32 n = 1; string b = 2;'], { n: 1 }],
])('a Protobuf value is decoded after %s', async (_, versions, data, row = data) => {
  expect(await readings('PROTOBUF', versions.map(proto), [8, 1])).toMatchObject([[data], [row]]);
});

test.each([
  ['swapped symbols', 'PROTOBUF', ['A = 1; B = 2;', 'B = 1; A = 2;'].map(withEnum).map(proto), [8, 1]],
  ['a symbol that was removed and reused', 'PROTOBUF', ['A = 1;', '', 'B = 1;'].map(withEnum).map(proto), [8, 1]],
  ['another enum', 'PROTOBUF', [withEnum('A = 1;'), 'enum F { X = 0; Y = 1; } F f = 1;'].map(proto), [8, 1]],
  ['a number that was removed and reused', 'PROTOBUF', ['int32 a = 1;', '', 'int32 b = 1;'].map(proto), [8, 5]],
  ['a repeated field with two items', 'PROTOBUF', ['int32 a = 1;', 'repeated int32 b = 1;'].map(proto), [8, 5, 8, 6]],
  ['a new name and type', 'PROTOBUF', ['int32 a = 1;', 'sint32 b = 1;'].map(proto), [8, 5]],
  [
    'a number that became an enum',
    'PROTOBUF',
    ['int32 a = 1;', 'enum E { X = 0; Y = 1; } E b = 1;'].map(proto),
    [8, 1],
  ],
  [
    'swapped optional fields',
    'PROTOBUF',
    ['optional int32 a = 1; optional int32 b = 2;', 'optional int32 b = 1; optional int32 a = 2;'].map(proto),
    [8, 5],
  ],
  ['a replaced field', 'AVRO', [avro(int('a')), avro(int('b'))], [10]],
  ['renamed and swapped fields', 'AVRO', [avro(int('a'), int('b')), avro(int('d', 'b'), int('c', 'a'))], [2, 4]],
  [
    'another type before many additions',
    'PROTOBUF',
    [proto('sint32 n = 1;'), ...times(20, (count) => grown('n', count))],
    [8, 5],
  ],
])('%s in %s leaves the value undecoded', async (_, type, versions, value) => {
  expect(await readings(type, versions, value)).toEqual([[undefined], [undefined]]);
});

test.each([
  ['PROTOBUF', (count) => grown(count < 100 ? 'old' : 'n', count), [8, 5], [8, 5, 0xc0, 12, 1]],
  ['AVRO', (count) => avro(int('n'), ...times(count, (at) => int(`f${at}`))), [10], Array(VERSIONS).fill(10)],
  ['JSON', (count) => ({ properties: { n: { type: 'number' }, [`f${count}`]: {} } }), '{"n":5}', '{"n":5,"f0":1}'],
])('old and new values are decoded after hundreds of versions in %s', async (type, version, ...values) => {
  for (const found of await readings(type, times(VERSIONS, version), ...values))
    expect(found).toMatchObject([{ n: 5 }, { n: 5 }]);
});

function grown(name, count) {
  return proto(`int32 ${name} = 1; ${times(count, (at) => `int32 f${at} = ${at + 2};`).join(' ')}`);
}
