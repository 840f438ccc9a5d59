export interface TopicRef {
  /** Absent in versions that identify topics by id. */
  readonly name?: string | null;
  readonly topicId: string;
}
