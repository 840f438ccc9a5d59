/** Finds, widens or adds a column under `data` for each field of a schema. No column is ever moved or removed. */
import { membersOf } from '../parquet/layout.ts';
import { BASE_COLUMNS, type IcebergType, type PrimitiveType, type TableColumns } from '../schema.ts';
import {
  type Convert,
  type FieldConverter,
  listConverter,
  mapConverter,
  scalarConverter,
  structConverter,
} from './cells.ts';
import { type DataField, docFor, docOf, nameColumn } from './column-names.ts';
import { MAX_FIELDS, type ScalarShape, type Shape, type StructShape } from './shape.ts';

export interface Binding {
  /** The same object as before, if the schema needs no change. */
  readonly columns: TableColumns;
  readonly convert: Convert;
}

interface Bound {
  readonly type: IcebergType;
  readonly convert: Convert;
}

/** The field ids, and the bytes of the columns' JSON, that are in use. */
interface Usage {
  lastId: number;
  bytes: number;
}

const MAX_ID = BASE_COLUMNS.lastColumnId + MAX_FIELDS;
const MAX_COLUMNS_BYTES = 100_000;
/** The most JSON that one field id needs, without its name. */
const BYTES_PER_ID = 72;

/** By the column's type and the value's: the type of the column once it holds both. */
const PROMOTIONS: Readonly<Record<string, PrimitiveType>> = {
  'int long': 'long',
  'long int': 'long',
  'float double': 'double',
  'double float': 'double',
  'double int': 'double',
  'binary string': 'binary',
};

export function bind(shape: StructShape, columns: TableColumns): Binding {
  const { schema, lastColumnId } = columns;
  const usage = { lastId: lastColumnId, bytes: Buffer.byteLength(JSON.stringify(columns)) };
  const fields = [...schema.fields];
  const index = fields.findIndex(({ name }) => name === 'data');
  const data = index < 0 ? addField(fields, 'data', shape, usage) : reuseField(fields, index, shape, usage);
  const convert = data?.convert ?? (() => null);
  if (JSON.stringify(fields) === JSON.stringify(schema.fields)) return { columns, convert };
  const evolved = { ...schema, 'schema-id': schema['schema-id'] + 1, fields };
  return { columns: { lastColumnId: usage.lastId, schema: evolved }, convert };
}

/** Undefined if a limit leaves no room for it. */
function addField(fields: DataField[], name: string, shape: Shape, usage: Usage): FieldConverter | undefined {
  if (usage.lastId >= MAX_ID || usage.bytes + BYTES_PER_ID > MAX_COLUMNS_BYTES) return undefined;
  const naming = nameColumn(name, shape, fields);
  const trial = { ...usage, bytes: usage.bytes + Buffer.byteLength(JSON.stringify(naming)) };
  const id = takeId(trial);
  const bound = bindType(shape, undefined, trial);
  if (bound === undefined || trial.lastId > MAX_ID || trial.bytes > MAX_COLUMNS_BYTES) return undefined;
  Object.assign(usage, trial);
  fields.push({ id, ...naming, required: false, type: bound.type });
  return { index: fields.length - 1, convert: bound.convert };
}

/** Undefined if the column cannot hold the shape. */
function reuseField(fields: DataField[], index: number, shape: Shape, usage: Usage): FieldConverter | undefined {
  const field = fields[index];
  const bound = field && bindType(shape, field.type, usage);
  if (field === undefined || bound === undefined) return undefined;
  fields[index] = { ...field, type: bound.type };
  return { index, convert: bound.convert };
}

function bindType(shape: Shape, old: IcebergType | undefined, usage: Usage): Bound | undefined {
  if (typeof shape === 'string') return typeof old === 'object' ? undefined : bindScalar(shape, old);
  if (typeof old === 'string' || (old !== undefined && old.type !== shape.kind)) return undefined;
  const members = old === undefined ? [] : membersOf(old);
  if (shape.kind === 'struct') return bindStruct(shape, [...members], usage);
  const firstId = members[0]?.id ?? takeId(usage);
  const valueId = shape.kind === 'map' ? (members[1]?.id ?? takeId(usage)) : undefined;
  const inner = bindType(shape.of, members.at(-1)?.type, usage);
  if (inner === undefined) return undefined;
  const type: IcebergType =
    valueId === undefined
      ? { type: 'list', 'element-id': firstId, 'element-required': false, element: inner.type }
      : {
          type: 'map',
          'key-id': firstId,
          key: 'string',
          'value-id': valueId,
          'value-required': false,
          value: inner.type,
        };
  return { type, convert: (valueId === undefined ? listConverter : mapConverter)(inner.convert, leafCount(type)) };
}

function bindScalar(shape: ScalarShape, old: PrimitiveType | undefined): Bound | undefined {
  const own = shape === 'json' || shape === 'enum' ? 'string' : shape;
  const type = old === undefined || old === own ? own : PROMOTIONS[`${old} ${own}`];
  return type && { type, convert: scalarConverter(shape) };
}

function bindStruct(shape: StructShape, fields: DataField[], usage: Usage): Bound | undefined {
  const candidates = Map.groupBy(fields.entries(), ([, field]) => docOf(field));
  const converters = new Map<string, FieldConverter>();
  for (const [name, member] of shape.fields.slice(0, MAX_FIELDS)) {
    let converter: FieldConverter | undefined;
    for (const [index] of candidates.get(docFor(name, member)) ?? [])
      converter ??= reuseField(fields, index, member, usage);
    converter ??= addField(fields, name, member, usage);
    if (converter !== undefined) converters.set(name, converter);
  }
  // Parquet has no empty structs
  if (fields.length === 0) return undefined;
  return {
    type: { type: 'struct', fields },
    convert: structConverter(converters, fields.length, shape.isAssumed === true),
  };
}

function takeId(usage: Usage): number {
  usage.bytes += BYTES_PER_ID;
  return ++usage.lastId;
}

function leafCount(type: IcebergType): number {
  return typeof type === 'string' ? 1 : membersOf(type).reduce((sum, member) => sum + leafCount(member.type), 0);
}
