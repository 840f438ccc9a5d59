import { malformed } from '../errors.ts';
import type { Reader } from '../wire/reader.ts';
import { ZERO_UUID } from '../wire/uuid.ts';
import { Writer } from '../wire/writer.ts';
import { structReader, structWriter } from './struct-code.ts';
import type { Decoded, Encodable, Field, Fields, FieldType, List, MessageTable, Primitive } from './table.ts';
import { fieldOf, inRange } from './table.ts';

/** Encodes and decodes one version of one message. */
export interface Codec<T extends MessageTable> {
  readonly flexible: boolean;
  /** @throws KAFKA_REQUEST_INVALID */
  decode(reader: Reader): Decoded<T>;
  encode(writer: Writer, message: Encodable<T>): void;
  /** Interruptible variants for large messages. */
  decodeSteps(reader: Reader): Generator<undefined, Decoded<T>>;
  encodeSteps(writer: Writer, message: Encodable<T>): Generator<undefined, void>;
}

const compiled = new WeakMap<MessageTable, Codec<MessageTable>[]>();

/** Returns the codec for a version of the table. It is compiled on first use into one closure per field. */
export function codecOf<T extends MessageTable>(table: T, version: number): Codec<T> {
  const versions = compiled.get(table) ?? [];
  if (versions.length === 0) compiled.set(table, versions);
  const codec = versions[version] ?? compile(table, version);
  versions[version] = codec;
  // safe because the cache is keyed by the table
  return codec as unknown as Codec<T>;
}

function compile(table: MessageTable, version: number): Codec<MessageTable> {
  if (!inRange(version, table.versions)) throw new RangeError(`version ${version} is not in ${table.versions}`);
  const flexible = inRange(version, table.flexible);
  const type = compileStruct(table.fields, { version, flexible });
  return {
    flexible,
    // The cast is safe because a struct decodes to an object with exactly the table's fields.
    decode: (reader) => type.read(reader) as Decoded<MessageTable>,
    encode: (writer, message) => type.write(writer, message),
    *decodeSteps(reader) {
      return (
        type.inSteps === undefined ? type.read(reader) : yield* type.inSteps.read(reader)
      ) as Decoded<MessageTable>;
    },
    *encodeSteps(writer, message) {
      if (type.inSteps === undefined) type.write(writer, message);
      else yield* type.inSteps.write(writer, message);
    },
  };
}

interface Scope {
  readonly version: number;
  readonly flexible: boolean;
}

/** Values are `unknown` here. The types in table.ts check them at the boundary. */
interface CompiledType {
  /** The minimum encoded size, used to bound an array's length by the remaining bytes. */
  readonly minBytes: number;
  read(reader: Reader): unknown;
  write(writer: Writer, value: unknown): void;
  /** Set for types that can be long: non-integer arrays and the structs that contain them. */
  readonly inSteps?:
    | {
        read(reader: Reader): Generator<undefined, unknown>;
        write(writer: Writer, value: unknown): Generator<undefined, void>;
      }
    | undefined;
}

interface CompiledField extends CompiledType {
  readonly name: string;
  readonly tag: number | undefined;
  readonly absent: unknown;
}

type Message = Record<string, unknown>;

function compileStruct(fields: Fields, scope: Scope): CompiledType {
  const plain: CompiledField[] = [];
  const tagged: CompiledField[] = [];
  const defaults: [string, unknown][] = [];
  for (const [name, spec] of Object.entries(fields)) {
    const field = fieldOf(spec);
    if (!inRange(scope.version, field.versions)) defaults.push([name, defaultOf(field)]);
    else (field.tag === undefined ? plain : tagged).push(compileField(name, field, scope));
  }
  for (const field of tagged) defaults.push([field.name, field.absent]);
  const readTags = scope.flexible ? tagReader(tagged) : undefined;
  const struct: CompiledType = {
    minBytes: plain.reduce((sum, field) => sum + field.minBytes, scope.flexible ? 1 : 0),
    read: structReader(plain, defaults, readTags),
    write: structWriter(plain, scope.flexible ? tagged : undefined, writeTags),
  };
  if (plain.every((field) => field.inSteps === undefined)) return struct;
  return {
    ...struct,
    inSteps: {
      *read(reader) {
        const message: Message = {};
        for (const field of plain)
          message[field.name] = field.inSteps === undefined ? field.read(reader) : yield* field.inSteps.read(reader);
        for (const [name, value] of defaults) message[name] = value;
        readTags?.(reader, message);
        return message;
      },
      *write(writer, value) {
        const message = value as Message; // as above
        for (const field of plain) {
          const own = message[field.name];
          const given = own === undefined ? field.absent : own;
          if (field.inSteps === undefined) field.write(writer, given);
          else yield* field.inSteps.write(writer, given);
        }
        if (scope.flexible) writeTags(writer, message, tagged);
      },
    },
  };
}

function tagReader(tagged: readonly CompiledField[]): (reader: Reader, message: Message) => void {
  const byTag = new Map(tagged.map((field) => [field.tag, field]));
  return (reader, message) => {
    let last = -1;
    for (let count = reader.tagCount(); count > 0; count--) {
      const tag = reader.uvarint();
      if (tag <= last) throw malformed(`tagged field ${tag} after ${last}`);
      last = tag;
      const size = reader.uvarint();
      const before = reader.remaining;
      const field = byTag.get(tag);
      // a newer client may send tags that this table does not know
      if (field === undefined) reader.skip(size);
      else {
        message[field.name] = field.read(reader);
        if (before - reader.remaining !== size)
          throw malformed(`tagged field ${tag} declares ${size} bytes but takes ${before - reader.remaining}`);
      }
    }
  };
}

function writeTags(writer: Writer, message: Message, tagged: readonly CompiledField[]): void {
  const present = tagged.filter((field) => message[field.name] !== undefined && message[field.name] !== field.absent);
  writer.uvarint(present.length);
  for (const field of present) {
    writer.uvarint(field.tag ?? 0);
    const inner = new Writer();
    field.write(inner, message[field.name]);
    writer.sized(inner);
  }
}

function compileField(name: string, field: Field, scope: Scope): CompiledField {
  const nullable = field.nullable !== undefined && inRange(scope.version, field.nullable);
  return { name, tag: field.tag, absent: defaultOf(field), ...compileType(field.type, nullable, scope) };
}

function compileType(type: FieldType, nullable: boolean, scope: Scope): CompiledType {
  const { minBytes, read, write, inSteps } = compileAny(type, nullable, scope);
  // giving every type the same object shape makes the calling loops 20% faster
  return { minBytes, read, write, inSteps };
}

function compileAny(type: FieldType, nullable: boolean, scope: Scope): CompiledType {
  if (typeof type === 'string') return compilePrimitive(type, nullable, scope.flexible);
  if (isArray(type)) return compileArray(type[0], nullable, scope);
  return nullable ? nullableStruct(compileStruct(type, scope)) : compileStruct(type, scope);
}

/** A nullable struct is preceded by a presence byte. */
function nullableStruct(struct: CompiledType): CompiledType {
  return {
    minBytes: 1,
    read: (reader) => (reader.int8() < 0 ? null : struct.read(reader)),
    write(writer, value) {
      writer.int8(value === null ? -1 : 1);
      if (value !== null) struct.write(writer, value);
    },
  };
}

function compileArray(elementType: Primitive | Fields, nullable: boolean, { version, flexible }: Scope): CompiledType {
  const element = compileType(elementType, false, { version, flexible });
  const lengthIn = (reader: Reader): number | null => orNull(reader.arrayLength(flexible, element.minBytes), nullable);
  const begin = (writer: Writer, value: unknown): List<unknown> => {
    // The cast is safe because `Encodable` checks the values in the handlers.
    const values = value as List<unknown> | null;
    writer.arrayLength(values === null ? -1 : values.length, flexible);
    return values ?? [];
  };
  const array: CompiledType = {
    minBytes: flexible ? 1 : 4,
    read(reader) {
      const length = lengthIn(reader);
      if (length === null) return null;
      const values = new Array<unknown>(length);
      for (let i = 0; i < length; i++) values[i] = element.read(reader);
      return values;
    },
    write(writer, value) {
      const values = begin(writer, value);
      for (let i = 0; i < values.length; i++) element.write(writer, values.at(i));
    },
  };
  if (typeof elementType === 'string' && elementType.startsWith('int')) return array;
  const { inSteps } = element;
  return {
    ...array,
    inSteps: {
      *read(reader) {
        const length = lengthIn(reader);
        if (length === null) return null;
        const values: unknown[] = [];
        for (let i = 0; i < length; i++) {
          values.push(inSteps === undefined ? element.read(reader) : yield* inSteps.read(reader));
          yield;
        }
        return values;
      },
      *write(writer, value) {
        const values = begin(writer, value);
        for (let i = 0; i < values.length; i++) {
          if (inSteps === undefined) element.write(writer, values.at(i));
          else yield* inSteps.write(writer, values.at(i));
          yield;
        }
      },
    },
  };
}

/** The casts are safe because `Encodable` checks the values in the handlers. */
function compilePrimitive(type: Primitive, nullable: boolean, flexible: boolean): CompiledType {
  switch (type) {
    case 'int8':
      return { minBytes: 1, read: (r) => r.int8(), write: (w, v) => w.int8(v as number) };
    case 'int16':
      return { minBytes: 2, read: (r) => r.int16(), write: (w, v) => w.int16(v as number) };
    case 'uint16':
      return { minBytes: 2, read: (r) => r.uint16(), write: (w, v) => w.uint16(v as number) };
    case 'int32':
      return { minBytes: 4, read: (r) => r.int32(), write: (w, v) => w.int32(v as number) };
    case 'int64':
      return { minBytes: 8, read: (r) => r.int64(), write: (w, v) => w.int64(v as number) };
    case 'float64':
      return { minBytes: 8, read: (r) => r.float64(), write: (w, v) => w.float64(v as number) };
    case 'bool':
      return { minBytes: 1, read: (r) => r.bool(), write: (w, v) => w.bool(v as boolean) };
    case 'uuid':
      return { minBytes: 16, read: (r) => r.uuid(), write: (w, v) => w.uuid(v as string) };
    case 'string':
      return {
        minBytes: flexible ? 1 : 2,
        read: (r) => orNull(r.string(flexible), nullable),
        write: (w, v) => w.string(v as string | null, flexible),
      };
    case 'bytes':
      return {
        minBytes: flexible ? 1 : 4,
        read: (r) => orNull(r.bytes(flexible), nullable),
        write: (w, v) => w.bytes(v as Uint8Array | null, flexible),
      };
    case 'records':
      return {
        minBytes: flexible ? 1 : 4,
        read: (r) => orNull(r.bytes(flexible), nullable),
        write: (w, v) => w.records(v as readonly Uint8Array[] | null, flexible),
      };
  }
}

function orNull<V>(value: V | null, nullable: boolean): V | null {
  if (value === null && !nullable) throw malformed('a field that is not nullable is null');
  return value;
}

/** The value of a field in versions that lack it. */
function defaultOf(field: Field): unknown {
  if (field.default !== undefined) return field.default;
  if (isArray(field.type)) return EMPTY_ARRAY;
  switch (field.type) {
    case 'bool':
      return false;
    case 'string':
      return '';
    case 'uuid':
      return ZERO_UUID;
    case 'bytes':
    case 'records':
      return Buffer.alloc(0);
    case 'int8':
    case 'int16':
    case 'uint16':
    case 'int32':
    case 'int64':
    case 'float64':
      return 0;
    default:
      return undefined;
  }
}

const EMPTY_ARRAY: readonly never[] = Object.freeze([]);

function isArray(type: FieldType): type is readonly [Primitive | Fields] {
  return Array.isArray(type);
}
