import { type FileSystem, StorageError } from '@robustmq/core';
import { INLINE_STATE_BYTES } from './checkpoint-rows.ts';
import { readFile, removeFile, replaceFile, sizeOf } from './durable-file.ts';
import type { FileCache } from './file-cache.ts';
import { splitBatches } from './segment/batch-fields.ts';
import { Extents } from './segment/extents.ts';
import type { OpenSegment } from './segment/open-segment.ts';
import type { SegmentPaths } from './segment/segment-files.ts';
import { encodeIndexHeader, INDEX_ENTRY_BYTES } from './segment/sparse-index.ts';
import { descriptorBytesOf, stateOf } from './segment/stored.ts';
import type { SegmentTable } from './segment-table.ts';
import { decodeDirectBody } from './wal/direct-body.ts';
import { KIND } from './wal/frames.ts';
import type { LogReads } from './wal/log-reads.ts';
import { replay } from './wal/replay.ts';
import type { Wal, WalPlace } from './wal/wal.ts';
import type { WalFiles } from './wal/wal-files.ts';
import { syncLog, type WriteBack } from './write-back.ts';

const REWRITE_BYTES = 1024 * 1024;

interface SegmentSyncOptions {
  readonly fs: FileSystem;
  readonly paths: SegmentPaths;
  readonly cache: FileCache;
  readonly table: SegmentTable;
  readonly writeBack: WriteBack;
  readonly wal: Wal;
  readonly logReads: LogReads;
  readonly files: WalFiles;
  readonly maxGroupBytes: number;
  /** The WAL position of the latest checkpoint. */
  place(): WalPlace;
}

/** Makes the files of single segments durable, so that a checkpoint can release the WAL files that hold their data. */
export class SegmentSync {
  readonly #options: SegmentSyncOptions;
  #footers: OpenSegment[] = [];

  constructor(options: SegmentSyncOptions) {
    this.#options = options;
  }

  /** Writes everything that is committed in a segment to its files and syncs them. */
  async persist(segment: OpenSegment): Promise<void> {
    if (segment.deleted) return;
    const { log } = segment;
    const { writeBack, cache, fs, paths } = this.#options;
    const sealed = segment.sealed;
    const end = log.end;
    const bytes = log.bytes;
    const { count, lastPosition, maxTimestamp } = log.index;
    const synced = { end, bytes, indexCount: count, lastIndexed: lastPosition, maxTimestamp };
    if (segment.mayBeFinished && (await this.#isFinished(segment))) {
      log.tail.dropInLog();
      log.indexSaved = count;
      segment.synced = synced;
      this.#footers.push(segment);
      return;
    }
    if (segment.corrupt === undefined) {
      await writeBack.drain(segment);
      if (!segment.mustRewrite && bytes > segment.synced.bytes)
        await cache.with(log.path, false, (file) => syncLog(segment, file));
      // checked afterwards: the sync of a descriptor that the cache was closing may have failed meanwhile
      if (segment.mustRewrite) await this.rewrite(segment);
      await this.#saveIndex(segment, count, sealed);
      segment.synced = synced;
    } else if (log.tail.isInLog) {
      // best effort: the remaining data may be useful to an operator, but must not hold up the WAL
      await writeBack.drain(segment).catch(() => log.tail.dropInLog());
    }
    if (sealed) {
      writeBack.dropKept(segment);
      const state = segment.state ?? (await stateOf(fs, paths, segment.id));
      await replaceFile(fs, paths.of(segment.id, 'footer'), descriptorBytesOf(segment, state));
      this.#footers.push(segment);
      return;
    }
    if (segment.state !== undefined && segment.state.length > INLINE_STATE_BYTES) {
      await replaceFile(fs, paths.of(segment.id, 'head'), descriptorBytesOf(segment, segment.state));
      segment.state = undefined;
    }
    const { snapshot } = segment;
    if (snapshot !== undefined && snapshot.state.length > INLINE_STATE_BYTES) {
      await replaceFile(fs, paths.of(segment.id, 'snapshot'), descriptorBytesOf(segment, snapshot.state, snapshot.at));
      segment.hasSnapshotFile = true;
      if (segment.snapshot === snapshot) segment.snapshot = undefined;
    }
  }

  /**
   * Whether an earlier process has synced all of the segment's files, and the footer last. Otherwise a node that
   * restarts more often than a round takes would never finish one.
   */
  async #isFinished(segment: OpenSegment): Promise<boolean> {
    const { fs, paths } = this.#options;
    const { id, log, state, corrupt } = segment;
    const footerPath = paths.of(id, 'footer');
    const unreadable = (): undefined => undefined; // it is written again
    const [footer, logBytes = 0, indexBytes = 0] = await Promise.all([
      readFile(fs, footerPath).catch(unreadable),
      sizeOf(fs, log.path).catch(unreadable),
      sizeOf(fs, paths.of(id, 'index')).catch(unreadable),
    ]);
    const isSame = state !== undefined && footer?.equals(descriptorBytesOf(segment, state)) === true;
    const { count } = log.index;
    const isWhole = logBytes >= log.bytes && (count === 0 || indexBytes > count * INDEX_ENTRY_BYTES);
    // A power cut has kept the footer's name and lost another. The footer must not vouch for the file's replacement.
    if (isSame && !isWhole) {
      await removeFile(fs, footerPath);
      await fs.syncDirectory(paths.dir);
    }
    segment.mayBeFinished = false;
    return isSame && isWhole && corrupt === undefined;
  }

  /**
   * Rewrites from the WAL what a failed sync may have lost. The page cache may have marked those pages clean without
   * writing them.
   */
  async rewrite(segment: OpenSegment): Promise<void> {
    const { files, wal, logReads, cache, maxGroupBytes } = this.#options;
    // a sync in progress could otherwise consume the error of the writes below
    await segment.syncing;
    let start = segment.synced.bytes;
    let found = new Extents(start);
    let offset = segment.synced.end;
    try {
      await replay(
        logReads,
        // replay takes each file's end from the first group of the next
        files.from(this.#options.place().sequence).filter((file) => file.isEmpty !== true),
        this.#options.place(),
        maxGroupBytes,
        {
          entry: (header, body, file, place) => {
            if (header.number !== segment.number || header.offset !== offset) return;
            if (header.kind === KIND.append) {
              found.add(file, place, body.length);
              offset = splitBatches(body).next;
            } else if (header.kind === KIND.direct) {
              // everything before the last sector of a direct write was synced successfully
              const { bytes, repeatedBytes, next } = decodeDirectBody(body);
              start = found.end + bytes - repeatedBytes;
              found.clear();
              found = new Extents(start);
              if (repeatedBytes > 0) found.add(file, place + body.length - repeatedBytes, repeatedBytes);
              offset = next;
            }
          },
          damaged: () => {},
          lost: () => {},
        },
        wal.durable.position,
      );
      if (offset < segment.log.end)
        throw new StorageError('IO_ERROR', `The write-ahead log has no data after offset ${offset}`, {
          where: `segment ${segment.id}`,
          retryable: true,
        });
      cache.forget(segment.log.path);
      await cache.with(segment.log.path, true, async (file) => {
        const scratch = Buffer.allocUnsafeSlow(Math.min(REWRITE_BYTES, found.end - start));
        for (let at = start; at < found.end; at += scratch.length) {
          const length = Math.min(scratch.length, found.end - at);
          await found.read(scratch, 0, at, length);
          await file.write(scratch.subarray(0, length), at);
        }
        await file.datasync();
      });
    } finally {
      found.clear();
    }
    segment.mustRewrite = false;
  }

  async #saveIndex(segment: OpenSegment, count: number, sync: boolean): Promise<void> {
    const { log } = segment;
    if (count === log.indexSaved && !(sync && count > 0)) return;
    const path = this.#options.paths.of(segment.id, 'index');
    await this.#options.cache.with(path, true, async (file) => {
      const from = log.indexSaved;
      if (from === 0) await file.write(encodeIndexHeader(segment.base), 0);
      const entries = log.index.encode(from).subarray(0, (count - from) * INDEX_ENTRY_BYTES);
      if (entries.length > 0) await file.write(entries, (from + 1) * INDEX_ENTRY_BYTES);
      if (sync) await file.datasync();
    });
    log.indexSaved = count;
  }

  /** Drops sealed segments from the table. Their footers are now durable, so the WAL is no longer needed for them. */
  async dropSealed(): Promise<void> {
    const { table, fs, paths } = this.#options;
    const footers = this.#footers;
    this.#footers = [];
    const dropped: OpenSegment[] = [];
    for (const segment of footers) {
      if (table.get(segment.id) !== segment || segment.deleted) continue;
      // set first, whatever fails later: a row in the checkpoint would reopen the segment
      segment.hasFooter = true;
      // the segment was recovered meanwhile: the next round writes a footer with the new epoch
      if (segment.dirty) continue;
      table.remove(segment);
      dropped.push(segment);
    }
    for (const { id, hasSnapshotFile } of dropped) {
      await removeFile(fs, paths.of(id, 'head'));
      if (hasSnapshotFile) await removeFile(fs, paths.of(id, 'snapshot'));
    }
  }
}
