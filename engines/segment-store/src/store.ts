import {
  type CreateOptions,
  type EngineHealth,
  type IngestOptions,
  type IngestResult,
  type MaintainOptions,
  type Recovered,
  type SegmentId,
  type SegmentReader,
  type SegmentState,
  type SegmentWriter,
  type StorageCode,
  type StorageEngine,
  StorageError,
} from '@robustmq/core';
import { errorMessage, unpooledCopy } from '@robustmq/core/internal/runtime';
import { removeFile } from './durable-file.ts';
import type { EngineParts } from './engine-parts.ts';
import { checkFiles, corruptSegmentError, fenceInLog, higherEpoch } from './fence.ts';
import { IdLocks } from './id-locks.ts';
import { ingestSegment } from './ingest.ts';
import { openStored, sealedLog } from './sealed-segments.ts';
import type { Descriptor } from './segment/descriptor.ts';
import { fencedError, OpenSegment } from './segment/open-segment.ts';
import { FILE_KINDS, type FileKind, parseSegmentFile } from './segment/segment-files.ts';
import { SegmentLog } from './segment/segment-log.ts';
import { SealedReader } from './segment/segment-reader.ts';
import { StoreWriter, sealInLog, type WriterServices } from './segment/segment-writer.ts';
import { SparseIndex } from './segment/sparse-index.ts';
import { bodyOf, checkLog, exists, readFooter, snapshotOf, stateOf } from './segment/stored.ts';
import { SegmentCopies } from './segment-copies.ts';
import { encodeBody } from './wal/bodies.ts';
import { WalEraser } from './wal-eraser.ts';

export interface StoreUsage {
  /** WAL bytes that are not yet in synced segment files. */
  readonly walBytes: number;
  /** Bytes of committed data held in memory. */
  readonly tailBytes: number;
  /** Segments that still depend on the WAL: open, or sealed and not yet checkpointed. */
  readonly openSegments: number;
  readonly openFiles: number;
}

/** An engine whose segments are files of a local directory. */
export interface SegmentStore extends StorageEngine {
  usage(): StoreUsage;
  /** For engines whose segments have copies in several stores. */
  readonly copies: SegmentCopies;
}

/** Implements the engine contract on the local disk, using the components assembled in `open.ts`. */
export class SegmentStoreEngine implements SegmentStore {
  readonly incarnation: string;
  readonly #parts: EngineParts;
  /** Dependencies shared by all writers. */
  readonly #services: WriterServices;
  readonly #locks = new IdLocks();
  readonly #eraser: WalEraser;
  readonly copies: SegmentCopies;
  #health: EngineHealth = { status: 'ok', detail: '' };
  #closing: Promise<void> | undefined;

  constructor(parts: EngineParts) {
    this.#parts = parts;
    this.#eraser = new WalEraser(parts);
    this.incarnation = parts.incarnation;
    this.#services = { ...parts, state: (segment) => this.#state(segment) };
    this.copies = new SegmentCopies({
      parts,
      services: this.#services,
      locks: this.#locks,
      sealed: (id) => this.openReader(id),
      hasFiles: (id) => this.#isTaken(id),
    });
  }

  usage(): StoreUsage {
    const { checkpointer, writeBack, table, cache } = this.#parts;
    return {
      walBytes: checkpointer.distance,
      tailBytes: writeBack.heldBytes,
      openSegments: table.size,
      openFiles: cache.open,
    };
  }

  create(id: SegmentId, options: CreateOptions): Promise<SegmentWriter> {
    return this.#locks.run(id, () => this.#create(id, options));
  }

  recover(id: SegmentId, options: { readonly epoch: number }): Promise<Recovered> {
    return this.#locks.run(id, () => this.#recover(id, options.epoch));
  }

  ingest(id: SegmentId, options: IngestOptions, batches: AsyncIterable<Uint8Array>): Promise<IngestResult> {
    return this.#locks.run(id, () => this.#ingest(id, options, batches));
  }

  async openReader(id: SegmentId): Promise<SegmentReader> {
    const { table, ctx, paths, cache, settings } = this.#parts;
    const open = table.get(id);
    if (open !== undefined) {
      if (open.corrupt !== undefined) throw corruptSegmentError(open);
      if (!open.sealed) throw this.#error('SEGMENT_NOT_SEALED', 'The segment is not sealed', id);
      return new SealedReader(open.log, () => this.#state(open));
    }
    const footer = await this.#footer(id);
    if (footer === undefined) throw await this.#missingSegmentError(id);
    await checkLog(ctx.fs, paths, id, footer.bytes);
    const log = sealedLog(paths, cache, id, footer, settings.indexIntervalBytes);
    return new SealedReader(log, () => stateOf(ctx.fs, paths, id));
  }

  delete(id: SegmentId): Promise<void> {
    return this.#locks.run(id, () => this.#delete(id));
  }

  async list(options: {
    readonly prefix: string;
    readonly after?: SegmentId;
    readonly limit: number;
  }): Promise<SegmentId[]> {
    const { prefix, after, limit } = options;
    const { ctx, paths, table } = this.#parts;
    const ids = new Set<SegmentId>();
    const take = (id: SegmentId): void => {
      if (id.startsWith(prefix) && (after === undefined || id > after)) ids.add(id);
    };
    for (const name of await ctx.fs.readdir(paths.dir)) {
      const file = parseSegmentFile(name);
      if (file === undefined || file.temporary || file.kind === 'index' || file.kind === 'snapshot') continue;
      if (!this.#locks.ingesting.has(file.id)) take(file.id);
    }
    for (const segment of table.all()) take(segment.id);
    return [...ids].sort().slice(0, limit);
  }

  async maintain({ eraseWithinMs }: MaintainOptions): Promise<void> {
    if (eraseWithinMs !== undefined) this.#eraser.runIfDue(eraseWithinMs);
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  /** Called after each group commit of the WAL. */
  progress(): void {
    this.#parts.onGroup();
    this.#parts.space.tick();
    this.#parts.checkpointer.progress();
  }

  /** Called when the WAL refuses all entries. `isFinal`: its thread has ended. */
  failed(error: StorageError, isFinal: boolean): void {
    const { ctx } = this.#parts;
    if (isFinal) {
      const detail = `The thread of the write-ahead log has ended: ${errorMessage(error.cause)}`;
      ctx.health({ status: 'failed', detail, needsRestart: true });
    } else {
      ctx.health({ status: 'failed', detail: `${error.message}: check the disk. Appends resume once it works` });
    }
  }

  resumed(): void {
    this.report(this.#health);
  }

  /** Reports health. A WAL that refuses all entries takes precedence. */
  report(health: EngineHealth): void {
    this.#health = health;
    if (this.#parts.wal.dead === undefined) this.#parts.ctx.health(health);
  }

  diskFull(detail: string): void {
    this.report({
      status: 'full',
      detail: `The disk of ${this.#parts.dir} is full, and appends are refused: ${detail}`,
    });
  }

  diskSpaceAvailable(): void {
    const { wal, writeBack, checkpointer } = this.#parts;
    this.report({ status: 'ok', detail: '' });
    wal.retryRoom();
    writeBack.writeAll();
    checkpointer.kick();
  }

  async #create(id: SegmentId, options: CreateOptions): Promise<SegmentWriter> {
    const { table, paths, cache, settings, wal, space } = this.#parts;
    if (table.get(id) !== undefined || (await this.#isTaken(id, ['footer', 'log'])))
      throw this.#error('SEGMENT_EXISTS', 'A segment with this name already exists', id);
    const { base, epoch, mayUseReserve = false } = options;
    if (!space.admit(options.state.length, mayUseReserve)) throw this.#error('DISK_FULL', 'The disk is full', id);
    const number = table.nextNumber++;
    const log = new SegmentLog(id, paths, cache, {
      base,
      end: base,
      bytes: 0,
      index: new SparseIndex(settings.indexIntervalBytes),
    });
    const segment = new OpenSegment({ id, number, nonce: this.#nonce(), base, epoch, log });
    segment.state = unpooledCopy(options.state);
    await wal.write('create', { number, epoch, offset: base }, encodeBody(segment.nonce, id, options.state), () => {
      table.add(segment);
      table.touch(segment);
    });
    return new StoreWriter(segment, this.#services, epoch, mayUseReserve);
  }

  async #recover(id: SegmentId, epoch: number): Promise<Recovered> {
    const { table, ctx, paths } = this.#parts;
    const open = table.get(id);
    if (open === undefined) return await this.#recoverSealed(id, epoch);
    if (epoch < open.fencedEpoch) throw higherEpoch(id, epoch, open.fencedEpoch);
    open.fail(fencedError(open, `taken over in epoch ${epoch}`));
    if (epoch > open.fencedEpoch || !open.sealed) await fenceInLog(open, epoch, this.#parts);
    if (open.corrupt !== undefined) throw corruptSegmentError(open);
    if (!open.sealed) {
      await checkFiles(open, this.#parts);
      const end = open.log.end;
      await sealInLog(open, this.#parts, epoch, end);
    }
    const checkpoint = await snapshotOf(ctx.fs, paths, open);
    return checkpoint === undefined ? { end: open.log.end } : { end: open.log.end, checkpoint };
  }

  /** Recovers a sealed segment. Its end offset is in the footer, so only a new epoch has to be written to the WAL. */
  async #recoverSealed(id: SegmentId, epoch: number): Promise<{ readonly end: number }> {
    const { ctx, paths, cache, settings } = this.#parts;
    const footer = await this.#footer(id);
    if (footer === undefined) throw await this.#missingSegmentError(id);
    if (epoch < footer.fencedEpoch) throw higherEpoch(id, epoch, footer.fencedEpoch);
    await checkLog(ctx.fs, paths, id, footer.bytes);
    if (epoch === footer.fencedEpoch) return { end: footer.end };
    const segment = await openStored(ctx.fs, paths, cache, id, footer, settings.indexIntervalBytes);
    await fenceInLog(segment, epoch, this.#parts);
    return { end: footer.end };
  }

  async #ingest(id: SegmentId, options: IngestOptions, batches: AsyncIterable<Uint8Array>): Promise<IngestResult> {
    const { ctx, table, paths, cache, settings, space } = this.#parts;
    const open = table.get(id);
    const footer = open === undefined ? await this.#footer(id) : undefined;
    if (footer?.ingested && (await bodyOf(ctx.fs, paths, id)).uid === options.uid)
      return { bytes: footer.bytes, crc: footer.digest };
    if (open?.ingested && open.uid === options.uid) return { bytes: open.log.bytes, crc: open.digest };
    if (open !== undefined || footer !== undefined || (await this.#isTaken(id, ['log'])))
      throw this.#error('SEGMENT_EXISTS', 'A different segment with this name already exists', id);
    const { mayUseReserve = false } = options;
    // only batches are admitted, so a copy that has just the producer state may use the whole reserve, like a seal
    if (space.full && !mayUseReserve) throw this.#error('DISK_FULL', 'The disk is full', id);
    table.usedNames?.add(id);
    const release = this.#locks.hide(id);
    try {
      cache.forget(paths.of(id, 'log'));
      cache.forget(paths.of(id, 'index'));
      return await ingestSegment(this.#parts.storeFiles.unlimited, paths, id, options, batches, {
        interval: settings.indexIntervalBytes,
        nonce: this.#nonce(),
        reserve: (bytes) => space.admit(bytes, mayUseReserve),
      });
    } finally {
      release();
    }
  }

  async #delete(id: SegmentId): Promise<void> {
    const { ctx, table, paths, cache, wal, writeBack, checkpointer } = this.#parts;
    const open = table.get(id);
    // a corrupt footer identifies no segment, so delete whatever files exist
    const footer = open === undefined ? await this.#footer(id).catch(() => undefined) : undefined;
    if (open === undefined && footer === undefined && !(await this.#hasFiles(id))) return;
    if (open !== undefined) open.fail(fencedError(open, 'deleted'));
    if (open?.queued !== undefined) await open.queued;
    const nonce = open?.nonce ?? footer?.nonce ?? 0;
    const fields = { number: open?.number ?? footer?.number ?? 0, epoch: 0, offset: 0 };
    await wal.write('delete', fields, encodeBody(nonce, id), () => {
      if (open === undefined) return;
      open.deleted = true;
      open.log.deleted = true;
      table.remove(open);
      writeBack.drop(open);
    });
    this.#eraser.segmentDeleted();
    if (open !== undefined) {
      await open.writing?.catch(() => {});
      // a later write by the checkpointer would be mistaken for data of the next segment with this name
      await checkpointer.leaves(open);
    }
    for (const kind of FILE_KINDS) {
      cache.forget(paths.of(id, kind));
      await removeFile(ctx.fs, paths.of(id, kind));
    }
    checkpointer.removedFiles();
  }

  async #close(): Promise<void> {
    const { wal, direct, writeBack, checkpointer, cache, space, lock, logReads } = this.#parts;
    for (const segment of this.#parts.table.all()) if (!segment.sealed) segment.fail(closedError(segment.id));
    space.close();
    try {
      const shutdownError = new StorageError('CLOSED', 'The engine was closed before this reached the disk', {
        where: this.#parts.dir,
        outcome: 'unknown',
      });
      await Promise.all([this.#eraser.close(), wal.stopWaiting(shutdownError)]);
      await direct?.settledSoFar();
      await writeBack.stop();
      await checkpointer.close();
      await writeBack.close();
      await wal.close();
      await cache.close();
    } finally {
      await logReads.close();
      await lock.release();
    }
  }

  async #state(segment: OpenSegment): Promise<SegmentState> {
    const { ctx, paths } = this.#parts;
    return segment.state ?? (await stateOf(ctx.fs, paths, segment.id));
  }

  #footer(id: SegmentId): Promise<Descriptor | undefined> {
    return readFooter(this.#parts.ctx.fs, this.#parts.paths, id);
  }

  async #missingSegmentError(id: SegmentId): Promise<StorageError> {
    const { table } = this.#parts;
    if (await this.#hasFiles(id)) return this.#error('SEGMENT_LOST', 'Some files of the segment are gone', id);
    if (table.suspect)
      return this.#error('SEGMENT_LOST', 'The segment may be part of the data that this store has lost', id);
    return this.#error('SEGMENT_UNKNOWN', 'The segment has never existed in this store', id);
  }

  /** Like {@link #hasFiles}, but it may overlook copies that were put here while the store is open. */
  #isTaken(id: SegmentId, kinds?: readonly FileKind[]): Promise<boolean> {
    return this.#parts.table.usedNames?.mayHave(id) === false ? Promise.resolve(false) : this.#hasFiles(id, kinds);
  }

  async #hasFiles(id: SegmentId, kinds: readonly FileKind[] = ['footer', 'log', 'head', 'index']): Promise<boolean> {
    const { ctx, paths } = this.#parts;
    for (const kind of kinds) if (await exists(ctx.fs, paths.of(id, kind))) return true;
    return false;
  }

  #nonce(): number {
    return Math.floor(this.#parts.ctx.random.next() * 2 ** 32);
  }

  #error(code: StorageCode, message: string, id: SegmentId): StorageError {
    return new StorageError(code, message, { where: `segment ${id} of ${this.#parts.ctx.instance}`, outcome: 'none' });
  }
}

/**
 * The outcome is `unknown` because in-flight appends may have reached the WAL, where the next recovery will find them.
 */
function closedError(id: SegmentId): StorageError {
  return new StorageError('CLOSED', 'The engine was closed', { where: `segment ${id}`, outcome: 'unknown' });
}
