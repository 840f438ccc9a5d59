import {
  type AvroType,
  avroOutline,
  avroTypeOf,
  branchName,
  decodeAvro,
  type Source,
  valueBranches,
} from '@robustmq/broker-common/internal/schema-parsers';
import { DECIMAL_DIGITS } from '../parquet/layout.ts';
import { asRoot, decimal, type LazyShape, type ValueReader } from './shape.ts';

export function avroReader(source: Source): ValueReader {
  const type = avroTypeOf(source);
  const [shaped, bare] = [asRoot(shapeOf(type)), asRoot('binary')];
  // if the whole schema is "bytes", Confluent's serializers send the payload without a length prefix
  const read: ValueReader = (payload, isFramed) =>
    isFramed && type.kind === 'bytes' ? bare(payload) : shaped(decodeAvro(type, payload, true));
  read.outline = () => avroOutline(type);
  return read;
}

function shapeOf(type: AvroType): LazyShape {
  const { name: logical = '', scale = 0 } = type.logical ?? {};
  switch (type.kind) {
    case 'null':
      return 'json';
    case 'int':
      return logical === 'date' ? 'date' : 'int';
    case 'long':
      if (/^timestamp-(millis|micros)$/.test(logical)) return 'timestamptz';
      return /^local-timestamp-(millis|micros)$/.test(logical) ? 'timestamp' : 'long';
    case 'bytes':
    case 'fixed':
      if (logical !== 'decimal' || !Number.isInteger(scale) || scale < 0) return 'binary';
      return scale <= DECIMAL_DIGITS ? decimal(scale) : 'json';
    case 'array':
    case 'map':
      return { kind: type.kind === 'map' ? 'map' : 'list', of: () => shapeOf(type.of) };
    case 'record':
      return { kind: 'struct', name: type.name, fields: () => type.fields.map((one) => [one.name, shapeOf(one.type)]) };
    case 'union':
      return unionShape(valueBranches(type.branches));
    default:
      return type.kind;
  }
}

function unionShape(branches: readonly AvroType[]): LazyShape {
  const [first] = branches;
  if (first !== undefined && branches.length === 1) return shapeOf(first);
  const name = branches.map(branchName).join();
  return { kind: 'struct', name, fields: () => branches.map((branch) => [branchName(branch), shapeOf(branch)]) };
}
