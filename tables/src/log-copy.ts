import { readSkippingTrimmed } from '@robustmq/broker-common/internal/log';
import { forEachBatch, nextOffset, StorageError, type Topic } from '@robustmq/core';
import { isControl } from '@robustmq/core/internal/batch';
import { Pace, settlesWithin } from '@robustmq/core/internal/runtime';
import { isVisibleToReaders } from '@robustmq/core/internal/shard';
import { addSkipped, skippedByRestores, withOldGaps } from './accounting.ts';
import { type LogEnds, lostBetween, readLogEnds } from './backlog.ts';
import { type BatchSpan, ChunkTally } from './chunk-tally.ts';
import type { TableContext } from './context.ts';
import type { EncodeInput, EncodeResult, ShardBatches } from './data-file.ts';
import { DaySort } from './day-sort.ts';
import { type Draft, FILES_PER_MANIFEST, sumOf } from './draft.ts';
import { mapRequests } from './folder.ts';
import type { DataFile } from './iceberg/manifest.ts';
import { firstMissable } from './stored/old-gaps.ts';
import type { SkipCounts, TableRow } from './table-row.ts';
import { hasManyManifests } from './upkeep/compact.ts';
import { byDay, extendBackfill } from './upkeep/merge-backfill.ts';
import { changeColumns, outdatesFiles } from './upkeep/refresh-entries.ts';
import { settle, type VersionInForce } from './values/version-in-force.ts';

/** A table that is far behind commits after this long, and lets other tables have their turn. */
const MAX_COPY_MS = 5000;
/** A sort reads for longer, because each of its commits adds a file to every day. */
const MAX_SORT_MS = 20_000;
const READ_BYTES = 512 * 1024;
const READ_TIMEOUT_MS = 30_000;
/** The memory of the objects that refer to a batch. */
const BATCH_OVERHEAD_BYTES = 160;

export interface CopyPlan {
  readonly topic: Topic;
  readonly ends: LogEnds;
  /** Rows of earlier days are past the table's retention. */
  readonly firstKeptDay: number;
  /** A repeated copy commits its rows even if the columns change again, so that the table always advances. */
  readonly isRepeated?: true;
}

/** The offsets of a shard that remain to be copied. */
interface Range {
  readonly shard: number;
  from: number;
  readonly end: number;
}

interface ReadRange extends ShardBatches {
  readonly range: Range;
  readonly next: number;
  readonly spans: readonly BatchSpan[];
}

/** Copies committed records from the log into one snapshot. */
export class LogCopy {
  /** Why a shard could not be read. The other shards are still copied. */
  failure: unknown;
  /** True if the snapshot has only the new columns, and none of the records. */
  mustRepeat = false;
  readonly #context: TableContext;
  readonly #plan: CopyPlan;
  readonly #draft: Draft;
  readonly #next: Record<number, number>;
  readonly #base: TableRow;
  readonly #pending = new Set<Range>();
  readonly #files: DataFile[] = [];
  readonly #skipped: SkipCounts;
  readonly #sort: DaySort;
  #chunkBytes: number;
  #undecoded = 0;
  #ambiguous = 0;
  #missed = 0;
  #freeBytes = 0;
  #inForce: VersionInForce | undefined;

  constructor(context: TableContext, plan: CopyPlan, draft: Draft) {
    this.#context = context;
    this.#plan = plan;
    this.#draft = draft;
    this.#sort = new DaySort(draft, context.chunkBytes);
    this.#chunkBytes = context.chunkBytes;
    this.#inForce = draft.base.inForce;
    this.#next = { ...draft.base.next };
    this.#base = withOldGaps(draft.base, plan.ends);
    this.#skipped = { ...draft.base.skipped };
    const ranges = plan.ends.offsets.flatMap((offsets, shard) => {
      if (offsets === undefined) return [];
      if (this.#next[shard] === undefined) addSkipped(this.#skipped, 'beforeTable', offsets.logStart);
      this.#next[shard] ??= offsets.logStart;
      return { shard, from: this.#next[shard], end: offsets.lastStable };
    });
    // start at a random shard, so that each advances even if the table never catches up
    const first = Math.floor(context.random.next() * ranges.length);
    for (const range of [...ranges.slice(first), ...ranges.slice(0, first)])
      if (range.from < range.end) this.#pending.add(range);
  }

  /** True if `run` reached a limit while readable records remained. */
  get hasMore(): boolean {
    return this.#pending.size > 0;
  }

  /** @returns the row to commit */
  async run(): Promise<TableRow> {
    const { clock, slots } = this.#context;
    const [draft, files] = [this.#draft, this.#files];
    const { base } = draft;
    const startedAt = clock.monotonic();
    while (this.hasMore && this.#hasRoom(clock.monotonic() - startedAt))
      await slots.run('chunk', base.store, () => this.#copyChunk());
    for (const runs of this.#sort.chunks())
      await slots.run('chunk', base.store, async () => this.#copyRuns(await this.#sort.take(runs)));
    const progress = {
      inForce: await this.#settledVersion(),
      next: this.#next,
      restoreGaps: this.#base.restoreGaps?.filter(([shard, , end]) => end > (this.#next[shard] ?? 0)),
      undecoded: base.undecoded + this.#undecoded,
      ambiguous: (base.ambiguous ?? 0) + this.#ambiguous,
      missed: base.missed + this.#missed,
      skipped: this.#skipped,
    };
    // transaction markers and aborted records advance the positions without a new version
    if (files.length === 0) return { ...base, ...progress };
    this.mustRepeat = !this.#plan.isRepeated && outdatesFiles(draft);
    if (this.mustRepeat) return await changeColumns(draft);
    await draft.add(files.sort(byDay));
    const backfill = extendBackfill(base.backfill, files, clock.wall());
    const isCompactionDue = base.isCompactionDue === true || hasManyManifests(draft);
    const undatedUntil = this.#plan.firstKeptDay >= 0 ? (base.undatedUntil ?? base.committedAt) : undefined;
    return {
      ...(await draft.finish('append')),
      ...progress,
      undatedUntil,
      // another retention may have admitted older rows
      expiredBefore: base.expiredBefore === this.#plan.firstKeptDay ? base.expiredBefore : undefined,
      committedAt: clock.wall(),
      isCompactionDue,
      backfill,
    };
  }

  #hasRoom(elapsedMs: number): boolean {
    if (this.#sort.isEmpty) return elapsedMs < MAX_COPY_MS && this.#files.length < FILES_PER_MANIFEST;
    return elapsedMs < MAX_SORT_MS && !this.#sort.isFull;
  }

  async #copyChunk(): Promise<void> {
    const reads = await this.#readChunk();
    const shards = reads.flatMap(({ shard, batches, from }) => (batches.length > 0 ? { shard, batches, from } : []));
    if (shards.length === 0) return this.#advance(reads, 0, undefined);
    const result = this.#sort.isEmpty ? await this.#encode({ shards }) : undefined;
    if (result === undefined || result.isScattered) await this.#sortChunk(reads, shards);
    else this.#advance(reads, await this.#store(result), result.stoppedAt);
  }

  async #sortChunk(reads: readonly ReadRange[], shards: readonly ShardBatches[]): Promise<void> {
    const { encoder, chunkBytes } = this.#context;
    const split = await encoder.split(shards);
    this.#advance(reads, split.rows, split.stoppedAt);
    // compressed batches fill the runs early, and the rest is read again, so read only a little more than was used
    const usedShare =
      split.rows /
      Math.max(
        1,
        sumOf(
          reads.flatMap(({ spans }) => spans),
          'records',
        ),
      );
    const wanted = split.stoppedAt === undefined ? 2 * this.#chunkBytes : this.#chunkBytes * usedShare + READ_BYTES;
    this.#chunkBytes = Math.min(chunkBytes, Math.ceil(wanted));
    if (this.hasMore || !this.#sort.isEmpty) await this.#sort.spill(split);
    else for (const { content } of split.runs) await this.#copyRuns([content]);
  }

  async #copyRuns(runs: readonly Uint8Array[]): Promise<void> {
    for (let skip = 0; ;) {
      const result = await this.#encode({ runs, skip });
      skip += await this.#store(result);
      if (result.stoppedAt === undefined) return;
    }
  }

  #encode(input: EncodeInput): Promise<EncodeResult> {
    // the topic's subject may have changed before the last records were read
    const topic = this.#context.storage.topicById(this.#plan.topic.id) ?? this.#plan.topic;
    const { clock, encoder } = this.#context;
    // undated rows expire all together, which would never happen while more arrive
    const fallbackTimestamp = this.#plan.firstKeptDay >= 0 ? Math.floor(clock.wall()) : undefined;
    return encoder.encode({ ...input, topic, fallbackTimestamp, columns: this.#draft.columns, inForce: this.#inForce });
  }

  /** @returns the number of rows, including those that are too old */
  async #store({ files, columns, inForce, undecoded, ambiguous = 0 }: EncodeResult): Promise<number> {
    this.#inForce = inForce;
    this.#draft.columns = columns;
    this.#undecoded += undecoded;
    this.#ambiguous += ambiguous;
    await mapRequests(files, async (file) => {
      if (file.stats.day >= this.#plan.firstKeptDay) this.#files.push(await this.#draft.putData(file));
      else addSkipped(this.#skipped, 'tooOld', file.stats.rows);
    });
    return files.reduce((sum, { stats }) => sum + stats.rows, 0);
  }

  #advance(reads: readonly ReadRange[], rows: number, stop: EncodeResult['stoppedAt']): void {
    const { ends } = this.#plan;
    const tally = new ChunkTally(this.#skipped);
    for (const { range, from, next, spans } of reads) {
      const stoppedAt = stop?.shard === range.shard ? stop.offset : undefined;
      const to = stoppedAt ?? next;
      const lost = lostBetween(ends, range.shard, from, to);
      const trimmed = from - range.from;
      const newFrom = firstMissable(this.#base, range.shard, from);
      const unused = (base: number, end: number): number => skippedByRestores(this.#base, range.shard, base, end);
      const newlyLost = Math.max(0, lostBetween(ends, range.shard, newFrom, to) - unused(newFrom, to));
      const missed = trimmed - unused(range.from, from) + newlyLost;
      this.#missed += missed;
      addSkipped(this.#skipped, 'beforeTable', trimmed + lost - missed);
      tally.addRange(spans, { from, to, lost });
      range.from = to;
      this.#next[range.shard] = range.from;
      // an unfinished shard moves to the end of the queue
      if (this.#pending.delete(range) && range.from < range.end) this.#pending.add(range);
      if (stoppedAt !== undefined) break;
    }
    tally.finish(rows);
  }

  async #settledVersion(): Promise<VersionInForce | undefined> {
    const { topic, ends } = this.#plan;
    if (this.#inForce === undefined || ends.failure !== undefined) return this.#inForce;
    // the plan's ends may be older than the version
    const readEnds = async (): Promise<LogEnds['offsets']> => (await readLogEnds(this.#context, topic)).offsets;
    return await settle(this.#inForce, this.#next, this.#context.clock.wall(), readEnds);
  }

  async #readChunk(): Promise<ReadRange[]> {
    const pace = new Pace(this.#context.clock, 1);
    const reads: ReadRange[] = [];
    const until = this.#context.clock.monotonic() + MAX_COPY_MS;
    this.#freeBytes = this.#chunkBytes;
    for (const range of this.#pending) {
      reads.push(await this.#readRange(range, pace));
      if (this.#freeBytes <= 0 || this.#context.clock.monotonic() >= until) break;
    }
    return reads;
  }

  async #readRange(range: Range, pace: Pace): Promise<ReadRange> {
    const batches: Uint8Array[] = [];
    const spans: BatchSpan[] = [];
    // a read would pass over the holes between expired records
    const start = Math.max(range.from, Math.min(range.end, this.#plan.ends.offsets[range.shard]?.logStart ?? 0));
    let [from, next] = [start, start];
    try {
      while (next < range.end && this.#freeBytes > 0) {
        const read = await this.#read(range.shard, next);
        const isTrimmed = read.offsets === undefined;
        // the next chunk skips the trimmed offsets, and counts them as missed
        if (isTrimmed && next > from) break;
        if (isTrimmed) from = read.next;
        if (read.next <= next) {
          // a new owner can report a lower stable offset for a moment
          this.#pending.delete(range);
          break;
        }
        const found = batchesOf(read);
        for (const batch of found.batches) batches.push(batch);
        for (const span of found.spans) spans.push(span);
        this.#freeBytes -= read.chunks.reduce(
          (sum, { length }) => sum + length,
          found.spans.length * BATCH_OVERHEAD_BYTES,
        );
        next = read.next;
        await pace.turn();
      }
    } catch (error) {
      this.failure ??= error;
      this.#pending.delete(range);
    }
    return { range, shard: range.shard, batches, spans, from, next };
  }

  async #read(shard: number, from: number): ReturnType<typeof readSkippingTrimmed> {
    const { storage, clock, signal } = this.#context;
    signal.throwIfAborted();
    const options = { maxBytes: Math.min(READ_BYTES, this.#freeBytes), isolation: 'stable', signal } as const;
    const read = readSkippingTrimmed(storage.shard(this.#plan.topic, shard), from, options);
    if (await settlesWithin(clock, READ_TIMEOUT_MS, read)) return await read;
    throw new StorageError('TIMEOUT', `reading shard ${shard} at offset ${from} timed out`);
  }
}

function batchesOf(read: Awaited<ReturnType<typeof readSkippingTrimmed>>): Pick<ReadRange, 'batches' | 'spans'> {
  const batches: Uint8Array[] = [];
  const spans: BatchSpan[] = [];
  for (const chunk of read.chunks)
    forEachBatch(chunk, (header, at) => {
      if (header.recordCount === 0) return;
      const hiddenAs = isControl(header) ? 'markers' : 'aborted';
      const kind = isVisibleToReaders(header, read) ? 'visible' : hiddenAs;
      spans.push({ kind, base: header.baseOffset, end: nextOffset(header), records: header.recordCount });
      if (kind === 'visible') batches.push(chunk.subarray(at, at + header.bytes));
    });
  return { batches, spans };
}
