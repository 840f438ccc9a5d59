import { batchesIn, openBatch } from '@robustmq/broker-common';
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
 * One partition of a view in one Fetch. Aborted transactions are left out here, with all markers, so the client needs no list of them.
 *
 * A client goes on behind the last record that it got, and not all take an empty batch for one. So where what was read ends in records that do not match, the answer
 * ends in the marker of a transaction that nobody has, at the last of their offsets. For clients that can't be sent one the node remembers how far it has looked.
 */
export class FilteredRead {
  /** Where to begin. */
  readonly from: number;
  readonly topic: TopicView;
  readonly #mapper: BatchMapper;
  readonly #context: RequestContext;
  readonly #log: string;
  /** Where the client would go on with the records alone, and how far has been read. */
  #told: number;
  #next: number;
  /** The last batch that was read. */
  #last: BatchHeader | undefined;

  constructor(
    topic: TopicView,
    asked: { readonly partition: number; readonly fetchOffset: number },
    isolation: Isolation,
    context: RequestContext,
  ) {
    const { partition, fetchOffset } = asked;
    this.topic = topic;
    this.#mapper = batchMapper(topic, context);
    this.#context = context;
    this.#log = `${topic.uuid} ${partition} ${isolation} ${context.services.filtered.audienceId(this.#mapper.audience)}`;
    this.#told = fetchOffset;
    this.from = this.#takesMarkers ? fetchOffset : context.services.filtered.passed(this.#log, fetchOffset);
    this.#next = this.from;
  }

  /** What matches of the next read, in bytes of its own: a view would keep all that was read. */
  async keep(read: ShardRead): Promise<Uint8Array> {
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
      }
    }
    const newest = kept.at(-1);
    if (newest !== undefined) this.#told = nextOffset(readHeader(newest));
    this.#next = Math.max(from, read.next);
    this.#last = lastBatchOf(read) ?? this.#last;
    return Buffer.concat(kept);
  }

  /** Completes the partition's answer. It becomes empty if a permission was revoked meanwhile, and the client fetches again. */
  finish(chunks: Uint8Array[]): void {
    if (this.#mapper.isRevoked?.() === true) {
      chunks.length = 0;
      return;
    }
    const end = this.#end();
    if (end !== undefined) chunks.push(end);
  }

  /** What the answer ends with, if anything. */
  #end(): Uint8Array | undefined {
    if (this.#next <= this.#told) return undefined;
    if (!this.#takesMarkers) {
      this.#context.services.filtered.pass(this.#log, this.#told, this.#next);
      return undefined;
    }
    const last = this.#last !== undefined && nextOffset(this.#last) === this.#next ? this.#last : undefined;
    return skipMarker(this.#next, last?.leaderEpoch);
  }

  get #takesMarkers(): boolean {
    return this.#context.version >= MARKERS_SINCE_VERSION;
  }
}

function lastBatchOf({ chunks }: ShardRead): BatchHeader | undefined {
  const chunk = chunks.at(-1);
  let header: BatchHeader | undefined;
  for (let at = 0; chunk !== undefined && at < chunk.length; at += header.bytes) header = readHeader(chunk, at);
  return header;
}
