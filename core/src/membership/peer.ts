import type { StorageAdapter } from '../adapter.ts';
import type { SegmentReader } from '../engine.ts';
import type { Shard } from '../shard.ts';
import type { Topic } from '../topic.ts';

/**
 * The operations that a node offers to other nodes. It serves the shards it owns and rejects calls for others. It never
 * forwards to a third node.
 */
export interface Peer extends Pick<StorageAdapter, 'wait'> {
  /** @param way the route to the shard's owner, as far as the calling node knows it */
  ownShard(topic: Topic, index: number, way?: OwnerRoute): Shard;
  /** Reads a sealed segment that is stored on the node's own disk. */
  openSegment(instance: string, id: string): Promise<SegmentReader>;
}

export interface OwnerRoute {
  readonly epoch: number;
  /** Aborted when another node becomes the owner. Calls in flight then fail with NOT_OWNER. */
  readonly moved: AbortSignal;
}

/** Looks up another node. Returns `undefined` if it cannot be reached. */
export type Peers = (node: number) => Peer | undefined;
