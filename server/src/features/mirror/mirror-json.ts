/** The mirror's routes, as the command line and the dashboard see them. */
import type {
  ComparedTopic,
  Comparison,
  MirroredTopicStatus,
  PromotionResult,
  SourceStatus,
} from '@robustmq/broker-kafka/internal/mirror';

export const MIRROR: string = '/api/v1/mirror';
export const MAX_PROMOTED_TOPICS = 10_000;

export interface SchemasJson {
  /** `copying`: for the first time since the node started. `off`: the registry is not in import mode. */
  readonly state: 'copying' | 'following' | 'failing' | 'off';
  readonly error?: string;
  /** False once all mirrors of the source are promoted. */
  readonly isFollowed: boolean;
  readonly refused: readonly { readonly subject: string; readonly reason: string }[];
  /** The ids that are one schema at the source and another here. */
  readonly ambiguousIds: readonly number[];
}

export interface SourceJson extends SourceStatus {
  /** Present if the source has a `schemaRegistry`. */
  readonly schemas?: SchemasJson | undefined;
}

export interface MirrorJson {
  readonly sources: readonly SourceJson[];
  readonly topics: readonly MirroredTopicStatus[];
}

export interface PromotedJson extends PromotionResult {
  /** The registry still follows a source, and so refuses new schemas. */
  readonly isImportingSchemas: boolean;
  /** After a forced promotion, or an unanswered check of state: the kinds of state that only the sources have. */
  readonly notCopied?: readonly string[];
}

/** What the description of a topic gains. */
export interface TopicMirrorJson {
  readonly mirror?: Pick<MirroredTopicStatus, 'source' | 'state' | 'stop'> & { readonly hasOwnRetention?: boolean };
}

/** The result for each topic, with the findings that concern all of them. */
export function byTopic({ topics, findings }: Comparison): ComparedTopic[] {
  return topics.map((one) => ({ ...one, findings: [...findings, ...one.findings] }));
}
