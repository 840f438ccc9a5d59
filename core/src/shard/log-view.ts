import type { Isolation, Topic } from '../adapter.ts';
import type { SegmentRow } from '../chain/chain.ts';
import type { StorageError } from '../runtime/errors.ts';
import type { Backoffs } from './backoffs.ts';
import type { ChainRows } from './chain-rows.ts';
import type { ChainChange, ChainStore } from './chain-store.ts';
import type { ShardEnvironment } from './environment.ts';
import type { Phase } from './log-state.ts';
import type { Copies } from './upkeep/copies.ts';
import type { ChainRecorder } from './write/chain-recorder.ts';
import type { OpenSegment } from './write/open-segment.ts';

/** The part of a `ShardLog` that reads, retention, moves and rewrites use. `ShardLog` documents the members. */
export interface LogView {
  readonly topic: Topic;
  readonly index: number;
  readonly where: string;
  readonly environment: ShardEnvironment;
  readonly store: ChainStore;
  readonly recorder: ChainRecorder;
  readonly phase: Phase;
  readonly epoch: number;
  readonly unavailable: StorageError | undefined;
  readonly open: OpenSegment | undefined;
  readonly rows: readonly SegmentRow[];
  readonly deleting: readonly SegmentRow[];
  readonly gaps: ChainRows['gaps'];
  readonly logStart: number;
  readonly committed: number;
  readonly lastStable: number;
  readonly copies: Copies;
  /** By segment, and apart from those of merges, which a failed archive must not delay. */
  erasureBackoffs: Backoffs | undefined;
  endFor(isolation: Isolation | undefined): number;
  isDecided(row: SegmentRow): boolean;
  own(): Promise<void>;
  confirm(): Promise<void> | undefined;
  rollNow(): Promise<void>;
  change(plan: () => ChainChange | undefined): Promise<boolean>;
  readonly repairs: {
    damaged(row: SegmentRow, at: number, error: StorageError): void;
    unverifiedOf(copy: SegmentRow): SegmentRow | undefined;
  };
}
