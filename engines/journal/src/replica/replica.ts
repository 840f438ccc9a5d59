import { type SegmentId, type SegmentRead, type SegmentReader, StorageError } from '@robustmq/core';
import { type Allocate, readSegment } from '@robustmq/core/internal/engine';
import { errorMessage, lruCache } from '@robustmq/core/internal/runtime';
import type { CopyWriter, SegmentStore } from '@robustmq/engine-segment-store';
import { copyMayUseReserve } from '../copy-name.ts';
import { WINDOW_BYTES } from '../limits.ts';
import type { Disk } from '../rows.ts';
import type { SpaceGauge } from '../space.ts';
import { baseOf, batchesBelow, nextOf, splitBatches } from './batches.ts';
import type {
  AppendOptions,
  Content,
  FencedCopy,
  FillOptions,
  FillResult,
  Greeting,
  RaiseOptions,
  ReadOptions,
  ReplicaPort,
  Target,
} from './port.ts';

/** Bytes requested from another replica per read. */
const READ_BYTES = 1024 * 1024;
const MAX_READERS = 256;

/** The part of the segment store that a replica uses. */
export type CopyStore = Pick<
  SegmentStore,
  'incarnation' | 'create' | 'recover' | 'ingest' | 'openReader' | 'delete' | 'list' | 'maintain' | 'copies'
>;

export interface ReplicaOptions {
  readonly store: CopyStore;
  /** See `RestoredDisk.copies`. */
  readonly restored?: ReadonlySet<string> | undefined;
  readonly gauge: Pick<SpaceGauge, 'space'>;
  readonly reserveBytes: number;
  /** Returns the replica on a given node. */
  of(node: number): ReplicaPort;
}

/** Rate limiter: waits in proportion to `bytes`. */
export type ByteThrottle = (bytes: number) => Promise<void>;

const noThrottle: ByteThrottle = async () => {};

interface WriterEntry {
  readonly term: number;
  readonly writer: Promise<CopyWriter>;
  /** Callers waiting for the lock; `undefined` while it is free. */
  queue: (() => void)[] | undefined;
}

/** The copies on this node's disk. Each is a gapless prefix of its segment. */
export class Replica implements ReplicaPort {
  /** Segments whose local copy the next maintenance pass (`Upkeep`) has to check. */
  readonly suspects: Set<SegmentId> = new Set();
  /** Called after each attempt to create a copy, since even a failed one may leave files. */
  onNewCopy: (copy: string) => void = () => {};
  readonly #options: ReplicaOptions;
  readonly #writers = new Map<string, WriterEntry>();
  /** Per copy, the committed offset reported by its writer. */
  readonly #committed = new Map<string, number>();
  readonly #readers = lruCache<string, Promise<SegmentReader>>(MAX_READERS);

  constructor(options: ReplicaOptions) {
    this.#options = options;
  }

  get storage(): string {
    return this.#options.store.incarnation;
  }

  async hello(): Promise<Greeting> {
    return { storage: this.storage, space: this.#options.gauge.space };
  }

  /** Whether the disk has a complete, partial or damaged copy with this name. */
  async has(copy: string): Promise<boolean> {
    return await this.#options.store.copies.has(copy);
  }

  async create(target: Target, { base, state, mayUseReserve: needsReserve = false }: Content): Promise<void> {
    this.#checkStorageId(target);
    const mayUseReserve = needsReserve || copyMayUseReserve(target.copy);
    await this.#options.store
      .create(target.copy, { base, epoch: 1, config: {}, state, mayUseReserve })
      .finally(() => this.onNewCopy(target.copy));
  }

  /** Direct access for a segment writer on this node, bypassing the network. */
  async writer(target: Target, term: number): Promise<CopyWriter> {
    this.#checkStorageId(target);
    return await this.#writerEntryOf(target.copy, term).writer;
  }

  async append(target: Target, options: AppendOptions, batches: readonly Uint8Array[]): Promise<{ end: number }> {
    this.#checkStorageId(target);
    const { copy } = target;
    if (this.#options.restored?.has(copy) === true)
      throw new StorageError('IO_ERROR', 'The copy was restored from a backup and does not accept appends', {
        where: `copy ${copy}`,
        outcome: 'none',
      });
    const end = await this.#withWriter(copy, options.term, (writer) => store(writer, batches));
    this.#committed.set(copy, Math.max(options.committed, this.#committed.get(copy) ?? 0));
    return { end };
  }

  async fence(target: Target, { term }: { readonly term: number }): Promise<FencedCopy> {
    this.#checkStorageId(target);
    const { end, bytes, mayBeShort } = await this.#options.store.copies.fence(target.copy, { epoch: term });
    return {
      end,
      bytes,
      committed: this.#committed.get(target.copy) ?? 0,
      ...(mayBeShort && { mayBeShort }),
      ...(this.#options.restored?.has(target.copy) === true && { isRestored: true }),
    };
  }

  async raise(
    target: Target,
    { term, end, bytes, from, mayUseReserve = false }: RaiseOptions,
    pace: ByteThrottle = noThrottle,
  ): Promise<void> {
    this.#checkStorageId(target);
    const { copy } = target;
    const local = await this.#options.store.copies.fence(copy, { epoch: term });
    if (local.end >= end) return;
    let lacking = bytes - local.bytes;
    const catchUp = async (writer: CopyWriter): Promise<number> => {
      for (let at = local.end; at < end;) {
        const pulled = await this.#pull(copy, from, { at, end, lacking });
        const next = await store(writer, pulled.batches);
        if (next <= at) throw damagedError(target, `no data at offset ${at}`);
        at = next;
        lacking -= pulled.bytes;
        await pace(pulled.bytes);
      }
      return writer.offsets().committed;
    };
    // Appends are written twice, and may use half of the reserve. A larger gap would use up the space for consumer
    // state without being closed.
    const fitsReserve = lacking <= Math.max(WINDOW_BYTES, this.#options.reserveBytes / 4);
    const reached = await this.#withWriter(copy, term, catchUp, mayUseReserve && fitsReserve);
    if (reached !== end) throw damagedError(target, `it ends at ${reached}, but the segment ends at ${end}`);
  }

  async seal(target: Target, { term, end }: { readonly term: number; readonly end: number }): Promise<void> {
    this.#checkStorageId(target);
    const { copy } = target;
    const { store: disk } = this.#options;
    const found = (await disk.copies.reader(copy)).offsets().end;
    if (found < end) throw damagedError(target, `it ends at ${found}, but the segment ends at ${end}`);
    await disk.recover(copy, { epoch: term });
    this.#forget(copy);
  }

  /** `pace` is called with the size of each chunk copied, and delays the next one. */
  async fill(
    target: Target,
    { from, term, ...options }: FillOptions,
    pace: ByteThrottle = noThrottle,
  ): Promise<FillResult> {
    this.#checkStorageId(target);
    const { copy } = target;
    const source = this.#options.of(from.node);
    const sourceTarget = { copy, storage: from.storage };
    const state = await source.state(sourceTarget);
    const { end } = options;
    const batches = async function* (): AsyncGenerator<Uint8Array> {
      for (let at = options.base; at < end;) {
        const { bytes, next } = await source.read(sourceTarget, { at, to: end, maxBytes: READ_BYTES });
        splitBatches(bytes);
        if (bytes.length > 0) yield bytes;
        if (next <= at) throw damagedError(sourceTarget, `no data at offset ${at}`);
        at = next;
        await pace(bytes.length);
      }
    };
    const mayUseReserve = copyMayUseReserve(copy);
    const filled = await this.#options.store
      .ingest(copy, { ...options, epoch: term, state, mayUseReserve }, batches())
      .finally(() => this.onNewCopy(copy));
    this.#forget(copy);
    return filled;
  }

  async suspect(_target: Target, { id }: { readonly id: SegmentId }): Promise<void> {
    this.suspects.add(id);
  }

  async verify(
    target: Target,
    { base, end }: { readonly base: number; readonly end: number },
    pace: ByteThrottle = noThrottle,
  ): Promise<void> {
    this.#checkStorageId(target);
    const reader = await this.#options.store.copies.reader(target.copy);
    const found = reader.offsets();
    if (found.base !== base || found.end < end)
      throw damagedError(target, `it has offsets ${found.base} to ${found.end}`);
    for (let at = base; at < end;) {
      const { bytes, next } = batchesBelow(await reader.read(at, { maxBytes: READ_BYTES }), end);
      try {
        splitBatches(bytes);
      } catch (error) {
        throw damagedError(target, errorMessage(error));
      }
      if (next <= at) throw damagedError(target, `no data at offset ${at}`);
      at = next;
      await pace(bytes.length);
    }
  }

  async read(target: Target, { at, to, maxBytes }: ReadOptions, allocate?: Allocate): Promise<SegmentRead> {
    this.#checkStorageId(target);
    const reader = await this.#reader(target.copy);
    return batchesBelow(await readSegment(reader, at, { maxBytes }, allocate), to);
  }

  async size(target: Target): Promise<number> {
    this.#checkStorageId(target);
    return await this.#options.store.copies.size(target.copy);
  }

  async state(target: Target): Promise<Uint8Array> {
    this.#checkStorageId(target);
    return await (await this.#reader(target.copy)).state();
  }

  async search(target: Target, { timestamp }: { readonly timestamp: number }): Promise<number | undefined> {
    this.#checkStorageId(target);
    return await (await this.#reader(target.copy)).offsetForTimestamp(timestamp);
  }

  async delete({ copy }: Target): Promise<void> {
    this.#forget(copy);
    await this.#options.store.delete(copy);
  }

  #checkStorageId(target: Target): void {
    if (target.storage === this.storage) return;
    throw new StorageError('SEGMENT_LOST', 'The disk that had this copy was wiped or replaced', {
      where: `copy ${target.copy}`,
      outcome: 'none',
    });
  }

  #forget(copy: string): void {
    this.#writers.delete(copy);
    this.#committed.delete(copy);
    this.#readers.delete(copy);
  }

  /**
   * Serializes writes to a copy, so that a retry sent while the first request is still waiting for the disk gets the
   * same result.
   */
  async #withWriter<T>(
    copy: string,
    term: number,
    run: (writer: CopyWriter) => Promise<T>,
    needsReserve = false,
  ): Promise<T> {
    const writing = this.#writerEntryOf(copy, term, needsReserve);
    const { queue } = writing;
    if (queue === undefined) writing.queue = [];
    else await new Promise<void>((resolve) => void queue.push(resolve));
    try {
      return await run(await writing.writer);
    } catch (error) {
      // the next caller asks the store for a new writer
      if (this.#writers.get(copy) === writing) this.#writers.delete(copy);
      throw error;
    } finally {
      const next = writing.queue?.shift();
      if (next === undefined) writing.queue = undefined;
      else next();
    }
  }

  #writerEntryOf(copy: string, term: number, needsReserve = false): WriterEntry {
    const known = this.#writers.get(copy);
    if (known !== undefined && known.term >= term) {
      if (known.term === term) return known;
      throw new StorageError('FENCED', `Term ${term} is stale: the copy has seen term ${known.term}`, {
        where: `copy ${copy}`,
      });
    }
    const mayUseReserve = needsReserve || copyMayUseReserve(copy);
    const writer = this.#options.store.copies.resume(copy, { epoch: term, mayUseReserve });
    const writing = { term, writer, queue: undefined };
    this.#writers.set(copy, writing);
    writer.catch(() => {
      if (this.#writers.get(copy) === writing) this.#writers.delete(copy);
    });
    return writing;
  }

  #reader(copy: string): Promise<SegmentReader> {
    const known = this.#readers.get(copy);
    if (known !== undefined) return known;
    const reader = this.#options.store.copies.reader(copy);
    this.#readers.set(copy, reader);
    reader.catch(() => void this.#readers.delete(copy));
    return reader;
  }

  /**
   * Reads the next batches from another replica. Appends that may be unacknowledged are within the last
   * {@link WINDOW_BYTES}. That range is returned in one piece, because a crash midway would otherwise leave a partial
   * append.
   */
  async #pull(
    copy: string,
    from: Disk,
    { at, end, lacking }: { readonly at: number; readonly end: number; readonly lacking: number },
  ): Promise<{ readonly batches: Uint8Array[]; readonly bytes: number }> {
    const source = this.#options.of(from.node);
    const batches: Uint8Array[] = [];
    let bytes = 0;
    let next = at;
    do {
      const maxBytes = lacking > WINDOW_BYTES ? Math.min(READ_BYTES, lacking - WINDOW_BYTES) : READ_BYTES;
      const read = await source.read({ copy, storage: from.storage }, { at: next, to: end, maxBytes });
      if (read.next <= next) throw damagedError({ copy, storage: from.storage }, `no data at offset ${next}`);
      batches.push(...splitBatches(read.bytes));
      bytes += read.bytes.length;
      next = read.next;
    } while (next < end && lacking <= WINDOW_BYTES);
    return { batches, bytes };
  }
}

/** The names of all copies on a disk. */
export async function allCopies(store: Pick<CopyStore, 'list'>): Promise<Set<string>> {
  // one call, because the store reads its whole directory for each page
  return new Set(await store.list({ prefix: '', limit: Number.MAX_SAFE_INTEGER }));
}

/** Appends the batches that the copy does not have yet. @returns the end offset, below which everything is synced */
async function store(writer: CopyWriter, batches: readonly Uint8Array[]): Promise<number> {
  for (;;) {
    const { end } = writer.offsets();
    const lacking = batchesContinuingFrom(batches, end);
    if (lacking.length === 0) break;
    const taken = writer.take(lacking, end);
    if (taken instanceof Promise) return (await taken).next;
    if (taken.code !== 'BACKPRESSURE') throw taken;
    await writer.ready(lacking.reduce((sum, { length }) => sum + length, 0));
  }
  await writer.flush();
  return writer.offsets().committed;
}

/**
 * The batches that continue from `end`, or none if there is a gap before them.
 * @throws BATCH_INVALID if there is a gap between them
 */
function batchesContinuingFrom(batches: readonly Uint8Array[], end: number): readonly Uint8Array[] {
  const first = batches.findIndex((batch) => baseOf(batch) >= end);
  const lacking = first === 0 ? batches : first < 0 ? [] : batches.slice(first);
  let next = end;
  for (const batch of lacking) {
    const base = baseOf(batch);
    if (base !== next && next === end) return [];
    if (base !== next) throw new StorageError('BATCH_INVALID', `A batch starts at offset ${base}, expected ${next}`);
    next = nextOf(batch);
  }
  return lacking;
}

function damagedError({ copy }: Target, what: string): StorageError {
  return new StorageError('CORRUPT', `The copy is damaged: ${what}`, { where: `copy ${copy}` });
}
