import type { DatabaseSync, StatementSync } from 'node:sqlite';
import { crc32 } from 'node:zlib';
import {
  headerDigest,
  type SegmentOffsets,
  type SegmentRead,
  type SegmentState,
  StorageError,
} from '@robustmq/core/engine';
import { checkedRow, type SegmentRow } from './schema.ts';

/** The part of a segment's state that this thread caches. The rest is in the database. */
export class Segment {
  readonly id: string;
  readonly key: number;
  readonly base: number;
  readonly #statements: ReadStatements;
  /** Where the last batch ends: below `end` when a hole follows. */
  last: number;
  end: number;
  sealed: boolean;

  constructor(row: Pick<SegmentRow, 'id' | 'key' | 'base' | 'last' | 'end' | 'sealed'>, read: ReadStatements) {
    this.id = row.id;
    this.key = row.key;
    this.base = row.base;
    this.last = row.last;
    this.end = row.end;
    this.sealed = row.sealed !== 0;
    this.#statements = read;
  }

  offsets(): SegmentOffsets {
    return { base: this.base, committed: this.end, end: this.end, sealed: this.sealed };
  }

  /** The writer thread may have committed more than it has reported, so nothing past `last` is read. */
  read(from: number, maxBytes: number): SegmentRead {
    const parts: Uint8Array[] = [];
    let bytes = 0;
    let next = from;
    this.#throwIfDeleted();
    for (const row of this.#statements.batches.iterate(this.key, from, this.last)) {
      const batch = row.bytes as Uint8Array; // a BLOB in a STRICT table
      if (parts.length > 0 && bytes + batch.length > maxBytes) break;
      if (Number(row.prev) > next || headerDigest(0, batch, 0) !== row.digest) throw this.#damagedError(next);
      parts.push(batch);
      bytes += batch.length;
      next = Number(row.next);
    }
    if (parts.length > 0) return { bytes: parts.length === 1 && parts[0] ? parts[0] : Buffer.concat(parts), next };
    if (from < this.last) throw this.#damagedError(from);
    return { bytes: new Uint8Array(0), next: this.end };
  }

  state(): SegmentState {
    this.#throwIfDeleted();
    const state = this.#statements.state.get(this.key)?.state as Uint8Array | undefined; // a BLOB in a STRICT table
    if (state === undefined || crc32(state) !== this.#statements.row(this.id)?.stateDigest)
      throw new StorageError('CORRUPT', 'the stored state of the segment is damaged', { where: this.id });
    return state;
  }

  offsetForTimestamp(timestamp: number): number | undefined {
    this.#throwIfDeleted();
    const found = this.#statements.byTime.get(this.key, timestamp, this.last);
    return found && Number(found.base);
  }

  #throwIfDeleted(): void {
    if (this.#statements.segmentExists.get(this.key) === undefined)
      throw new StorageError('SEGMENT_UNKNOWN', 'the segment has been deleted', { where: this.id });
  }

  #damagedError(offset: number): StorageError {
    return new StorageError('CORRUPT', `the batch of offset ${offset} is damaged or missing`, { where: this.id });
  }
}

/** The prepared statements of the reading connection. */
export class ReadStatements {
  readonly batches: StatementSync;
  readonly state: StatementSync;
  readonly segmentExists: StatementSync;
  readonly byTime: StatementSync;
  readonly #row: StatementSync;
  readonly #ids: StatementSync;

  constructor(db: DatabaseSync) {
    this.batches = db.prepare(
      'SELECT prev, next, digest, bytes FROM batches WHERE segment = ? AND next > ? AND next <= ? ORDER BY next',
    );
    this.state = db.prepare('SELECT state FROM states WHERE key = ?');
    this.byTime = db.prepare(
      'SELECT base FROM batches WHERE segment = ? AND maxTimestamp >= ? AND next <= ? ORDER BY next LIMIT 1',
    );
    this.segmentExists = db.prepare('SELECT 1 FROM segments WHERE key = ?');
    this.#row = db.prepare('SELECT * FROM segments WHERE id = ?');
    this.#ids = db.prepare('SELECT id FROM segments WHERE id > ? AND id >= ? AND id < ? ORDER BY id LIMIT ?');
  }

  row(id: string): SegmentRow | undefined {
    const found = this.#row.get(id);
    return found && checkedRow(found);
  }

  ids(prefix: string, after: string, limit: number): string[] {
    // all characters of an id sort before DEL
    return this.#ids.all(after, prefix, `${prefix}\x7f`, limit).map(({ id }) => String(id));
  }
}
