import { int32At, int64At } from '@robustmq/core/internal/batch';
import { malformed } from '../errors.ts';
import { NO_SYNC_LIMIT, SYNC_LIMIT_EXCEEDED, weightOf } from './sync-limit.ts';
import { readUuid } from './uuid.ts';

/**
 * The limit on array elements in one request: five times what a client with 20,000 partitions sends. An element takes a
 * few bytes on the wire but hundreds in memory, so the frame size alone does not bound memory.
 */
export const MAX_ELEMENTS = 100_000;

/** The limit of the classic string encoding, also applied to compact strings. */
const MAX_STRING_BYTES = 0x7fff;

/**
 * Reads the protocol's primitive types. It never reads past the end and never allocates based on an unchecked length.
 * Every failure is a `KAFKA_REQUEST_INVALID`.
 */
export class Reader {
  readonly #bytes: Buffer;
  readonly #end: number;
  #at: number;
  readonly #maxElements: number;
  #elements = 0;
  /** How many more elements may be read without yielding. */
  syncLimit: number = NO_SYNC_LIMIT;

  constructor(bytes: Buffer, at = 0, maxElements: number = MAX_ELEMENTS) {
    this.#maxElements = maxElements;
    this.#bytes = bytes;
    this.#at = at;
    this.#end = bytes.length;
  }

  /** Where the next value begins. */
  get position(): number {
    return this.#at;
  }

  get remaining(): number {
    return this.#end - this.#at;
  }

  int8(): number {
    return this.#bytes.readInt8(this.#take(1));
  }

  bool(): boolean {
    return this.int8() !== 0;
  }

  int16(): number {
    return this.#bytes.readInt16BE(this.#take(2));
  }

  uint16(): number {
    return this.#bytes.readUInt16BE(this.#take(2));
  }

  int32(): number {
    return int32At(this.#bytes, this.#take(4));
  }

  /**
   * Clamps to the safe integer range, which holds all offsets, ids and times here. Clients send larger values, such as
   * the maximum int64 for "the end of time", and the largest safe integer has the same effect.
   */
  int64(): number {
    const at = this.#take(8);
    const value = int64At(this.#bytes, at);
    return Math.min(Math.max(value, Number.MIN_SAFE_INTEGER), Number.MAX_SAFE_INTEGER);
  }

  float64(): number {
    return this.#bytes.readDoubleBE(this.#take(8));
  }

  uvarint(): number {
    let value = 0;
    for (let shift = 0; shift < 35; shift += 7) {
      const byte = this.#bytes.readUInt8(this.#take(1));
      value += (byte & 0x7f) * 2 ** shift;
      if ((byte & 0x80) === 0) {
        if (value > 0xffff_ffff) break;
        return value;
      }
    }
    throw malformed('an unsigned varint of more than 32 bits');
  }

  uuid(): string {
    return readUuid(this.#bytes, this.#take(16));
  }

  /**
   * Rejects invalid UTF-8, so that an echoed name keeps its length and different bytes never decode to the same name.
   */
  string(compact: boolean): string | null {
    const length = compact ? this.uvarint() - 1 : this.int16();
    if (length < 0) return this.#null(length);
    if (length > MAX_STRING_BYTES) throw malformed(`a string of ${length} bytes`);
    const at = this.#take(length);
    this.#spend(weightOf(length));
    const text = this.#bytes.toString('utf8', at, at + length);
    if (Buffer.byteLength(text) !== length) throw malformed('a string that is not UTF-8');
    return text;
  }

  /** A view of the frame, not a copy. */
  bytes(compact: boolean): Buffer | null {
    const length = compact ? this.uvarint() - 1 : this.int32();
    if (length < 0) return this.#null(length);
    const at = this.#take(length);
    return this.#bytes.subarray(at, at + length);
  }

  /** The number of elements that follow, each of at least `elementBytes`; null for a null array. */
  arrayLength(compact: boolean, elementBytes: number): number | null {
    const length = compact ? this.uvarint() - 1 : this.int32();
    if (length < 0) return this.#null(length);
    if (length * elementBytes > this.remaining)
      throw malformed(`an array declares ${length} elements, ${this.remaining} bytes are left`);
    this.#count(length);
    return length;
  }

  /** Reads the number of tagged fields. Each counts as an array element. */
  tagCount(): number {
    const count = this.uvarint();
    if (count > 0) this.#count(count);
    return count;
  }

  skip(length: number): void {
    this.#take(length);
  }

  #count(elements: number): void {
    this.#elements += elements;
    if (this.#elements > this.#maxElements) throw malformed(`more than ${this.#maxElements} array elements`);
    this.#spend(elements);
  }

  #spend(elements: number): void {
    this.syncLimit -= elements;
    if (this.syncLimit < 0) throw SYNC_LIMIT_EXCEEDED;
  }

  #null(length: number): null {
    if (length !== -1) throw malformed(`a length of ${length}`);
    return null;
  }

  #take(length: number): number {
    const at = this.#at;
    if (length > this.#end - at) throw malformed(`${length} bytes expected, ${this.#end - at} are left`);
    this.#at = at + length;
    return at;
  }
}
