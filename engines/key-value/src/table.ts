import type { StorageEngine } from '@robustmq/core';
import type { Draft } from './draft.ts';
import type { SegmentRow } from './rows.ts';

/** The segment rows of a store, and the lanes through which they change. */
export interface Table extends Pick<StorageEngine, 'incarnation' | 'list'> {
  /** Creates and publishes segments, and changes or deletes sealed ones. */
  readonly catalog: Lane;
  /** Changes or deletes the open segments of one node, and writes its copies. */
  laneOf(node: number): Lane;
  get(id: string): Promise<SegmentRow | undefined>;
  /** Only an embedded store knows this. */
  readonly usage?: () => Usage;
}

/** The size of all segments and copies, now and at its highest without the use of reserved space. */
export interface Usage {
  readonly bytes: number;
  readonly peakBytes: number;
}

/** A sequence of commits. Once one has succeeded, no earlier one can still take effect. */
export interface Lane {
  /**
   * Commits the changes that `build` makes. One call at a time.
   * @param build may run several times, and only the last run counts
   */
  commit<T>(reads: readonly Reads[], build: (draft: Draft) => T): Promise<T>;
}

/** The rows that an operation needs in its draft, and the space. */
export interface Reads {
  readonly id?: string;
  readonly marker?: number;
  /** The size of the data. Omitted for operations that must succeed in a full store. */
  readonly bytes?: number;
}
