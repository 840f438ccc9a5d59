import { type Clock, type Nodes, type StorageAdapter, sleep, type Topic } from '@robustmq/core';
import { EMPTY_CODEC, Service } from '@robustmq/core/internal';
import { VALUE_CODEC } from '../../state/values.ts';

/**
 * How long to wait for a copy on another node that is lagging, or whose shard of `__retained` is moving between nodes.
 */
const TIMEOUT_MS = 30_000;
/**
 * The wait when the owner is down. Data on its disk returns only with it; every other shard has a new owner by then.
 */
const NODE_DOWN_TIMEOUT_MS = 5000;
const RETRY_MS = 50;

/** A user topic, and the shards of `__retained` that it is copied to. */
export interface WantedCopies {
  readonly topicId: string;
  readonly homes: readonly number[];
}

export interface RemoteCopiesOptions {
  readonly nodes: Nodes;
  /** The service name for calls between nodes. */
  readonly service: string;
  readonly storage: Pick<StorageAdapter, 'ownerOf'>;
  readonly clock: Clock;
  /** `__retained` */
  readonly topic: Topic;
  /**
   * Serves another node's request: resolves when everything that is stable now has been copied.
   * @throws if this node does not own the copies
   */
  passedHere(wanted: WantedCopies): Promise<void>;
}

/**
 * Waits for copies on other nodes. In a cluster, each shard of `__retained` is written by its owner and read by all
 * nodes.
 */
export class RemoteCopies {
  readonly #options: RemoteCopiesOptions;
  readonly #service: Service<readonly WantedCopies[], unknown>;
  /** The next request to each node. */
  readonly #pendingCalls = new Map<number, { readonly wanted: WantedCopies[]; readonly answer: Promise<unknown> }>();
  readonly close: () => void;

  constructor(options: RemoteCopiesOptions) {
    this.#options = options;
    this.#service = new Service(options.nodes, options.service, { request: VALUE_CODEC, response: EMPTY_CODEC });
    this.close = this.#service.serve((wanted) => Promise.all(wanted.map((each) => options.passedHere(each))));
  }

  /** Resolves when everything now stable in the topic has been copied. Gives up on shards that time out. */
  async caughtUp({ topicId, homes }: WantedCopies): Promise<void> {
    const { clock, storage, topic } = this.#options;
    const since = clock.monotonic();
    const isWithinTimeout = (home: number): boolean => {
      const isDown = storage.ownerOf(topic, home).unavailable !== undefined;
      return clock.monotonic() - since < (isDown ? NODE_DOWN_TIMEOUT_MS : TIMEOUT_MS);
    };
    for (let left = homes; left.length > 0; left = left.filter(isWithinTimeout)) {
      const asked = [...this.#byOwner(left)].map(([node, own]) => this.#call(node, { topicId, homes: own }));
      left = (await Promise.all(asked)).flat();
      if (left.length > 0) await sleep({ clock }, RETRY_MS);
    }
  }

  /** @returns the shards whose copies are not confirmed */
  async #call(node: number, wanted: WantedCopies): Promise<readonly number[]> {
    let asking = this.#pendingCalls.get(node);
    if (asking === undefined) {
      const all: WantedCopies[] = [];
      // wait a microtask to batch requests: a filter may cover thousands of topics
      const answer = Promise.resolve().then(() => {
        this.#pendingCalls.delete(node);
        return this.#service.call(node, all);
      });
      asking = { wanted: all, answer };
      this.#pendingCalls.set(node, asking);
    }
    asking.wanted.push(wanted);
    try {
      await asking.answer;
      return [];
    } catch {
      return wanted.homes; // the shard is changing owner, or its copy is lagging
    }
  }

  #byOwner(homes: readonly number[]): Map<number, number[]> {
    const { storage, topic } = this.#options;
    const found = new Map<number, number[]>();
    for (const home of homes) {
      const { node } = storage.ownerOf(topic, home);
      found.set(node, [...(found.get(node) ?? []), home]);
    }
    return found;
  }
}
