import type { RecordCursor, Topic } from '@robustmq/core';

/** A read-only topic whose partitions and offsets are those of `source`: a filtered topic, or `__consumer_offsets`. */
export interface TopicView extends Topic {
  readonly source: Topic;
  /** The topic id that clients see. */
  readonly uuid: string;
}

/** Turns stored batches into those of a view, for one partition of one Fetch. */
export interface BatchMapper {
  /** Set where the result depends on who reads: reads with the same object get the same records. */
  readonly audience?: object;
  /** The batches that stand for the records of `batch` from offset `from` on. `cursor` was opened on it. */
  map(batch: Uint8Array, cursor: RecordCursor, from: number): Promise<readonly Uint8Array[]>;
  /** Whether the client has since lost the permission for something that was mapped. */
  isRevoked?(): boolean;
}

export function isView(topic: object): topic is TopicView {
  return 'source' in topic;
}
