/**
 * What Meta must know before data lies somewhere, and what it is told afterwards. Nothing here is waited for per append: rows of the next
 * segments are prepared ahead, offsets are reserved by time, and what was sealed rides along with the next commit. So appends go on while
 * Meta is away for a while.
 */
import { deleteLater } from '../cluster/drops.ts';
import { isStorageError } from '../errors.ts';
import type { EngineInstance } from '../storage-options.ts';
import { type HeadRow, type SegmentRow, segmentId } from './chain.ts';
import type { ChainChange, ChainStore } from './chain-store.ts';
import { elsewhere, ownDisk, type ShardEnvironment } from './environment.ts';
import { OffsetRate } from './offset-rate.ts';

/** Offsets reserved in Meta at a time, at least; */
export const RESERVE_STEP: number = 1 << 20;
/** for so long at the present rate; */
const RESERVE_MS = 600_000;
/** and at most. Where an open segment is lost the log goes on behind all that was reserved: two million such losses at full speed use up the offsets. */
const MAX_RESERVED = 2 ** 32;
/** After so many offsets it is looked at again whether enough are reserved. Less than half a step. */
const LOOK_EVERY = 1 << 16;
/** Rows changed by one commit. */
const MAX_ROWS = 100;
/** Of those that are dropped so many may still be on their way. */
const MAX_LATER = 16;

export class ChainRecorder {
  readonly #environment: ShardEnvironment;
  readonly #store: ChainStore;
  readonly #topicId: string;
  readonly #shard: number;
  #nextSeq = 1;
  #reserved = 0;
  #reserving: Promise<void> | undefined;
  readonly #rate: OffsetRate;
  /** Where to look at the reservation again: never above {@link reserved}. */
  #lookAt = 0;
  /** How many offsets to reserve. */
  #step = RESERVE_STEP;
  /** In the order in which they will be used. */
  #prepared: SegmentRow[] = [];
  #preparing: Promise<void> | undefined;
  /** Sealed rows, and rows of segments that were never used: Meta learns of them with the next commit. */
  #unrecorded: SegmentRow[] = [];
  #spent: SegmentRow[] = [];

  constructor(environment: ShardEnvironment, store: ChainStore, topicId: string, shard: number) {
    this.#environment = environment;
    this.#store = store;
    this.#topicId = topicId;
    this.#shard = shard;
    this.#rate = new OffsetRate(environment.clock);
  }

  /** Every offset below this may be given out. */
  get reserved(): number {
    return this.#reserved;
  }

  loaded(rows: readonly SegmentRow[], head: HeadRow): void {
    this.#nextSeq = rows.reduce((highest, row) => Math.max(highest, row.seq + 1), head.nextSeq);
    this.#reserved = head.reserved;
  }

  /** A sequence number and id for a segment. `head` must be committed with the first row that uses it. */
  takeSeq(): { seq: number; id: string; head: Partial<HeadRow> } {
    const seq = this.#nextSeq++;
    return { seq, id: segmentId(this.#topicId, this.#shard, seq), head: { nextSeq: this.#nextSeq } };
  }

  sealed(row: SegmentRow): void {
    this.#unrecorded.push(row);
  }

  spent(row: SegmentRow): void {
    this.#spent.push(row);
  }

  /** Commits a change together with what Meta has not been told yet; then what was never used is deleted. */
  async record(change: ChainChange = {}): Promise<void> {
    const unrecorded = this.#unrecorded;
    const spent = this.#spent;
    this.#unrecorded = [];
    this.#spent = [];
    const puts = [...unrecorded, ...(change.puts ?? [])];
    const deletes = [...spent.map((row) => row.seq), ...(change.deletes ?? [])];
    if (puts.length + deletes.length === 0 && change.head === undefined) return;
    try {
      const otherPuts = [...(change.otherPuts ?? []), ...deleteLater(this.#environment, spent.slice(0, MAX_LATER))];
      await this.#store.commit({ ...change, puts, deletes, otherPuts });
    } catch (error) {
      this.#unrecorded.unshift(...unrecorded);
      this.#spent.unshift(...spent);
      throw error;
    }
    for (const row of spent) await this.deleteUnused(row);
  }

  /** Takes the ownership where nothing is to be recovered: epoch, first reservation and the row of the next segment are one commit. */
  async takeOver(head: Partial<HeadRow>, next: number, row: SegmentRow | undefined): Promise<void> {
    const reserved = Math.max(this.#reserved, next + RESERVE_STEP);
    await this.#store.commit({
      head: { ...head, reserved, nextSeq: this.#nextSeq },
      puts: row === undefined ? [] : [row],
    });
    this.#reserved = reserved;
    this.#prepared = row === undefined ? [] : [row];
  }

  /** Commits what recovery found. It may be more than one commit takes: each piece leaves a chain that can be recovered again. */
  async recovered(
    change: { head: Partial<HeadRow>; puts: readonly SegmentRow[]; deletes: readonly SegmentRow[] },
    end: number,
  ): Promise<void> {
    const reserved = Math.max(this.#reserved, end + RESERVE_STEP);
    const puts = [...change.puts];
    const deletes = change.deletes.map((row) => row.seq);
    while (puts.length + deletes.length > MAX_ROWS) {
      if (puts.length > 0) await this.#store.commit({ puts: puts.splice(0, MAX_ROWS) });
      else await this.#store.commit({ deletes: deletes.splice(0, MAX_ROWS) });
    }
    const head = { ...change.head, reserved, nextSeq: this.#nextSeq };
    const otherPuts = deleteLater(this.#environment, change.deletes.slice(-MAX_LATER));
    await this.#store.commit({ head, puts, deletes, otherPuts });
    this.#reserved = reserved;
  }

  newRow(instance: EngineInstance, epoch: number): SegmentRow {
    const { seq, id } = this.takeSeq();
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

  /** Meta knows of a segment that can be opened next. */
  get hasNext(): boolean {
    return this.#prepared.length > 0;
  }

  /** Tells Meta of segments that will be needed soon, until there are `count`. */
  prepare(instance: EngineInstance, epoch: number, count: number, failed: (error: unknown) => void): void {
    const missing = count - this.#prepared.length;
    if (missing <= 0 || this.#preparing !== undefined) return;
    const rows = Array.from({ length: missing }, () => this.newRow(instance, epoch));
    this.#preparing = this.#store
      .commit({ head: { nextSeq: this.#nextSeq }, puts: rows })
      .then(() => {
        this.#prepared.push(...rows);
      }, failed)
      .finally(() => {
        this.#preparing = undefined;
      });
  }

  /** A row that Meta knows, for a segment on `instance`. */
  async takePrepared(instance: EngineInstance, epoch: number): Promise<SegmentRow> {
    if (!this.hasNext) await this.#preparing;
    for (let row = this.#prepared.shift(); row !== undefined; row = this.#prepared.shift()) {
      if (row.instance === instance.name && row.incarnation === instance.engine.incarnation) return row;
      this.spent(row);
    }
    const row = this.newRow(instance, epoch);
    await this.record({ head: { nextSeq: this.#nextSeq }, puts: [row] });
    return row;
  }

  /** The segment of a row was certainly not created: the row serves the next try. */
  giveBack(row: SegmentRow): void {
    this.#prepared.unshift(row);
  }

  /** Nothing more will be appended: prepared rows are of no use. */
  async close(): Promise<void> {
    await this.#preparing;
    for (const row of this.#prepared) this.spent(row);
    this.#prepared = [];
    await this.record();
  }

  /** Less than half is left behind `next` of what should be reserved, and no more is on its way. */
  isRunningLow(next: number): boolean {
    if (next < this.#lookAt || this.#reserving !== undefined) return false;
    this.#lookAt = next + LOOK_EVERY;
    const wanted = Math.ceil(this.#rate.at(next) * RESERVE_MS);
    this.#step = Math.min(Math.max(RESERVE_STEP, wanted), MAX_RESERVED);
    return next + this.#step / 2 > this.#reserved;
  }

  /** Reserves more offsets, once they {@link isRunningLow}. */
  reserve(next: number, done: () => void, failed: (error: unknown) => void): void {
    const reserved = next + this.#step;
    this.#reserving = this.#store
      .commit({ head: { reserved } })
      .then(() => {
        this.#reserved = reserved;
      }, failed)
      .finally(() => {
        this.#reserving = undefined;
        done();
      });
  }

  async deleteUnused(row: SegmentRow): Promise<void> {
    if (elsewhere(this.#environment, row) !== undefined) return;
    try {
      await this.#environment.engines.get(row.instance)?.engine.delete(row.id);
    } catch (error) {
      if (!isStorageError(error, 'CLOSED'))
        this.#environment.logger.warn({ segment: row.id, err: error }, 'an unused segment could not be deleted');
    }
  }
}
