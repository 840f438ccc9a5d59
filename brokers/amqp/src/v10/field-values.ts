/** Converts between AMQP 1.0 values and field table values, following RabbitMQ's conversion table. */
import { isUtf8 } from 'node:buffer';
import type { FieldValue } from '../model/message.ts';
import { entriesOf, itemsOf, type TypedValue, types } from './values.ts';

const NUMERIC_FIELD_TYPES: Readonly<Record<string, 'b' | 'B' | 's' | 'u' | 'I' | 'i' | 'f' | 'd'>> = {
  Byte: 'b',
  Ubyte: 'B',
  Short: 's',
  Ushort: 'u',
  Int: 'I',
  SmallInt: 'I',
  Uint: 'i',
  SmallUint: 'i',
  Uint0: 'i',
  Float: 'f',
  Double: 'd',
};

/** Converts an AMQP 1.0 value to a field table value. Undefined if 0-9-1 has no such type. */
export function toFieldValue(typed: TypedValue): FieldValue | undefined {
  const { value } = typed;
  const { name } = typed.type;
  const number = NUMERIC_FIELD_TYPES[name];
  if (number !== undefined) return { type: number, value: Number(value) };
  if (value === null) return { type: 'V', value };
  if (typeof value === 'string') return { type: 'S', value: Buffer.from(value) };
  if (typeof value === 'boolean' || name === 'Boolean') return { type: 't', value: Boolean(value) };
  if (/long/i.test(name)) return { type: 'l', value: BigInt.asIntN(64, longOf(typed)) };
  if (name === 'Timestamp') {
    const seconds = secondsOf(typed);
    return seconds === undefined ? undefined : { type: 'T', value: seconds };
  }
  if (Buffer.isBuffer(value)) {
    if (name === 'Uuid') return { type: 'S', value: Buffer.from(urnOf(value)) };
    return name.startsWith('Vbin') ? { type: 'x', value: Buffer.from(value) } : undefined;
  }
  if (name.startsWith('Map')) return { type: 'F', value: toFieldTable(typed) };
  if (!Array.isArray(value)) return undefined;
  return { type: 'A', value: itemsOf(typed).map((item) => toFieldValue(item) ?? { type: 'V', value: null }) };
}

export function toFieldTable(map: TypedValue | undefined): Map<string, FieldValue> {
  const table = new Map<string, FieldValue>();
  for (const [key, typed] of entriesOf(map)) {
    const value = toFieldValue(typed);
    if (value !== undefined && isShortString(key)) table.set(key, value);
  }
  return table;
}

export function fromFieldValue(field: FieldValue): TypedValue {
  switch (field.type) {
    case 't':
      return types.wrap_boolean(field.value);
    case 'b':
      return types.wrap_byte(field.value);
    case 'B':
      return types.wrap_ubyte(field.value);
    case 's':
      return types.wrap_short(field.value);
    case 'u':
      return types.wrap_ushort(field.value);
    case 'I':
      return types.wrap_int(field.value);
    case 'i':
      return types.wrap_uint(field.value);
    case 'f':
      return types.wrap_float(field.value);
    case 'd':
      return types.wrap_double(field.value);
    case 'D':
      return types.wrap_double((field.value.digits | 0) / 10 ** field.value.scale);
    case 'l':
      return types.wrap_long(longBytes(field.value));
    case 'T':
      return timestampOf(field.value);
    case 'S':
      return isUtf8(field.value) && !field.value.includes(0)
        ? types.wrap_string(Buffer.from(field.value).toString())
        : types.wrap_binary(field.value);
    case 'x':
      return types.wrap_binary(field.value);
    case 'A':
      return types.List32(field.value.map(fromFieldValue));
    case 'F':
      return types.Map32([...field.value].flatMap(([key, value]) => [keyOf(key), fromFieldValue(value)]));
    case 'V':
      return types.Null();
  }
}

function keyOf(name: string): TypedValue {
  return name.startsWith('x-') && isSymbol(name) ? types.wrap_symbol(name) : types.wrap_string(name);
}

export function isSymbol(text: string): boolean {
  return /^[ -~]*$/.test(text);
}

export function isShortString(text: string): boolean {
  return Buffer.byteLength(text) < 256 && !text.includes('\0');
}

/** Reads the value as unsigned. rhea returns raw bytes for values that do not fit in a number. */
export function longOf({ value }: TypedValue): bigint {
  return Buffer.isBuffer(value) ? value.readBigUInt64BE() : BigInt(Number(value));
}

/** Converts a timestamp to seconds. Undefined for a time that 0-9-1 cannot represent. */
export function secondsOf(timestamp: TypedValue | undefined): bigint | undefined {
  const ms = timestamp?.value instanceof Date ? timestamp.value.getTime() : -1;
  return ms >= 0 ? BigInt(Math.floor(ms / 1000)) : undefined;
}

export function timestampOf(seconds: bigint): TypedValue {
  return types.wrap_timestamp(longBytes(seconds * 1000n));
}

export function urnOf(uuid: Buffer): string {
  return `urn:uuid:${uuid.toString('hex').replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')}`;
}

function longBytes(value: bigint): Buffer {
  const bytes = Buffer.allocUnsafe(8);
  bytes.writeBigInt64BE(BigInt.asIntN(64, value));
  return bytes;
}
