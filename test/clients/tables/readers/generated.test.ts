/** Generated schemas, changes, records and filters. Each exception for a reader is shown in reader-faults.test.ts. */
import { describe, expect, test } from 'vitest';
import {
  type Condition,
  comparable,
  expectedRow,
  type Filter,
  matches,
  midnight,
  type Row,
  sqlOf,
  undecodableRecord,
  valueAt,
} from '../rows.ts';
import { registerShape } from './formats.ts';
import { type Reader, Readers, RUST, WAYS } from './readers.ts';
import { columnsOf, Shapes } from './shapes.ts';

const FIRST_SEED = Number(process.env.ROBUST_TEST_SEED ?? 1);
/** The node merges files after 16 commits. */
const COMMITS = 18;
const CHANGES_AT = [1, 3, 5, COMMITS];
const CHECKS_AT = [2, 5, COMMITS - 1, COMMITS];
const SHARD_COUNTS = [3, 130, 260];
const TOP_LEVEL = {
  shard: 'int',
  offset: 'long',
  timestamp: 'timestamp',
  key: 'binary',
  value: 'binary',
  error: 'binary',
  headers: 'list',
};

interface Subject {
  readonly topic: string;
  readonly shapes: Shapes;
  /** The type with which each column began. */
  readonly types: Map<string, string>;
  readonly beganUntyped: boolean;
  readonly hasChanged: boolean;
}

describe.each(['kept', 'expired'])('with %s snapshots', (history) => {
  const isExpired = history === 'expired';
  const readers = new Readers({ sets: isExpired ? ['tables.graceMs=1s'] : [] });
  const cases = (['AVRO', 'PROTOBUF', 'JSON'] as const).map(
    (format, at) => [format, FIRST_SEED + at + 3 * Number(isExpired)] as const,
  );

  test.each(cases)('%s, seed %i: every reader returns what the log holds', async (format, seed) => {
    const { site } = readers;
    const [topic, shapes, beganUntyped] = [`seed${seed}`, new Shapes(format, seed), seed % 2 === 0];
    const types = new Map(Object.entries(TOP_LEVEL));
    const shardCount = SHARD_COUNTS[seed % SHARD_COUNTS.length];
    const shards = [0, shapes.pick([...Array(shardCount).keys()]), shardCount - 2, shardCount - 1];
    await site.createTopic(topic, { shards: shardCount });
    let count = 0;
    if (beganUntyped) {
      await site.produce(topic, [{ value: 'untyped', timestamp: midnight(9) }]);
      await site.published(topic, ++count);
    }
    const versions = [];
    for (let commit = 1; commit <= COMMITS; commit++) {
      if (CHANGES_AT.includes(commit)) {
        const shape = commit === 1 ? shapes.struct() : shapes.change(versions[0].shape);
        versions.unshift({ shape, write: await registerShape(site, topic, format, shape) });
        for (const [path, type] of columnsOf(shape)) types.set(path, types.get(path) ?? type);
      }
      if (commit === 1) await site.run('robust-server', 'topic', 'alter', topic, '--table-schema', `${topic}-value`);
      const values = [versions[0], versions[0], shapes.pick(versions)].map(({ shape, write }) =>
        write(shapes.value(shape)),
      );
      if (shapes.chance(0.4)) values.push(shapes.pick([{ value: null }, undecodableRecord('online')]));
      const records = values.map((value, at) => ({
        ...value,
        // the table's first record determines whether its first file has `data`
        shard: commit === 1 ? shardCount - 1 : shapes.pick(shards),
        key: shapes.pick([null, '', 'key']),
        // yesterday's files are merged, while today's are too few and keep their columns
        timestamp: midnight(at === 0 || commit > 6 ? 1 : shapes.pick([0, 1])) + commit,
      }));
      await site.produce(topic, records);
      count += records.length;
      await site.untilTable(topic, ({ rows }) => rows === count);
      if (!CHECKS_AT.includes(commit)) continue;
      if (isExpired) await site.untilTable(topic, ({ snapshots }) => snapshots === 1);
      await expectSameAsLog(readers, { topic, shapes, types, beganUntyped, hasChanged: versions.length > 1 }, count);
    }
    const [java, python] = await readers.plannedRows(topic, shards);
    expect(java, "the scans that Iceberg's Java library plans").toEqual(python);
    const condition = sqlOf([['timestamp', '<', new Date(midnight(0))]]);
    const files = await site.python.call<string[]>('read_pyiceberg', 'planned_files', {
      table: await site.addressOf(topic),
      condition,
    });
    expect(files.length, 'files of the merged day').toBeLessThan(COMMITS / 2);
  });
});

async function expectSameAsLog(readers: Readers, subject: Subject, count: number): Promise<void> {
  const [{ site }, { topic }] = [readers, subject];
  const table = await readers.settled(topic, count);
  const all = comparable(
    (await site.python.call<Row[]>('kafka_client', 'consume', { brokers: site.brokers, topic })).map(expectedRow),
  );
  expect(all).toHaveLength(count);
  const generated = filtersFor(subject, all);
  const select = (filter: Filter) => all.filter((row) => matches(row, filter));
  for (const [reader, ways] of Object.entries(WAYS)) {
    const filters = generated.filter((filter) => filter.every((condition) => isSupported(reader, condition, subject)));
    const whole = reader === RUST && subject.hasChanged ? [] : [[], ...filters.slice(-2)];
    const visible = (rows: Row[]) =>
      ['ClickHouse', 'PyIceberg'].includes(reader) ? rows.map(withoutEmptyMembers) : rows;
    for (const way of ways) {
      const label = (filter: Filter) => `${reader}, ${way}, ${count} rows, where ${sqlOf(filter)}`;
      for (const [at, rows] of (await readers.scan(reader, way, table, whole)).entries())
        expect.soft(visible(rows), label(whole[at])).toEqual(visible(select(whole[at])));
      for (const [at, offsets] of (await readers.offsets(reader, way, table, filters)).entries())
        expect.soft(offsets, label(filters[at])).toEqual(
          select(filters[at])
            .map(({ offset }) => offset)
            .sort((a, b) => a - b),
        );
    }
  }
}

/** Operands come from the rows, so that some equal the files' bounds. */
function filtersFor({ shapes, types }: Subject, rows: readonly Row[]): Filter[] {
  const condition = (column: string): Condition => {
    const value = valueAt(shapes.pick(rows), column);
    if (!['number', 'string'].includes(typeof value) || types.get(column) === 'binary' || shapes.chance(0.2))
      return [column, shapes.pick(['IS', 'IS NOT']), null];
    return [column, shapes.pick(['=', '<', '>=']), column === 'timestamp' ? new Date(value) : value];
  };
  const columns = [...types.keys()];
  const pairs = Array.from({ length: 5 }, () => [shapes.pick(columns), shapes.pick(columns)].map(condition));
  return [[['data', 'IS', null]], ...columns.map((column) => [condition(column)]), ...pairs];
}

function isSupported(reader: Reader, [column, operator, operand]: Condition, subject: Subject): boolean {
  const { types, beganUntyped, hasChanged } = subject;
  if (!column.startsWith('data')) return true;
  const type = types.get(column);
  const isCollection = type === 'list' || type === 'map';
  if (reader === RUST) return !hasChanged;
  if (reader === 'ClickHouse') return !isCollection && type !== 'struct';
  if (reader === 'PyIceberg') return !isCollection && !(type === 'int' && Math.abs(Number(operand)) >= 2 ** 31);
  if (reader === 'DuckDB 1.4' && column === 'data') return operator !== 'IS';
  return !(reader === 'DuckDB 1.4' && beganUntyped && operand !== null);
}

/** For readers that return an empty struct, list or map in place of null. */
function withoutEmptyMembers(row: Row): Row {
  const isEmpty = (value: unknown) => typeof value === 'object' && Object.keys(value ?? {}).length === 0;
  const reviver = (name: string, value: unknown) => (/^(f\d+)?$/.test(name) && isEmpty(value) ? undefined : value);
  return { ...row, data: JSON.parse(JSON.stringify(row.data ?? null), reviver) };
}
