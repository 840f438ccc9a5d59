import { batchesIn, omissionsIn, openBatch } from '@robustmq/broker-common/internal/log';
import {
  type BatchHeader,
  type Isolation,
  isStorageError,
  nextOffset,
  readHeader,
  type ShardRead,
} from '@robustmq/core';
import type { RequestContext } from '../api/api.ts';
import { MARKERS_SINCE_VERSION, skipMarker } from '../fetch/skip-marker.ts';
import { batchMapper } from './batch-mapper.ts';
import type { BatchMapper, TopicView } from './topic-view.ts';

/**
 * Reads one partition of a view for one Fetch. Aborted transactions and all markers are removed here, so the client
 * needs no list of aborted transactions.
 *
 * A client resumes after the last record it received, and not all clients advance on an empty batch. So if a read ends
 * in records that do not match, the response ends with the marker of a nonexistent transaction at the last skipped
 * offset. For clients that cannot handle markers, the node remembers how far it has scanned.
 */
export class FilteredRead {
  /** The offset to start reading at. */
  readonly from: number;
  readonly topic: TopicView;
  readonly #mapper: BatchMapper;
  readonly #context: RequestContext;
  readonly #cacheKey: string;
  /** The offset that the client would resume at without a marker, and the offset scanned up to. */
  #clientNext: number;
  #next: number;
  /** The last batch that was read. */
  #last: BatchHeader | undefined;

  constructor(
    topic: TopicView,
    requested: { readonly partition: number; readonly fetchOffset: number },
    isolation: Isolation,
    context: RequestContext,
  ) {
    const { partition, fetchOffset } = requested;
    this.topic = topic;
    this.#mapper = batchMapper(topic, context);
    this.#context = context;
    this.#cacheKey = `${topic.uuid} ${partition} ${isolation} ${context.services.filtered.audienceId(this.#mapper.audience)}`;
    this.#clientNext = fetchOffset;
    this.from = this.#supportsMarkers
      ? fetchOffset
      : context.services.filtered.resumeOffset(this.#cacheKey, fetchOffset);
    this.#next = this.from;
  }

  /**
   * Returns the matching records of the next read. They are copied, because a subarray would retain the whole read
   * buffer.
   */
  async matchingRecords(read: ShardRead): Promise<Uint8Array> {
    const { pace, logger } = this.#context;
    const { name } = this.topic;
    const from = this.#next;
    const kept: Uint8Array[] = [];
    for (const { chunk, at, header } of batchesIn(read, from)) {
      await pace.turn();
      try {
        const batch = chunk.subarray(at, at + header.bytes);
        for (const mapped of await this.#mapper.map(batch, await openBatch(chunk, at, header), from)) kept.push(mapped);
      } catch (err) {
        if (!isStorageError(err, 'BATCH_INVALID')) throw err;
        const { baseOffset } = header;
        logger.warn({ topic: name, err, baseOffset }, 'a batch that cannot be decoded matches no filter');
        omissionsIn(this.#context.services.storage, this)('batch');
      }
    }
    const newest = kept.at(-1);
    if (newest !== undefined) this.#clientNext = nextOffset(readHeader(newest));
    this.#next = Math.max(from, read.next);
    this.#last = lastBatchOf(read) ?? this.#last;
    return Buffer.concat(kept);
  }

  /**
   * Completes the partition's response. If a permission was revoked during the read, the response is emptied and the
   * client fetches again.
   */
  finish(chunks: readonly Uint8Array[]): readonly Uint8Array[] {
    if (this.#mapper.isRevoked?.() === true) return [];
    const end = this.#endMarker();
    return end === undefined ? chunks : [...chunks, end];
  }

  /** Returns the marker that ends the response, if one is needed. */
  #endMarker(): Uint8Array | undefined {
    if (this.#next <= this.#clientNext) return undefined;
    if (!this.#supportsMarkers) {
      this.#context.services.filtered.pass(this.#cacheKey, this.#clientNext, this.#next);
      return undefined;
    }
    const last = this.#last !== undefined && nextOffset(this.#last) === this.#next ? this.#last : undefined;
    return skipMarker(this.#next, last?.leaderEpoch);
  }

  get #supportsMarkers(): boolean {
    return this.#context.version >= MARKERS_SINCE_VERSION;
  }
}

function lastBatchOf({ chunks }: ShardRead): BatchHeader | undefined {
  const chunk = chunks.at(-1);
  let header: BatchHeader | undefined;
  for (let at = 0; chunk !== undefined && at < chunk.length; at += header.bytes) header = readHeader(chunk, at);
  return header;
}
