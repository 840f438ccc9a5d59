import type { StorageError } from '@robustmq/core';

/** Receives publish results by token, which needs one object per connection instead of one promise per message. */
export interface PublishSink {
  /**
   * Called once per token, when the record has failed or is as durable as its topic's engine guarantees. `name` is the
   * name it was published under, and `offset` is its offset on success.
   */
  published(token: number, error: StorageError | undefined, name: string, offset?: number): void;
  /** Whether the protocol forbids storing this record twice. Such a record needs the publisher's `appendOnce`. */
  isExactlyOnce?(token: number): boolean;
  /** The client has disconnected. After a failure it resends its unacknowledged messages in order. */
  readonly hasEnded?: boolean;
}
