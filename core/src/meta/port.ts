/**
 * The interface to Meta, the strongly consistent store of cluster metadata. It is implemented by `level` on a single
 * node, and by Raft or etcd in a cluster. A call can be slow or fail with an unknown outcome, so the data path never
 * makes one per record.
 */
import { StorageError } from '../runtime/errors.ts';

export const META_LIMITS = {
  /** Maximum operations (guards, puts and deletes) per commit. */
  operations: 128,
  /** Maximum bytes of all keys and values per commit. */
  bytes: 1_048_576,
  /** Maximum bytes per key. */
  keyBytes: 512,
  /** Maximum rows per page of `list`. */
  page: 1000,
} as const;

export interface MetaEntry {
  readonly key: string;
  readonly value: Uint8Array;
  /**
   * The revision of the commit that wrote this value. Revisions are positive and increase with each commit, not always
   * by one.
   */
  readonly revision: number;
}

/** Holds when the key's revision is exactly this; 0 means that the key must not exist. */
export interface MetaGuard {
  readonly key: string;
  readonly revision: number;
}

export interface MetaMutation {
  /** A unique id, such as a UUID, so that the mutation is applied only once however often it is sent. */
  readonly id: string;
  readonly guards?: readonly MetaGuard[];
  readonly puts?: readonly { readonly key: string; readonly value: Uint8Array }[];
  readonly deletes?: readonly string[];
}

export type MetaCommitResult =
  | { readonly ok: true; readonly revision: number }
  /** A guard failed: `key` is the first that failed, and `revision` is its current revision. */
  | { readonly ok: false; readonly key: string; readonly revision: number };

export type MetaEvent =
  | { readonly type: 'put'; readonly key: string; readonly value: Uint8Array; readonly revision: number }
  | { readonly type: 'delete'; readonly key: string; readonly revision: number };

export interface Meta {
  get(key: string): Promise<MetaEntry | undefined>;
  /**
   * Keys with `prefix`, above `after` when given, in ascending order; `revision` is that of the state the page shows.
   */
  list(options: { readonly prefix: string; readonly after?: string; readonly limit?: number }): Promise<{
    readonly entries: readonly MetaEntry[];
    readonly revision: number;
    /** True if more entries follow the last one. */
    readonly more: boolean;
  }>;
  /**
   * Applies the mutation atomically. It is durable once the promise resolves. A retry with the same id is not applied
   * again and returns the same result, even a failed guard: each client's last 4,096 results are remembered, or those
   * of the last ten minutes. A key that is both put and deleted is deleted.
   * @throws META_UNAVAILABLE (outcome unknown: retry with the same id, or read), META_LIMIT (not applied).
   */
  commit(mutation: MetaMutation): Promise<MetaCommitResult>;
  /**
   * Commits several mutations in order, in one round trip. Each is atomic on its own and must be within the limits. If
   * the call rejects, any of them may have been applied: retry all with the same ids. Split hundreds of mutations over
   * several calls.
   */
  commitEach(mutations: readonly MetaMutation[]): Promise<MetaCommitResult[]>;
  /**
   * Yields the changes to keys with `prefix` after revision `from`, in order, grouped by commit.
   * @throws META_COMPACTED if those changes are no longer retained: list again and watch from that revision.
   */
  watch(options: {
    readonly prefix: string;
    readonly from: number;
    readonly signal: AbortSignal;
  }): AsyncIterable<readonly MetaEvent[]>;
}

/** Checks a mutation against {@link META_LIMITS}. @returns its size in bytes; @throws META_LIMIT */
export function checkMutation(mutation: MetaMutation): number {
  const guards = mutation.guards ?? [];
  const puts = mutation.puts ?? [];
  const deletes = mutation.deletes ?? [];
  const operations = guards.length + puts.length + deletes.length;
  if (operations > META_LIMITS.operations)
    throw new StorageError(
      'META_LIMIT',
      `${operations} operations in one commit, the limit is ${META_LIMITS.operations}`,
    );
  let bytes = 0;
  const keys = [...guards.map((g) => g.key), ...puts.map((p) => p.key), ...deletes];
  for (const key of keys) {
    const length = Buffer.byteLength(key);
    if (length === 0 || length > META_LIMITS.keyBytes)
      throw new StorageError('META_LIMIT', `a key of ${length} bytes, the limits are 1 and ${META_LIMITS.keyBytes}`);
    bytes += length;
  }
  for (const put of puts) bytes += put.value.length;
  if (bytes > META_LIMITS.bytes)
    throw new StorageError('META_LIMIT', `${bytes} bytes in one commit, the limit is ${META_LIMITS.bytes}`);
  return bytes;
}
