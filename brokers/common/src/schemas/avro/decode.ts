/** Decodes Avro's binary encoding. */
import { PayloadReader } from '../bytes.ts';
import { decimalOf, ValueBudget } from '../decoded.ts';
import { DecodedRecord, type DecodedValue } from '../value.ts';
import { checkAvro } from './payload.ts';
import type { AvroType, LogicalType } from './types.ts';

const NANOS_PER_UNIT: Readonly<Record<string, bigint>> = { millis: 1_000_000n, micros: 1000n, nanos: 1n };

/**
 * With `namesBranches`, the value of a union of several types other than null is wrapped in a map, by branch name.
 * @throws PayloadMismatch
 */
export function decodeAvro(root: AvroType, payload: Uint8Array, namesBranches = false): DecodedValue {
  // after this, every length, index and depth is known to be valid
  checkAvro(root, payload);
  const bytes = new PayloadReader(payload);
  const budget = new ValueBudget();
  return read(root);

  function read(type: AvroType | undefined): DecodedValue {
    budget.spend();
    if (type === undefined) return null;
    const value = readPlain(type);
    return type.logical === undefined ? value : withLogicalType(value, type.logical);
  }

  function readPlain(type: AvroType): DecodedValue {
    switch (type.kind) {
      case 'null':
        return null;
      case 'boolean':
        return bytes.byte() === 1;
      case 'int':
        return bytes.zigzag();
      case 'long': {
        const value = bytes.varint64();
        return (value >> 1n) ^ -(value & 1n);
      }
      case 'float':
        return { kind: 'float', value: bytes.float() };
      case 'double':
        return bytes.double();
      case 'bytes':
        return bytes.take(bytes.zigzag());
      case 'string':
        return readText();
      case 'fixed':
        return bytes.take(type.size);
      case 'enum':
        return type.symbols[bytes.zigzag()] ?? null;
      case 'union': {
        const branch = type.branches[bytes.zigzag()];
        const value = read(branch);
        const isNamed = namesBranches && branch && value !== null && valueBranches(type.branches).length > 1;
        return isNamed ? new Map([[branchName(branch), value]]) : value;
      }
      case 'array':
        return readBlocks(() => read(type.of));
      case 'map':
        return new Map(readBlocks(() => [readText(), read(type.of)] as const));
      case 'record': {
        const fields = new DecodedRecord(type.fields);
        for (const field of type.fields) fields.set(field.name, read(field.type));
        return fields;
      }
    }
  }

  function readText(): string {
    return bytes.string(bytes.zigzag());
  }

  function readBlocks<Item>(readItem: () => Item): Item[] {
    const items: Item[] = [];
    for (let count = bytes.zigzag(); count !== 0; count = bytes.zigzag()) {
      if (count < 0) bytes.zigzag(); // the block's size in bytes
      for (let left = Math.abs(count); left > 0; left--) items.push(readItem());
    }
    return items;
  }
}

export function valueBranches(branches: readonly AvroType[]): AvroType[] {
  return branches.filter(({ kind }) => kind !== 'null');
}

/** As in Avro's JSON encoding. */
export function branchName(branch: AvroType): string {
  return 'name' in branch ? branch.name : branch.kind;
}

/** As the specification requires, an unknown or misplaced logical type is ignored. */
function withLogicalType(value: DecodedValue, { name, scale }: LogicalType): DecodedValue {
  if (name === 'decimal' && value instanceof Uint8Array) return decimalOf(value, scale);
  if (name === 'date' && typeof value === 'number') return { kind: 'date', days: value };
  const [, local, unit = ''] = /^(local-)?timestamp-(millis|micros|nanos)$/.exec(name) ?? [];
  const factor = NANOS_PER_UNIT[unit];
  if (factor === undefined || typeof value !== 'bigint') return value;
  return { kind: 'timestamp', nanos: value * factor, isLocal: local !== undefined };
}
