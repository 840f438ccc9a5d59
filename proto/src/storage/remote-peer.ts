import type { SegmentReader, Shard, StorageAdapter, Topic } from '@robustmq/core';
import type { OwnerRoute, Peer } from '@robustmq/core/internal/cluster';
import { encodeNodeMessage } from '@robustmq/core/internal/runtime';
import type { NodeLinks } from '../node-links.ts';
import { openRemoteSegment } from './remote-segment.ts';
import { RemoteShard } from './remote-shard.ts';
import { WAIT } from './services.ts';

type Wait = Parameters<StorageAdapter['wait']>;

/** Extra time allowed for the response after `maxWaitMs`. */
const GRACE_MS = 10_000;
const FIXED_ROUTE: OwnerRoute = { epoch: -1, moved: new AbortController().signal };

/** Another node, as seen by this node's storage layer. */
export class RemotePeer implements Peer {
  readonly #links: NodeLinks;
  readonly #node: number;

  constructor(links: NodeLinks, node: number) {
    this.#links = links;
    this.#node = node;
  }

  ownShard(topic: Topic, index: number, route: OwnerRoute = FIXED_ROUTE): Shard {
    return new RemoteShard(this.#links, this.#node, topic, index, route);
  }

  openSegment(instance: string, id: string): Promise<SegmentReader> {
    return openRemoteSegment(this.#links, this.#node, { instance, id });
  }

  /** Waits on any number of shards with one request. All must be owned by this peer. */
  async wait(positions: Wait[0], { maxWaitMs, signal }: Wait[1]): Promise<void> {
    const asked = positions.map(({ shard, from, isolation }) => ({
      ...(shard as RemoteShard).name, // created by `ownShard`
      from,
      isolation,
    }));
    const timeoutMs = maxWaitMs + GRACE_MS;
    await this.#links.call(this.#node, WAIT, encodeNodeMessage({ positions: asked, maxWaitMs }), {
      timeoutMs,
      ...(signal !== undefined && { signal }),
    });
  }
}
