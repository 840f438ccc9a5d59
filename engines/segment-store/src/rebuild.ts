import type { SegmentId } from '@robustmq/core';
import type { Checkpoint, SegmentRow } from './checkpoint.ts';
import type { FileRange } from './durable-file.ts';
import type { FileCache } from './file-cache.ts';
import { OpenSegment } from './segment/open-segment.ts';
import type { SegmentPaths } from './segment/segment-files.ts';
import { SegmentLog } from './segment/segment-log.ts';
import { SparseIndex } from './segment/sparse-index.ts';
import type { SegmentTable } from './segment-table.ts';
import { decodeBody } from './wal/bodies.ts';
import { decodeDirectBody } from './wal/direct-body.ts';
import { type EntryHeader, KIND } from './wal/frames.ts';
import type { LogFile } from './wal/log-reads.ts';
import type { ReplayVisitor } from './wal/replay.ts';

export interface RebuildOptions {
  readonly table: SegmentTable;
  readonly paths: SegmentPaths;
  readonly cache: FileCache;
  readonly indexInterval: number;
}

/** A WAL entry for a segment that is not open. The segment's files show whether it still has to be applied. */
export interface Leftover {
  readonly id: SegmentId;
  readonly nonce: number;
  readonly kind: 'fence' | 'delete';
  readonly epoch: number;
}

/**
 * Rebuilds the table of open segments from the checkpoint's rows and the WAL entries after it. Any entry may already
 * have been applied.
 */
export class Rebuild implements ReplayVisitor {
  readonly #options: RebuildOptions;
  readonly #unknownNumbers = new Set<number>();
  readonly leftovers: Leftover[] = [];
  /** The WAL file whose end replay reached. See {@link ReplayVisitor.onEndOfFile}. */
  ranOutIn: string | undefined;
  lastGroup: FileRange | undefined;
  /** Bytes of the log that replay had to skip because they are damaged. */
  damagedBytes = 0;
  appends = 0;

  constructor(options: RebuildOptions, checkpoint: Checkpoint) {
    this.#options = options;
    options.table.nextNumber = checkpoint.nextNumber;
    options.table.suspect = checkpoint.suspect;
    for (const row of checkpoint.segments) options.table.add(this.#fromRow(row));
  }

  entry(header: EntryHeader, body: Buffer, file: LogFile, place: number): void {
    const { kind } = header;
    if (isAppend(header)) this.#append(header, body, file, place);
    else if (kind === KIND.create) this.#create(header, body);
    else if (kind === KIND.seal) this.#seal(header);
    else if (kind === KIND.fence) this.#fence(header, body);
    else if (kind === KIND.delete) this.#delete(header, body);
    else if (kind === KIND.snapshot) this.#snapshot(header, body);
  }

  damaged(header: EntryHeader): void {
    this.damagedBytes += header.bodyBytes;
    if (header.kind === KIND.mark || header.kind === KIND.snapshot) return;
    const segment = this.#options.table.byNumber(header.number);
    if (isAppend(header) && segment === undefined) return;
    if (segment === undefined || header.kind === KIND.create) {
      // the segment's id is in the damaged bytes
      this.#options.table.suspect = true;
      return;
    }
    // data that is already in the segment file does not need the WAL; a `direct` entry has no count
    if (isAppend(header) && header.offset + Math.max(1, header.count) <= segment.log.end) return;
    this.#markCorrupt(segment, `its data from offset ${header.offset} on is damaged in the write-ahead log`);
  }

  onGroup(range: FileRange): void {
    this.lastGroup = range;
  }

  onEndOfFile(path: string): void {
    this.ranOutIn = path;
  }

  lost(from: number, to: number): void {
    this.damagedBytes += to - from;
    this.#options.table.suspect = true;
    for (const segment of this.#options.table.all())
      if (!segment.sealed)
        segment.suspicion ??= `the write-ahead log is damaged between ${from} and ${to}, and what was there is unknown`;
  }

  /** To be called when all entries have been seen. */
  finish(): void {
    for (const segment of this.#options.table.all())
      if (segment.suspicion !== undefined) this.#markCorrupt(segment, segment.suspicion);
    if (this.#unknownNumbers.size > 0) this.#options.table.suspect = true;
  }

  #fromRow(row: SegmentRow): OpenSegment {
    const { indexInterval: interval, paths, cache } = this.#options;
    const index = new SparseIndex(interval, {
      count: row.indexCount,
      lastPosition: row.lastIndexed,
      maxTimestamp: row.maxTimestamp,
    });
    const log = new SegmentLog(row.id, paths, cache, { base: row.base, end: row.end, bytes: row.bytes, index });
    const segment = new OpenSegment({ ...row, log });
    segment.fencedEpoch = row.fencedEpoch;
    segment.corrupt = row.corrupt;
    segment.mayBeShort = row.mayBeShort === true;
    if (row.state !== undefined) segment.state = Buffer.from(row.state, 'base64');
    segment.hasSnapshotFile = row.hasSnapshotFile === true;
    if (row.snapshot !== undefined)
      segment.snapshot = { at: row.snapshot.at, state: Buffer.from(row.snapshot.state, 'base64') };
    return segment;
  }

  #append(header: EntryHeader, body: Buffer, file: LogFile, place: number): void {
    const { table } = this.#options;
    const segment = table.byNumber(header.number);
    if (segment === undefined) {
      // the segment is sealed or deleted later in the WAL, or its create entry is lost
      this.#unknownNumbers.add(header.number);
      return;
    }
    const { log } = segment;
    if (segment.corrupt !== undefined || header.offset < log.end) return;
    if (header.offset > log.end) {
      this.#markCorrupt(segment, `its data between offsets ${log.end} and ${header.offset} is missing in the log`);
      return;
    }
    if (header.kind === KIND.append) log.adopt(body, file, place);
    else {
      const { prefixes, next, repeatedBytes } = decodeDirectBody(body);
      log.commitInFile(prefixes, next, repeatedBytes);
      if (repeatedBytes > 0) log.tail.refer(file, place + body.length - repeatedBytes, repeatedBytes);
    }
    segment.dispatched = log.end;
    this.appends++;
    table.touch(segment);
  }

  #create(header: EntryHeader, body: Buffer): void {
    const { table, indexInterval: interval, paths, cache } = this.#options;
    if (table.byNumber(header.number) !== undefined) return;
    const { id, nonce, state } = decodeBody(body);
    const base = header.offset;
    const log = new SegmentLog(id, paths, cache, { base, end: base, bytes: 0, index: new SparseIndex(interval) });
    const segment = new OpenSegment({ id, nonce, number: header.number, base, epoch: header.epoch, log });
    segment.state = state;
    const before = table.get(id);
    if (before !== undefined) this.#forget(before);
    table.add(segment);
    table.touch(segment);
  }

  #seal(header: EntryHeader): void {
    this.#unknownNumbers.delete(header.number);
    const segment = this.#options.table.byNumber(header.number);
    if (segment === undefined || segment.corrupt !== undefined) return;
    segment.sealed = segment.log.end === header.offset;
    if (segment.sealed) {
      // all of its data is accounted for
      segment.suspicion = undefined;
      this.#options.table.touch(segment);
    } else this.#markCorrupt(segment, `it was sealed at ${header.offset}, but ends at ${segment.log.end}`);
  }

  #fence(header: EntryHeader, body: Buffer): void {
    const { id, nonce } = decodeBody(body);
    const segment = this.#options.table.get(id);
    if (segment === undefined || segment.nonce !== nonce)
      this.leftovers.push({ id, nonce, kind: 'fence', epoch: header.epoch });
    else segment.fencedEpoch = Math.max(segment.fencedEpoch, header.epoch);
  }

  #snapshot(header: EntryHeader, body: Buffer): void {
    const segment = this.#options.table.byNumber(header.number);
    // the checkpoint may have a newer snapshot
    if (segment === undefined || header.offset < (segment.snapshot?.at ?? 0)) return;
    segment.snapshot = { at: header.offset, state: Buffer.from(body) };
    this.#options.table.touch(segment);
  }

  #delete(header: EntryHeader, body: Buffer): void {
    const { table } = this.#options;
    const { id, nonce } = decodeBody(body);
    this.#unknownNumbers.delete(header.number);
    const segment = table.get(id);
    if (segment?.nonce === nonce) {
      segment.deleted = true;
      this.#forget(segment);
    }
    this.leftovers.push({ id, nonce, kind: 'delete', epoch: header.epoch });
  }

  #forget(segment: OpenSegment): void {
    this.#options.table.remove(segment);
    segment.log.tail.dropInLog();
  }

  #markCorrupt(segment: OpenSegment, reason: string): void {
    segment.corrupt ??= reason;
    this.#options.table.touch(segment);
  }
}

function isAppend({ kind }: EntryHeader): boolean {
  return kind === KIND.append || kind === KIND.direct;
}
