import { type SegmentRead, type SegmentState, StorageError } from '@robustmq/core';
import type { CopyWriter } from '@robustmq/engine-segment-store';
import { type Copies, callAnyReplica, readChecked } from '../any-copy.ts';
import type { Members } from '../members.ts';
import { nextOf } from '../replica/batches.ts';
import type { Disk } from '../rows.ts';
import type { Ensemble } from './ensemble.ts';

/** The operations that a writer needs from its local copy. */
export type LocalCopy = Pick<CopyWriter, 'take' | 'ready' | 'state' | 'read' | 'offsetForTimestamp'>;

/**
 * Replaces the local copy on a node that has none. It stores nothing, and reads from the replicas that have the
 * requested data.
 */
export class RemoteCopy implements LocalCopy {
  readonly #members: Members;
  readonly #ensemble: Ensemble;
  readonly #damaged: (disk: Disk, error: StorageError) => void;
  /** The nodes whose copy has been reported as damaged. */
  readonly #reported = new Set<number>();

  constructor(members: Members, ensemble: Ensemble, damaged: (disk: Disk, error: StorageError) => void) {
    this.#damaged = damaged;
    this.#members = members;
    this.#ensemble = ensemble;
  }

  take(batches: readonly Uint8Array[], base: number): Promise<{ readonly next: number }> | StorageError {
    const { end, row } = this.#ensemble;
    const last = batches.at(-1);
    if (base === end) return Promise.resolve({ next: last === undefined ? base : nextOf(last) });
    return new StorageError('OFFSET_MISMATCH', `The append starts at offset ${base}, but the segment ends at ${end}`, {
      where: `copy ${row.copy}`,
    });
  }

  ready(): undefined {}

  state(): Promise<SegmentState> {
    return callAnyReplica(this.#copiesSyncedTo(this.#ensemble.row.base), (replica, target) => replica.state(target));
  }

  read(at: number, options: { readonly maxBytes: number; readonly signal?: AbortSignal }): Promise<SegmentRead> {
    const { maxBytes, signal } = options;
    if (signal?.aborted === true) return Promise.reject(new StorageError('ABORTED', 'The read was aborted'));
    const { committed: to } = this.#ensemble;
    return callAnyReplica(this.#copiesSyncedTo(to), (replica, target) =>
      readChecked(replica, target, { at, to, maxBytes }),
    );
  }

  offsetForTimestamp(timestamp: number): Promise<number | undefined> {
    return callAnyReplica(this.#copiesSyncedTo(this.#ensemble.committed), (replica, target) =>
      replica.search(target, { timestamp }),
    );
  }

  #copiesSyncedTo(end: number): Copies {
    const damaged = (disk: Disk, error: StorageError): void => {
      if (!this.#reported.has(disk.node)) this.#damaged(disk, error);
      this.#reported.add(disk.node);
    };
    const { row } = this.#ensemble;
    return { members: this.#members, copy: row.copy, replicas: this.#ensemble.disksSyncedTo(end), damaged };
  }
}
