/**
 * Writes a shard's chain to Meta: some rows must be stored before data is written, and others may be stored afterwards.
 * No append waits for this: rows for the next segments are prepared in advance, offsets are reserved for a period of
 * time, and sealed rows are included in the next commit. Appends therefore continue during a short Meta outage.
 */
import { type HeadRow, type SegmentRow, segmentId } from '../../chain/chain.ts';
import { hasOutgrown, PEAK_WINDOW_MS } from '../../chain/peak.ts';
import type { EngineInstance } from '../../engine/instance.ts';
import { isStorageError } from '../../runtime/errors.ts';
import type { ChainChange, ChainStore } from '../chain-store.ts';
import { mayStoreOn, ownDisk, remoteDiskOf, type ShardEnvironment } from '../environment.ts';
import type { LogState } from '../log-state.ts';
import { deleteLater } from '../upkeep/drops.ts';
import { OffsetRate } from './offset-rate.ts';
import { PeakMeter } from './peak-meter.ts';

/** The minimum number of offsets reserved in Meta at a time. */
export const RESERVE_STEP: number = 1 << 20;
/** A reservation should last this long at the current rate. */
const RESERVE_MS = 600_000;
/**
 * The largest reservation. When an open segment is lost, the log continues after all reserved offsets, so two million
 * such losses at full speed would exhaust the offsets.
 */
const MAX_RESERVED = 2 ** 32;
/** The reservation is checked again after this many offsets. Must be less than half a step. */
const CHECK_EVERY_OFFSETS = 1 << 16;
/** Maximum rows changed per commit. */
const MAX_ROWS = 100;
/**
 * The maximum number of dropped segments per commit that are scheduled for a second, later deletion, because their
 * creation may still be in progress.
 */
const MAX_DEFERRED_DELETES = 16;

type Reservation = Pick<LogState, 'reserved' | 'reserveAt'>;

export class ChainRecorder {
  readonly #environment: ShardEnvironment;
  readonly #store: ChainStore;
  readonly #state: Reservation;
  readonly #topicId: string;
  readonly #shard: number;
  #nextSeq = 1;
  #reserving: Promise<void> | undefined;
  readonly #rate: OffsetRate;
  readonly #meter = new PeakMeter();
  /** The next reservation is due because it records the peak. */
  #isPeakDue = false;
  /** How many offsets to reserve. */
  #step = RESERVE_STEP;
  /** Rows of upcoming segments, in the order in which they will be used. */
  #prepared: SegmentRow[] = [];
  #preparing: Promise<void> | undefined;
  /** Sealed rows, and rows of segments that were never used. Both are included in the next commit to Meta. */
  #unrecorded: SegmentRow[] = [];
  #unused: SegmentRow[] = [];

  constructor(environment: ShardEnvironment, store: ChainStore, state: Reservation, topicId: string, shard: number) {
    this.#state = state;
    this.#environment = environment;
    this.#store = store;
    this.#topicId = topicId;
    this.#shard = shard;
    this.#rate = new OffsetRate(environment.clock);
  }

  loaded(rows: readonly SegmentRow[], head: HeadRow): void {
    this.#nextSeq = rows.reduce((highest, row) => Math.max(highest, row.seq + 1), head.nextSeq);
    this.#state.reserved = head.reserved;
    this.#meter.raise(head.peak);
  }

  /** See `HeadRow.peak`. Meta gets it with each head that is written here, and after a minute that has outgrown it. */
  get peak(): number | undefined {
    return this.#meter.peak;
  }

  assigned(offsets: number, now: number): void {
    if (!this.#meter.add(offsets, now) || !hasOutgrown(this.peak, this.#store.head.peak)) return;
    this.#isPeakDue = true;
    this.#state.reserveAt = 0;
  }

  /** A sequence number and id for a segment. `head` must be committed with the first row that uses it. */
  takeSeq(): { seq: number; id: string; head: Partial<HeadRow> } {
    const seq = this.#nextSeq++;
    return { seq, id: segmentId(this.#topicId, this.#shard, seq), head: { nextSeq: this.#nextSeq } };
  }

  sealed(row: SegmentRow): void {
    this.#unrecorded.push(row);
  }

  markUnused(row: SegmentRow): void {
    this.#unused.push(row);
  }

  /** Commits a change together with all unrecorded rows, then deletes the segments that were never used. */
  async record(change: ChainChange = {}): Promise<void> {
    const unrecorded = this.#unrecorded;
    const unused = this.#unused;
    this.#unrecorded = [];
    this.#unused = [];
    const puts = [...unrecorded, ...(change.puts ?? [])];
    const deletes = [...unused.map((row) => row.seq), ...(change.deletes ?? [])];
    if (puts.length + deletes.length === 0 && change.head === undefined) return;
    try {
      const otherPuts = [
        ...(change.otherPuts ?? []),
        ...deleteLater(this.#environment, unused.slice(0, MAX_DEFERRED_DELETES)),
      ];
      await this.#commit({ ...change, puts, deletes, otherPuts });
    } catch (error) {
      this.#unrecorded.unshift(...unrecorded);
      this.#unused.unshift(...unused);
      throw error;
    }
    for (const row of unused) await this.deleteUnused(row);
  }

  /**
   * Takes ownership of a shard that needs no recovery. One commit stores the epoch, the first reservation and the next
   * segment's row.
   */
  async takeOver(head: Partial<HeadRow>, next: number, row: SegmentRow | undefined): Promise<void> {
    const reserved = Math.max(this.#state.reserved, next + RESERVE_STEP);
    await this.#commit({
      head: { ...head, reserved, nextSeq: this.#nextSeq },
      puts: row === undefined ? [] : [row],
    });
    this.#state.reserved = reserved;
    this.#prepared = row === undefined ? [] : [row];
  }

  /**
   * Commits the result of recovery. It may need several commits, each of which leaves a chain that can be recovered
   * again. The last one also stores `next`, the row of the next segment.
   */
  async recovered(
    change: {
      head: Partial<HeadRow>;
      puts: readonly SegmentRow[];
      deletes: readonly SegmentRow[];
      next?: SegmentRow | undefined;
    },
    end: number,
  ): Promise<void> {
    const reserved = Math.max(this.#state.reserved, end + RESERVE_STEP);
    const puts = [...change.puts];
    const deletes = change.deletes.map((row) => row.seq);
    while (puts.length + deletes.length > MAX_ROWS) {
      if (puts.length > 0) await this.#store.commit({ puts: puts.splice(0, MAX_ROWS) });
      else await this.#store.commit({ deletes: deletes.splice(0, MAX_ROWS) });
    }
    const head = { ...change.head, reserved, nextSeq: this.#nextSeq };
    const otherPuts = deleteLater(this.#environment, change.deletes.slice(-MAX_DEFERRED_DELETES));
    const prepared = change.next === undefined ? [] : [change.next];
    await this.#commit({ head, puts: [...puts, ...prepared], deletes, otherPuts });
    this.#state.reserved = reserved;
    this.#prepared = prepared;
  }

  newRow(
    instance: EngineInstance,
    epoch: number,
    { seq, id }: Pick<SegmentRow, 'seq' | 'id'> = this.takeSeq(),
  ): SegmentRow {
    // on such an engine each crash skips the reserved offsets, which the gap must cover too
    if (instance.capabilities.durability === 'none') this.#meter.raise(RESERVE_STEP);
    return {
      seq,
      id,
      instance: instance.name,
      incarnation: instance.engine.incarnation,
      ...ownDisk(this.#environment, instance),
      state: 'PREPARED',
      base: -1,
      end: -1,
      epoch,
      bytes: 0,
      minTs: -1,
      maxTs: -1,
      appendMaxTs: 0,
      crc: 0,
    };
  }

  /** Whether Meta has a prepared row for the next segment. */
  get hasNext(): boolean {
    return this.#prepared.length > 0;
  }

  /** Registers upcoming segments in Meta until `count` are prepared. */
  prepare(instance: EngineInstance, epoch: number, count: number, failed: (error: unknown) => void): void {
    const missing = count - this.#prepared.length;
    if (missing <= 0 || this.#preparing !== undefined || !mayStoreOn(this.#environment, instance)) return;
    const rows = Array.from({ length: missing }, () => this.newRow(instance, epoch));
    this.#preparing = this.#commit({ head: { nextSeq: this.#nextSeq }, puts: rows })
      .then(() => {
        this.#prepared.push(...rows);
      }, failed)
      .finally(() => {
        this.#preparing = undefined;
      });
  }

  /** Resolves when the commit of {@link prepare} has settled. */
  async prepared(): Promise<void> {
    await this.#preparing;
  }

  /** Returns a row for a segment on `instance` that is already stored in Meta. */
  async takePrepared(instance: EngineInstance, epoch: number): Promise<SegmentRow> {
    if (!this.hasNext) await this.#preparing;
    for (let row = this.#prepared.shift(); row !== undefined; row = this.#prepared.shift()) {
      if (row.instance === instance.name && row.incarnation === instance.engine.incarnation) return row;
      this.markUnused(row);
    }
    const row = this.newRow(instance, epoch);
    await this.record({ head: { nextSeq: this.#nextSeq }, puts: [row] });
    return row;
  }

  /** Puts back a prepared row whose segment was definitely not created, so that the next attempt can use it. */
  returnPrepared(row: SegmentRow): void {
    this.#prepared.unshift(row);
  }

  /** Discards the prepared rows, since nothing more will be appended. */
  async close(): Promise<void> {
    await this.#preparing;
    for (const row of this.#prepared) this.markUnused(row);
    this.#prepared = [];
    await this.record(hasOutgrown(this.peak, this.#store.head.peak) ? { head: {} } : {});
  }

  /** From `reserveAt` on: whether a reservation is due, usually because under half of the desired one is left. */
  isRunningLow(next: number): boolean {
    if (this.#reserving !== undefined) return false;
    this.#state.reserveAt = next + CHECK_EVERY_OFFSETS;
    // a restore skips all reserved offsets, so a burst must not reserve as if it were to last
    const rate = Math.min(this.#rate.at(next), (this.peak ?? Number.POSITIVE_INFINITY) / PEAK_WINDOW_MS);
    const wanted = Math.ceil(rate * RESERVE_MS);
    this.#step = Math.min(Math.max(RESERVE_STEP, wanted), MAX_RESERVED);
    return this.#isPeakDue || next + this.#step / 2 > this.#state.reserved;
  }

  /** Reserves more offsets. Call it when {@link isRunningLow} returns true. */
  reserve(next: number, done: () => void, failed: (error: unknown) => void): void {
    const reserved = Math.max(this.#state.reserved, next + this.#step);
    this.#isPeakDue = false;
    this.#reserving = this.#commit({ head: { reserved } })
      .then(() => {
        this.#state.reserved = reserved;
      }, failed)
      .finally(() => {
        this.#reserving = undefined;
        done();
      });
  }

  async deleteUnused(row: SegmentRow): Promise<void> {
    if (remoteDiskOf(this.#environment, row) !== undefined) return;
    try {
      await this.#environment.engines.get(row.instance)?.engine.delete(row.id);
    } catch (error) {
      if (!isStorageError(error, 'CLOSED'))
        this.#environment.logger.warn({ segment: row.id, err: error }, 'an unused segment could not be deleted');
    }
  }

  #commit(change: ChainChange): Promise<void> {
    return this.#store.commit(change.head ? { ...change, head: { ...change.head, peak: this.peak } } : change);
  }
}
