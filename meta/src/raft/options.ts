import type { SecureContextOptions } from 'node:tls';
import type { Clock, Logger, NodeRole, Random } from '@robustmq/core';
import type { RestoreCheck } from '@robustmq/core/internal/runtime';
import type { LevelMeta } from '../level-meta.ts';
import type { MetaMember } from '../meta-member.ts';

/** How a data directory becomes a member. It has no effect on an existing member. */
export type Bootstrap =
  /** Found a cluster with this node's metadata. A token is generated if none is given. */
  | { readonly kind: 'init'; readonly tokenFile?: string | undefined }
  /** Join a cluster with an empty directory. `at` is the `host:port` of a member. */
  | { readonly kind: 'join'; readonly at: string; readonly tokenFile: string };

export interface RaftMetaOptions {
  /** The member's directory: `raft` in the data directory. */
  readonly dir: string;
  /** The database directory of a standalone node: `meta` in the data directory. */
  readonly alone: string;
  readonly host: string;
  readonly port: number;
  /** The `host:port` at which other members reach this one, if it differs from `host` and `port`. */
  readonly advertised?: string | undefined;
  /**
   * `host:port` of the nodes that found the cluster, the same on every node. Without `begin`, a new node joins their
   * cluster, and the first of them founds it once all have answered that they are empty. They also serve as `seeds`.
   */
  readonly addrs?: readonly string[] | undefined;
  /** The file with the cluster's token, which a new node with `addrs` needs. */
  readonly tokenFile?: string | undefined;
  /** `host:port` of members, tried when the stored addresses do not answer. */
  readonly seeds?: readonly string[] | undefined;
  /** When `dir` is suspected of being restored from a backup; `copies` by default. */
  readonly restoreCheck?: RestoreCheck | undefined;
  /** How long a voter may be down before a learner takes its vote. Without it, voters are not replaced. */
  readonly replaceAfterMs?: number | undefined;
  /** Mutual TLS. The CAs must sign only this cluster's nodes. */
  readonly tls?: SecureContextOptions | undefined;
  /** Set only if the id is configured explicitly. */
  readonly nodeId?: number | undefined;
  /**
   * All roles by default. Without `meta` the node is not a member, does not listen, and calls the members over gRPC.
   */
  readonly roles?: readonly NodeRole[];
  /** The node joins as a disposable broker, with an id from the cluster's counter. */
  readonly isDisposable?: boolean;
  readonly begin?: Bootstrap | undefined;
  readonly clock?: Clock;
  readonly random?: Random;
  readonly logger: Logger;
  /** Receives an object that reports health while the node waits for the other members. */
  readonly opening?: ((meta: Pick<LevelMeta, 'health'>) => void) | undefined;
  /**
   * Receives a function that replaces the certificates. Called before each wait, since an expired certificate may be
   * its cause. The latest function replaces the earlier ones.
   */
  readonly renewable?: (useTls: MetaMember['useTls']) => void;
  /**
   * Called if this directory's member `id` was replaced while its volume was missing. It must move `dir` away, and
   * the node then joins with a new id, regardless of `nodeId`. Without it, opening fails with MEMBER_REMOVED.
   */
  readonly setAside?: (id: number) => Promise<void>;
  /** Ends the wait for the other members. */
  readonly signal?: AbortSignal;
}
