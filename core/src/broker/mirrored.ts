/** What Meta stores about a mirror. It is apart from the topic's overrides, so no request can set or remove it. */
import type { BegunTransaction } from '../batch/transactions/aborted.ts';

/** What a mirrored topic follows. */
export interface MirrorOrigin {
  /** The source's name in the configuration. */
  readonly source: string;
  readonly clusterId: string;
  /** The topic's id at the source. Empty if the source is too old to have topic ids. */
  readonly topicId: string;
}

/** The source's settings. Each applies unless the topic or a rule sets it, and stays after the promotion. */
export interface SourceSettings {
  readonly retention?: { readonly ms?: number; readonly bytes?: number };
  readonly segment?: { readonly bytes?: number; readonly ms?: number };
  readonly cleanup?: 'delete' | 'compact' | 'compact,delete';
  readonly deleteRetentionMs?: number;
  readonly minCompactionLagMs?: number;
  readonly maxCompactionLagMs?: number;
  readonly minDirtyRatio?: number;
  readonly maxMessageBytes?: number;
  readonly valueSchema?: string;
  readonly keySchema?: string;
  readonly schemaFraming?: 'any' | 'confluent' | 'plain';
  readonly messageTtlMs?: number;
  readonly deadLetterTopic?: string;
  readonly maxDeliveries?: number;
  readonly protected?: boolean;
  readonly annotations?: Readonly<Record<string, string>>;
}

/** What Kafka's topic configs do not say. */
export interface SourceDetails {
  readonly kind: 'kafka' | 'robustmq';
  /** The source has told all of its settings. Otherwise some of them are inferred. */
  readonly isComplete: boolean;
  /** The limits of the retention that the topic itself sets at a source of ours. */
  readonly ownLimits?: readonly ('ms' | 'bytes')[];
  /** By path, as JSON: the values of the source's rule that its topic overrides. */
  readonly overriddenRule?: Readonly<Record<string, string>>;
  readonly settings: SourceSettings;
}

export interface MirrorStop {
  /** Core sets `restored` (from a snapshot) and `lost` (records were lost here). The follower names the others. */
  readonly cause: string;
  /** What happened and what to do. */
  readonly message: string;
  /** What cannot be copied, if the mirror could continue without it. */
  readonly skippable?: SkippedRange | undefined;
}

/** The offsets `[from, to)` of a shard. */
export interface SkippedRange {
  readonly shard: number;
  readonly from: number;
  readonly to: number;
}

export interface MirrorPromotion {
  /** The same for topics that are promoted together. */
  readonly id: string;
  readonly isForced: boolean;
}

/** In the topic's row, until the promotion is finished. */
export interface MirrorRow extends MirrorOrigin {
  readonly settings: SourceSettings;
  /** Since `datedSince`, in wall ms, copies are dated as the source dates them. */
  readonly details?: (SourceDetails & { readonly datedSince: number }) | undefined;
  /** While this is set, nothing is copied, even during a promotion. */
  readonly stop?: MirrorStop | undefined;
  readonly promotion?: MirrorPromotion;
  /** Either side has been compacted, which a later change of the settings does not undo. */
  readonly wasCompacted?: true;
  /** The lowest `messageTtlMs` by which that compaction may have removed records. */
  readonly shortestTtlMs?: number;
  /** The last comparison that read the records found a difference. */
  readonly hasDiffered?: true | undefined;
  /** Set if the source may have removed tombstones before they were copied, until a comparison disproves it. */
  readonly keyCheck?: 'due' | 'running' | 'failed' | undefined;
  /** By shard: the offset up to which an operator has accepted that the source deleted unread records. */
  readonly acceptedGaps?: Readonly<Record<number, number>> | undefined;
  /** The latest of the damaged batches and oversized records that an operator has chosen to leave at the source. */
  readonly skipped?: readonly SkippedRange[] | undefined;
}

/** `Topic.mirror`. */
export interface TopicMirror extends MirrorRow {
  readonly state: 'following' | 'stopped' | 'promoting';
  /** The source's settings that are in effect. */
  readonly taken: SourceSettings;
  /** The topic or a rule sets a retention. Otherwise only what the source has deleted is deleted. */
  readonly hasOwnRetention: boolean;
}

/** `Topic.promoted`: the topic was a mirror. */
export interface Promoted extends MirrorOrigin {
  /** Wall time in ms. */
  readonly at: number;
  /** By shard: where the copied records end. */
  readonly ends: readonly number[];
  /** The retention time was not the source's. */
  readonly hadOwnRetention: boolean;
  /** The source may have other records at the copied offsets. */
  readonly wasForced?: true;
  /** The source's size limit, if only the source applied it, and by how much its last segment could exceed that. */
  readonly sizeLimit?: { readonly bytes: number; readonly excess: number };
  /** See {@link MirrorRow.details}. */
  readonly datedSince?: number;
  readonly kind?: SourceDetails['kind'];
}

/** Where a shard continues to copy. */
export interface MirrorPosition {
  readonly logStart: number;
  /** The offset to fetch. */
  readonly end: number;
  /** The source's leader epoch of the last copied batch. -1 if there is none, and after a snapshot restore. */
  readonly sourceEpoch: number;
  /** False until the first copy or `skipTo`, even to offset 0. */
  readonly hasStarted: boolean;
  /** The shard's promotion has begun, so it takes no more copies. */
  readonly isClosed: boolean;
  /** The transactions that are open at `end`, oldest first. */
  readonly open: readonly BegunTransaction[];
}
