/**
 * The built-in readers of files can read into their caller's memory, which the caller reuses. This is not part of the
 * engine contract: a plug-in may wrap a built-in reader and keep the bytes that it returns. `allocate` is therefore
 * passed only to an object of exactly a registered class, while it has the original `read`.
 */
import { isProxy } from 'node:util/types';
import type { SegmentRead, SegmentReader } from './segment.ts';

/** Returns memory of this size for a read to fill. */
export type Allocate = (bytes: number) => Uint8Array;

type ReadOptions = Parameters<SegmentReader['read']>[1];

interface BuiltInReader {
  /** It may ignore `allocate`. If the result is in allocated memory, nothing else refers to that memory. */
  read(from: number, options: ReadOptions, allocate?: Allocate): Promise<SegmentRead>;
}

const readsByPrototype = new WeakMap<object, BuiltInReader['read']>();

export function registerBuiltInReader({ prototype }: { readonly prototype: BuiltInReader }): void {
  readsByPrototype.set(prototype, prototype.read);
}

/** Like `reader.read`. Only a built-in reader gets `allocate`. */
export function readSegment(
  reader: Pick<SegmentReader, 'read'>,
  from: number,
  options: ReadOptions,
  allocate: Allocate | undefined,
): Promise<SegmentRead> {
  const original = allocate && !isProxy(reader) ? readsByPrototype.get(Object.getPrototypeOf(reader)) : undefined;
  return original !== undefined && original === reader.read
    ? original.call(reader, from, options, allocate)
    : reader.read(from, options);
}
