/**
 * Validates Avro's binary encoding without decoding it, because a decoder would allocate whatever length a payload
 * declares.
 */
import { PayloadReader } from '../bytes.ts';
import { PayloadMismatch } from '../format.ts';
import { SCHEMA_LIMITS } from '../schema.ts';
import type { AvroType } from './types.ts';

/**
 * Limits on the number of values in a payload. Nulls and empty records take no bytes, so a few bytes can declare any
 * number of them, and readers would have to create them all.
 */
const BASE_VALUE_LIMIT = 100_000;
const VALUES_PER_BYTE = 16;

/** @throws PayloadMismatch */
export function checkAvro(root: AvroType, payload: Uint8Array): void {
  const bytes = new PayloadReader(payload);
  let values = BASE_VALUE_LIMIT + VALUES_PER_BYTE * payload.length;
  walk(root, 0);
  if (bytes.left > 0) throw new PayloadMismatch(`${bytes.left} bytes after the value`);

  function walk(type: AvroType, depth: number): unknown {
    if (depth > SCHEMA_LIMITS.depth) throw new PayloadMismatch(`nested deeper than ${SCHEMA_LIMITS.depth} levels`);
    if (--values < 0) throw new PayloadMismatch(`too many values for ${payload.length} bytes`);
    switch (type.kind) {
      case 'null':
        return undefined;
      case 'boolean':
        return checkRange(bytes.byte(), 0, 2, 'a boolean');
      case 'int':
        return checkRange(bytes.zigzag(), -(2 ** 31), 2 ** 31, 'an int');
      case 'long':
        return bytes.varint();
      case 'float':
        return bytes.skip(4);
      case 'double':
        return bytes.skip(8);
      case 'bytes':
        return bytes.skip(bytes.zigzag());
      case 'string':
        return bytes.text(bytes.zigzag());
      case 'fixed':
        return bytes.skip(type.size);
      case 'enum':
        return checkRange(bytes.zigzag(), 0, type.symbols.length, `the index of a symbol of ${type.name}`);
      case 'union': {
        const index = bytes.zigzag();
        const branch = type.branches[index];
        if (branch === undefined) throw new PayloadMismatch(`the union has no branch ${index}`);
        return walk(branch, depth);
      }
      case 'array':
      case 'map':
        return walkBlocks(type.of, type.kind === 'map', depth + 1);
      case 'record':
        for (const field of type.fields)
          try {
            walk(field.type, depth + 1);
          } catch (thrown) {
            throw PayloadMismatch.within(field.name, thrown);
          }
        return undefined;
    }
  }

  /** Validates an array or map, encoded as: { count (negative: a size in bytes follows) | item* }* | 0 */
  function walkBlocks(item: AvroType, hasKeys: boolean, depth: number): void {
    for (let count = bytes.zigzag(); count !== 0; count = bytes.zigzag()) {
      const size = count < 0 ? bytes.zigzag() : undefined;
      const before = bytes.left;
      if (Math.abs(count) > values) throw new PayloadMismatch(`${Math.abs(count)} items in ${before} bytes`);
      for (let left = Math.abs(count); left > 0; left--) {
        if (hasKeys) bytes.text(bytes.zigzag());
        walk(item, depth);
      }
      if (size !== undefined && size !== before - bytes.left)
        throw new PayloadMismatch('a block does not have its declared size');
    }
  }
}

function checkRange(value: number, from: number, below: number, what: string): void {
  if (value < from || value >= below) throw new PayloadMismatch(`${value} can't be ${what}`);
}
