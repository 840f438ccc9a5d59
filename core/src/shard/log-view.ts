import type { SegmentRow } from '../chain/chain.ts';
import type { StorageError } from '../runtime/errors.ts';
import type { Isolation } from '../shard.ts';
import type { Topic } from '../topic.ts';
import type { Backoffs } from './backoffs.ts';
import type { ChainRows } from './chain-rows.ts';
import type { ChainView } from './chain-view.ts';
import type { ShardEnvironment } from './environment.ts';
import type { Origin } from './features.ts';
import type { Phase } from './log-state.ts';
import type { OwedState } from './readers/owed-state.ts';
import type { Copies } from './upkeep/copies.ts';
import type { ChainRecorder } from './write/chain-recorder.ts';

/** The part of a `ShardLog` that reads, retention, moves and rewrites use. `ShardLog` documents the members. */
export interface LogView extends ChainView {
  readonly environment: ShardEnvironment;
  readonly origin: Origin;
  readonly recorder: ChainRecorder;
  readonly phase: Phase;
  readonly epoch: number;
  readonly unavailable: StorageError | undefined;
  readonly awaitsCut: boolean;
  readonly isHidden: boolean;
  readonly gaps: ChainRows['gaps'];
  readonly copies: Copies;
  /** By segment, and apart from those of merges, which a failed move must not delay. */
  erasureBackoffs: Backoffs | undefined;
  owed: OwedState | undefined;
  deletedAtSource: { readonly topic: Topic; readonly end: number } | undefined;
  endFor(isolation: Isolation | undefined): number;
  confirm(): Promise<void> | undefined;
  rollNow(): Promise<void>;
  readonly repairs: {
    damaged(row: SegmentRow, at: number, error: StorageError): void;
    unverifiedOf(copy: SegmentRow): SegmentRow | undefined;
  };
}
