import {
  type SegmentOffsets,
  type SegmentRead,
  type SegmentReader,
  type SegmentState,
  StorageError,
} from '@robustmq/core';
import { type Allocate, registerBuiltInReader } from '@robustmq/core/internal/engine';
import type { SegmentLog } from './segment-log.ts';

/** Reads a sealed segment or one that is still open. `offsets` reports `sealed: true` in both cases. */
export class SealedReader implements SegmentReader {
  static {
    registerBuiltInReader(SealedReader);
  }

  readonly #log: SegmentLog;
  readonly #state: () => Promise<SegmentState>;

  constructor(log: SegmentLog, state: () => Promise<SegmentState>) {
    this.#log = log;
    this.#state = state;
  }

  offsets(): SegmentOffsets {
    const { base, end } = this.#log;
    return { base, committed: end, end, sealed: true };
  }

  state(): Promise<SegmentState> {
    return this.#state();
  }

  read(
    from: number,
    options: { readonly maxBytes: number; readonly signal?: AbortSignal },
    allocate?: Allocate,
  ): Promise<SegmentRead> {
    if (options.signal?.aborted === true) return Promise.reject(abortedError(this.#log));
    return this.#log.read(from, options.maxBytes, allocate);
  }

  offsetForTimestamp(timestamp: number): Promise<number | undefined> {
    return this.#log.offsetForTimestamp(timestamp);
  }

  /** The cache owns the files, so there is nothing to release. */
  async close(): Promise<void> {}
}

export function abortedError(log: SegmentLog): StorageError {
  return new StorageError('ABORTED', 'The read was aborted', { where: `segment ${log.id}` });
}
