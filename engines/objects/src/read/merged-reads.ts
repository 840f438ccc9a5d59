import type { Semaphore } from '@robustmq/core/internal/runtime';
import type { RetryingStore } from '../store/retrying.ts';
import type { RetryingOptions } from '../store/retrying-options.ts';

export interface MergedReadOptions extends Pick<RetryingOptions, 'for' | 'priority'> {
  /** Limits the concurrent requests, unless a read without it shares the request. */
  readonly limit?: Semaphore;
}

interface Read extends MergedReadOptions, PromiseWithResolvers<Uint8Array> {
  readonly key: string;
  readonly at: number;
  readonly bytes: number;
}

/**
 * Downloads adjacent ranges that are asked for at the same time with one request: the runs of neighboring segments in
 * a write-ahead object, or the blocks of an image.
 */
export class MergedReads {
  readonly #store: Pick<RetryingStore, 'getRange'>;
  readonly #maxBytes: number;
  readonly #waiting: Read[] = [];

  constructor(store: Pick<RetryingStore, 'getRange'>, maxBytes: number) {
    this.#store = store;
    this.#maxBytes = maxBytes;
  }

  getRange(key: string, at: number, bytes: number, options: MergedReadOptions): Promise<Uint8Array> {
    const read = { ...options, ...Promise.withResolvers<Uint8Array>(), key, at, bytes };
    // a tick that a microtask has queued runs after all other microtasks
    if (this.#waiting.push(read) === 1) queueMicrotask(() => process.nextTick(() => this.#sendAll()));
    return read.promise;
  }

  #sendAll(): void {
    for (const [key, reads] of Map.groupBy(this.#waiting.splice(0), ({ key }) => key)) {
      let adjacent: Read[] = [];
      let [from, to] = [0, 0];
      for (const read of reads.sort((a, b) => a.at - b.at)) {
        if (adjacent.length > 0 && (read.at !== to || to + read.bytes - from > this.#maxBytes)) {
          this.#send(key, from, to - from, adjacent);
          adjacent = [];
        }
        if (adjacent.push(read) === 1) from = read.at;
        to = read.at + read.bytes;
      }
      this.#send(key, from, to - from, adjacent);
    }
  }

  #send(key: string, at: number, bytes: number, reads: readonly Read[]): void {
    const shares = reads.flatMap(
      (read) => read.for?.map(({ segment, share }) => ({ segment, share: (share * read.bytes) / bytes })) ?? [],
    );
    const get = (): Promise<Uint8Array> =>
      this.#store.getRange(key, at, bytes, { for: shares, priority: reads[0]?.priority ?? 'hot' });
    const limit = reads.every((read) => read.limit) ? reads[0]?.limit : undefined;
    const got = limit?.run(get) ?? get();
    for (const read of reads) {
      // a copy, so that one cached range does not keep the memory of the others
      const own = (all: Uint8Array): Uint8Array => Buffer.copyBytesFrom(all, read.at - at, read.bytes);
      read.resolve(reads.length === 1 ? got : got.then(own));
    }
  }
}
