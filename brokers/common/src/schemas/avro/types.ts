/** Avro schemas, parsed by avsc and converted to plain data. */
import avsc from 'avsc';
import type { Source } from '../format.ts';
import { isObject, type JsonObject, parseJson } from '../json-text.ts';

export type AvroType = PlainType & { readonly logical?: LogicalType };

/** It affects only how a value is decoded, not whether it is valid. */
export interface LogicalType {
  readonly name: string;
  /** For a decimal. */
  readonly scale: number;
}

type PlainType =
  | { readonly kind: 'null' | 'boolean' | 'int' | 'long' | 'float' | 'double' | 'bytes' | 'string' }
  | { readonly kind: 'array' | 'map'; readonly of: AvroType }
  | { readonly kind: 'union'; readonly branches: readonly AvroType[] }
  | (NamedType & { readonly kind: 'fixed'; readonly size: number })
  | (NamedType & { readonly kind: 'enum'; readonly symbols: readonly string[]; readonly hasDefault: boolean })
  | (NamedType & { readonly kind: 'record'; readonly fields: readonly AvroField[] });

export interface NamedType {
  readonly name: string;
  readonly aliases: readonly string[];
}

export interface AvroField extends NamedType {
  readonly type: AvroType;
  readonly hasDefault: boolean;
}

/** The fields of avsc's types, depending on their kind. Its declarations omit some of them. */
interface AvscType extends NamedType {
  readonly typeName: string;
  readonly itemsType: AvscType;
  readonly valuesType: AvscType;
  readonly types: readonly AvscType[];
  readonly size: number;
  readonly symbols: readonly string[];
  readonly default?: string;
  readonly fields: readonly (NamedType & { readonly type: AvscType })[];
}

type Options = Partial<avsc.ForSchemaOptions>;

const KINDS: ReadonlySet<string> = new Set([
  ...['null', 'boolean', 'int', 'long', 'float', 'double', 'bytes', 'string'],
  ...['array', 'map', 'fixed', 'enum', 'record', 'error'],
]);

/** @throws if the schema is invalid */
export function avroTypeOf({ schema, imports }: Source): AvroType {
  const defaults = new Map<object, unknown>();
  const logicalTypes = new Map<AvscType, LogicalType>();
  const bare = new WeakSet<object>();
  // avsc requires a union's default to match its first branch, as Avro did before 1.12, and rejects large longs, so
  // defaults are checked here instead
  const typeHook = (given: unknown, options: Options): avsc.Type | undefined => {
    // avsc resolves a named type only from its bare name
    if (isObject(given) && typeof given.type === 'string' && !KINDS.has(given.type))
      return avsc.Type.forSchema(given.type, options);
    if (isObject(given) && typeof given.logicalType === 'string' && given.fields === undefined) {
      const { logicalType: name, ...plain } = given;
      const type = parse(plain, options);
      logicalTypes.set(type, { name, scale: typeof given.scale === 'number' ? given.scale : 0 });
      return type as unknown as avsc.Type; // it is an avsc.Type at run time
    }
    if (!isObject(given) || !Array.isArray(given.fields) || bare.has(given)) return undefined;
    const fields: readonly JsonObject[] = given.fields;
    const stripped = { ...given, fields: fields.map(({ default: _, ...field }) => field) };
    bare.add(stripped);
    const record = parse(stripped, options);
    for (const [index, field] of (record.fields ?? []).entries())
      if (fields[index]?.default !== undefined) defaults.set(field, fields[index].default);
    return record as unknown as avsc.Type; // it is an avsc.Type at run time
  };
  const options: Options = { registry: Object.create(null), wrapUnions: true, noAnonymousTypes: true, typeHook };
  for (const text of new Set(imports.map((one) => one.schema))) parse(parseJson(text), options);
  const converted = new Map<AvscType, AvroType>();
  const root = convert(parse(parseJson(schema), options));
  for (const [field, value] of defaults) {
    const { name, type } = field as AvscType['fields'][number]; // added by typeHook
    if (!isDefaultOf(convert(type), value))
      throw new Error(`the default of the field ${name}, ${JSON.stringify(value)}, is not of its type`);
  }
  return root;

  function convert(type: AvscType): AvroType {
    const logical = logicalTypes.get(type);
    return logical === undefined ? convertPlain(type) : { ...convertPlain(type), logical };
  }

  function convertPlain(type: AvscType): AvroType {
    const known = converted.get(type);
    if (known !== undefined) return known;
    const { typeName: kind, name, aliases } = type;
    if (kind === 'array') return { kind, of: convert(type.itemsType) };
    if (kind === 'map') return { kind, of: convert(type.valuesType) };
    if (kind.startsWith('union')) return { kind: 'union', branches: type.types.map(convert) };
    if (kind === 'fixed') return { kind, name, aliases, size: type.size };
    if (kind === 'enum') return { kind, name, aliases, symbols: type.symbols, hasDefault: type.default !== undefined };
    if (kind !== 'record' && kind !== 'error') return { kind } as AvroType; // the remaining kinds are primitive
    const fields: AvroField[] = [];
    const record: AvroType = { kind: 'record', name, aliases, fields };
    converted.set(type, record);
    for (const field of type.fields)
      fields.push({
        name: field.name,
        aliases: field.aliases,
        type: convert(field.type),
        hasDefault: defaults.has(field),
      });
    return record;
  }
}

/** Avoids `avsc.parse`, which treats a string as a file name. */
function parse(json: unknown, options: Options): AvscType {
  // the casts are safe: avsc validates its input, and its result has the fields of `AvscType`
  return avsc.Type.forSchema(json as avsc.Schema, options) as unknown as AvscType;
}

function isDefaultOf(type: AvroType, value: unknown): boolean {
  switch (type.kind) {
    case 'null':
      return value === null;
    case 'boolean':
      return typeof value === 'boolean';
    case 'int':
      return typeof value === 'number' && (value | 0) === value;
    case 'long':
      return Number.isInteger(value);
    case 'float':
    case 'double':
      return typeof value === 'number' || value === 'NaN' || value === 'Infinity' || value === '-Infinity';
    case 'bytes':
    case 'string':
    case 'fixed':
      return typeof value === 'string';
    case 'enum':
      return typeof value === 'string' && type.symbols.includes(value);
    case 'array':
      return Array.isArray(value) && value.every((item) => isDefaultOf(type.of, item));
    case 'map':
      return isObject(value) && Object.values(value).every((item) => isDefaultOf(type.of, item));
    case 'union':
      return type.branches.some((branch) => isDefaultOf(branch, value));
    case 'record':
      return (
        isObject(value) &&
        type.fields.every(({ name, type: inner, hasDefault }) =>
          Object.hasOwn(value, name) ? isDefaultOf(inner, value[name]) : hasDefault,
        )
      );
  }
}
