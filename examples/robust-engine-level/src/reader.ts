import { crc32 } from 'node:zlib';
import type { SegmentOffsets, SegmentRead, SegmentReader, SegmentState } from '@robustmq/core';
import { type Database, loadState, toStorageError } from './database.ts';
import { throwUnknownSegment } from './draft.ts';
import {
  batchBound,
  checkedBatch,
  damagedError,
  decodeRow,
  rangeOf,
  type SegmentRow,
  type TimeRow,
  timeKey,
} from './rows.ts';

const FETCH_BYTES = 1024 * 1024;
const FETCH_ROWS = 256;

export class Reader implements SegmentReader {
  readonly database: Database;
  readonly id: string;
  /** The last row seen, kept because offsets are still requested after the segment is deleted. */
  #row: SegmentRow;

  constructor(database: Database, row: SegmentRow) {
    this.database = database;
    this.id = row.id;
    this.#row = row;
  }

  protected get row(): SegmentRow {
    const row = this.database.get(this.id);
    if (row?.key === this.#row.key) this.#row = row;
    return this.#row;
  }

  offsets(): SegmentOffsets {
    const { base, end, sealed } = this.row;
    return { base, committed: end, end, sealed };
  }

  state(): Promise<SegmentState> {
    return this.#withRow(async (row) => {
      const state = await loadState(this.database.level, row);
      if (crc32(state) !== row.stateCrc) throw damagedError(`the state of ${this.id}`);
      return state;
    });
  }

  read(from: number, { maxBytes }: { readonly maxBytes: number }): Promise<SegmentRead> {
    return this.#withRow((row) => this.#read(row, from, maxBytes));
  }

  offsetForTimestamp(timestamp: number): Promise<number | undefined> {
    return this.#withRow(async ({ key, maxTime }) => {
      if (maxTime === undefined || timestamp > maxTime) return undefined;
      const range = { gte: timeKey(key, timestamp), lt: rangeOf('t', key).lt, limit: 1 };
      const [found] = await this.database.level.iterator(range).all();
      if (found === undefined) throw damagedError(`a time index entry of ${this.id}`);
      const { base, before } = decodeRow<TimeRow>(found[0], Buffer.from(found[1]));
      if (before !== undefined && before >= timestamp) throw damagedError(`a time index entry of ${this.id}`);
      return base;
    });
  }

  async close(): Promise<void> {}

  async #read({ key, last, end }: SegmentRow, from: number, maxBytes: number): Promise<SegmentRead> {
    if (from >= last) return { bytes: new Uint8Array(0), next: end };
    const found: Uint8Array[] = [];
    let bytes = 0;
    let next = from;
    const rows = this.database.level.iterator({
      gte: batchBound(key, from),
      lt: batchBound(key, last),
      highWaterMarkBytes: Math.min(maxBytes, FETCH_BYTES),
    });
    try {
      while (next < last && (found.length === 0 || bytes < maxBytes)) {
        const page = await rows.nextv(FETCH_ROWS);
        if (page.length === 0) throw damagedError(`a batch of ${this.id}`);
        for (const [rowKey, batch] of page) {
          if (found.length > 0 && bytes + batch.length > maxBytes) return { bytes: join(found), next };
          const row = checkedBatch(rowKey, batch);
          if (found.length === 0 ? row.prev > from : row.prev !== next) throw damagedError(`a batch of ${this.id}`);
          found.push(batch);
          bytes += batch.length;
          next = row.next;
        }
      }
    } finally {
      await rows.close();
    }
    return { bytes: join(found), next };
  }

  /** Runs a read. If the segment was deleted in the meantime, apparent damage is reported as a deletion. */
  async #withRow<T>(at: (row: SegmentRow) => Promise<T>): Promise<T> {
    this.#throwIfDeleted();
    try {
      return await at(this.row);
    } catch (error) {
      this.#throwIfDeleted();
      throw toStorageError(error, this.id);
    }
  }

  #throwIfDeleted(): void {
    if (this.database.get(this.id)?.key !== this.#row.key) throwUnknownSegment(this.id);
  }
}

/** Each row has its own buffer, so a single row needs no copy. */
function join(found: readonly Uint8Array[]): Uint8Array {
  return found.length === 1 && found[0] !== undefined ? found[0] : Buffer.concat(found);
}
