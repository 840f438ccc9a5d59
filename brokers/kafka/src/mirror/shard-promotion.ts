import type { Topic } from '@robustmq/core';
import { JSON_CODEC, Service } from '@robustmq/core/internal/cluster';
import { Semaphore, settlesWithin, sleep } from '@robustmq/core/internal/runtime';
import type { MirrorContext } from './context.ts';
import { reasonOf } from './errors.ts';

const SHARDS_AT_ONCE = 32;
/** Long enough for a failover. */
const TIMEOUT_MS = 20_000;
const RETRY_MS = 200;

/** Has each shard's owner end the copy, abort the open transactions and forget the source's producers. */
export class ShardPromotion {
  readonly close: () => void;
  readonly #context: MirrorContext;
  readonly #service: Service<{ readonly topicId: string; readonly shard: number }, boolean>;

  constructor(context: MirrorContext) {
    this.#context = context;
    this.#service = new Service(context.nodes, 'robust.mirror.promote', { request: JSON_CODEC, response: JSON_CODEC });
    this.close = this.#service.serve(({ topicId, shard }) => this.#promoteHere(topicId, shard));
  }

  /** @throws if a shard is unavailable for too long */
  async promoteAll(topics: readonly Topic[]): Promise<void> {
    const todo: (readonly [Topic, number])[] = [];
    for (const topic of topics)
      for (const [shard, end] of (await this.#context.mirrors.promotedEnds(topic)).entries())
        if (end === undefined) todo.push([topic, shard]);
    const turns = new Semaphore(SHARDS_AT_ONCE);
    let isOver = false;
    try {
      await Promise.all(todo.map(([topic, shard]) => turns.run(async () => isOver || this.#promote(topic, shard))));
    } finally {
      isOver = true;
    }
  }

  async #promote(topic: Topic, shard: number): Promise<void> {
    const { storage, node, clock, signal } = this.#context;
    let reason = 'its owner does not answer';
    for (const deadline = clock.monotonic() + TIMEOUT_MS; clock.monotonic() < deadline && !signal.aborted;) {
      const owner = storage.ownerOf(topic, shard).node;
      const call =
        owner === node.id
          ? this.#promoteHere(topic.id, shard)
          : this.#service.call(owner, { topicId: topic.id, shard });
      try {
        if ((await settlesWithin(clock, deadline - clock.monotonic(), call)) && (await call)) return;
      } catch (error) {
        reason = reasonOf(error);
      }
      await sleep(this.#context, RETRY_MS);
    }
    throw new Error(`${topic.name}/${shard} is unavailable: ${reason}`);
  }

  /** @returns false if this node does not know the topic yet */
  async #promoteHere(topicId: string, shard: number): Promise<boolean> {
    const { storage, mirrors } = this.#context;
    const topic = storage.topicById(topicId);
    if (topic !== undefined) await mirrors.promoteShard(storage.shard(topic, shard));
    return topic !== undefined;
  }
}
