import { type CreateOptions, type SegmentId, type SegmentReader, StorageError } from '@robustmq/core';
import type { EngineParts } from './engine-parts.ts';
import { checkFiles, corruptSegmentError, fenceInLog, higherEpoch } from './fence.ts';
import type { IdLocks } from './id-locks.ts';
import { fencedError, type OpenSegment } from './segment/open-segment.ts';
import { SealedReader } from './segment/segment-reader.ts';
import { type CopyWriter, StoreWriter, type WriterServices } from './segment/segment-writer.ts';
import { readFooter } from './segment/stored.ts';

export interface CopyFacts {
  readonly base: number;
  readonly end: number;
  /** Total size of its batches. */
  readonly bytes: number;
  /** The WAL was found truncated, so the copy may have synced more than it has now. */
  readonly mayBeShort?: boolean;
}

interface CopiesOptions {
  readonly parts: EngineParts;
  readonly services: WriterServices;
  readonly locks: IdLocks;
  /** @throws SEGMENT_UNKNOWN, SEGMENT_LOST, CORRUPT */
  sealed(id: SegmentId): Promise<SegmentReader>;
  /** Without it, `has` knows only of open segments. */
  hasFiles?(id: SegmentId): Promise<boolean>;
}

/**
 * Operations on a segment that is one of several replicas. `recover` would seal it at its own end, but the replicas
 * must determine the end together. So a copy can be fenced without sealing, resumed in the epoch of its fence, and read
 * while open.
 */
export class SegmentCopies {
  readonly #options: CopiesOptions;

  constructor(options: CopiesOptions) {
    this.#options = options;
  }

  /**
   * Durably fences all writers with a lower epoch, and returns the copy's extent.
   * @throws FENCED if it has seen a higher epoch, SEGMENT_SEALED, SEGMENT_UNKNOWN, SEGMENT_LOST, CORRUPT, IO_ERROR
   */
  fence(id: SegmentId, { epoch }: { readonly epoch: number }): Promise<CopyFacts> {
    return this.#options.locks.run(id, async () => {
      const open = await this.#requireUnsealed(id);
      if (epoch < open.fencedEpoch) throw higherEpoch(id, epoch, open.fencedEpoch);
      if (epoch > open.fencedEpoch || open.failure !== undefined) {
        open.fail(fencedError(open, `taken over in epoch ${epoch}`));
        await fenceInLog(open, epoch, this.#options.parts);
        await checkFiles(open, this.#options.parts);
        // all in-flight appends have settled, so the next writer continues at the log's end
        open.failure = undefined;
        open.dispatched = open.log.end;
      }
      return {
        base: open.base,
        end: open.log.end,
        bytes: open.log.bytes,
        ...(open.mayBeShort && { mayBeShort: true }),
      };
    });
  }

  /**
   * Returns a writer after a restart or a fence. `epoch` must be that of the last fence, or the initial one.
   * @throws FENCED, SEGMENT_SEALED, SEGMENT_UNKNOWN, SEGMENT_LOST, CORRUPT, or the error of the previous writer, in
   * which case it must be fenced first
   */
  resume(id: SegmentId, { epoch, mayUseReserve }: Pick<CreateOptions, 'epoch' | 'mayUseReserve'>): Promise<CopyWriter> {
    return this.#options.locks.run(id, async () => {
      const open = await this.#requireUnsealed(id);
      if (epoch !== open.fencedEpoch) throw higherEpoch(id, epoch, open.fencedEpoch);
      if (open.failure !== undefined) throw open.failure;
      return new StoreWriter(open, this.#options.services, epoch, mayUseReserve);
    });
  }

  /** Opens a reader, even if the segment is still being written. @throws SEGMENT_UNKNOWN, SEGMENT_LOST, CORRUPT */
  async reader(id: SegmentId): Promise<SegmentReader> {
    const open = this.#options.parts.table.get(id);
    if (open === undefined || open.sealed || open.corrupt !== undefined) return await this.#options.sealed(id);
    return new SealedReader(open.log, () => this.#options.services.state(open));
  }

  /** Whether the store has any part of the segment, even a damaged one. */
  async has(id: SegmentId): Promise<boolean> {
    return this.#options.parts.table.get(id) !== undefined || (await this.#options.hasFiles?.(id)) === true;
  }

  /** Total size of the segment's batches, or 0 if there is no such segment. @throws CORRUPT */
  async size(id: SegmentId): Promise<number> {
    const { table, ctx, paths } = this.#options.parts;
    return table.get(id)?.log.bytes ?? (await readFooter(ctx.fs, paths, id))?.bytes ?? 0;
  }

  /**
   * Resolves when all writes currently waiting for the disk have settled. The time this takes measures append latency.
   */
  async synced(): Promise<void> {
    const { wal, direct } = this.#options.parts;
    await Promise.all([wal.settledSoFar(), direct?.settledSoFar()]);
  }

  async #requireUnsealed(id: SegmentId): Promise<OpenSegment> {
    const open = this.#options.parts.table.get(id);
    if (open?.corrupt !== undefined) throw corruptSegmentError(open);
    if (open !== undefined && !open.sealed) return open;
    await this.#options.sealed(id);
    throw new StorageError('SEGMENT_SEALED', 'The segment is sealed', { where: `segment ${id}` });
  }
}
