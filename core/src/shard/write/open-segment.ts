import type { SegmentRow, SegmentStats } from '../../chain/chain.ts';
import { type OriginalMethods, originalMethodsOf } from '../../engine/built-in-writer.ts';
import type { EngineInstance } from '../../engine/instance.ts';
import type { SegmentWriter } from '../../engine.ts';
import type { Clock } from '../../runtime/world.ts';
import { Checkpoints } from './checkpoints.ts';

/** A full segment whose successor is not yet in Meta may grow to this multiple of its size. */
const MAX_GROWTH_FACTOR = 4;
/**
 * Rows for the next segments (its successors) are prepared once the segment has this many bytes. A shard with little
 * traffic needs none and leaves no unused rows.
 */
const PREPARE_AT_BYTES = 1024 * 1024;
/** If appends need Meta anyway, one successor is enough. It is prepared at this fraction of the segment size. */
const PREPARE_AT_SHARE = 0.8;
/** Enough successors are prepared to last this long at the current write rate. */
const PREPARE_MS = 60_000;
/** The maximum number of prepared successors. */
const MAX_PREPARED = 64;

/** The segment that currently receives appends. */
export class OpenSegment {
  readonly row: SegmentRow;
  /** The row's, so that appends and reads need not visit it. */
  readonly base: number;
  readonly instanceName: string;
  readonly writer: SegmentWriter;
  readonly originals: OriginalMethods | undefined;
  readonly instance: EngineInstance;
  /** Covers committed batches only. */
  readonly stats: SegmentStats;
  /** Bytes committed or in flight. */
  dispatchedBytes = 0;
  /** Monotonic ms. */
  readonly openedAt: number;
  /** Resolves when Meta has recorded this segment as open and the previous one as sealed. */
  recorded: Promise<void> = Promise.resolve();
  /** The acknowledged end that Meta has, because the store has lost records. */
  recordedEnd: number | undefined;
  /** True if the segment must be sealed before the next append, whatever its size. */
  mustRoll = false;
  /** The segment uses the engine's reserve, and takes only transaction markers. */
  isForMarkers = false;
  readonly checkpoints: Checkpoints;
  readonly #clock: Clock;
  /** The size at which the number of successors is next computed. */
  #prepareAt = 0;

  constructor(
    row: SegmentRow,
    writer: SegmentWriter,
    instance: EngineInstance,
    { clock, stats }: { readonly clock: Clock; readonly stats: SegmentStats },
  ) {
    this.stats = stats;
    this.row = row;
    this.base = row.base;
    this.instanceName = row.instance;
    this.writer = writer;
    this.originals = originalMethodsOf(writer);
    this.instance = instance;
    this.openedAt = clock.monotonic();
    this.checkpoints = new Checkpoints(row.id, writer, clock);
    this.#clock = clock;
  }

  /** Ask only while core is not sealing it. */
  get isSealedByEngine(): boolean {
    try {
      return this.writer.offsets().sealed;
    } catch {
      return false; // the next append finds that the writer has failed
    }
  }

  /** Whether the segment should be sealed, given a segment size of `bytes`. */
  isFull(bytes: number, recorder: { readonly hasNext: boolean }): boolean {
    if (this.dispatchedBytes === 0 || this.dispatchedBytes < bytes) return false;
    return recorder.hasNext || this.needsMeta || this.dispatchedBytes >= MAX_GROWTH_FACTOR * bytes;
  }

  /** How many more bytes the segment accepts, given a segment size of `bytes`. */
  remainingBytes(bytes: number): number {
    return (this.dispatchedBytes < bytes ? bytes : MAX_GROWTH_FACTOR * bytes) - this.dispatchedBytes;
  }

  /** How many successors should be prepared in Meta by now, or 0 if no new check is due. */
  successorsToPrepare(bytes: number): number {
    if (this.#prepareAt === 0)
      this.#prepareAt = this.needsMeta ? PREPARE_AT_SHARE * bytes : Math.min(PREPARE_AT_BYTES, bytes / 2);
    if (this.dispatchedBytes < this.#prepareAt) return 0;
    this.#prepareAt = this.needsMeta ? Number.POSITIVE_INFINITY : 2 * this.dispatchedBytes;
    if (this.needsMeta) return 1;
    const rate = this.dispatchedBytes / Math.max(1000, this.#clock.monotonic() - this.openedAt);
    return Math.min(Math.ceil((rate * PREPARE_MS) / bytes), MAX_PREPARED);
  }

  /** Whether each flush of the engine is a Meta commit, so that appends stop during a Meta outage. */
  get needsMeta(): boolean {
    return this.instance.capabilities.placement === 'cluster';
  }
}
