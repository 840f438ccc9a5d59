import {
  isStorageError,
  type SegmentId,
  type SegmentOffsets,
  type SegmentRead,
  type SegmentReader,
  type SegmentState,
  StorageError,
} from '@robustmq/core';
import { type Allocate, registerBuiltInReader } from '@robustmq/core/internal/engine';
import { callAnyReplica, type ReplicaCall, readChecked } from './any-copy.ts';
import type { Members } from './members.ts';
import type { Disk, SegmentRow } from './rows.ts';

export interface ReaderOptions {
  readonly id: SegmentId;
  readonly row: SegmentRow;
  readonly members: Members;
  /** Reloads the row, since copies may have moved. @throws SEGMENT_UNKNOWN */
  reload(): Promise<SegmentRow>;
  /** Called when a copy cannot be read. */
  damaged(id: SegmentId, copy: string, disk: Disk, error: StorageError): void;
}

/**
 * Reads a sealed segment from the local disk if it has a complete copy, otherwise from another node. Fails over to the
 * next replica on error.
 */
export class JournalReader implements SegmentReader {
  static {
    registerBuiltInReader(JournalReader);
  }

  readonly #options: ReaderOptions;
  #row: SegmentRow;

  constructor(options: ReaderOptions) {
    this.#options = options;
    this.#row = options.row;
  }

  offsets(): SegmentOffsets {
    const { base, end } = this.#row;
    return { base, committed: end, end, sealed: true };
  }

  state(): Promise<SegmentState> {
    return this.#callWithReload((replica, target) => replica.state(target));
  }

  read(
    at: number,
    { maxBytes, signal }: { readonly maxBytes: number; readonly signal?: AbortSignal },
    allocate?: Allocate,
  ): Promise<SegmentRead> {
    const { end: to } = this.#row;
    if (signal?.aborted === true) return Promise.reject(new StorageError('ABORTED', 'The read was aborted'));
    if (at >= to) return Promise.resolve({ bytes: new Uint8Array(0), next: to });
    return this.#callWithReload((replica, target) => readChecked(replica, target, { at, to, maxBytes }, allocate));
  }

  async offsetForTimestamp(timestamp: number): Promise<number | undefined> {
    const found = await this.#callWithReload((replica, target) => replica.search(target, { timestamp }));
    return found === undefined || found >= this.#row.end ? undefined : found;
  }

  async close(): Promise<void> {}

  async #callWithReload<T>(call: ReplicaCall<T>): Promise<T> {
    const { members, reload } = this.#options;
    try {
      return await this.#callAny(call);
    } catch {
      const row = await reload();
      await members.refresh();
      this.#row = row;
      return await this.#callAny(call).catch((error: unknown) => this.#rethrowAsLost(error));
    }
  }

  async #rethrowAsLost(cause: unknown): Promise<never> {
    if (!isStorageError(cause, 'SEGMENT_UNKNOWN')) throw cause;
    // if the segment has just been deleted, the reload throws SEGMENT_UNKNOWN instead
    await this.#options.reload();
    throw new StorageError('SEGMENT_LOST', 'No disk that should have the segment has it', {
      where: `segment ${this.#options.id}`,
      hint: 'A disk may have been restored from an older backup. Put the newer disk back, or serve the remaining records with: robust-server topic recover TOPIC --accept-loss',
      cause,
    });
  }

  #callAny<T>(call: ReplicaCall<T>): Promise<T> {
    const { members, id } = this.#options;
    const { copy, replicas } = this.#row;
    const damaged = (disk: Disk, error: StorageError): void => {
      // this replica is tried again only if the others fail too
      this.#row = { ...this.#row, replicas: this.#row.replicas.filter((other) => other !== disk) };
      this.#options.damaged(id, copy, disk, error);
    };
    return callAnyReplica({ members, copy, replicas, damaged }, call);
  }
}
