import type { Topic } from '@robustmq/core';
import type { RecordCursor } from '@robustmq/core/internal/batch';

/** A read-only topic whose partitions and offsets are those of `source`: a filtered topic, or `__consumer_offsets`. */
export interface TopicView extends Topic {
  readonly source: Topic;
  /** The topic id that clients see. */
  readonly uuid: string;
}

/** Turns stored batches into those of a view, for one partition of one Fetch. */
export interface BatchMapper {
  /** Set if the result depends on the reader. Reads with the same object get the same records. */
  readonly audience?: object;
  /** Maps the records of `batch` from offset `from` to the view's batches. `cursor` must be open on `batch`. */
  map(batch: Uint8Array, cursor: RecordCursor, from: number): Promise<readonly Uint8Array[]>;
  /** Whether the client has lost permission for a record since it was mapped. */
  isRevoked?(): boolean;
}

export function isView(topic: object): topic is TopicView {
  return 'source' in topic;
}
