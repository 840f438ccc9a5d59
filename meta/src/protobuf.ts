/**
 * The subset of the protobuf wire format that etcd's and Meta's messages need: numbers, bytes, strings and nested
 * messages.
 */

/**
 * Maps a field name to `type number`, optionally prefixed with `repeated`. The type is a scalar type or a message name.
 */
export type Fields = Readonly<Record<string, string>>;
type Value = number | bigint | boolean | string | Uint8Array | Message | readonly Message[];
export interface Message {
  readonly [field: string]: Value | null | undefined;
}

interface Field {
  readonly name: string;
  readonly type: string;
  readonly number: number;
  readonly isMany: boolean;
}

/** `int64` is a number, exact up to 2^53; `uint64` a bigint. */
const VARINT_TYPES = new Set(['bool', 'int32', 'int64', 'uint64']);
const DEFAULTS: Readonly<Record<string, Value>> = {
  bool: false,
  int32: 0,
  int64: 0,
  uint64: 0n,
  string: '',
  bytes: Buffer.alloc(0),
};

export class Protobuf {
  readonly #types: ReadonlyMap<string, readonly Field[]>;

  constructor(schema: Readonly<Record<string, Fields>>) {
    this.#types = new Map(Object.entries(schema).map(([name, fields]) => [name, fieldsOf(fields)]));
  }

  encode(type: string, message: Message): Buffer {
    const parts: Uint8Array[] = [];
    for (const { name, type: inner, number, isMany: isRepeated } of this.#fields(type)) {
      const value = message[name];
      if (value === undefined || value === null) continue;
      for (const one of isRepeated ? (value as readonly Message[]) : [value]) {
        if (VARINT_TYPES.has(inner)) {
          parts.push(varint(number * 8), varint(one as number | bigint | boolean));
          continue;
        }
        const bytes =
          one instanceof Uint8Array
            ? one
            : typeof one === 'string'
              ? Buffer.from(one)
              : this.encode(inner, one as Message);
        parts.push(varint(number * 8 + 2), varint(bytes.length), bytes);
      }
    }
    return Buffer.concat(parts);
  }

  /** Absent fields get their type's default value, and absent messages `null`. Byte fields are views into `bytes`. */
  decode(type: string, bytes: Buffer): Message {
    const fields = this.#fields(type);
    const message: Record<string, Value | null> = {};
    for (const { name, type: inner, isMany: isRepeated } of fields)
      message[name] = isRepeated ? [] : (DEFAULTS[inner] ?? null);
    const reader = new Reader(bytes);
    while (!reader.isAtEnd) {
      const tag = Number(reader.varint());
      const value = reader.value(tag % 8);
      const field = fields.find(({ number }) => number === Math.floor(tag / 8));
      if (field === undefined) continue;
      const decoded = this.#decoded(field.type, value);
      if (field.isMany) (message[field.name] as Message[]).push(decoded as Message);
      else message[field.name] = decoded;
    }
    return message;
  }

  #decoded(type: string, value: bigint | Buffer): Value {
    if (typeof value === 'bigint') {
      if (type === 'uint64') return value;
      return type === 'bool' ? value !== 0n : Number(BigInt.asIntN(type === 'int32' ? 32 : 64, value));
    }
    if (type === 'bytes') return value;
    return type === 'string' ? value.toString() : this.decode(type, value);
  }

  #fields(type: string): readonly Field[] {
    const fields = this.#types.get(type);
    if (fields === undefined) throw new Error(`unknown protobuf message type ${type}`);
    return fields;
  }
}

/** Parses the messages of a `.proto` file without nested definitions. Field names are converted to camel case. */
export function messagesOf(source: string): Record<string, Fields> {
  const messages: Record<string, Fields> = {};
  for (const [, message = '', body = ''] of source.replaceAll(/\/\/.*/g, '').matchAll(/message (\w+) \{(.*?)\}/gs)) {
    const fields: Record<string, string> = {};
    for (const [, type, name = '', number] of body.matchAll(/((?:repeated )?\w+) (\w+) = (\d+);/g))
      fields[name.replaceAll(/_(.)/g, (_, letter: string) => letter.toUpperCase())] = `${type} ${number}`;
    messages[message] = fields;
  }
  return messages;
}

function fieldsOf(fields: Fields): Field[] {
  return Object.entries(fields).map(([name, text]) => {
    const [number, type = '', rule] = text.split(' ').reverse();
    return { name, type, number: Number(number), isMany: rule === 'repeated' };
  });
}

function varint(value: number | bigint | boolean): Uint8Array {
  const bytes: number[] = [];
  // a negative number is sent as its two's complement in 64 bits, also in an `int32` field
  let left = BigInt.asUintN(64, BigInt(value));
  for (; left > 127n; left >>= 7n) bytes.push(Number(left & 127n) | 128);
  bytes.push(Number(left));
  return Uint8Array.from(bytes);
}

class Reader {
  readonly #bytes: Buffer;
  #at = 0;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  get isAtEnd(): boolean {
    return this.#at >= this.#bytes.length;
  }

  varint(): bigint {
    let value = 0n;
    for (let shift = 0n; shift < 70n; shift += 7n) {
      const byte = this.#bytes.readUInt8(this.#at++);
      value |= BigInt(byte & 127) << shift;
      if (byte < 128) return value;
    }
    throw new RangeError('a protobuf varint exceeds 64 bits');
  }

  value(wireType: number): bigint | Buffer {
    if (wireType === 0) return this.varint();
    const length = wireType === 2 ? Number(this.varint()) : wireType === 1 ? 8 : wireType === 5 ? 4 : Number.NaN;
    const end = this.#at + length;
    if (!(end <= this.#bytes.length))
      throw new RangeError('a protobuf field is truncated or has an unsupported wire type');
    const value = this.#bytes.subarray(this.#at, end);
    this.#at = end;
    return value;
  }
}
