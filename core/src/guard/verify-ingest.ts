import { checkBatch, forEachBatch, headerDigest } from '../batch/check.ts';
import { nextOffset } from '../batch/header.ts';
import type { IngestOptions, IngestResult } from '../engine.ts';
import { StorageError } from '../runtime/errors.ts';
import { invalid } from './arguments.ts';

/** Passes chunks to an engine's `ingest`, validates each batch, and computes the result that the engine must return. */
export class VerifiedIngest {
  readonly #options: IngestOptions;
  readonly #maxBatchBytes: number;
  #next: number;
  #bytes = 0;
  #crc = 0;
  #complete = false;
  /** The error from the caller's source, if any. */
  sourceError: unknown;

  constructor(options: IngestOptions, maxBatchBytes: number) {
    this.#options = options;
    this.#maxBatchBytes = maxBatchBytes;
    this.#next = options.base;
  }

  async *pass(source: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    try {
      for await (const chunk of source) {
        if (!(chunk instanceof Uint8Array)) throw invalid('A chunk of batches must be a Uint8Array');
        if (chunk.length === 0) continue;
        this.#verifyChunk(chunk);
        yield chunk;
      }
    } catch (error) {
      this.sourceError = error;
      throw error;
    }
    this.#complete = true;
  }

  /** Undefined unless the engine has consumed every batch, which a repeated ingest with the same uid need not do. */
  get expected(): IngestResult | undefined {
    return this.#complete ? { bytes: this.#bytes, crc: this.#crc } : undefined;
  }

  #verifyChunk(chunk: Uint8Array): void {
    forEachBatch(
      chunk,
      (header, at) => {
        if (!Number.isSafeInteger(header.baseOffset) || header.baseOffset < this.#next)
          throw new StorageError(
            'BATCH_INVALID',
            `A batch has offset ${header.baseOffset}, but the lowest allowed is ${this.#next}`,
          );
        this.#next = nextOffset(header);
        if (this.#next > this.#options.end)
          throw new StorageError(
            'BATCH_INVALID',
            `A batch extends to ${this.#next}, but the segment ends at ${this.#options.end}`,
          );
        if (header.bytes > this.#maxBatchBytes)
          throw new StorageError(
            'BATCH_TOO_LARGE',
            `A batch has ${header.bytes} bytes, but the engine accepts at most ${this.#maxBatchBytes}`,
          );
        this.#bytes += header.bytes;
        this.#crc = headerDigest(this.#crc, chunk, at);
      },
      checkBatch,
    );
  }
}
