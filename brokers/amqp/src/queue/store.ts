import { Publisher, Queues, retried, TurnBudget } from '@robustmq/broker-common';
import { type BrokerContext, MemoryShare } from '@robustmq/core';
import type { QueueDeclaration } from '../model/port.ts';
import type { QueueIdentity, QueueStore, QueueSurroundings, StoredQueue } from '../model/stored-queue.ts';
import type { AmqpSettings } from '../settings.ts';
import type { Shared } from './backing.ts';
import { QueueHandle } from './handle.ts';
import { LateClaims } from './late-claims.ts';
import { Losses } from './losses.ts';
import { serveRelays } from './relay-host.ts';
import { serveCounts } from './remote-counts.ts';
import { rulesOf } from './rules.ts';
import { wouldRestrict } from './topic-claim.ts';
import { createTopic, destroyTopic, progressOf, topicNameOf } from './topics.ts';

/** Of records that wait for one shard. */
const MAX_PENDING_BYTES = 8 * 1024 * 1024;
/** How long a shard that takes nothing for now is waited for. */
const PATIENCE_MS = 15_000;

export type StoreSettings = Pick<AmqpSettings, 'keepAcknowledgedMs' | 'maxQueueMemoryBytes'>;

export function openQueueStore(ctx: BrokerContext<StoreSettings>, surroundings: QueueSurroundings): QueueStore {
  return new Store(ctx, surroundings);
}

class Store implements QueueStore {
  readonly #shared: Shared;
  /** By the id of their queue, and by the name of their topic. */
  readonly #handles = new Map<string, QueueHandle>();
  readonly #byTopic = new Map<string, QueueHandle>();
  readonly #stopping = new Map<string, Promise<void>>();
  readonly #over = new AbortController();
  readonly #unserve: readonly (() => void)[];

  constructor(ctx: BrokerContext<StoreSettings>, surroundings: QueueSurroundings) {
    const { config, metrics } = ctx;
    const queueMemory = new MemoryShare('amqp-queues', config.maxQueueMemoryBytes);
    this.#shared = {
      ...ctx,
      surroundings,
      queues: Queues.acquire(ctx),
      publisher: new Publisher({
        ...ctx,
        protocol: 'amqp',
        maxPendingBytes: MAX_PENDING_BYTES,
        retryForMs: PATIENCE_MS,
      }),
      queueMemory,
      unfinished: { weight: 0 },
      budget: new TurnBudget(ctx.clock),
      losses: new Losses(ctx),
      claims: new LateClaims(ctx),
      keepAcknowledgedMs: config.keepAcknowledgedMs,
    };
    metrics.gauge(
      'robust_amqp_queue_memory_bytes',
      'Bytes of messages in AMQP queues that lie in memory',
      () => queueMemory.used,
    );
    this.#unserve = [serveRelays, serveCounts].map((serve) =>
      serve(this.#shared, (id) => this.#handles.get(id)?.served),
    );
    this.#watch().catch((err: unknown) => {
      if (!this.#over.signal.aborted) ctx.logger.error({ err }, 'AMQP queues follow their topics no more');
    });
  }

  check(queue: QueueDeclaration): void {
    rulesOf(queue);
  }

  topicOf(vhost: string, queue: string): string {
    return topicNameOf(vhost, queue);
  }

  async restrictsTopic(vhost: string, queue: QueueDeclaration): Promise<boolean> {
    const topic = this.#shared.storage.topic(topicNameOf(vhost, queue.name));
    return topic !== undefined && (await wouldRestrict(this.#shared.storage, topic, rulesOf(queue)));
  }

  unroutable(vhost: string, exchange: string): void {
    this.#shared.losses.unroutable(vhost, exchange);
  }

  async create(identity: QueueIdentity): Promise<void> {
    if (identity.node !== undefined) return;
    await this.#patiently(() => createTopic(this.#shared, { identity, rules: rulesOf(identity) }));
  }

  open(identity: QueueIdentity): StoredQueue {
    const { id } = identity;
    const known = this.#handles.get(id);
    if (known !== undefined) return known;
    const handle: QueueHandle = new QueueHandle(this.#shared, { identity, rules: rulesOf(identity) }, (stopped) => {
      this.#handles.delete(id);
      if (this.#byTopic.get(handle.topicName) === handle) this.#byTopic.delete(handle.topicName);
      this.#stopping.set(id, stopped);
      void stopped.then(() => this.#stopping.delete(id));
    });
    this.#handles.set(id, handle);
    if (identity.node === undefined) this.#byTopic.set(handle.topicName, handle);
    return handle;
  }

  async destroy(identity: QueueIdentity): Promise<void> {
    this.#handles.get(identity.id)?.close();
    if (identity.node !== undefined) return;
    await this.#stopping.get(identity.id);
    await this.#patiently(() => destroyTopic(this.#shared, identity));
    if (this.#shared.storage.topic('__queues') !== undefined)
      await this.#patiently(() => progressOf(this.#shared, identity).delete());
  }

  async close(): Promise<void> {
    if (this.#over.signal.aborted) return;
    this.#over.abort();
    for (const unserve of this.#unserve) unserve();
    for (const handle of this.#handles.values()) handle.stop();
    await Promise.all(this.#stopping.values());
    await this.#shared.publisher.drain();
    await this.#shared.queues.release();
  }

  async #watch(): Promise<void> {
    for await (const { topic } of this.#shared.storage.watch(this.#over.signal))
      this.#byTopic.get(topic.name)?.findTopic();
  }

  #patiently(call: () => Promise<void>): Promise<void> {
    const { clock } = this.#shared;
    return retried(clock, clock.monotonic() + PATIENCE_MS, call);
  }
}
