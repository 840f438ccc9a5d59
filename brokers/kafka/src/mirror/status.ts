/** What the mirror reports and accepts. All of it is plain JSON. */
import type { SkippedRange } from '@robustmq/core/internal';
import type { Comparison } from './compare-logs.ts';

export interface MirrorStatus {
  readonly sources: readonly SourceStatus[];
  /** The mirrored and the promoted topics, by name. */
  readonly topics: readonly MirroredTopicStatus[];
}

/** A configured source, as the answering node sees it. */
export interface SourceStatus {
  readonly name: string;
  readonly state: 'connecting' | 'connected' | 'unreachable';
  readonly clusterId?: string | undefined;
  /** Why it is unreachable, which includes a refused login. */
  readonly error?: string | undefined;
  /** Why the groups' positions were not copied the last time. */
  readonly groupsError?: string | undefined;
  /** Topics that match, but are not mirrored: the name is taken here, the engine is not durable, ... */
  readonly skipped: readonly { readonly topic: string; readonly reason: string }[];
  /** The patterns in `topics` that match none of the topics that the source shows. */
  readonly unmatched: readonly string[];
}

export interface MirroredTopicStatus extends MirrorLag {
  readonly topic: string;
  readonly source: string;
  readonly state: 'following' | 'stopped' | 'promoting' | 'promoted';
  /** `cause` is a {@link StopCause}, `restored` or `lost`. */
  readonly stop?: { readonly cause: string; readonly message: string } | undefined;
  /** The damaged batches and oversized records that an operator has skipped. */
  readonly skipped?: readonly SkippedRange[] | undefined;
  /** A failure that the mirror retries by itself. After a promotion: the source has records that are not here. */
  readonly error?: string | undefined;
  readonly settingsNotTaken: readonly SettingNotTaken[];
  /** Empty once the topic is promoted. */
  readonly shards: readonly MirroredShardStatus[];
}

/** A topic has the sum of its shards' records and the maximum of their seconds. Absent: unknown. */
export interface MirrorLag {
  /** Offsets up to the source's last known high watermark. */
  readonly lagRecords?: number | undefined;
  /** For how long the source may have had records that are not here. It grows while the source does not answer. */
  readonly lagSeconds?: number | undefined;
}

export interface MirroredShardStatus extends MirrorLag {
  readonly shard: number;
  readonly node: number;
  readonly end?: number | undefined;
  readonly sourceEnd?: number | undefined;
  readonly error?: string | undefined;
}

export interface SettingNotTaken {
  /** Kafka's name, and the source's value. */
  readonly name: string;
  readonly value: string;
  readonly reason: string;
}

export type StopCause = 'other-cluster' | 'recreated' | 'truncated' | 'overtaken' | 'invalid-batch';

export interface VerifiedShard extends Comparison {
  readonly shard: number;
  /** The compared range: from the later log start to the earlier end. */
  readonly from: number;
  readonly to: number;
  /** Offsets at the source's end that have not been copied. They are not a difference. */
  readonly lagRecords: number;
}

export interface PromoteOptions {
  /** Promotes what has been copied, even if the source is still written or unreachable, or the mirror has stopped. */
  readonly force?: boolean | undefined;
}

export interface PromotedTopic {
  readonly topic: string;
  /** By shard: where the copied records end. */
  readonly ends: readonly number[];
  /** Why this forced promotion could not copy all positions of groups a last time. */
  readonly groupsError?: string | undefined;
}

export interface ResumeOptions {
  /** Skips the record or batch that the stop names, or else what the source deleted before it was copied. */
  readonly acceptGap?: boolean | undefined;
}

/** One for each node. */
export interface MirrorControl {
  /** Asks the owners of all shards. The shards of a node that does not answer have an `error`. */
  status(): Promise<MirrorStatus>;
  /** From memory, with only the shards that this node owns. For metrics and warnings. */
  localStatus(): MirrorStatus;
  /**
   * Reads the whole topic on both sides, and compares every record.
   * @throws TOPIC_UNKNOWN; INVALID_ARGUMENT unless it is a mirror; why either side cannot be read
   */
  verify(topic: string, signal?: AbortSignal): Promise<VerifiedShard[]>;
  /**
   * Makes the topics writable, together. Topics that are already promoted are only reported.
   * @throws TOPIC_UNKNOWN; INVALID_ARGUMENT if one never was a mirror; MIRROR_NOT_READY with the reason
   */
  promote(topics: readonly string[], options?: PromoteOptions): Promise<PromotedTopic[]>;
  /**
   * Lets a stopped mirror, or a promoted and deleted one, follow again. It stops again if the cause remains.
   * @throws TOPIC_UNKNOWN, INVALID_ARGUMENT, SEGMENT_LOST, MIRROR_NOT_READY
   */
  resume(topic: string, options?: ResumeOptions): Promise<void>;
  close(): Promise<void>;
}
