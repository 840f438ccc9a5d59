import type { BlobStore } from '@robustmq/core';

/** The directory or bucket that a topic's `table.to` names. */
export interface TableStore extends Pick<BlobStore, 'put' | 'get' | 'list' | 'delete'> {
  /** How readers address the store, without a final slash: `s3://bucket/prefix/tables`, `file:///var/lib/tables`. */
  readonly url: string;
  /** Settings that a reader needs besides its own credentials, such as `s3.endpoint`. Never a secret. */
  readonly readerConfig: Readonly<Record<string, string>>;
  /**
   * Chooses a folder that no other table has used, in this cluster or another, and marks it with the table's id.
   * @returns the folder's name, without a slash
   */
  claimFolder(topicName: string, tableId: string): Promise<string>;
  /** @throws unless this node sees the mark of `claimFolder`, as in a cluster whose nodes do not share the directory */
  checkFolder(folder: string, tableId: string): Promise<void>;
  /** Deletes the folder's mark, and the folder itself if it is empty. */
  releaseFolder(folder: string): Promise<void>;
}

/** Returns the store with this name. It stays open until the node stops. */
export type TableStores = (name: string) => Promise<TableStore>;
