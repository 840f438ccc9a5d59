import { type Allocate, readSegment, registerBuiltInReader } from '../engine/built-in-reader.ts';
import {
  MAX_STATE_BYTES,
  type SegmentOffsets,
  type SegmentRead,
  type SegmentReader,
  type SegmentState,
} from '../engine.ts';
import { StorageError } from '../runtime/errors.ts';
import { checkCount, checkOffset, invalid } from './arguments.ts';
import type { GuardContext } from './guard-context.ts';
import { type ReadVerdict, verifyRead } from './verify-read.ts';

/** Guards the read methods of a segment reader or writer: validates arguments and checks every result. */
export class GuardedReader implements SegmentReader {
  static {
    registerBuiltInReader(GuardedReader);
  }

  readonly #inner: SegmentReader;
  readonly #context: GuardContext;
  readonly #id: string;
  readonly #dense: boolean;
  #base: number | undefined;
  #committed = 0;
  #sealed = false;
  #closing: Promise<void> | undefined;

  constructor(inner: SegmentReader, context: GuardContext, id: string, dense: boolean) {
    this.#inner = inner;
    this.#context = context;
    this.#id = id;
    this.#dense = dense;
  }

  offsets(): SegmentOffsets {
    this.#throwIfClosed();
    const offsets = this.#callSync(() => this.#inner.offsets());
    if (!(Number.isSafeInteger(offsets?.base) && Number.isSafeInteger(offsets.committed)))
      throw this.#violation(`offsets are base ${offsets?.base}, committed ${offsets?.committed}`);
    const { base, committed, end, sealed } = offsets;
    if (!(base >= 0 && base <= committed && committed <= end && Number.isSafeInteger(end)))
      throw this.#violation(`offsets are base ${base}, committed ${committed}, end ${end}`);
    if (this.#base !== undefined && base !== this.#base) throw this.#violation(`base was ${this.#base} and is ${base}`);
    if (committed < this.#committed)
      throw this.#violation(`committed went back from ${this.#committed} to ${committed}`);
    if ((sealed && committed !== end) || (this.#sealed && (!sealed || committed !== this.#committed)))
      throw this.#violation(`a sealed segment has committed ${committed}, end ${end}`);
    this.#base = base;
    this.#committed = committed;
    this.#sealed = sealed;
    return offsets;
  }

  async state(): Promise<SegmentState> {
    this.#throwIfClosed();
    const state = await this.#callAsync('read the state', () => this.#inner.state());
    if (!(state instanceof Uint8Array) || state.length > MAX_STATE_BYTES)
      throw this.#violation('the state is not a Uint8Array, or exceeds the size limit');
    return state;
  }

  async read(
    from: number,
    options: { readonly maxBytes: number; readonly signal?: AbortSignal },
    allocate?: Allocate,
  ): Promise<SegmentRead> {
    checkOffset(from, 'from');
    checkCount(options.maxBytes, 'maxBytes', Number.MAX_SAFE_INTEGER);
    const { base, committed } = this.offsets();
    if (from < base || from > committed)
      throw new StorageError(
        from < base ? 'OFFSET_TRIMMED' : 'OFFSET_BEYOND_END',
        `Offset ${from} is not in ${base} to ${committed}`,
        { where: `segment ${this.#id}`, offsets: { start: base, end: committed } },
      );
    if (options.signal?.aborted === true) throw aborted(this.#id);
    const read = await this.#callAsync('read', () => readSegment(this.#inner, from, options, allocate));
    const verified = this.#verify(from, committed, read);
    this.#context.readBytes.value += verified.bytes.length;
    return verified;
  }

  async offsetForTimestamp(timestamp: number): Promise<number | undefined> {
    if (!Number.isSafeInteger(timestamp)) throw invalid(`${String(timestamp)} is not a timestamp in milliseconds`);
    this.#throwIfClosed();
    const offset = await this.#callAsync('look up a timestamp', () => this.#inner.offsetForTimestamp(timestamp));
    if (offset === undefined) return undefined;
    const { base, committed } = this.offsets();
    if (!Number.isSafeInteger(offset) || offset < base || offset >= committed)
      throw this.#violation(`offset ${offset} for a timestamp is not in ${base} to ${committed}`);
    return offset;
  }

  close(): Promise<void> {
    this.#closing ??= this.#callAsync('close', () => this.#inner.close());
    return this.#closing;
  }

  #verify(from: number, committedBefore: number, read: SegmentRead): SegmentRead {
    if (!(read?.bytes instanceof Uint8Array)) throw this.#violation('read did not return a Uint8Array');
    // an open segment may have grown meanwhile; after close, its committed offset cannot be queried
    const { base, committed } =
      this.#closing === undefined
        ? this.offsets()
        : { base: this.#base ?? 0, committed: this.#sealed ? committedBefore : Number.MAX_SAFE_INTEGER };
    let verdict: ReadVerdict;
    try {
      verdict = verifyRead(read.bytes, { segment: this.#id, base, from, committed, dense: this.#dense });
    } catch (error) {
      throw this.#context.failure(error, 'read', this.#where());
    }
    const { next, bytes } = verdict;
    if (next !== undefined) {
      if (bytes < read.bytes.length) return { bytes: read.bytes.subarray(0, bytes), next };
      if (read.next !== next) throw this.#violation(`a read up to ${next} returned next ${read.next}`);
      return read;
    }
    // no batch: valid only at the end, or in a gap that extends to the end
    const atEnd = from === committedBefore && read.next === from;
    if (!atEnd && (this.#dense || read.next !== committed))
      throw this.#violation(
        `a read from ${from} returned no data, with next ${read.next}; the committed offset was ${committedBefore}`,
      );
    return read;
  }

  #throwIfClosed(): void {
    if (this.#closing !== undefined || this.#context.closed)
      throw new StorageError('CLOSED', 'The reader is closed', { where: this.#where() });
  }

  #callSync<T>(call: () => T): T {
    try {
      return call();
    } catch (error) {
      throw this.#context.failure(error, 'read', this.#where());
    }
  }

  async #callAsync<T>(what: string, call: () => Promise<T>): Promise<T> {
    try {
      return await call();
    } catch (error) {
      throw this.#context.failure(error, what, this.#where());
    }
  }

  #violation(what: string): StorageError {
    return this.#context.failure(this.#context.violation(what, this.#where(), 'CORRUPT'), 'read', this.#where());
  }

  #where(): string {
    return `segment ${this.#id} of ${this.#context.instance}`;
  }
}

function aborted(id: string): StorageError {
  return new StorageError('ABORTED', 'The caller aborted the wait', { where: `segment ${id}` });
}
