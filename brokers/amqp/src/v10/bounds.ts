/**
 * Validates encoded AMQP 1.0 values before the rhea library decodes them. rhea's reader trusts the counts in its input
 * and ignores the sizes: ten bytes can make it build an array of four billion values.
 *
 *     value       = constructor data
 *     constructor = code | %x00 value constructor
 *     data        = 0, 1, 2, 4, 8 or 16 bytes | size bytes | size count *value | size count constructor *data
 *
 * The upper four bits of the code select the form of the data.
 */
import { MAX_VALUES } from '../limits.ts';
import { decodeError } from './condition.ts';

export const MAX_DEPTH = 32;
/** How many more values than bytes a value may contain. Nulls and booleans in an array take no bytes. */
const SPARE_VALUES = 256;
const FIXED_BYTES = [0, 1, 2, 4, 8, 16];

/** Validates the value at `at` and everything nested in it. @returns where it ends. @throws amqp:decode-error */
export function checkedEnd(bytes: Buffer, at: number): number {
  const end = endOf(bytes, at);
  new ValueScanner(bytes, at, Math.min(end - at + SPARE_VALUES, MAX_VALUES)).value(end, 0);
  return end;
}

/** @returns the declared end of the value at `at`. @throws amqp:decode-error */
export function endOf(bytes: Buffer, at: number): number {
  const scanner = new ValueScanner(bytes, at, undefined);
  scanner.value(bytes.length, 0);
  return scanner.at;
}

class ValueScanner {
  at: number;
  readonly #bytes: Buffer;
  /** If undefined, lists, maps and arrays are skipped without validation. */
  #valuesLeft: number | undefined;

  constructor(bytes: Buffer, at: number, values: number | undefined) {
    this.#bytes = bytes;
    this.at = at;
    this.#valuesLeft = values;
  }

  value(limit: number, depth: number): void {
    this.#data(this.#code(limit, depth), limit, depth);
  }

  #code(limit: number, depth: number): number {
    if (depth > MAX_DEPTH) throw decodeError(`values are nested more than ${MAX_DEPTH} deep`);
    const code = this.#uint(1, limit);
    if (code >= 0x40) return code;
    if (code !== 0) throw decodeError(`0x${code.toString(16)} is not a type code`);
    // a descriptor must be a number or a symbol (section 1.5); a nested value here would make the scan recurse twice at
    // each depth
    const descriptor = this.#uint(1, limit);
    if (descriptor < 0x40 || descriptor >= 0xc0) throw decodeError('a descriptor must be a number or a symbol');
    this.#data(descriptor, limit, depth);
    return this.#code(limit, depth + 1);
  }

  #data(code: number, limit: number, depth: number): void {
    const kind = code >> 4;
    const width = kind % 2 === 0 ? 1 : 4;
    const size = FIXED_BYTES[kind - 4] ?? this.#uint(width, limit);
    const end = this.at + size;
    if (end > limit) throw decodeError('a value is longer than its container');
    if (kind < 0xc || this.#valuesLeft === undefined) {
      this.at = end;
      return;
    }
    const count = this.#uint(width, end);
    this.#valuesLeft -= count;
    if (this.#valuesLeft < 0)
      throw decodeError(`a list, map or array declares more values than it has bytes, or more than ${MAX_VALUES}`);
    if (kind < 0xe) for (let i = 0; i < count; i++) this.value(end, depth + 1);
    else {
      const element = this.#code(end, depth + 1);
      for (let i = 0; i < count; i++) this.#data(element, end, depth + 1);
    }
    if (this.at !== end) throw decodeError('the size and the count of a list, map or array disagree');
  }

  #uint(width: number, limit: number): number {
    if (this.at + width > limit) throw decodeError('a value is truncated');
    this.at += width;
    return this.#bytes.readUIntBE(this.at - width, width);
  }
}
