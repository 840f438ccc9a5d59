import { StorageError } from '@robustmq/core';
import { decodeNodeMessage, unpackError } from '@robustmq/core/internal/runtime';
import { AppendEncoder, type AppendResponse } from './append-message.ts';
import { releaseBatch } from './held-batches.ts';
import type { AppendOptions, Target } from './port.ts';

/**
 * Allows one request that the remote disk is syncing, and one waiting for its next group commit. A full request is sent
 * regardless of this limit.
 */
const MAX_IN_FLIGHT = 2;

type SyncResult = { readonly end: number };

interface Waiter {
  resolve(synced: SyncResult): void;
  reject(error: unknown): void;
}

/** Sends a request in the format of append-message.ts. */
type SendAppends = (request: readonly Uint8Array[]) => Promise<Uint8Array>;

/**
 * Batches the appends of all segments to one node. Appends made in the same tick share a request, as do those made
 * while the in-flight limit is reached.
 */
export class AppendBatcher {
  readonly #sendAppends: SendAppends;
  readonly #encoder = new AppendEncoder();
  /** One waiter per append in the encoder. */
  #waiters: Waiter[] = [];
  #inFlight = 0;

  constructor(sendAppends: SendAppends) {
    this.#sendAppends = sendAppends;
  }

  /** See `ReplicaPort.append`. The caller may reuse or release the batches once this returns. */
  append(target: Target, options: AppendOptions, batches: readonly Uint8Array[]): Promise<SyncResult> {
    return new Promise((resolve, reject) => {
      while (!this.#encoder.add(target, options, batches)) void this.#send();
      if (this.#waiters.push({ resolve, reject }) === 1) void this.#sendSoon();
    });
  }

  async #sendSoon(): Promise<void> {
    // let followers that were already woken add their appends first
    await null;
    if (this.#waiters.length > 0 && this.#inFlight < MAX_IN_FLIGHT) void this.#send();
  }

  /** Never rejects. */
  async #send(): Promise<void> {
    const request = this.#encoder.take();
    const waiters = this.#waiters;
    this.#waiters = [];
    this.#inFlight++;
    try {
      settle(waiters, await this.#sendAppends(request));
      // only a response proves that the socket has finished with the request
      for (const part of request) releaseBatch(part);
    } catch (error) {
      for (const { reject } of waiters) reject(error);
    }
    this.#inFlight--;
    if (this.#waiters.length > 0) void this.#sendSoon();
  }
}

function settle(waiters: readonly Waiter[], response: Uint8Array): void {
  const results = decodeNodeMessage<readonly AppendResponse[]>(response).json;
  if (results.length !== waiters.length)
    throw new StorageError('IO_ERROR', `a replica returned ${results.length} results for ${waiters.length} appends`);
  results.forEach((end, at) => {
    if (typeof end === 'number') waiters[at]?.resolve({ end });
    else waiters[at]?.reject(unpackError(end));
  });
}
