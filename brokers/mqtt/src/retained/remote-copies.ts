import { valueService } from '@robustmq/broker-common/internal/state';
import type { Clock, Nodes, StorageAdapter, Topic } from '@robustmq/core';
import type { Service } from '@robustmq/core/internal/cluster';
import { sleep } from '@robustmq/core/internal/runtime';

/**
 * How long to wait for a copy on another node that is lagging, or whose shard of `__retained` is moving between nodes.
 */
const TIMEOUT_MS = 30_000;
/**
 * The timeout when the shard's owner is down. A shard stored on that node's disk is unavailable until the node returns;
 * any other shard has a new owner within this time.
 */
const NODE_DOWN_TIMEOUT_MS = 5000;
const RETRY_MS = 50;

/**
 * Identifies the copies to wait for: a user topic, and the shards of `__retained` (`homes`) that its retained messages
 * are copied to.
 */
export interface CopyWaitRequest {
  readonly topicId: string;
  readonly homes: readonly number[];
}

export interface RemoteCopiesOptions {
  readonly nodes: Nodes;
  /** The service name for calls between nodes. */
  readonly service: string;
  readonly storage: Pick<StorageAdapter, 'ownerOf' | 'topicById'>;
  readonly clock: Clock;
  /** The internal topic `__retained`. */
  readonly topic: Topic;
  /**
   * Serves another node's request: resolves when everything that is stable now has been copied.
   * @throws if this node does not own the copies
   */
  waitForLocalCopies(wanted: CopyWaitRequest): Promise<void>;
}

/**
 * Waits until other nodes have copied a topic's retained messages into `__retained`. In a cluster, each shard of
 * `__retained` is written by its owner and read by all nodes.
 */
export class RemoteCopies {
  readonly #options: RemoteCopiesOptions;
  readonly #service: Service<readonly CopyWaitRequest[], void>;
  /** The request that is being batched for each node and instance. A call takes as long as its slowest store. */
  readonly #pendingCalls = new Map<string, { readonly wanted: CopyWaitRequest[]; readonly answer: Promise<unknown> }>();
  readonly close: () => void;

  constructor(options: RemoteCopiesOptions) {
    this.#options = options;
    this.#service = valueService(options.nodes, options.service);
    this.close = this.#service.serve(async (wanted) => {
      await Promise.all(wanted.map((each) => options.waitForLocalCopies(each)));
    });
  }

  /** Resolves when everything now stable in the topic has been copied. Gives up on shards that time out. */
  async caughtUp({ topicId, homes }: CopyWaitRequest): Promise<void> {
    const { clock, storage, topic } = this.#options;
    const since = clock.monotonic();
    const isWithinTimeout = (home: number): boolean => {
      const isDown = storage.ownerOf(topic, home).unavailable !== undefined;
      return clock.monotonic() - since < (isDown ? NODE_DOWN_TIMEOUT_MS : TIMEOUT_MS);
    };
    for (let left = homes; left.length > 0; left = left.filter(isWithinTimeout)) {
      const calls = [...this.#byOwner(left)].map(([node, ownedShards]) =>
        this.#call(node, { topicId, homes: ownedShards }),
      );
      left = (await Promise.all(calls)).flat();
      if (left.length > 0) await sleep({ clock }, RETRY_MS);
    }
  }

  /** @returns the shards whose copies are not confirmed */
  async #call(node: number, wanted: CopyWaitRequest): Promise<readonly number[]> {
    const key = `${node} ${this.#options.storage.topicById(wanted.topicId)?.settings.engine}`;
    let pendingCall = this.#pendingCalls.get(key);
    if (pendingCall === undefined) {
      const all: CopyWaitRequest[] = [];
      // wait a microtask to batch requests: a filter may cover thousands of topics
      const answer = Promise.resolve().then(() => {
        this.#pendingCalls.delete(key);
        return this.#service.call(node, all);
      });
      pendingCall = { wanted: all, answer };
      this.#pendingCalls.set(key, pendingCall);
    }
    pendingCall.wanted.push(wanted);
    try {
      await pendingCall.answer;
      return [];
    } catch {
      return wanted.homes; // the shard is changing owner, or its copy is lagging
    }
  }

  #byOwner(homes: readonly number[]): Map<number, number[]> {
    const { storage, topic } = this.#options;
    return Map.groupBy(homes, (home) => storage.ownerOf(topic, home).node);
  }
}
