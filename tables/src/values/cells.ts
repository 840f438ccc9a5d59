/** Converts decoded values to what their columns store. */
import {
  type DecodedValue,
  type LogicalValue,
  PayloadMismatch,
  printJson,
} from '@robustmq/broker-common/internal/schema-parsers';
import { DAY_MS } from '../days.ts';
import { type Cell, LEVEL_BYTES } from '../parquet/file-writer.ts';
import { DECIMAL_DIGITS, MAX_TIMESTAMP, MIN_TIMESTAMP } from '../parquet/layout.ts';
import type { ScalarShape } from './shape.ts';

export interface RowState {
  /** Set if the columns cannot hold all of the value. */
  isPartial: boolean;
  /** A few bytes can stand for many nulls, or for long names. */
  freeBytes: number;
}

type Value = NonNullable<DecodedValue>;

/** @throws PayloadMismatch if the value has another type than its schema declares, as JSON can */
export type Convert = (value: Value, row: RowState) => Cell;

export interface FieldConverter {
  readonly index: number;
  readonly convert: Convert;
}

const DECIMAL_LIMIT = 10n ** BigInt(DECIMAL_DIGITS);
const MIN_NANOS = BigInt(MIN_TIMESTAMP) * 1_000_000n;
const END_NANOS = BigInt(MAX_TIMESTAMP + 1) * 1_000_000n;

const SCALARS: Readonly<Record<string, Convert>> = {
  boolean: (value) => (typeof value === 'boolean' ? value : mismatch('a boolean')),
  int: toInteger,
  long: toInteger,
  float: toDouble,
  double: toDouble,
  date: toDate,
  timestamp: toMicros,
  timestamptz: toMicros,
  string: toText,
  binary: (value, row) => (value instanceof Uint8Array ? value : omit(row)),
  // Protobuf allows a number that has no symbol
  enum: (value, row) => toText(`${value}`, row),
  json: toJson,
};

export function scalarConverter(shape: ScalarShape): Convert {
  return SCALARS[shape] ?? toDecimal;
}

export function structConverter(
  fields: ReadonlyMap<string, FieldConverter>,
  width: number,
  isAssumed: boolean,
): Convert {
  return (value, row) => {
    if (!(value instanceof Map)) return isAssumed ? omit(row) : mismatch('an object');
    const cells = new Array<Cell>(width);
    for (const [name, member] of value) {
      const field = fields.get(name);
      try {
        if (field === undefined) omit(row);
        else if (member !== null) cells[field.index] = field.convert(member, row);
      } catch (thrown) {
        throw PayloadMismatch.within(name, thrown);
      }
    }
    return cells;
  };
}

/** `columns`: how many Parquet columns an element has. */
export function listConverter(convert: Convert, columns: number): Convert {
  return (value, row) => {
    if (!Array.isArray(value)) return mismatch('an array');
    if (!spend(row, value.length * columns * LEVEL_BYTES)) return omit(row);
    return value.map((item) => (item === null ? null : convert(item, row)));
  };
}

export function mapConverter(convert: Convert, columns: number): Convert {
  return (value, row) => {
    if (!(value instanceof Map)) return mismatch('an object');
    if (!spend(row, value.size * columns * LEVEL_BYTES)) return omit(row);
    const cells: Cell[] = [];
    for (const [key, item] of value)
      if (key.isWellFormed()) cells.push(key, item === null ? null : convert(item, row));
      else omit(row);
    return cells;
  };
}

function toInteger(value: Value, row: RowState): Cell {
  if (typeof value === 'bigint') return BigInt.asIntN(64, value) === value ? value : omit(row);
  if (typeof value === 'number' && Math.trunc(value) === value) return Number.isSafeInteger(value) ? value : omit(row);
  const logical = logicalOf(value) ?? mismatch('an integer');
  return logical.kind === 'timestamp' ? logical.nanos : omit(row);
}

function toDouble(value: Value, row: RowState): Cell {
  if (typeof value === 'number') return value;
  if (typeof value === 'bigint') {
    const rounded = Number(value);
    if (rounded < value || rounded > value) row.isPartial = true;
    return rounded;
  }
  const logical = logicalOf(value) ?? mismatch('a number');
  if (logical.kind === 'float') return logical.value;
  row.isPartial = true;
  return logical.kind === 'decimal' ? Number(`${logical.unscaled}e-${logical.scale}`) : null;
}

function toDate(value: Value, row: RowState): Cell {
  const date = logicalOf(value);
  if (date?.kind !== 'date') return omit(row);
  return date.days * DAY_MS >= MIN_TIMESTAMP && date.days * DAY_MS <= MAX_TIMESTAMP ? date.days : omit(row);
}

function toMicros(value: Value, row: RowState): Cell {
  const time = logicalOf(value);
  if (time?.kind !== 'timestamp' || time.nanos < MIN_NANOS || time.nanos >= END_NANOS) return omit(row);
  const rest = time.nanos % 1000n;
  if (rest !== 0n) row.isPartial = true;
  return time.nanos / 1000n - (rest < 0n ? 1n : 0n);
}

function toText(value: Value, row: RowState): Cell {
  if (typeof value !== 'string') return mismatch('a string');
  // UTF-8 cannot hold half of a surrogate pair, which JSON can
  if (!value.isWellFormed()) row.isPartial = true;
  return spend(row, value.length) ? value : omit(row);
}

function toJson(value: Value, row: RowState): Cell {
  const { json, isTruncated } = printJson(value, row.freeBytes);
  return spend(row, json.length) && !isTruncated ? json : omit(row);
}

function toDecimal(value: Value, row: RowState): Cell {
  const logical = logicalOf(value);
  const unscaled =
    logical?.kind === 'decimal' ? logical.unscaled : logical?.kind === 'duration' ? logical.nanos : value;
  return typeof unscaled === 'bigint' && unscaled < DECIMAL_LIMIT && unscaled > -DECIMAL_LIMIT ? unscaled : omit(row);
}

function logicalOf(value: Value): LogicalValue | undefined {
  return typeof value === 'object' && 'kind' in value ? value : undefined;
}

function spend(row: RowState, bytes: number): boolean {
  if (bytes > row.freeBytes) return false;
  row.freeBytes -= bytes;
  return true;
}

function omit(row: RowState): null {
  row.isPartial = true;
  return null;
}

function mismatch(expected: string): never {
  throw new PayloadMismatch(`must be ${expected}`);
}
