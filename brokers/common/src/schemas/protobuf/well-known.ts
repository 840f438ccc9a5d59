/** The types that clients bundle and do not register, and the values that they stand for. */
import { decimalOf } from '../decoded.ts';
import type { DecodedValue } from '../value.ts';
import { link, type Messages } from './link.ts';
import { parseProto } from './parse.ts';

type Fields = Map<string, DecodedValue>;

const WRAPPED = ['Double', 'Float', 'Int64', 'UInt64', 'Int32', 'UInt32', 'Bool', 'String', 'Bytes'];

const PACKAGES = {
  'google.protobuf': `
    message Timestamp { int64 seconds = 1; int32 nanos = 2; }
    message Duration { int64 seconds = 1; int32 nanos = 2; }
    message Empty {}
    message FieldMask { repeated string paths = 1; }
    message Any { string type_url = 1; bytes value = 2; }
    message Struct { map<string, Value> fields = 1; }
    message ListValue { repeated Value values = 1; }
    message Value {
      oneof kind {
        int32 null_value = 1; double number_value = 2; string string_value = 3;
        bool bool_value = 4; Struct struct_value = 5; ListValue list_value = 6;
      }
    }
    ${WRAPPED.map((type) => `message ${type}Value { ${type.toLowerCase()} value = 1; }`).join('\n')}`,
  'google.type': `
    message Date { int32 year = 1; int32 month = 2; int32 day = 3; }
    message TimeOfDay { int32 hours = 1; int32 minutes = 2; int32 seconds = 3; int32 nanos = 4; }
    message Money { string currency_code = 1; int64 units = 2; int32 nanos = 3; }
    message LatLng { double latitude = 1; double longitude = 2; }
    message Decimal { string value = 1; }`,
  'confluent.type': 'message Decimal { bytes value = 1; uint32 precision = 2; int32 scale = 3; }',
};

/** Messages that stand for their only field. */
const TRANSPARENT: ReadonlySet<string> = new Set(
  ['Struct', 'ListValue', 'Value', ...WRAPPED.map((type) => `${type}Value`)].map((name) => `.google.protobuf.${name}`),
);

let wellKnown: Messages | undefined;
const extended = new WeakMap<Messages, Messages>();

/** These messages and the well-known ones. A schema's own definition takes precedence. */
export function withWellKnown(messages: Messages): Messages {
  wellKnown ??= new Map(
    Object.entries(PACKAGES).flatMap(([name, text]) => [
      ...link(parseProto(`syntax = "proto3"; package ${name}; ${text}`), new Map()),
    ]),
  );
  const all = extended.get(messages) ?? new Map([...wellKnown, ...messages]);
  extended.set(messages, all);
  return all;
}

/** The value that a message stands for. Other messages, and redefined ones, stay as they are. */
export function wellKnownValue(name: string, fields: Fields): DecodedValue {
  if (TRANSPARENT.has(name) && fields.size <= 1)
    return fields.has('null_value') ? null : (fields.values().next().value ?? null);
  if (name === '.confluent.type.Decimal') {
    const [value, scale] = [fields.get('value'), fields.get('scale')];
    return value instanceof Uint8Array && typeof scale === 'number' ? decimalOf(value, scale) : fields;
  }
  const [seconds, fraction] = [fields.get('seconds'), fields.get('nanos')];
  if (typeof seconds !== 'bigint' || typeof fraction !== 'number' || !Number.isInteger(fraction)) return fields;
  const nanos = seconds * 1_000_000_000n + BigInt(fraction);
  if (name === '.google.protobuf.Timestamp') return { kind: 'timestamp', nanos, isLocal: false };
  return name === '.google.protobuf.Duration' ? { kind: 'duration', nanos } : fields;
}
