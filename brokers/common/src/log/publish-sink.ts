import type { StorageError } from '@robustmq/core';

/** Receives publish results by token, which needs one object per connection instead of one promise per message. */
export interface PublishSink {
  /**
   * Called once per token, with the name it was published under, when the record is as durable as its topic's engine
   * guarantees or has failed. `offset` is the record's offset on success.
   */
  published(token: number, error: StorageError | undefined, name: string, offset?: number): void;
  /** The client has disconnected. After a failure it resends its unacknowledged messages in order. */
  readonly hasEnded?: boolean;
}
