import type { BlobStore } from '@robustmq/core';

/** The directory or bucket that a topic's `table.to` names. Every call ends within a time limit. */
export interface TableStore extends Pick<BlobStore, 'put' | 'get' | 'list' | 'delete'> {
  /** How readers address the store, without a final slash: `s3://bucket/prefix/tables`, `/var/lib/tables`. */
  readonly url: string;
  /** Settings that a reader needs besides its own credentials, such as `s3.endpoint`. Never a secret. */
  readonly readerConfig: Readonly<Record<string, string>>;
}

/**
 * Returns the store with this name, without contacting it. Its requests count towards the topic's cost.
 * @throws ENGINE_UNKNOWN if this node has no such store; NOT_SUPPORTED if it is not configured for tables
 */
export type TableStores = (name: string, topicName: string) => Promise<TableStore>;
