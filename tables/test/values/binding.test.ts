import { expect, test } from 'vitest';
import { BASE_COLUMNS } from '../../src/schema.ts';
import { bind } from '../../src/values/binding.ts';
import { jsonReader } from '../../src/values/json-schema.ts';
import { fieldsOf } from '../parquet/harness.ts';

const struct = (...fields) => ({ kind: 'struct', fields });
const evolve = (...shapes) => shapes.reduce((columns, shape) => bind(shape, columns).columns, BASE_COLUMNS);
const describeFields = (columns) =>
  [...fieldsOf(columns)].map(([path, { id, type }]) => `${id} ${path} ${type.type ?? type}`);

function convert({ shape, value }, columns = BASE_COLUMNS) {
  const [binding, row] = [bind(shape, columns), { isPartial: false, freeBytes: 1000 }];
  return { columns: binding.columns, cells: binding.convert(value, row), isPartial: row.isPartial };
}

function readJson(schema, text) {
  return jsonReader({ type: 'JSON', schema: JSON.stringify(schema), imports: [] })(Buffer.from(text), false);
}

test.each([
  ['int', 'long', 2, ['12 a long']],
  ['long', 'int', 1, ['12 a long']],
  ['float', 'double', 2, ['12 a double']],
  ['long', 'double', 2, ['12 a long', '13 a_double double']],
  ['string', 'binary', 2, ['12 a string', '13 a_binary binary']],
  ['binary', 'string', 1, ['12 a binary']],
  ['string', 'json', 2, ['12 a string', '13 a_json string']],
  ['int', { kind: 'list', of: 'int' }, 2, ['12 a int', '13 a_list list', '14 a_list.element int']],
])('a field changes from %j to %j', (from, to, schemaId, fields) => {
  const versions = [struct(['a', from]), struct(['a', to])];
  const columns = evolve(...versions);
  expect(describeFields(columns)).toEqual(fields);
  expect(columns.schema['schema-id']).toBe(schemaId);
  for (const version of versions) expect(bind(version, columns).columns).toBe(columns);
});

test('a new field never takes the column that was named for another', () => {
  const shape = struct(['a_double', 'double'], ['a', 'double']);
  const columns = evolve(struct(['a', 'int']), struct(['a', 'double']));
  expect(convert({ shape, value: new Map(Object.entries({ a: 1, a_double: 2 })) }, columns).cells).toEqual([
    undefined,
    1,
    2,
  ]);
});

test('column names are unique regardless of case, and have no punctuation', () => {
  const names = ['id', 'ID', 'Id', 'a.b', '', '__proto__', 'größe'];
  const objectOf = (member) => Object.fromEntries(names.map((name, at) => [name, member(at)]));
  const { columns, cells } = convert(
    readJson({ properties: objectOf(() => ({ type: 'integer' })) }, JSON.stringify(objectOf((at) => at))),
  );
  expect([...fieldsOf(columns).keys()]).toEqual(['id', 'ID_long', 'Id_long_2', 'a_b', '_', '__proto__', 'größe']);
  expect(cells).toEqual([...names.keys()]);
});

test.each([1, 300])('fields beyond the limits get no column, with names of %i characters', (length) => {
  const names = Array.from({ length: 1200 }, (_, at) => `${at}`.padEnd(length, 'é'));
  const shape = struct(...names.map((name) => [name, { kind: 'map', of: 'decimal(38, 10)' }]));
  const { columns, isPartial } = convert({ shape, value: new Map([[names.at(-1), new Map()]]) });
  expect(isPartial).toBe(true);
  expect(columns.lastColumnId).toBeLessThanOrEqual(1010);
  expect(Buffer.byteLength(JSON.stringify(columns))).toBeLessThanOrEqual(100_000);
});

test('a schema that expands exponentially keeps its outer fields', () => {
  const level = (at) => ({
    properties: Object.fromEntries([...'abcd'].map((name) => [name, { $ref: `#/definitions/d${at + 1}` }])),
  });
  const definitions = Object.fromEntries(Array.from({ length: 30 }, (_, at) => [`d${at}`, at < 29 ? level(at) : {}]));
  const { cells, isPartial } = convert(readJson({ ...level(0), definitions }, '{"d":{"d":{"d":{"d":{"d":1}}}}}'));
  expect([cells[3][3][3][3], isPartial]).toEqual(['{"d":1}', false]);
});
