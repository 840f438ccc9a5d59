import type { QueueKey, ReadyMessage } from '@robustmq/core';
import { SharedResult } from '../../admin/shared-result.ts';
import { type RecordJson, toJson } from '../records/record-to-json.ts';
import type { QueueSample } from './queue-row.ts';
import { QueueSampler, type SamplerParts } from './sampler.ts';

/** Rows in one response to another node, so that encoding and parsing it takes a few milliseconds. */
export const ROWS_PER_PAGE = 500;
/** Listings that other nodes have begun and not finished. */
const MAX_LISTINGS = 64;
/** A peeked message's key and value are cut to this size, and so are its headers together. */
const PREVIEW_BYTES = 4096;
const MAX_HEADERS = 50;

export interface QueuePage extends QueueSample {
  readonly hasMore: boolean;
}

export interface PeekedJson extends RecordJson {
  /** Absent for a queue in memory. */
  readonly topic?: string | undefined;
  readonly deliveries: number;
  /** The size of the whole value. */
  readonly bytes: number;
}

/** The queues of every kind that this node serves. */
export class LocalQueues {
  readonly #parts: SamplerParts;
  readonly #sample: SharedResult<QueueSample>;
  readonly #listings = new Map<string, QueueSample>();

  constructor(parts: SamplerParts) {
    const sampler = new QueueSampler(parts);
    this.#parts = parts;
    this.#sample = new SharedResult(parts.clock, () => sampler.sample());
  }

  sample(): Promise<QueueSample> {
    return this.#sample.get();
  }

  /** All pages with the same `listing` id come from one sample. */
  async page(listing: string, from: number, isFresh = false): Promise<QueuePage> {
    if (isFresh) this.#sample.clear();
    const sample = from === 0 ? await this.sample() : this.#listings.get(listing);
    if (sample === undefined) return { rows: [], isComplete: false, hasMore: false };
    const hasMore = from + ROWS_PER_PAGE < sample.rows.length;
    if (hasMore) this.#listings.set(listing, sample);
    else this.#listings.delete(listing);
    for (const oldest of this.#listings.keys()) if (this.#listings.size > MAX_LISTINGS) this.#listings.delete(oldest);
    return { rows: sample.rows.slice(from, from + ROWS_PER_PAGE), isComplete: sample.isComplete, hasMore };
  }

  /** Null if this node does not serve the queue. */
  async peek(queue: QueueKey, limit: number): Promise<PeekedJson[] | null> {
    for (const source of this.#parts.sources() ?? []) {
      const messages = await source.peek?.(queue, limit);
      if (messages !== undefined) return messages.map(previewOf);
    }
    return null;
  }

  /** Null if this node does not serve the queue. */
  async purge(queue: QueueKey, topics: readonly string[]): Promise<number | null> {
    for (const source of this.#parts.sources() ?? []) {
      const count = await source.purge?.(queue, topics);
      if (count === undefined) continue;
      this.#sample.clear();
      return count;
    }
    return null;
  }
}

function previewOf({ topic, shard, record, deliveries }: ReadyMessage): PeekedJson {
  const shown = record.headers.slice(0, MAX_HEADERS);
  const each = Math.floor(PREVIEW_BYTES / shown.length);
  const headers = shown.map(({ key, value }) => ({ key: key.slice(0, each), value: cut(value, each) }));
  const preview = { ...record, key: cut(record.key, PREVIEW_BYTES), value: cut(record.value, PREVIEW_BYTES), headers };
  return { topic, ...toJson(preview, shard), deliveries, bytes: record.value?.length ?? 0 };
}

/** Does not cut inside a UTF-8 character, so that text stays text. */
function cut(bytes: Uint8Array | null, max: number): Uint8Array | null {
  if (bytes === null || bytes.length <= max) return bytes;
  let end = max;
  while (end > max - 3 && ((bytes[end] ?? 0) & 0xc0) === 0x80) end--;
  return bytes.subarray(0, end);
}
