/**
 * Restores one shard of a snapshot into engines. Its producer and transaction state is rebuilt from the batches, as in
 * recovery.
 */

import type { Topic } from '../adapter.ts';
import { checkBatch, forEachBatch } from '../batch/check.ts';
import { isControl, nextOffset, patchOffsetAndEpoch } from '../batch/header.ts';
import { decodeRecords } from '../batch/records.ts';
import { encodeBatch } from '../batch/records-encode.ts';
import { StorageError } from '../errors.ts';
import { resetRow, resetState } from '../mirror/reset.ts';
import { ShardState } from '../producer-state/shard-state.ts';
import { type EpochStart, type HeadRow, type SegmentRow, SegmentStats, segmentId } from '../shard/chain.ts';
import { sealedRow } from '../shard/recovery.ts';
import type { EngineInstance } from '../storage-options.ts';
import { configOn } from '../topics/segment-configs.ts';
import { isArchiveTier } from '../topics/tiers.ts';
import type { Random } from '../world.ts';
import type { SnapshotFolder } from './folder.ts';
import { type SavedSegment, type SavedShard, snapshotDamagedError } from './format.ts';

/**
 * Headroom for epochs that the old cluster may have used since. A client that has seen one of them must consider the
 * restored shard newer.
 */
const EPOCH_GAP = 10_000;

/** Returns a replacement for the value of a key's newest record, or undefined to keep it. */
export type Amend = (key: string, value: Uint8Array) => Uint8Array | undefined;

export interface RestoreShardOptions {
  readonly folder: SnapshotFolder;
  readonly topic: Topic;
  readonly index: number;
  readonly firstSeq: number;
  readonly now: number;
  /** Time since the snapshot was taken, which does not count towards retention. */
  readonly elapsedMs: number;
  readonly random: Random;
  readonly signal: AbortSignal;
  readonly amend: Amend | undefined;
  /** The target for a segment that was stored on `instance`. */
  engineFor(instance: string): EngineInstance;
  restored(bytes: number): void;
}

/** @throws SNAPSHOT_DAMAGED, and the errors of the engines' `ingest` */
export async function restoreShard(
  bounds: SavedShard,
  segments: readonly SavedSegment[],
  options: RestoreShardOptions,
): Promise<{ readonly head: HeadRow; readonly rows: readonly SegmentRow[] }> {
  const chain = new Chain(options);
  for (const segment of segments) {
    if (segment.base > chain.end && chain.rows.length > 0)
      chain.addGap({ ...segment, base: chain.end, end: segment.base });
    if (segment.lost === true) chain.addGap(segment);
    else await chain.add(segment, chunksOf(segment, options));
  }
  const last = segments.at(-1);
  if (last !== undefined) {
    if (last.end < bounds.end) chain.addGap({ ...last, base: last.end, end: bounds.end });
    await chain.addAmendments(last);
  }
  const head = {
    epoch: segments.reduce((highest, { epoch }) => Math.max(highest, epoch), bounds.epoch) + EPOCH_GAP,
    owner: 0,
    logStart: bounds.logStart,
    reserved: Math.max(bounds.end, chain.end),
    nextSeq: options.firstSeq + chain.rows.length,
  };
  return { head, rows: chain.rows };
}

async function* chunksOf({ chunks }: SavedSegment, options: RestoreShardOptions): AsyncGenerator<Uint8Array> {
  for (const chunk of chunks) {
    options.signal.throwIfAborted();
    yield await options.folder.blob(chunk);
    options.restored(chunk.bytes);
  }
}

class Chain {
  readonly rows: SegmentRow[] = [];
  readonly #options: RestoreShardOptions;
  readonly #amendments = new Map<string, Uint8Array>();
  #state = new ShardState();

  constructor(options: RestoreShardOptions) {
    this.#options = options;
  }

  get end(): number {
    return this.rows.at(-1)?.end ?? 0;
  }

  /** Markers may have been lost in the gap, so transactions open before it count as aborted and block no reader. */
  addGap(segment: SavedSegment): void {
    this.rows.push(this.#row(segment));
    this.#state = new ShardState();
  }

  async add(segment: SavedSegment, chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>): Promise<void> {
    const { topic, now, random, engineFor } = this.#options;
    const { base, end, epoch } = segment;
    const row = this.#row(segment);
    const stats = new SegmentStats(topic.internal);
    const epochs: EpochStart[] = [];
    const state = this.#state.encode(now);
    let next = base;
    const applyChunk = (chunk: Uint8Array): void =>
      forEachBatch(
        chunk,
        (header, at) => {
          if (header.baseOffset < next || nextOffset(header) > end)
            throw snapshotDamagedError(segment.id, 'has offsets out of order');
          if (header.leaderEpoch > (epochs.at(-1)?.epoch ?? -1))
            epochs.push({ epoch: header.leaderEpoch, base: epochs.length === 0 ? base : header.baseOffset });
          next = nextOffset(header);
          stats.addAborted(this.#state.apply(header, chunk, at, now));
          stats.add(header, chunk, at, row.appendMaxTs);
          if (!isControl(header)) this.#noteAmendments(chunk.subarray(at, at + header.bytes));
        },
        checkBatch,
      );
    // keep the source's error, because an engine may report it as a different one
    let failure: unknown;
    const batches = async function* (): AsyncGenerator<Uint8Array> {
      try {
        for await (const chunk of chunks) {
          applyChunk(chunk);
          yield chunk;
        }
      } catch (error) {
        failure = error;
        throw error;
      }
    };
    const bytes = segment.chunks.reduce((sum, chunk) => sum + chunk.bytes, 0);
    const config = configOn(row.instance, topic);
    const stored = await engineFor(segment.instance)
      .engine.ingest(row.id, { base, end, epoch, state, uid: random.uuid(), bytes, config }, batches())
      .catch((error: unknown) => Promise.reject(failure ?? error));
    if (stored.bytes !== stats.bytes || stored.crc !== stats.crc)
      throw new StorageError('CORRUPT', `engine ${row.instance} stored a wrong size or checksum`, { where: row.id });
    let sealed = sealedRow(row, end, stats, this.#state, now);
    if (segment.reset !== undefined) {
      sealed = resetRow(sealed, this.#state, segment.reset);
      this.#state = resetState(this.#state, segment.reset);
    }
    this.rows.push({
      ...sealed,
      appendMaxTs: row.appendMaxTs,
      ...(epochs.length > 1 && { epochs }),
      ...(isArchiveTier(topic.settings, row.instance) && { archived: true }),
    });
  }

  /** Appends the amendments as one more segment after `last`. */
  async addAmendments(last: SavedSegment): Promise<void> {
    const base = this.end;
    const batches = [...this.#amendments].map(([key, value], at) => {
      const batch = encodeBatch([{ timestamp: this.#options.now, key: Buffer.from(key), value }]);
      patchOffsetAndEpoch(batch, base + at, last.epoch);
      return batch;
    });
    if (batches.length > 0) await this.add({ ...last, base, end: base + batches.length, chunks: [] }, batches);
  }

  #noteAmendments(batch: Uint8Array): void {
    const { amend } = this.#options;
    if (amend === undefined) return;
    for (const record of decodeRecords(batch)) {
      const key = Buffer.from(record.key ?? []).toString();
      const value = record.value === null ? undefined : amend(key, record.value);
      if (value === undefined) this.#amendments.delete(key);
      else this.#amendments.set(key, value);
    }
  }

  /** An empty row for the next segment. */
  #row({ instance, base, end, epoch, appendedAt }: SavedSegment): SegmentRow {
    const { topic, index, firstSeq, now, elapsedMs, engineFor } = this.#options;
    const seq = firstSeq + this.rows.length;
    const { name, engine } = engineFor(instance);
    return {
      seq,
      id: segmentId(topic.id, index, seq),
      instance: name,
      incarnation: engine.incarnation,
      state: 'LOST',
      base,
      end,
      epoch,
      bytes: 0,
      crc: 0,
      minTs: -1,
      maxTs: -1,
      appendMaxTs: appendedAt === 0 ? now : Math.min(now, appendedAt + elapsedMs),
    };
  }
}
