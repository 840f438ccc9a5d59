/** The types of AMQP 1.0, read and written by rhea. */
import rhea from 'rhea';
import { checkedEnd } from './bounds.ts';
import { decodeError } from './condition.ts';

/** A typed value in rhea's representation. */
export interface TypedValue {
  readonly type: { readonly name: string };
  readonly value: unknown;
  readonly descriptor?: TypedValue;
}

type NumericTypeName = 'ubyte' | 'ushort' | 'uint' | 'ulong' | 'byte' | 'short' | 'int' | 'float' | 'double';

interface RheaTypes extends Record<`wrap_${NumericTypeName}`, (value: number) => TypedValue> {
  readonly Reader: new (bytes: Buffer) => { position: number; read(): TypedValue };
  readonly Writer: new (bytes: Buffer) => { write(value: TypedValue): void; toBuffer(): Buffer };
  Null(): TypedValue;
  List32(values: readonly (TypedValue | undefined)[]): TypedValue;
  Map32(keysAndValues: readonly TypedValue[]): TypedValue;
  described(descriptor: TypedValue, value: TypedValue): TypedValue;
  wrap_array(values: readonly unknown[], typeCode: number): TypedValue;
  wrap_boolean(value: boolean): TypedValue;
  wrap_string(value: string): TypedValue;
  wrap_symbol(value: string): TypedValue;
  wrap_binary(value: Uint8Array): TypedValue;
  wrap_uuid(value: Buffer): TypedValue;
  wrap_long(value: Buffer): TypedValue;
  wrap_timestamp(value: Buffer): TypedValue;
}

// rhea's own declarations leave out its reader and writer
export const types = rhea.types as unknown as RheaTypes;

/** Descriptors, by the name in their symbolic form (`amqp:open:list`). */
export const CODE = {
  open: 0x10,
  begin: 0x11,
  attach: 0x12,
  flow: 0x13,
  transfer: 0x14,
  disposition: 0x15,
  detach: 0x16,
  end: 0x17,
  close: 0x18,
  error: 0x1d,
  received: 0x23,
  accepted: 0x24,
  rejected: 0x25,
  released: 0x26,
  modified: 0x27,
  source: 0x28,
  target: 0x29,
  'delete-on-close': 0x2b,
  coordinator: 0x30,
  'sasl-init': 0x41,
  'sasl-response': 0x43,
  header: 0x70,
  'delivery-annotations': 0x71,
  'message-annotations': 0x72,
  properties: 0x73,
  'application-properties': 0x74,
  data: 0x75,
  'amqp-sequence': 0x76,
  'amqp-value': 0x77,
  footer: 0x78,
} as const;

const BY_NAME: ReadonlyMap<string | undefined, number> = new Map(Object.entries(CODE));

/** @throws amqp:decode-error */
export function decode(bytes: Buffer, at: number): { readonly value: TypedValue; readonly end: number } {
  const end = checkedEnd(bytes, at);
  const reader = new types.Reader(bytes);
  reader.position = at;
  try {
    return { value: reader.read(), end };
  } catch {
    throw decodeError('a value has an unknown type');
  }
}

/** A shared buffer for `encode`. Without it, rhea would allocate a kilobyte for each value. */
const SCRATCH = Buffer.allocUnsafeSlow(4096);

export function encode(...values: readonly TypedValue[]): Buffer {
  const writer = new types.Writer(SCRATCH);
  for (const value of values) writer.write(value);
  return Buffer.from(writer.toBuffer());
}

export function described(code: number, value: TypedValue): TypedValue {
  return types.described(types.wrap_ulong(code), value);
}

export function composite(code: number, ...fields: readonly (TypedValue | undefined)[]): TypedValue {
  return described(code, types.List32(fields.slice(0, fields.findLastIndex((field) => field !== undefined) + 1)));
}

/** A map is given as its keys and values in turn. */
export function arrayOf(type: 'string' | 'symbol' | 'map', items: readonly (string | TypedValue[])[]): TypedValue {
  return types.wrap_array(items, { string: 0xb1, symbol: 0xb3, map: 0xd1 }[type]);
}

export function optional<Value>(value: Value | undefined, wrap: (value: Value) => TypedValue): TypedValue | undefined {
  return value === undefined ? undefined : wrap(value);
}

export function codeOf(descriptor: TypedValue | undefined): number | undefined {
  const value = descriptor?.value;
  if (typeof value === 'string') return BY_NAME.get(/^amqp:([a-z-]+):/.exec(value)?.[1]);
  return typeof value === 'number' ? value : undefined;
}

/** The items of a list, a map or an array. */
export function itemsOf(value: TypedValue | undefined): readonly TypedValue[] {
  return Array.isArray(value?.value) ? value.value : [];
}

/** The entries of a map that have a string or a symbol as their key. */
export function entriesOf(map: TypedValue | undefined): [string, TypedValue][] {
  const items = itemsOf(map);
  const entries: [string, TypedValue][] = [];
  for (let i = 0; i < items.length; i += 2) {
    const key = items[i]?.value;
    const value = items[i + 1];
    if (typeof key === 'string' && value !== undefined) entries.push([key, value]);
  }
  return entries;
}

/**
 * The fields of a composite value, by their position in the specification. Null and missing are equivalent; a wrong
 * type is an amqp:decode-error.
 */
export class Fields {
  readonly code: number | undefined;
  readonly #items: readonly TypedValue[];

  constructor(value: TypedValue | undefined) {
    if (value !== undefined && !value.type.name.startsWith('List')) throw decodeError('expected a described list');
    this.code = codeOf(value?.descriptor);
    this.#items = itemsOf(value);
  }

  any(index: number): TypedValue | undefined {
    const item = this.#items[index];
    return item?.value === null ? undefined : item;
  }

  uint(index: number): number | undefined {
    const value = this.any(index)?.value;
    if (value === undefined || (typeof value === 'number' && value === value >>> 0)) return value;
    throw this.#typeError(index, 'an unsigned number');
  }

  requiredUint(index: number): number {
    const value = this.uint(index);
    if (value === undefined) throw this.#typeError(index, 'given');
    return value;
  }

  flag(index: number): boolean {
    const value = this.any(index)?.value ?? false;
    if (typeof value === 'boolean' || value === 0 || value === 1) return Boolean(value);
    throw this.#typeError(index, 'a boolean');
  }

  text(index: number): string | undefined {
    const value = this.any(index)?.value;
    if (value === undefined || typeof value === 'string') return value;
    throw this.#typeError(index, 'a string');
  }

  binary(index: number): Buffer | undefined {
    const value = this.any(index)?.value;
    if (value === undefined || Buffer.isBuffer(value)) return value;
    throw this.#typeError(index, 'binary');
  }

  fields(index: number): Fields {
    return new Fields(this.any(index));
  }

  #typeError(index: number, expected: string): Error {
    const name = Object.entries(CODE).find(([, code]) => code === this.code)?.[0] ?? 'a list';
    return decodeError(`field ${index + 1} of ${name} must be ${expected}`);
  }
}
