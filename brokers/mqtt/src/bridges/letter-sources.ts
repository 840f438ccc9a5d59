import { recordsAt } from '@robustmq/broker-common/internal/log';
import { retryUntil } from '@robustmq/broker-common/internal/runtime';
import { type Clock, isStorageError, type Shard, type StoredRecord } from '@robustmq/core';
import { lruCache } from '@robustmq/core/internal/runtime';

/** `toDeadLetter` makes this header from the history's `source`. */
const SOURCE_HEADER = 'robust.dead.source';
const MAX_LETTERS = 10_000;
const MAX_READ_BYTES = 256 * 1024 * 1024;
const PAGE_LETTERS = 32;
const READ_TIMEOUT_MS = 2000;

/**
 * The outgoing messages that have one of a bridge's newest dead letters. A message is offered again if the connection
 * ends or the node crashes between its letter and its acknowledgement.
 */
export class LetterSources {
  readonly #clock: Clock;
  readonly #ids = lruCache<string, true>(2 * MAX_LETTERS);
  #loading: Promise<void> | undefined;
  /** How far the topic has been read. */
  #read = { topicId: '', end: 0 };

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** @throws StorageError if the topic is unavailable for now */
  async has(id: string, shard: Shard): Promise<boolean> {
    this.#loading ??= this.#load(shard);
    await this.#loading;
    return this.#ids.has(id);
  }

  add(ids: readonly string[]): void {
    for (const id of ids) this.#ids.set(id, true);
  }

  /** Call it after any failure. An append that has failed may still have been stored. */
  invalidate(): void {
    this.#loading = undefined;
  }

  async #load(shard: Shard): Promise<void> {
    const clock = this.#clock;
    const range = await retryUntil(clock, clock.monotonic() + READ_TIMEOUT_MS, async () => shard.offsets());
    const from = Math.max(range.logStart, this.#read.topicId === shard.topic.id ? this.#read.end : 0);
    const offsets = newestOffsets(from, range);
    const pages: string[][] = [];
    for (let bytes = 0; offsets.length > 0 && bytes < MAX_READ_BYTES;) {
      const page = await this.#readPage(shard, offsets.splice(-PAGE_LETTERS));
      pages.push(page.ids);
      bytes += page.bytes;
    }
    this.add(pages.reverse().flat());
    this.#read = { topicId: shard.topic.id, end: range.committed };
  }

  async #readPage(shard: Shard, offsets: readonly number[]): Promise<{ ids: string[]; bytes: number }> {
    const page = { ids: [] as string[], bytes: 0 };
    try {
      for await (const some of recordsAt(shard, offsets, { clock: this.#clock, timeoutMs: READ_TIMEOUT_MS, gone() {} }))
        for (const letter of some) {
          page.ids.push(...idsOf(letter));
          page.bytes += letter.value?.length ?? 0;
        }
    } catch (error) {
      // a damaged letter must not stop the bridge, and its message is better stored again
      if (!isStorageError(error) || error.retryable) throw error;
    }
    return page;
  }
}

/** In ascending order. A takeover or a recovery leaves a gap of many offsets. */
function newestOffsets(from: number, { committed, gaps = [] }: Awaited<ReturnType<Shard['offsets']>>): number[] {
  const offsets: number[] = [];
  for (let offset = committed - 1; offset >= from && offsets.length < MAX_LETTERS; offset--) {
    const gap = gaps.find(({ base, end }) => base <= offset && offset < end);
    if (gap === undefined) offsets.push(offset);
    else offset = gap.base;
  }
  return offsets.reverse();
}

function idsOf({ headers }: StoredRecord): string[] {
  const value = headers.findLast(({ key }) => key === SOURCE_HEADER)?.value;
  return value ? Buffer.from(value).toString().split(',') : [];
}
