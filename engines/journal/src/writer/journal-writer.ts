import {
  type Clock,
  type Counter,
  isStorageError,
  type Logger,
  type SegmentCheckpoint,
  type SegmentId,
  type SegmentOffsets,
  type SegmentRead,
  type SegmentReader,
  type SegmentState,
  type StorageCode,
  StorageError,
} from '@robustmq/core';
import {
  type Allocate,
  type BuiltInWriter,
  hasOwnRead,
  type OriginalMethods,
  originalMethodsOf,
  readSegment,
  registerBuiltIn,
  type WriteListener,
  WritePromise,
} from '@robustmq/core/internal/engine';
import type { CopyWriter } from '@robustmq/engine-segment-store';
import type { Members } from '../members.ts';
import { batchesBelow, nextOf, splitBatches } from '../replica/batches.ts';
import { checkpointCodec, type Disk, type SegmentRow } from '../rows.ts';
import type { SegmentRows } from '../segment-rows.ts';
import { AppendWindow } from './append-window.ts';
import { Ensemble } from './ensemble.ts';
import { type LocalCopy, RemoteCopy } from './remote-copy.ts';

const READ_BYTES = 1024 * 1024;
/** A checkpoint is a commit to Meta, which every member syncs. */
const CHECKPOINT_DELAY_MS = 2000;

export interface JournalWriterOptions {
  readonly id: SegmentId;
  readonly row: SegmentRow;
  readonly revision: number;
  /** Writer of the local copy, if this node has one. */
  readonly local: CopyWriter | undefined;
  readonly members: Members;
  readonly rows: SegmentRows;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Counts replicas dropped for being unresponsive. */
  readonly leftOut: Counter;
  /** Called when the writer has stopped. */
  over(): void;
  sealed(row: SegmentRow): Promise<SegmentReader>;
  /** Called when a read finds that another node's copy is damaged. */
  damaged(disk: Disk, error: StorageError): void;
}

/** Writes a segment to its replicas. An append is acknowledged once a quorum has synced it and all earlier appends. */
export class JournalWriter implements BuiltInWriter {
  static {
    registerBuiltIn(JournalWriter);
  }

  readonly checkpointDelayMs: number = CHECKPOINT_DELAY_MS;
  readonly #options: JournalWriterOptions;
  readonly #ensemble: Ensemble;
  readonly #local: LocalCopy;
  readonly #originals: OriginalMethods | undefined;
  readonly #window = new AppendWindow();
  #failure: StorageError | undefined;
  #sealing: Promise<{ readonly end: number }> | undefined;
  /**
   * Serves reads once the segment is sealed. Core keeps reading through a sealed writer, and by then the copies may
   * have moved.
   */
  #reader: SegmentReader | undefined;
  #isSealed = false;
  #isClosed = false;
  #mustRoll = false;

  constructor(options: JournalWriterOptions) {
    this.#options = options;
    const { id, row, revision, members, rows, clock, logger, leftOut } = options;
    this.#ensemble = new Ensemble({
      id,
      row,
      revision,
      members,
      rows,
      clock,
      logger,
      leftOut,
      source: {
        waiting: (from) => this.#window.from(from),
        acknowledged: async (from) => splitBatches((await this.read(from, { maxBytes: READ_BYTES })).bytes),
      },
      advanced: () => this.#settle(),
      ended: (error) => this.fail(error),
    });
    this.#local = options.local ?? new RemoteCopy(members, this.#ensemble, options.damaged);
    this.#originals = originalMethodsOf(this.#local);
  }

  /** The segment's current row. */
  get row(): SegmentRow {
    return this.#ensemble.row;
  }

  append(
    batches: readonly Uint8Array[],
    { base }: { readonly base: number; readonly signal?: AbortSignal },
  ): Promise<{ readonly next: number }> {
    const result = new WritePromise();
    this.submit(batches, base, result);
    return result.promise;
  }

  submit(batches: readonly Uint8Array[], base: number, listener: WriteListener): void {
    const refusal = this.#accept(batches, base, listener);
    if (refusal !== undefined) listener.failed(refusal);
  }

  #accept(batches: readonly Uint8Array[], base: number, listener: WriteListener): StorageError | undefined {
    if (this.#isRolling()) return this.#error('SEGMENT_MUST_ROLL', 'The segment must be rolled to change its replicas');
    if (this.#isStopped()) return this.#stoppedError();
    let bytes = 0;
    let next = base;
    for (const batch of batches) {
      bytes += batch.length;
      next = nextOf(batch);
    }
    if (!this.#window.hasCapacity(bytes))
      return this.#error('BACKPRESSURE', `No credit for ${bytes} bytes: wait for ready()`);
    // an append rejected locally must not reach any other replica, because its offsets will be reused
    const taken = this.#local.take(batches, base);
    if (!(taken instanceof Promise)) return taken;
    this.#window.add({ batches, base, next, bytes }, listener);
    this.#ensemble.end = next;
    this.#ensemble.wake();
    taken.then(
      () => {
        this.#ensemble.localEnd = next;
        this.#settle();
      },
      (error: StorageError) => this.fail(error),
    );
    return undefined;
  }

  ready(bytes: number): Promise<void> | undefined {
    if (this.#isRolling()) return undefined;
    if (this.#isStopped()) return Promise.reject(this.#stoppedError());
    return this.#window.hasCapacity(bytes) ? this.#local.ready(bytes) : this.#whenReady(bytes);
  }

  async flush(): Promise<void> {
    const { end } = this.#ensemble;
    await this.#window.until(() => this.#ensemble.committed >= end || this.#failure !== undefined || this.#isClosed);
  }

  async checkpoint(checkpoint: SegmentCheckpoint): Promise<void> {
    if (this.#isStopped()) throw this.#stoppedError();
    await this.#ensemble.checkpoint(checkpointCodec.encode(checkpoint));
  }

  seal(): Promise<{ readonly end: number }> {
    this.#sealing ??= this.#seal();
    return this.#sealing;
  }

  offsets(): SegmentOffsets {
    const { committed, end } = this.#ensemble;
    return { base: this.row.base, committed, end, sealed: this.#isSealed };
  }

  state(): Promise<SegmentState> {
    return (this.#reader ?? this.#local).state();
  }

  async read(
    at: number,
    options: { readonly maxBytes: number; readonly signal?: AbortSignal },
    allocate?: Allocate,
  ): Promise<SegmentRead> {
    const { committed } = this.#ensemble;
    if (at >= committed) return { bytes: new Uint8Array(0), next: committed };
    return batchesBelow(await readSegment(this.#reader ?? this.#local, at, options, allocate), committed);
  }

  readRecent(from: number, maxBytes: number, allocate: Allocate): SegmentRead | undefined {
    const local = this.#local;
    if (this.#isSealed || !hasOwnRead(local, this.#originals)) return undefined;
    const read = local.readRecent(from, maxBytes, allocate);
    return read && batchesBelow(read, this.#ensemble.committed);
  }

  async offsetForTimestamp(timestamp: number): Promise<number | undefined> {
    const { committed } = this.#ensemble;
    const found = await (this.#reader ?? this.#local).offsetForTimestamp(timestamp);
    return found === undefined || found >= committed ? undefined : found;
  }

  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#stop(this.#error('CLOSED', 'The writer was closed', 'unknown'));
  }

  /** Fails the writer. The outcome of unacknowledged appends is unknown. */
  fail(error: StorageError): void {
    if (this.#failure !== undefined || this.#isSealed || this.#isClosed) return;
    this.#failure = error;
    const { code, message } = error;
    this.#stop(code === 'FENCED' ? error : new StorageError(code, message, { outcome: 'unknown', cause: error }));
  }

  /**
   * Requests a roll, because a new segment would have more or better placed replicas. An idle segment is sealed
   * immediately, so that it gets its missing copies and the next append starts a new one. Never rejects.
   */
  async rollSoon(): Promise<void> {
    // an empty segment is not sealed on the first call, since its first append is probably in flight
    const isAbandoned = this.#mustRoll && !this.#isStopped();
    this.#mustRoll = true;
    const { committed, end } = this.#ensemble;
    // if sealing fails, the next append gets the error
    if ((this.#isRolling() || isAbandoned) && committed === end) await this.seal().catch(() => {});
  }

  /** Rolls if the replica on a node whose disk was restored from a backup predates the restore. */
  async rollUnlessIntact(node: number): Promise<void> {
    if (!(await this.#ensemble.isIntact(node))) void this.rollSoon();
  }

  /** Removes the replica of a node that is gone. */
  leaveOut(node: number): Promise<void> {
    return this.#ensemble.leaveOut(node);
  }

  #settle(): void {
    if (this.#isStopped('sealing')) return;
    const settled = this.#window.settle(this.#ensemble.committableOffset(), this.#ensemble.sent);
    if (settled !== undefined) this.#ensemble.committed = settled;
  }

  #stop(error: StorageError): void {
    this.#ensemble.stop();
    this.#window.fail(error);
    this.#options.over();
  }

  async #seal(): Promise<{ readonly end: number }> {
    if (this.#isStopped('sealing')) throw this.#stoppedError();
    await this.flush();
    if (this.#isStopped('sealing')) throw this.#stoppedError();
    try {
      const row = await this.#ensemble.seal();
      this.#isSealed = true;
      this.#ensemble.stop();
      this.#options.over();
      this.#reader = await this.#options.sealed(row);
      return { end: row.end };
    } catch (error) {
      if (isStorageError(error)) this.fail(error);
      throw error;
    }
  }

  async #whenReady(bytes: number): Promise<void> {
    await this.#window.until(() => this.#window.hasCapacity(bytes) || this.#isStopped());
    if (this.#isStopped()) throw this.#stoppedError();
    await this.#local.ready(bytes);
  }

  #isRolling(): boolean {
    return this.#mustRoll && this.#ensemble.end > this.row.base && this.#failure === undefined && !this.#isClosed;
  }

  #isStopped(also?: 'sealing'): boolean {
    const isSealing = this.#sealing !== undefined && also === undefined;
    return this.#failure !== undefined || this.#isClosed || this.#isSealed || isSealing;
  }

  #stoppedError(): StorageError {
    const cause = this.#failure;
    if (cause?.code === 'FENCED') return cause;
    if (cause !== undefined)
      return new StorageError('WRITER_FAILED', 'The writer has failed', {
        where: `segment ${this.#options.id}`,
        outcome: 'none',
        hint: 'Recover the segment and continue in a new one',
        cause,
      });
    if (this.#isClosed) return this.#error('CLOSED', 'The writer is closed');
    return this.#error('SEGMENT_SEALED', 'The segment is sealed');
  }

  #error(code: StorageCode, message: string, outcome: 'none' | 'unknown' = 'none'): StorageError {
    return new StorageError(code, message, { where: `segment ${this.#options.id}`, outcome });
  }
}
