/**
 * Restores one shard of a snapshot into engines. Its producer and transaction state is rebuilt from the batches, as in
 * recovery.
 */

import { gapMarkBefore } from '../archive/gap-marks.ts';
import type { ArchivedSegment } from '../archive/manifest.ts';
import { checkBatch, forEachBatch } from '../batch/check.ts';
import { isControl, nextOffset, patchOffsetAndEpoch } from '../batch/header.ts';
import { decodeRecords } from '../batch/records.ts';
import { encodeBatch } from '../batch/records-encode.ts';
import type { GapOutcomes } from '../batch/transactions/aborted.ts';
import { type EpochStart, type SegmentRow, SegmentStats } from '../chain/chain.ts';
import { highestPeak } from '../chain/peak.ts';
import { expiryOf } from '../chain/removals.ts';
import type { EngineInstance } from '../engine/instance.ts';
import { resetRow, resetState } from '../mirror/reset.ts';
import { type ChainPlan, gapRow } from '../recovery/chain-plan.ts';
import { offsetAfter, type Skips } from '../recovery/skips.ts';
import { StorageError } from '../runtime/errors.ts';
import type { Random } from '../runtime/world.ts';
import { configOn, isArchiveTier } from '../settings/tiers.ts';
import { unlessDamaged } from '../shard/read/readable.ts';
import { withReader } from '../shard/read/with-reader.ts';
import { ShardState } from '../shard/state/shard-state.ts';
import { replaySegment, sealedRow, stateAfterGap } from '../shard/write/recovery.ts';
import type { Topic } from '../topic.ts';
import { ArchivedParts } from './archived-parts.ts';
import type { SnapshotFolder } from './folder.ts';
import { type SavedSegment, snapshotDamagedError } from './format.ts';
import type { LastSeen } from './last-seen.ts';
import type { PartSources, PlannedShard } from './restore-archives.ts';
import type { Part } from './restore-plan.ts';

/** Returns a replacement for the value of a key's newest record, or undefined to keep it. */
export type Amend = (key: string, value: Uint8Array) => Uint8Array | undefined;

export interface RestoreShardOptions {
  readonly folder: SnapshotFolder;
  readonly archives: PartSources;
  /** No coordinator will end the transactions that are open at the cut. */
  readonly abortsOpen?: boolean;
  /** Continues above all offsets that the old cluster may have assigned. */
  readonly skipsOffsets: boolean;
  /** The offset to skip to, if it is known that no client has a higher one. */
  readonly nextOffset?: number | undefined;
  /** The snapshot's own state of the shard, unless a later one is known. */
  readonly lastSeen?: LastSeen | undefined;
  readonly topic: Topic;
  readonly index: number;
  readonly firstSeq: number;
  readonly now: number;
  /** Time since the snapshot was taken, which does not count towards retention. */
  readonly elapsedMs: number;
  readonly skips: Skips;
  readonly random: Random;
  readonly signal: AbortSignal;
  /** Awaited before each chunk is stored. */
  readonly pace?: (bytes: number) => Promise<void>;
  readonly amend?: Amend | undefined;
  readonly drops?: ((key: string) => boolean) | undefined;
  /** The target for a segment that was stored on `instance`. */
  engineFor(instance: string): EngineInstance;
  restored(bytes: number): void;
}

/** @throws SNAPSHOT_DAMAGED, and the errors of the engines' `ingest` */
export async function restoreShard(plan: PlannedShard, options: RestoreShardOptions): Promise<ChainPlan> {
  const { bounds, parts, listed } = plan;
  const chain = new Chain(options, Math.min(bounds.logStart, parts[0]?.base ?? bounds.logStart));
  const archived = new ArchivedParts(
    plan,
    options.topic,
    options.archives,
    options.signal,
    options.now - options.elapsedMs,
  );
  // the coordinators may have ended the transactions that are open in a stale shard, so nobody would end them again
  const skipped = bounds.staleSince === undefined && !options.abortsOpen && ({ skipped: true } as const);
  const fillTo = (end: number, like: Part, mark = gapMarkBefore(like.source, chain.end)): void => {
    const { skipped: _, outcomes: __, leftBy: ___, ...unmarked } = like;
    const gap = { ...unmarked, ...mark };
    if (chain.end < Math.min(end, bounds.end))
      chain.addGap({ ...gap, base: chain.end, end: Math.min(end, bounds.end) });
    if (chain.end < end) chain.addGap({ ...gap, ...skipped, base: chain.end, end });
  };
  let { logStart } = bounds;
  // production has deleted records during a drill, and with them perhaps the markers of those already copied
  const trim = (to: number): number => {
    const before = logStart;
    logStart = Math.max(logStart, to);
    chain.forgetState();
    return before;
  };
  for (const part of parts) {
    const { source } = part;
    fillTo(part.base, part);
    if (part.lost === true) chain.addGap(part);
    else if (source === undefined) await chain.add(part, chunksOf(part, options));
    else if (part.isAdopted) chain.adopt(part, source);
    else await chain.add(part, archived.chunks(part, trim));
  }
  const { index: shard, topic, skips } = options;
  const empty = { ...bounds, shard, id: '', instance: topic.settings.engine, base: 0, appendedAt: 0, chunks: [] };
  const last = parts.at(-1) ?? empty;
  fillTo(bounds.end, last);
  await chain.addAmendments(last);
  const { now, elapsedMs, lastSeen: seen = { ...bounds, at: bounds.staleSince ?? now - elapsedMs } } = options;
  // a shard that no archive lists has the peak of a new head, which says nothing
  const peak = highestPeak(seen.peak, listed.reserved > 0 ? listed.peak : undefined);
  if (options.skipsOffsets) {
    // a shard that no snapshot could read may have any end
    const ms = seen.at === 0 ? Number.POSITIVE_INFINITY : Math.max(0, now - seen.at);
    const next =
      options.nextOffset ?? offsetAfter(Math.max(chain.end, listed.reserved, seen.end), peak, { ...skips, ms });
    fillTo(next, { ...empty, epoch: last.epoch }, { leftBy: skips.procedure });
  }
  const epoch = parts.reduce((highest, part) => Math.max(highest, part.epoch), Math.max(bounds.epoch, listed.epoch));
  const head = {
    expiry: expiryOf(topic.settings),
    trims: bounds.trims,
    cutAt: bounds.cutAt,
    epoch: epoch + skips.epochs,
    owner: 0,
    logStart,
    reserved: chain.end,
    peak,
    nextSeq: options.firstSeq + chain.rows.length,
  };
  return { topicId: topic.id, shard, head, rows: chain.rows };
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
  readonly #amendments = new Map<string, Uint8Array | null>();
  readonly #start: number;
  #state = new ShardState();
  /** The last segment, if it was adopted: the state after it is read only when it is needed. */
  #adopted: ArchivedSegment | undefined;

  constructor(options: RestoreShardOptions, start: number) {
    this.#start = start;
    this.#options = options;
  }

  get end(): number {
    return this.rows.at(-1)?.end ?? this.#start;
  }

  /** Without its outcomes, transactions that are open before the gap count as aborted and block no reader. */
  addGap(segment: SavedSegment): void {
    const { skipped, leftBy, outcomes } = segment;
    const openFrom = outcomes?.uncommitted[0]?.first;
    this.rows.push({
      ...this.#row(segment),
      ...(skipped && { skipped }),
      ...(leftBy && { leftBy }),
      ...(outcomes && { ...outcomes, hasOutcomes: true }),
      ...(openFrom !== undefined && { openFrom }),
    });
    if (!skipped) this.forgetState(outcomes);
  }

  forgetState(kept?: GapOutcomes): void {
    this.#state = stateAfterGap(kept);
    this.#adopted = undefined;
  }

  adopt(part: Part, source: ArchivedSegment): void {
    const { archives, topic } = this.#options;
    this.rows.push({ ...archives.rowOf(source, topic.settings.engine), appendMaxTs: this.#row(part).appendMaxTs });
    this.#adopted = source;
  }

  async add(segment: Part, chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>): Promise<void> {
    const { topic, now, random, engineFor, pace } = this.#options;
    const { base, end, epoch } = segment;
    if (this.#adopted) this.#state = (await unlessDamaged(this.#stateAfter(this.#adopted))) ?? new ShardState();
    this.#adopted = undefined;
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
          stats.addAborted(this.#state.replay(header, chunk, at, now));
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
          await pace?.(chunk.length);
          applyChunk(chunk);
          yield chunk;
        }
      } catch (error) {
        failure = error;
        throw error;
      }
    };
    const bytes = segment.source?.bytes ?? segment.chunks.reduce((sum, chunk) => sum + chunk.bytes, 0);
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

  async #stateAfter(segment: ArchivedSegment): Promise<ShardState> {
    const { id, base: from, end, reset } = segment;
    const { archives, now } = this.#options;
    const { endState } = this.rows.find((row) => row.id === id) ?? {};
    if (endState !== undefined) return ShardState.decode(Buffer.from(endState, 'base64'), id);
    const { state } = await withReader(archives.open(segment), (reader) =>
      replaySegment(reader, id, { from, end }, now),
    );
    return reset === undefined ? state : resetState(state, reset);
  }

  #noteAmendments(batch: Uint8Array): void {
    const { amend, drops } = this.#options;
    if (amend === undefined && drops === undefined) return;
    for (const record of decodeRecords(batch)) {
      const key = Buffer.from(record.key ?? []).toString();
      const value = record.value === null ? undefined : drops?.(key) ? null : amend?.(key, record.value);
      if (value === undefined) this.#amendments.delete(key);
      else this.#amendments.set(key, value);
    }
  }

  /** An empty row for the next segment. */
  #row({ instance, base, end, epoch, appendedAt }: SavedSegment): SegmentRow {
    const { topic, index, firstSeq, now, elapsedMs, engineFor } = this.#options;
    const { name, engine } = engineFor(instance);
    const appendMaxTs = appendedAt === 0 ? now : Math.min(now, appendedAt + elapsedMs);
    const before = { instance: name, incarnation: engine.incarnation, epoch, appendMaxTs, end: base };
    return gapRow({ topicId: topic.id, shard: index }, firstSeq + this.rows.length, before, end);
  }
}
