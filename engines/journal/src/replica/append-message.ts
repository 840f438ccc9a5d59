/**
 * A request that carries appends to any number of copies on one node, concatenated, big-endian:
 *
 *      0  term       f64
 *      8  base       f64
 *     16  committed  f64
 *     24  bytes      u32   of the batches
 *     28  length     u16   of the copy's name
 *     30  length     u16   of the storage id
 *     32  the name, the id (UTF-8), the batches
 *
 * The response is a `NodeMessage` with one entry per append: the end offset of its copy, or an error.
 */

import { StorageError } from '@robustmq/core';
import type { SerializedError } from '@robustmq/core/internal/runtime';
import { holdBatch, isWorthSharing } from './held-batches.ts';
import type { AppendOptions, Target } from './port.ts';

const HEAD_BYTES = 32;
/** Small messages are sliced from slabs of this size, because allocating a buffer costs more than filling it. */
const SLAB_BYTES = 256 * 1024;
/** Only a single append makes a request larger than this. */
const MAX_REQUEST_BYTES = 256 * 1024;

export interface SentAppend extends Target, AppendOptions {
  /** Concatenated and not yet validated. */
  readonly batches: Uint8Array;
}

export type AppendResponse = number | SerializedError;

/** Name of the service for batched appends. All other requests go to `service`. */
export function appendsService(service: string): string {
  return `${service}/appends`;
}

/** Builds requests. Small batches are copied, and large ones become parts of their own (see `holdBatch`). */
export class AppendEncoder {
  #slab = Buffer.alloc(0);
  #start = 0;
  #end = 0;
  /** The request up to `#start`. */
  #parts: Uint8Array[] = [];
  #requestBytes = 0;

  /** @returns false if the append does not fit after those already added; {@link take} them first */
  add({ copy, storage }: Target, { term, base, committed }: AppendOptions, batches: readonly Uint8Array[]): boolean {
    let bytes = 0;
    let copiedBytes = 0;
    for (const batch of batches) {
      bytes += batch.length;
      if (!isWorthSharing(batch)) copiedBytes += batch.length;
    }
    // a UTF-16 unit is three bytes at most
    const maxBytes = HEAD_BYTES + 3 * (copy.length + storage.length) + copiedBytes;
    if (this.#requestBytes > 0 && this.#requestBytes + HEAD_BYTES + bytes > MAX_REQUEST_BYTES) return false;
    if (this.#end + maxBytes > this.#slab.length) {
      this.#endPart();
      this.#slab = Buffer.allocUnsafeSlow(Math.max(maxBytes, SLAB_BYTES));
      this.#start = 0;
      this.#end = 0;
    }
    const slab = this.#slab;
    const head = this.#end;
    const copyBytes = slab.write(copy, head + HEAD_BYTES);
    const storageBytes = slab.write(storage, head + HEAD_BYTES + copyBytes);
    slab.writeDoubleBE(term, head);
    slab.writeDoubleBE(base, head + 8);
    slab.writeDoubleBE(committed, head + 16);
    slab.writeUInt32BE(bytes, head + 24);
    slab.writeUInt16BE(copyBytes, head + 28);
    slab.writeUInt16BE(storageBytes, head + 30);
    this.#end += HEAD_BYTES + copyBytes + storageBytes;
    this.#requestBytes += this.#end - head + bytes;
    for (const batch of batches) this.#addBatch(batch);
    return true;
  }

  /** Returns everything added since the last call. Each part stays unchanged until it is passed to `releaseBatch`. */
  take(): Uint8Array[] {
    this.#endPart();
    const request = this.#parts;
    this.#parts = [];
    this.#requestBytes = 0;
    return request;
  }

  #addBatch(batch: Uint8Array): void {
    if (isWorthSharing(batch)) {
      this.#endPart();
      this.#parts.push(holdBatch(batch));
    } else {
      this.#slab.set(batch, this.#end);
      this.#end += batch.length;
    }
  }

  #endPart(): void {
    if (this.#end > this.#start) this.#parts.push(this.#slab.subarray(this.#start, this.#end));
    this.#start = this.#end;
  }
}

/** @throws INVALID_ARGUMENT */
export function decodeAppends(request: Uint8Array): SentAppend[] {
  const bytes = Buffer.from(request.buffer, request.byteOffset, request.length);
  const appends: SentAppend[] = [];
  for (let head = 0; head < bytes.length;) {
    const copyAt = head + HEAD_BYTES;
    if (copyAt > bytes.length) throw truncatedError();
    const storageAt = copyAt + bytes.readUInt16BE(head + 28);
    const batchesAt = storageAt + bytes.readUInt16BE(head + 30);
    const end = batchesAt + bytes.readUInt32BE(head + 24);
    if (end > bytes.length) throw truncatedError();
    appends.push({
      term: bytes.readDoubleBE(head),
      base: bytes.readDoubleBE(head + 8),
      committed: bytes.readDoubleBE(head + 16),
      copy: bytes.toString('utf8', copyAt, storageAt),
      storage: bytes.toString('utf8', storageAt, batchesAt),
      batches: bytes.subarray(batchesAt, end),
    });
    head = end;
  }
  return appends;
}

function truncatedError(): StorageError {
  return new StorageError('INVALID_ARGUMENT', 'the append request from another node is truncated');
}
