/**
 * Compaction keeps the newest record of each key and drops the older ones; offsets do not change. This code is pure:
 * batches in, batches out. Core's maintenance reads the segments, ingests the result and swaps the chain entries.
 *
 * One pass over a shard's sealed segments has two steps.
 *
 * First, `mapKeys` reads from `from`, where the last pass ended (0 the first time), until the key map is full.
 * `keys.to` is where this pass ends and the next one begins.
 *
 * Second, `compact` rewrites the segments from the log start up to the one that contains `keys.to`, one segment or a
 * group of neighbours at a time, oldest first. Each result is swapped in before the next one is begun. Records at or
 * above `keys.to` are kept unchanged.
 *
 * After a crash between two swaps the pass restarts from its beginning; repeating a part is harmless.
 *
 * Besides the newest record of each key, compaction keeps:
 * - records without a key (Kafka and core both reject them on a compacted topic, but older ones may exist);
 * - a tombstone, until its delete horizon. The first pass that removes all older records of the key writes its own time
 *   plus `deleteRetentionMs` into the tombstone's batch, as Kafka does (attribute bit 6, the time in baseTimestamp). A
 *   pass after that time drops it. A reader that saw the old value therefore has that long to reach the tombstone,
 *   regardless of the clients' clocks;
 * - a transaction's marker, while any of its records remain. Aborted records are dropped and supersede nothing; their
 *   marker is kept until its delete horizon, for readers that have just received them;
 * - a whole batch whose records can't be decoded: a client can write anything under a valid CRC, and data that is not
 *   understood is never dropped.
 *
 * If the newest record of a key has expired, it becomes a tombstone and is removed like any other, so a reader that has
 * just seen an older value learns that the key is gone.
 *
 * A batch that loses some records keeps its base and last offsets, producer, sequence, leader epoch and codec. A batch
 * that loses all is dropped. Kafka keeps an empty batch for each producer's last sequence, because it rebuilds producer
 * state from the batches. Core instead stores the producer state with each segment, as of the segment's base, so it
 * never replays an older segment. The caller must ensure two things: never compact the shard's newest segment (the
 * current producer state is rebuilt from its batches), and give the result the `state` and `base` of the first segment
 * of its group. The result of a group may contain no batch at all; it still covers [base, end).
 *
 * Compaction runs on the event loop without blocking it: gzip and zstd run on libuv's pool, and with a `pace` it yields
 * between records.
 *
 * Merging small neighbours without compaction needs nothing from here: ingest their chunks in order.
 */

import { checkShape } from '../../batch/check.ts';
import { MAX_DECOMPRESSED_BYTES } from '../../batch/codec/codec.ts';
import { BATCH_HEADER_BYTES, type BatchHeader, hasDeleteHorizon, isControl, nextOffset } from '../../batch/header.ts';
import { RecordCursor } from '../../batch/records-cursor.ts';
import { endingOf } from '../../batch/transactions/control-batch.ts';
import { expiresAt } from '../../broker/expiry.ts';
import type { Pace } from '../../runtime/async/pace.ts';
import type { TopicSettings } from '../../topic.ts';
import type { DecidedTransactions } from './decided-transactions.ts';
import { KeptRecords, rebuild } from './kept-records.ts';
import type { KeyMap } from './key-map.ts';
import { isMarkerOrUncommitted, openIfDecodable } from './readable.ts';

/** The minimum time that an abort marker outlives its records. Longer than any read takes. */
const MIN_ABORT_RETENTION_MS = 10 * 60_000;

export interface CompactOptions {
  readonly keys: KeyMap;
  /** Wall time of this pass, in milliseconds. */
  readonly nowMs: number;
  /** How long a tombstone outlives the last older record of its key. */
  readonly deleteRetentionMs: number;
  /** Set if the pass leaves out older segments, whose records a tombstone must outlive. */
  readonly keepsTombstones?: boolean;
  /** The topic's expiry settings. If absent, nothing expires. */
  readonly expiry?: Pick<TopicSettings, 'messageTtlMs'> | undefined;
  readonly maxDecompressedBytes?: number;
  readonly pace?: Pace;
  /** If absent, all transactional batches and their markers are kept unchanged. */
  readonly transactions?: DecidedTransactions;
}

export interface CompactStats {
  bytesIn: number;
  bytesOut: number;
  recordsKept: number;
  recordsDropped: number;
  /** Batches kept whole because their records can't be read. */
  undecodable: number;
}

/** The compacted form of `chunks`, which hold whole batches of one segment or several neighbours in ascending order. */
export function compact(
  chunks: AsyncIterable<Uint8Array>,
  options: CompactOptions,
): { readonly batches: AsyncIterable<Uint8Array>; readonly stats: CompactStats } {
  const stats: CompactStats = { bytesIn: 0, bytesOut: 0, recordsKept: 0, recordsDropped: 0, undecodable: 0 };
  return { batches: compactEach(chunks, options, stats), stats };
}

async function* compactEach(chunks: AsyncIterable<Uint8Array>, options: CompactOptions, stats: CompactStats) {
  for await (const chunk of chunks) {
    const compacted = await compactChunk(chunk, options, stats);
    if (compacted.length > 0) yield compacted;
  }
}

async function compactChunk(chunk: Uint8Array, options: CompactOptions, stats: CompactStats): Promise<Uint8Array> {
  const pieces: Uint8Array[] = [];
  // where the run of untouched batches began
  let run = 0;
  for (let at = 0; at < chunk.length;) {
    await options.pace?.turn();
    const header = checkShape(chunk, at);
    const rewritten = await compactBatch(chunk, at, header, options, stats);
    if (rewritten !== DROPPED_BATCH && !isControl(header)) options.transactions?.batchStays(header);
    if (rewritten !== undefined) {
      pieces.push(chunk.subarray(run, at), rewritten);
      run = at + header.bytes;
    }
    at += header.bytes;
  }
  pieces.push(chunk.subarray(run));
  const compacted = run === 0 ? chunk : Buffer.concat(pieces);
  stats.bytesIn += chunk.length;
  stats.bytesOut += compacted.length;
  return compacted;
}

/** Returns the batch's replacement: no bytes to drop it, a new batch, or undefined to keep it unchanged. */
async function compactBatch(
  chunk: Uint8Array,
  at: number,
  header: BatchHeader,
  options: CompactOptions,
  stats: CompactStats,
): Promise<Uint8Array | undefined> {
  const { keys, nowMs, deleteRetentionMs, pace, maxDecompressedBytes = MAX_DECOMPRESSED_BYTES } = options;
  if (isMarkerOrUncommitted(header, options.transactions)) {
    const rewritten = await compactMarkerOrAborted(chunk.subarray(at, at + header.bytes), header, options);
    stats[rewritten === DROPPED_BATCH ? 'recordsDropped' : 'recordsKept'] += header.recordCount;
    return rewritten;
  }
  const cursor = await openIfDecodable(chunk, at, maxDecompressedBytes, pace);
  if (cursor === undefined) {
    stats.undecodable++;
    stats.recordsKept += header.recordCount;
    return undefined;
  }
  // a horizon in a batch that was never compacted is not trusted, since a client may set that bit
  const hasTrustedHorizon = hasDeleteHorizon(header) && nextOffset(header) <= keys.from;
  const expired = !options.keepsTombstones && hasTrustedHorizon && header.baseTimestamp <= nowMs;
  const expiry = nextOffset(header) <= keys.to ? options.expiry : undefined;
  const kept = new KeptRecords(cursor.bytes.length);
  while (cursor.next()) {
    const turn = pace?.step(cursor.steps);
    if (turn !== undefined) await turn;
    const key = cursor.key;
    const newest = key === null ? undefined : keys.latest(key);
    const superseded = newest !== undefined && cursor.offset < newest;
    if (superseded || (expired && key !== null && cursor.isTombstone)) continue;
    const mayExpire = expiry !== undefined && (key === null || !cursor.isTombstone);
    const end = mayExpire ? expiresAt({ timestamp: cursor.timestamp, headers: cursor.headers() }, expiry) : undefined;
    if (end === undefined || end > nowMs) kept.add(cursor);
    else if (key !== null) kept.addExpired(cursor, key, end);
  }
  stats.recordsKept += kept.count;
  stats.recordsDropped += header.recordCount - kept.count;
  if (kept.count === 0) return DROPPED_BATCH;
  const horizon = nowMs + deleteRetentionMs;
  const needsHorizon = kept.hasExpired || (kept.hasTombstones && !hasTrustedHorizon);
  const setsHorizon = needsHorizon && nextOffset(header) <= keys.to && kept.canBeRelativeTo(horizon);
  if (kept.count === header.recordCount && !setsHorizon && !kept.hasExpired) return undefined;
  return rebuild(chunk.subarray(at, at + BATCH_HEADER_BYTES), header, kept, setsHorizon ? horizon : undefined, pace);
}

/** Like `compactBatch`, for a marker or a batch of an aborted transaction. */
async function compactMarkerOrAborted(
  batch: Uint8Array,
  header: BatchHeader,
  { transactions, nowMs, deleteRetentionMs }: CompactOptions,
): Promise<Uint8Array | undefined> {
  if (transactions === undefined) return undefined;
  if (!isControl(header)) return DROPPED_BATCH;
  const ending = endingOf(batch, 0);
  if (ending === undefined || transactions.isNeeded(header)) return undefined;
  if (ending === 'commit') return DROPPED_BATCH;
  if (hasDeleteHorizon(header)) {
    if (header.baseTimestamp > nowMs) return undefined;
    transactions.dropAbort(header);
    return DROPPED_BATCH;
  }
  const kept = new KeptRecords(batch.length);
  for (const cursor = new RecordCursor(batch); cursor.next();) kept.add(cursor);
  const horizon = nowMs + Math.max(deleteRetentionMs, MIN_ABORT_RETENTION_MS);
  if (!kept.canBeRelativeTo(horizon)) return undefined;
  return rebuild(batch.subarray(0, BATCH_HEADER_BYTES), header, kept, horizon);
}

const DROPPED_BATCH = new Uint8Array(0);
