/**
 * The built-in writers append without a promise, and read recent data synchronously. These members are not part of the
 * engine contract: a plug-in may wrap a built-in writer and override only `append` or `read`, and must see every call.
 * They are therefore used only on an object of exactly the registered class, while it has the original method.
 */
import { isProxy } from 'node:util/types';
import { type Allocate, registerBuiltInReader } from './built-in-reader.ts';
import type { SegmentRead, SegmentWriter } from './segment.ts';

/** Gets exactly one of the two calls. */
export interface WriteListener {
  written(next: number): void;
  failed(error: unknown): void;
}

export interface BuiltInWriter extends SegmentWriter {
  /** Like `append`. An engine may call the listener at any time, even before this returns. */
  submit(batches: readonly Uint8Array[], base: number, listener: WriteListener): void;
  /** Like `read`, for a committed offset. Undefined if the data is not at hand, or if `read` would fail. */
  readRecent(from: number, maxBytes: number, allocate: Allocate): SegmentRead | undefined;
}

export type OriginalMethods = Pick<SegmentWriter, 'append' | 'read'>;

const originalsByPrototype = new WeakMap<object, OriginalMethods>();

export function registerBuiltIn({ prototype }: { readonly prototype: BuiltInWriter }): void {
  originalsByPrototype.set(prototype, { append: prototype.append, read: prototype.read });
  registerBuiltInReader({ prototype });
}

/** Undefined for a third party's writer, and for any wrapper or subclass. Call it once for each writer. */
export function originalMethodsOf(writer: object): OriginalMethods | undefined {
  return isProxy(writer) ? undefined : originalsByPrototype.get(Object.getPrototypeOf(writer));
}

export function hasOwnAppend(writer: SegmentWriter, originals: OriginalMethods | undefined): writer is BuiltInWriter {
  return originals !== undefined && writer.append === originals.append;
}

export function hasOwnRead(
  writer: Pick<SegmentWriter, 'read'>,
  originals: OriginalMethods | undefined,
): writer is BuiltInWriter {
  return originals !== undefined && writer.read === originals.read;
}

/** The listener behind a writer's `append`. */
export class WritePromise implements WriteListener {
  readonly #handles = Promise.withResolvers<{ readonly next: number }>();

  get promise(): Promise<{ readonly next: number }> {
    return this.#handles.promise;
  }

  written(next: number): void {
    this.#handles.resolve({ next });
  }

  failed(error: unknown): void {
    this.#handles.reject(error);
  }
}

/** Passes the outcome of a writer's `append` to a listener. */
export function forwardWrite(append: Promise<{ readonly next: number }>, listener: WriteListener): void {
  Promise.resolve(append).then(
    // a faulty engine may resolve to anything, which the guard reports
    (result) => listener.written(result?.next),
    (error: unknown) => listener.failed(error),
  );
}
