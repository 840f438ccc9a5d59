import avsc from 'avsc';
import protobuf from 'protobufjs';
import { afterAll, describe, expect, test } from 'vitest';
import { framed, openEncoder } from '../parquet/harness.ts';

const { table } = openEncoder(afterAll);
const hex = (text) => Buffer.from(text, 'hex');
const record = (name, fields) => ({
  type: 'record',
  name,
  fields: Object.entries(fields).map(([name, type]) => ({ name, type })),
});
const avro = (schema, value) => avsc.Type.forSchema(schema, { wrapUnions: true }).toBuffer(value);
const logical = (type, logicalType) => ({ type, logicalType, precision: 50, scale: 2 });

describe('Avro', () => {
  test.each([
    ['long', 'ffffffffffffffffff01', 'long', -(2n ** 63n)],
    ['bytes', '02ff', 'binary', hex('ff')],
    [{ type: 'fixed', name: 'F', size: 1 }, 'ff', 'binary', hex('ff')],
    [{ type: 'enum', name: 'E', symbols: ['A', 'B'] }, '02', 'string', 'B'],
    [logical('int', 'date'), '01', 'date', -1],
    [logical('long', 'timestamp-millis'), '01', 'timestamptz', -1000n],
    [logical('long', 'local-timestamp-micros'), '02', 'timestamp', 1n],
    [logical('long', 'timestamp-nanos'), '02', 'long', 1n],
    [logical('bytes', 'decimal'), '02ce', 'decimal(38, 2)', -0.5],
    [record('Empty', {}), '', 'string', '{}'],
  ])('%j', async (schema, bytes, type, value) => {
    const events = table('AVRO');
    await events.register(schema);
    expect(await events.write(hex(bytes))).toEqual([{ data: { value } }]);
    expect(events.types()).toEqual({ value: type });
  });

  test.each([
    [logical('long', 'timestamp-millis'), 'feffffffffffffffff01'],
    [logical('int', 'date'), 'feffffff0f'],
    [logical('bytes', 'decimal'), `22${'7f'.repeat(17)}`],
  ])('keeps the bytes of a value that is out of range: %j', async (schema, bytes) => {
    const events = table('AVRO');
    await events.register(schema);
    expect(await events.write(hex(bytes))).toEqual([{ data: {}, value: hex(bytes) }]);
  });

  test('a union has a field for each branch, and a recursive field is JSON', async () => {
    const events = table('AVRO');
    const schema = record('Node', {
      is: ['null', 'int', record('a.On', { n: 'int' }), record('a.Off', { n: 'int' })],
      next: ['null', 'Node'],
    });
    await events.register(schema);
    const rows = await events.write(
      avro(schema, { is: { 'a.Off': { n: 1 } }, next: { Node: { is: { int: 2 }, next: null } } }),
    );
    expect(rows).toEqual([{ data: { is: { a_Off: { n: 1 } }, next: '{"is":{"int":2},"next":null}' } }]);
  });

  test('keeps the bytes of a value that would expand to millions of nulls', async () => {
    const events = table('AVRO');
    const wide = record('Wide', Object.fromEntries(Array.from({ length: 500 }, (_, at) => [`f${at}`, 'int'])));
    const schema = { type: 'array', items: ['null', wide] };
    await events.register(schema);
    const value = avro(schema, Array(10_000).fill(null));
    expect(await events.write(value)).toEqual([{ data: {}, value }]);
  });
});

describe('Protobuf', () => {
  test('scalars, enums, maps, oneofs and recursion', async () => {
    const events = table('PROTOBUF');
    const schema = `syntax = "proto3"; enum E { A = 0; B = 1; } message M {
      sint64 big = 1; uint32 count = 2; uint64 huge = 3; repeated E states = 4; map<int32, string> names = 5;
      oneof choice { bool yes = 6; string why = 7; } float zero = 8; Tree tree = 9; }
      message Tree { repeated Tree children = 1; }`;
    await events.register(schema);
    const type = protobuf.parse(schema).root.lookupType('M');
    const same = { names: { 5: 'five' }, yes: false };
    const value = {
      ...same,
      big: '-9007199254740993',
      count: 2 ** 32 - 1,
      huge: `${2n ** 63n}`,
      states: [1, 9],
      tree: { children: [{}] },
    };
    expect(await events.write(type.encode(value).finish())).toEqual([
      {
        data: {
          ...same,
          big: -9_007_199_254_740_993n,
          count: 2n ** 32n - 1n,
          huge: 2 ** 63,
          states: ['B', '9'],
          zero: 0,
          tree: { children: ['{"children":[]}'] },
        },
      },
    ]);
  });

  test('well-known types, with the bytes if a timestamp has nanoseconds', async () => {
    const events = table('PROTOBUF');
    await events.register(`syntax = "proto3"; import "google/protobuf/timestamp.proto"; message M {
      google.protobuf.Timestamp at = 1; google.protobuf.Duration took = 2; google.protobuf.Int32Value n = 3; }`);
    expect(await events.write(hex('0a020801120208021a00'), hex('0a0310e907'))).toEqual([
      { data: { at: 1_000_000n, took: expect.closeTo(2, 9), n: 0 } },
      { data: { at: 1n }, value: hex('0a0310e907') },
    ]);
  });

  test('names any message but the first, and keeps the bytes of extensions and unknown fields', async () => {
    const events = table('PROTOBUF');
    const id = await events.register(
      'syntax = "proto2"; message A { optional int32 n = 1; extensions 2 to 3; } message B { optional int32 n = 1; }',
    );
    expect(
      await events.write(framed(id, hex('000801')), framed(id, hex('02020802')), hex('08031001'), hex('2001')),
    ).toEqual([
      { data: { n: 1 } },
      { data: { n: 2, _message: 'B' } },
      { data: { n: 3 }, value: hex('08031001') },
      { value: hex('2001'), error: expect.stringContaining('A has no field 4') },
    ]);
  });
});

describe('JSON Schema', () => {
  const [integer, number, string] = ['integer', 'number', 'string'].map((type) => ({ type }));

  test.each([
    [integer, '9007199254740993', { value: 9_007_199_254_740_993n }],
    [number, '0.30000000000000004', { value: 0.1 + 0.2 }],
    [{ enum: ['a', null] }, '"a"', { value: 'a' }],
    [{ oneOf: [{ type: 'null' }, integer] }, '1', { value: 1n }],
    [{ type: ['string', 'integer'] }, '"1"', { value: '"1"' }],
    [true, '{"a": 12345678901234567890123}', { value: '{"a":12345678901234567890123}' }],
    [{ type: 'array', items: [integer, string] }, '[1,"a"]', { value: ['1', '"a"'] }],
    [{ type: 'object', additionalProperties: number }, '{"a":1}', { value: { a: 1 } }],
    [{ allOf: [{ properties: { a: number } }, { properties: { b: string } }] }, '{"a":1,"b":""}', { a: 1, b: '' }],
    [{ properties: { next: { $ref: '#' } } }, '{"next":{"next":1}}', { next: '{"next":1}' }],
  ])('%j', async (schema, text, data) => {
    const events = table('JSON');
    await events.register(schema);
    expect(await events.write(text)).toEqual([{ data }]);
  });

  test.each([
    [{ properties: { a: number } }, '{"a":1,"extra":2}', { a: 1 }],
    [{ properties: { a: number } }, '5', undefined],
    [{ properties: { a: number } }, 'null', undefined],
    [integer, '9223372036854775808', {}],
    [number, '9007199254740993', { value: 2 ** 53 }],
    [string, '"\\ud800"', { value: '\ufffd' }],
  ])('keeps the bytes if the columns of %j cannot hold %s', async (schema, text, data) => {
    const events = table('JSON');
    await events.register(schema);
    expect(await events.write(text)).toEqual([{ data, value: Buffer.from(text) }]);
  });
});
