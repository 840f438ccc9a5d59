import type { ItemStore } from '../items/item.ts';

/** What the checks that apply to both kinds of store need from a connection. */
export interface Client extends ItemStore {
  /** Replaces a record of several parts in one atomic write. Each part holds the version, which is at least 1. */
  writeVersion(version: number): Promise<void>;
  /** The version of each part, or 0 if it is missing. A later element was never read before an earlier one. */
  readVersions(): Promise<number[]>;
  deleteVersion(): Promise<void>;
  /** Deletes what the check wrote. */
  cleanUp(): Promise<void>;
}
