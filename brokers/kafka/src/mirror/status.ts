/** What the mirror reports and accepts. All of it is plain JSON. */

import type { MissingOffsets, SkippedRange } from '@robustmq/core/internal/mirror';
import type { LogComparison } from './compare/compare-logs.ts';
import type { Answer, Finding } from './findings.ts';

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
  /** The source's state that no mirror copies. An entry starts with "any" if it is unknown whether there is some. */
  readonly notCopied: readonly string[];
}

export interface MirroredTopicStatus extends MirrorLag {
  readonly topic: string;
  readonly source: string;
  readonly state: 'following' | 'stopped' | 'promoting' | 'promoted';
  /** `cause` is a {@link StopCause}, `restored` or `lost`. */
  readonly stop?: { readonly cause: string; readonly message: string } | undefined;
  /** The damaged batches and oversized records that an operator has skipped. */
  readonly skipped?: readonly SkippedRange[] | undefined;
  /** A failure that the mirror retries by itself, or records of the source that it will not copy. */
  readonly error?: string | undefined;
  readonly settingsNotTaken: readonly SettingNotTaken[];
  /** Empty once the topic is promoted. */
  readonly shards: readonly MirroredShardStatus[];
}

/** A topic has the sum of its shards' records and the maximum of their seconds. Absent: unknown. */
export interface MirrorLag {
  /** Offsets up to the source's last known high watermark, excluding the gaps that a source of ours reports. */
  readonly lagRecords?: number | undefined;
  /** For how long the source may have had records that are not here. It grows while the source does not answer. */
  readonly lagSeconds?: number | undefined;
}

export interface MirroredShardStatus extends MirrorLag {
  readonly shard: number;
  readonly node: number;
  readonly end?: number | undefined;
  readonly sourceEnd?: number | undefined;
  /** How long ago the source was last written, for a few writes that were at least a second apart. */
  readonly writeAgesMs?: readonly number[];
  /** Offsets that an undo has brought back at the source, but not here. */
  readonly missing?: MissingOffsets | undefined;
  readonly error?: string | undefined;
}

export interface SettingNotTaken {
  /** Kafka's name if it has one, and the source's value. */
  readonly name: string;
  readonly value: string;
  readonly reason: string;
  /** The topic accepts or keeps other records than at the source, and no setting or rule here asks for that. */
  readonly isDifference?: true;
}

export type StopCause = 'other-cluster' | 'recreated' | 'truncated' | 'overtaken' | 'invalid-batch';

export interface VerifiedShard extends LogComparison {
  readonly shard: number;
  /** The compared range: from the later log start to the earlier end. */
  readonly from: number;
  readonly to: number;
  /** Offsets at the source's end that have not been copied. Those written during the comparison are no difference. */
  readonly lagRecords: number;
}

/** What a command is about, and who gives it. */
export interface Selection {
  /** Without them: all that the patterns of `source`, or of every source, select. */
  readonly topics?: readonly string[] | undefined;
  readonly source?: string | undefined;
  /** A topic that is not allowed is left out, and makes the answer `unknown`. */
  isAllowed?(topic: string): boolean;
  /** Removes what the caller may not see. */
  censor?(finding: Finding): Finding;
  readonly signal?: AbortSignal;
}

export interface Comparison {
  readonly answer: Answer;
  /** Those that concern no single topic. They count for the answer of each topic of their source. */
  readonly findings: readonly Finding[];
  readonly topics: readonly ComparedTopic[];
}

export interface ComparedTopic {
  readonly topic: string;
  readonly answer: Answer;
  readonly findings: readonly Finding[];
  /** The shards whose records were read. */
  readonly shards: readonly VerifiedShard[];
}

export interface PromotionResult {
  readonly topics: readonly PromotedTopic[];
  /** What would have refused the promotion without `force`. */
  readonly givenUp: readonly Finding[];
  /** The checks that the source could not answer, and that refuse no promotion. */
  readonly unchecked: readonly Finding[];
}

export interface LateCopy {
  readonly records: number;
  /** Offsets that the source deleted before they were copied. */
  readonly deleted: number;
  readonly skipped: number;
}

export interface LateOptions {
  /** Skips the records that are too large for the topic, and the schemas that cannot be copied. */
  readonly acceptGap?: boolean | undefined;
  /** Throws to end the copy. */
  readonly checkMayContinue?: () => void;
}

export interface PromoteOptions extends Selection {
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
   * Compares everything that the source had when the call began, and reads every record on both sides.
   * @throws TOPIC_UNKNOWN for an unknown source
   */
  verify(selection: Selection): Promise<Comparison>;
  /** Runs the checks of {@link promote}, and lists the source's producers. */
  checkPromotion(selection: Selection): Promise<Comparison>;
  /**
   * Makes the topics writable, together. Topics that are already promoted are only reported.
   * @throws TOPIC_UNKNOWN; INVALID_ARGUMENT if one never was a mirror; MIRROR_NOT_READY with the reason
   */
  promote(options: PromoteOptions): Promise<PromotionResult>;
  /** Appends the committed records that the source of a promoted topic has and the topic lacks. */
  copyLate(topic: string, options?: LateOptions): Promise<LateCopy>;
  /**
   * Lets a stopped mirror, or a promoted and deleted one, follow again. It stops again if the cause remains.
   * @throws TOPIC_UNKNOWN, INVALID_ARGUMENT, SEGMENT_LOST, MIRROR_NOT_READY
   */
  resume(topic: string, options?: ResumeOptions): Promise<void>;
  close(): Promise<void>;
}
