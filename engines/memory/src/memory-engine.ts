import {
  type CreateOptions,
  type EngineContext,
  forEachBatch,
  type IngestOptions,
  type IngestResult,
  type Recovered,
  type SegmentReader,
  type SegmentWriter,
  type StorageEngine,
  StorageError,
} from '@robustmq/core';
import { Budget } from './budget.ts';
import type { MemoryConfig } from './config.ts';
import { MemoryReader } from './memory-reader.ts';
import { MemoryWriter } from './memory-writer.ts';
import { Segment, SLAB_BYTES } from './segment.ts';

/**
 * One segment may use at most the memory limit divided by this number, because core can only drop whole segments when
 * memory runs short.
 */
const SEGMENT_LIMIT_DIVISOR = 8;

interface SegmentEntry {
  readonly segment: Segment;
  readonly writer: MemoryWriter | undefined;
  /** The highest epoch that has claimed the segment. */
  epoch: number;
  readonly uid: string | undefined;
}

export class MemoryEngine implements StorageEngine {
  /** New on every start, because the medium is this process's memory and starts empty. */
  readonly incarnation: string;
  readonly #entries = new Map<string, SegmentEntry>();
  readonly #budget: Budget;
  readonly #maxSegmentBytes: number;

  constructor(ctx: EngineContext<MemoryConfig>) {
    const { limitBytes } = ctx.config;
    this.incarnation = ctx.random.uuid();
    this.#budget = new Budget(limitBytes, SLAB_BYTES, ctx.instance, (report) => ctx.health(report), ctx.metrics);
    this.#maxSegmentBytes = Math.floor(limitBytes / SEGMENT_LIMIT_DIVISOR);
    ctx.metrics.gauge('robust_memory_engine_segments', 'Segments held in memory', () => this.#entries.size, {
      instance: ctx.instance,
    });
  }

  async create(id: string, options: CreateOptions): Promise<SegmentWriter> {
    this.#throwIfExists(id);
    // a new writer needs no slab yet, and waits for its first in line with the others
    if (!this.#budget.fits(options.state.length)) throw this.#budget.full(id);
    const segment = new Segment(options.base, options.state, this.#budget);
    const writer = new MemoryWriter(id, segment, this.#budget, this.#maxSegmentBytes);
    this.#entries.set(id, { segment, writer, epoch: options.epoch, uid: undefined });
    return writer;
  }

  async recover(id: string, options: { readonly epoch: number }): Promise<Recovered> {
    const entry = this.#find(id);
    if (options.epoch < entry.epoch)
      throw new StorageError('FENCED', `The segment is owned by epoch ${entry.epoch}`, { where: id, outcome: 'none' });
    entry.epoch = options.epoch;
    entry.writer?.fence(fencedError(id, `Epoch ${options.epoch} took the segment over`));
    entry.segment.sealed = true;
    const { end, checkpoint } = entry.segment;
    return checkpoint === undefined ? { end } : { end, checkpoint };
  }

  async ingest(id: string, options: IngestOptions, batches: AsyncIterable<Uint8Array>): Promise<IngestResult> {
    const before = this.#earlierIngestResult(id, options.uid);
    if (before !== undefined) return before;
    if (!this.#budget.hasCapacity(options.state.length)) throw this.#budget.full(id);
    const segment = new Segment(options.base, options.state, this.#budget);
    try {
      for await (const chunk of batches) {
        forEachBatch(chunk, (header, at) => {
          if (!this.#budget.hasCapacity(header.bytes)) throw this.#budget.full(id);
          segment.putAndDigest(chunk.subarray(at, at + header.bytes));
        });
      }
      segment.end = options.end;
      segment.sealed = true;
      // a concurrent attempt may have finished first
      const concurrentResult = this.#earlierIngestResult(id, options.uid);
      if (concurrentResult === undefined) {
        this.#entries.set(id, { segment, writer: undefined, epoch: options.epoch, uid: options.uid });
        return { bytes: segment.bytes, crc: segment.digest };
      }
      segment.drop();
      return concurrentResult;
    } catch (error) {
      segment.drop();
      throw error;
    }
  }

  async openReader(id: string): Promise<SegmentReader> {
    const { segment } = this.#find(id);
    if (!segment.sealed)
      throw new StorageError('SEGMENT_NOT_SEALED', 'An open segment is read through its writer', { where: id });
    return new MemoryReader(segment);
  }

  async delete(id: string): Promise<void> {
    const entry = this.#entries.get(id);
    if (entry === undefined) return;
    this.#entries.delete(id);
    entry.writer?.fence(fencedError(id, 'The segment has been deleted'));
    entry.segment.drop();
  }

  async list(options: { readonly prefix: string; readonly after?: string; readonly limit: number }): Promise<string[]> {
    const { prefix, after, limit } = options;
    return [...this.#entries.keys()]
      .filter((id) => id.startsWith(prefix) && (after === undefined || id > after))
      .sort()
      .slice(0, limit);
  }

  async close(): Promise<void> {
    this.#budget.rejectWaiters(new StorageError('CLOSED', 'The engine is closed'));
    for (const { segment } of this.#entries.values()) segment.drop();
    this.#entries.clear();
  }

  /**
   * An unknown segment may have existed in an earlier process. The engine cannot tell, so it must report the segment as
   * lost.
   */
  #find(id: string): SegmentEntry {
    const entry = this.#entries.get(id);
    if (entry !== undefined) return entry;
    throw new StorageError('SEGMENT_LOST', 'The segment is not in the memory of this process', {
      where: id,
      hint: 'Segments in memory are lost when the process that wrote them ends',
    });
  }

  #throwIfExists(id: string): void {
    if (this.#entries.has(id)) throw new StorageError('SEGMENT_EXISTS', 'The segment already exists', { where: id });
  }

  #earlierIngestResult(id: string, uid: string): IngestResult | undefined {
    const entry = this.#entries.get(id);
    if (entry === undefined) return undefined;
    if (entry.uid !== uid) this.#throwIfExists(id);
    return { bytes: entry.segment.bytes, crc: entry.segment.digest };
  }
}

function fencedError(id: string, message: string): StorageError {
  // this engine has no appends in flight, so a fenced call was certainly not applied
  return new StorageError('FENCED', message, { where: id, outcome: 'none' });
}
