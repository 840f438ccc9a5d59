import {
  type DecodedValue,
  type FieldDescriptor,
  LABEL,
  type Messages,
  PayloadReader,
  protobufFormat,
  rootMessage,
  type Source,
  TYPES,
  withWellKnown,
} from '@robustmq/broker-common/internal/schema-parsers';
import { asRoot, decimal, type LazyShape, type ScalarShape, type ShapedValue, type ValueReader } from './shape.ts';

/** Holds the name of a value's message, unless that is the file's first. Its column is `_message`. */
const MESSAGE_FIELD = '@message';
const MAX_CACHED_MESSAGES = 64;

const SCALARS: Readonly<Record<string, ScalarShape>> = {
  bool: 'boolean',
  int32: 'int',
  sint32: 'int',
  sfixed32: 'int',
  uint32: 'long',
  fixed32: 'long',
  int64: 'long',
  sint64: 'long',
  sfixed64: 'long',
  uint64: decimal(0),
  fixed64: decimal(0),
  float: 'float',
  double: 'double',
  string: 'string',
  bytes: 'binary',
  enum: 'enum',
};

const WELL_KNOWN: Readonly<Record<string, ScalarShape>> = {
  '.google.protobuf.Timestamp': 'timestamptz',
  '.google.protobuf.Duration': decimal(9),
  '.google.protobuf.Any': 'json',
  '.google.protobuf.Struct': 'json',
  '.google.protobuf.ListValue': 'json',
  '.google.protobuf.Value': 'json',
  // each value has its own scale
  '.confluent.type.Decimal': 'json',
};
const WRAPPER = /^\.google\.protobuf\.(Double|Float|U?Int(?:32|64)|Bool|String|Bytes)Value$/;

export function protobufReader(source: Source): ValueReader {
  const schema = protobufFormat.compile(source);
  const messages = withWellKnown(schema.messages);
  const roots = new Map<string, (value: DecodedValue) => ShapedValue>();
  const read: ValueReader = (payload, isFramed) => {
    const name = rootMessage(schema.file, new PayloadReader(payload), isFramed);
    let shaped = roots.get(name);
    if (shaped === undefined) {
      const shape = messageShape(messages, name);
      const isFirst = messages.get(name)?.descriptor === schema.file.messageType[0];
      shaped = isFirst ? asRoot(shape) : asNamedRoot(shape, name.slice(1));
      if (roots.size === MAX_CACHED_MESSAGES) roots.clear();
      roots.set(name, shaped);
    }
    return shaped(protobufFormat.decode(schema, payload, isFramed));
  };
  read.outline = () => protobufFormat.outline?.(schema);
  return read;
}

function asNamedRoot(shape: LazyShape, name: string): (value: DecodedValue) => ShapedValue {
  if (typeof shape === 'string' || shape.kind !== 'struct') return asRoot(shape);
  const shaped = asRoot({ ...shape, fields: () => [[MESSAGE_FIELD, 'string'], ...shape.fields()] });
  return (value) => shaped(value instanceof Map ? value.set(MESSAGE_FIELD, name) : value);
}

function messageShape(messages: Messages, name: string): LazyShape {
  const scalar = WELL_KNOWN[name] ?? SCALARS[WRAPPER.exec(name)?.[1]?.toLowerCase() ?? ''];
  const fields = messages.get(name)?.descriptor.field;
  if (scalar !== undefined || fields === undefined) return scalar ?? 'binary';
  return { kind: 'struct', name, fields: () => fields.map((field) => [field.name, fieldShape(messages, field)]) };
}

function fieldShape(messages: Messages, { type = 0, typeName = '', label }: FieldDescriptor): LazyShape {
  const single = (): LazyShape => SCALARS[TYPES[type] ?? ''] ?? messageShape(messages, typeName);
  if (label !== LABEL.repeated) return single();
  const entry = messages.get(typeName);
  const value = entry?.descriptor.options?.mapEntry ? entry.fields.get(2) : undefined;
  return value === undefined ? { kind: 'list', of: single } : { kind: 'map', of: () => fieldShape(messages, value) };
}
