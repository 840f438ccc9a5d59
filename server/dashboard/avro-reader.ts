/**
 * Decodes Avro's binary encoding to readable JSON: longs keep every digit, and a union is shown as its value. Both data
 * and schema are untrusted.
 */

/** @returns JSON */
export type Decoder = (reader: AvroReader) => string;

type Schema = string | Schema[] | ComplexSchema;

interface ComplexSchema {
  readonly type: Schema;
  readonly name?: string;
  readonly namespace?: string;
  readonly fields: readonly { readonly name: string; readonly type: Schema }[];
  readonly symbols: readonly string[];
  readonly items: Schema;
  readonly values: Schema;
  readonly size: number;
}

/**
 * Limit on the total length of all decoded values, each counted with its nested values. A few bytes can declare an
 * array of 2^60 nulls.
 */
const MAX_CHARACTERS = 4_000_000;

const utf8 = new TextDecoder('utf-8', { ignoreBOM: true });
const quoted = (text: string): string => JSON.stringify(text);
const quotedBytes = (bytes: Uint8Array): string =>
  quoted(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''));
const viewOf = (bytes: Uint8Array): DataView => new DataView(bytes.buffer, bytes.byteOffset, bytes.length);

const PRIMITIVES: Readonly<Record<string, Decoder>> = {
  null: () => 'null',
  boolean: (reader) => `${reader.take(1)[0] !== 0}`,
  int: (reader) => `${reader.long()}`,
  long: (reader) => `${reader.long()}`,
  float: (reader) => `${viewOf(reader.take(4)).getFloat32(0, true)}`,
  double: (reader) => `${viewOf(reader.take(8)).getFloat64(0, true)}`,
  bytes: (reader) => quotedBytes(reader.bytes()),
  string: (reader) => quoted(reader.text()),
};

export class AvroReader {
  readonly budget: { characters: number };
  #rest: Uint8Array;

  constructor(bytes: Uint8Array, budget: { characters: number } = { characters: MAX_CHARACTERS }) {
    this.#rest = bytes;
    this.budget = budget;
  }

  get left(): number {
    return this.#rest.length;
  }

  take(count: number): Uint8Array {
    if (!(count >= 0 && count <= this.left)) throw new Error('unexpected end of data');
    const taken = this.#rest.subarray(0, count);
    this.#rest = this.#rest.subarray(count);
    return taken;
  }

  /** A zigzag varint, seven bits per byte. */
  long(): bigint {
    for (let value = 0n, shift = 0n; shift < 70n; shift += 7n) {
      const [byte = 0] = this.take(1);
      value |= BigInt(byte & 0x7f) << shift;
      if (byte < 0x80) return (value >> 1n) ^ -(value & 1n);
    }
    throw new Error('a number is too long');
  }

  bytes(): Uint8Array {
    return this.take(Number(this.long()));
  }

  text(): string {
    return utf8.decode(this.bytes());
  }

  oneOf<T>(choices: readonly T[]): T {
    const choice = choices[Number(this.long())];
    if (choice === undefined) throw new Error('a union or enum index is out of range');
    return choice;
  }

  /** The items of an array or map. */
  blocks<T>(item: () => T): T[] {
    const items: T[] = [];
    for (let count = Number(this.long()); count !== 0; count = Number(this.long())) {
      if (count < 0) this.long(); // skip the block's size in bytes
      for (let i = 0; i < Math.abs(count); i++) items.push(item());
    }
    return items;
  }
}

/**
 * Builds the decoder for a schema. `space` is the enclosing namespace, and `named` holds the types defined so far, by
 * full name.
 */
export function decoderOf(
  schema: Schema,
  space = '',
  named: Map<string, Decoder> = new Map(Object.entries(PRIMITIVES)),
): Decoder {
  const counted: Decoder = (reader) => {
    const json = decode(reader);
    reader.budget.characters -= json.length;
    if (reader.budget.characters < 0) throw new Error('the value is too large');
    return json;
  };
  const name = fullName(schema, space);
  // registered before its fields, which may refer to it
  if (name !== undefined) named.set(name, counted);
  const within = name?.split('.').slice(0, -1).join('.') ?? space;
  const decode =
    typeof schema === 'string'
      ? (named.get(`${space}.${schema}`) ?? named.get(schema) ?? throwUnknownType(schema))
      : complexDecoder(schema, (inner) => decoderOf(inner, within, named));
  return counted;
}

function complexDecoder(schema: ComplexSchema | Schema[], decoder: (inner: Schema) => Decoder): Decoder {
  if (Array.isArray(schema)) {
    const branches = schema.map(decoder);
    return (reader) => reader.oneOf(branches)(reader);
  }
  switch (schema.type) {
    case 'record':
    case 'error': {
      const fields = schema.fields.map(({ name, type }) => [quoted(name), decoder(type)] as const);
      return (reader) => `{${fields.map(([name, field]) => `${name}:${field(reader)}`)}}`;
    }
    case 'array': {
      const item = decoder(schema.items);
      return (reader) => `[${reader.blocks(() => item(reader))}]`;
    }
    case 'map': {
      const value = decoder(schema.values);
      return (reader) => `{${reader.blocks(() => `${quoted(reader.text())}:${value(reader)}`)}}`;
    }
    case 'enum':
      return (reader) => quoted(reader.oneOf(schema.symbols));
    case 'fixed':
      return (reader) => quotedBytes(reader.take(schema.size));
    default:
      return decoder(schema.type ?? throwUnknownType('without a name'));
  }
}

function fullName(schema: Schema, space: string): string | undefined {
  if (typeof schema === 'string' || Array.isArray(schema) || schema.name === undefined) return undefined;
  const { name, namespace = space } = schema;
  return name.includes('.') || !namespace ? name : `${namespace}.${name}`;
}

function throwUnknownType(name: string): never {
  throw new Error(`the schema has an unknown type ${name}`);
}
