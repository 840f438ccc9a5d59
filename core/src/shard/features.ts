/** The interfaces through which features take part in a shard's work. `storage/environment.ts` supplies them. */

import type { HeadRow, SegmentRow } from '../chain/chain.ts';
import type { StorageError } from '../runtime/errors.ts';
import type { AppendResult, Shard } from '../shard.ts';
import type { Topic, TopicSettings } from '../topic.ts';
import type { ChainView } from './chain-view.ts';

/** The rules that depend on where a topic's records come from: its clients, or another cluster. */
export interface Origin {
  /** The log repeats another one. No client waits for its appends, and what it loses is fetched again. */
  readonly isCopy?: true;
  readonly minCompactionLagMs?: number;
  /** Wraps each append of a client. */
  admit?(shard: Shard, log: ChainView, batches: readonly Uint8Array[], append: Append): Promise<AppendResult>;
  /** Why clients may not trim the topic. */
  refusal?(topic: Topic): StorageError | undefined;
  /** False while transactions have no records in the shard, and so need no marker. */
  takesMarkers?(head: HeadRow): boolean;
  /** Whether a replayed segment is as old as its newest record. */
  isDatedByRecords?(topic: Topic): boolean;
  /** What the head row records when recovery has skipped offsets. */
  afterLoss?(head: HeadRow): Partial<HeadRow>;
  retention(topic: Topic): TopicSettings['retention'];
  /** For a copy: the limits that were written here, which do not wait for readers. */
  ownRetention?(topic: Topic): TopicSettings['retention'];
  /** The wall time at which the records came here without the positions of their readers. */
  arrivedAt(topic: Topic): number | undefined;
  /** Returns the time from which retention counts for a segment. */
  dates(log: ChainView): (row: SegmentRow) => number;
  /** The bytes by which the log may exceed this size limit. */
  allowedExcess(log: ChainView, limit: number): number;
}

type Append = () => Promise<AppendResult>;

/** What follows from a topic's segments moving between engine instances. */
export interface Tiers {
  /** Called when a shard of a topic with rounds may have new records. */
  needsRound(topicId: string, shard: number): void;
  /** The fields that a segment's row gets when it is opened. */
  openingMarks(topic: Topic): Partial<SegmentRow>;
  /** What a store with manifests keeps with a segment's first append. */
  label(log: Pick<ChainView, 'topic' | 'index' | 'committed' | 'rows'>, instance: string): Promise<string>;
  /** Where the segment is due to move, if anywhere. `isLeaving`: from a store with manifests to one without. */
  moveOf(log: ChainView, row: SegmentRow): { readonly isLeaving: boolean } | undefined;
  /** Clears `movedTo` in the rows of moved segments that are no longer needed. */
  releaseMoved(log: ChainView): Promise<void>;
  /** Divides the segments that may be compacted into the parts that one pass may cover. */
  compactionScopes(log: ChainView, rows: readonly SegmentRow[]): CompactionScope[];
}

export interface CompactionScope {
  readonly rows: readonly SegmentRow[];
  /** It does not begin at the log start, so its tombstones and markers may refer to earlier records. */
  readonly isTail?: true;
  /** Its segments are in a tier, and stay there. */
  readonly isInTier?: true;
  /** Whether a pass over these uncompacted segments should wait for more. */
  isTooSoon?(dirty: readonly SegmentRow[]): boolean;
}

/** Holds work back for a moment, so that a feature can see all shards at one instant. */
export interface Pause {
  /** Whether it has pins that end within moments. */
  readonly isBrieflyPaused: boolean;
  briefPauseEnded(signal: AbortSignal): Promise<void>;
  /** Runs an append to an internal topic now, or in call order after the pause. */
  whenReleased<T>(append: () => Promise<T>): Promise<T>;
}
