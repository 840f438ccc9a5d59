import { parquetMetadata } from 'hyparquet';
import { afterAll, expect, test } from 'vitest';
import { takeChunk } from '../../src/parquet/chunk.ts';
import { FileWriter } from '../../src/parquet/file-writer.ts';
import { layoutOf } from '../../src/parquet/layout.ts';
import { appendFile } from '../../src/parquet/merge.ts';
import { BASE_COLUMNS } from '../../src/schema.ts';
import { batchOf, fieldsOf, framed, NOW, openEncoder, requestOf, rowsOf, withoutNulls } from './harness.ts';
import { RandomValues } from './random-values.ts';

const { encoder, table } = openEncoder(afterAll);
const rawFile = async (records, options = {}) =>
  (await encoder.encode(requestOf([batchOf(records, options)]))).files[0];
const asNumbers = (value) =>
  JSON.parse(JSON.stringify(value, (_, one) => (typeof one === 'bigint' ? Number(one) : one)));

test('joins small files into one row group', async () => {
  const files = [
    await rawFile([{ key: Buffer.of(1) }]),
    await rawFile([{ timestamp: NOW + 9 }, {}], { baseOffset: 5 }),
  ];
  const merged = await encoder.merge(
    files.map(({ content }) => content),
    BASE_COLUMNS,
  );
  expect(await rowsOf(merged)).toEqual(await rowsOf(...files));
  expect(merged.stats).toMatchObject({ rows: 3, offsets: [0, 6], timestamps: [NOW, NOW + 9] });
  expect(parquetMetadata(merged.content).row_groups).toHaveLength(1);
});

test.each([1, 2, 3, 4, 5, 6, 7, 8])('random values survive evolution and merging, seed %i', async (seed) => {
  const [random, events] = [new RandomValues(seed), table('AVRO')];
  const [expected, payloads] = [[null], []];
  await events.write(null);
  for (let version = 0, schema = random.record(); version < 3; version++, schema = random.evolve(schema)) {
    const [id, before] = [await events.register(schema), fieldsOf(events.columns)];
    // earlier versions come first, so the columns change in the middle of a file
    payloads.push(...random.samples(schema, 15).map(({ value, bytes }) => ({ value, bytes: framed(id, bytes) })));
    await events.write(...payloads.map(({ bytes }) => bytes));
    expected.push(...payloads.map(({ value }) => withoutNulls(value)));
    const after = fieldsOf(events.columns);
    for (const [path, field] of before) expect(after.get(path).id).toBe(field.id);
    expect(new Set([...after.values()].map((field) => field.id)).size).toBe(after.size);
  }
  // row groups are copied with the first size, and joined with the second
  for (const groupBytes of [1, 2 ** 24]) {
    const writer = new FileWriter(layoutOf(events.columns.schema.fields));
    for (const file of events.files) appendFile(writer, file, groupBytes);
    const merged = writer.finish();
    expect(asNumbers((await rowsOf(merged)).map(({ data }) => data))).toEqual(expected);
    expect(merged.counts.at(-1)).toMatchObject({ values: expected.length, nulls: undefined });
    expect(merged.counts).toEqual((await encoder.merge(events.files, events.columns)).counts);
    expect(merged.stats).toMatchObject({ rows: expected.length, offsets: [0, 44], timestamps: [NOW, NOW] });
  }
});

test('bounds of floating-point numbers include both zeros, and are absent with NaN', async () => {
  const events = table('AVRO');
  await events.register('double');
  for (const numbers of [
    [0, 2],
    [1, Number.NaN],
    [Number.NaN, 1],
  ])
    await events.write(...numbers.map((number) => Float64Array.of(number).buffer), null);
  const files = [...events.files, (await encoder.merge(events.files, events.columns)).content];
  const statistics = files.map((file) => parquetMetadata(file).row_groups[0].columns.at(-1).meta_data.statistics);
  expect(statistics).toEqual([
    { min_value: -0, max_value: 2, null_count: 1n },
    { null_count: 1n },
    { null_count: 1n },
    { null_count: 3n },
  ]);
});

test('counts the nulls of a copied chunk that has no statistics', () => {
  const layout = layoutOf(BASE_COLUMNS.schema.fields);
  const [source, copy] = [new FileWriter(layout), new FileWriter(layout)];
  for (const key of [null, Buffer.of(1), null]) source.addRow([0, 0, 0, key, null, [], null]);
  copy.addGroup((_, index) => ({ ...takeChunk(source.columns[index]), statistics: undefined }));
  expect(copy.finish().counts.map(({ nulls }) => nulls)).toEqual([0, 0, 0, 2, 3, 3, 3, 3, undefined]);
});

test('refuses to drop a column', async () => {
  const events = table('JSON');
  await events.register({ type: 'integer' });
  await events.write('1');
  await expect(encoder.merge(events.files, BASE_COLUMNS)).rejects.toThrow('no INT64 column with id 12');
});

test('refuses a small file whose values are damaged', async () => {
  const file = Buffer.from((await rawFile([{ value: Buffer.from('intact') }])).content);
  file.write('broken', file.indexOf('intact'));
  await expect(encoder.merge([file], BASE_COLUMNS)).rejects.toMatchObject({ code: 'IO_ERROR' });
});

test.each([1, 2, 3, 4])(
  'truncating keeps exactly the rows below the end, also with newer columns, seed %i',
  async (seed) => {
    const [random, events] = [new RandomValues(seed), table('AVRO')];
    const written = [];
    for (let version = 0, schema = random.record(); version < 3; version++, schema = random.evolve(schema)) {
      const [id, samples] = [await events.register(schema), random.samples(schema, 15)];
      await events.write(...samples.map(({ bytes }) => framed(id, bytes)));
      written.push(samples.slice(0, 7).map(({ value }) => withoutNulls(value)));
    }
    const truncated = async (file) =>
      asNumbers((await rowsOf(await encoder.truncate(file, events.columns, [7]))).map(({ data }) => data));
    const { content } = await encoder.merge(events.files, events.columns);
    expect(await truncated(content)).toEqual(written.flat());
    expect(await truncated(events.files[0])).toEqual(written[0]);
    expect(await encoder.truncate(content, events.columns, [])).toBeUndefined();
  },
);
