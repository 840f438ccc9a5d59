import { Publisher } from '@robustmq/broker-common/internal/log';
import { TimeBudget } from '@robustmq/broker-common/internal/net';
import { holdsEarlyDeadLetters, Queues } from '@robustmq/broker-common/internal/queue';
import { retryUntil } from '@robustmq/broker-common/internal/runtime';
import { CREATED_FOR_ANNOTATION, FOLLOWS_ANNOTATION, isReservedTopic } from '@robustmq/broker-common/internal/topics';
import { type BrokerContext, isStorageError, type QueueSource } from '@robustmq/core';
import { messageWithHint, openShare } from '@robustmq/core/internal/runtime';
import { getTopicHold } from '@robustmq/core/internal/settings';
import { servicesOf } from '@robustmq/core/internal/storage';
import { AmqpError } from '../errors.ts';
import type { QueueDeclaration } from '../model/port.ts';
import type { QueueIdentity, QueueStore, QueueUndo, StoredQueue, TopologyCallbacks } from '../model/stored-queue.ts';
import { UnappliedLog } from '../model/unapplied-log.ts';
import { type AmqpSettings, DEFAULT_UNACKNOWLEDGED_BYTES } from '../settings.ts';
import { releaseAbandonedClaims } from '../stored/abandoned-claims.ts';
import type { QueueServices } from './backing.ts';
import { QueueHandle } from './handle.ts';
import { HeldElsewhere } from './held-elsewhere.ts';
import { IdleCounts } from './idle-counts.ts';
import { LateClaims } from './late-claims.ts';
import { LeftoverTopics } from './leftover-topics.ts';
import { LostMessageCounters } from './losses.ts';
import { serveRelays } from './relay-host.ts';
import { serveCounts } from './remote-counts.ts';
import { rulesOf } from './rules.ts';
import { AmqpSource } from './source.ts';
import type { QueueSpec } from './spec.ts';
import { isClaimedBy, isUndone, wouldRestrict } from './topic-claim.ts';
import {
  createTopic,
  destroyTopic,
  leavesQueueName,
  progressNameOf,
  progressOf,
  topicNameOf,
  topicOfQueue,
} from './topics.ts';

/** Maximum bytes waiting to be appended to one shard. */
const MAX_PENDING_BYTES = 8 * 1024 * 1024;
/** How long to retry on a shard that is temporarily unavailable. */
const RETRY_TIMEOUT_MS = 15_000;

export type StoreSettings = Pick<AmqpSettings, 'keepAcknowledgedMs' | 'maxQueueMemoryBytes' | 'maxUnacknowledgedBytes'>;

export function openQueueStore(ctx: BrokerContext<StoreSettings>, topologyCallbacks: TopologyCallbacks): QueueStore {
  return new Store(ctx, topologyCallbacks);
}

class Store implements QueueStore {
  readonly source: QueueSource;
  readonly undo: QueueUndo = {
    isOn: () => servicesOf(this.#shared.storage).keptTopics.isOn(),
    outcomeOf: (identity) => this.#outcomeOf(identity),
    forget: (identity) => this.#deleteProgress(identity),
  };
  readonly unapplied: UnappliedLog;
  readonly #shared: QueueServices;
  readonly #held: HeldElsewhere;
  readonly #idle: IdleCounts;
  readonly #broker: string;
  /** Handles by queue id, and by topic name. */
  readonly #handles = new Map<string, QueueHandle>();
  readonly #byTopic = new Map<string, QueueHandle>();
  readonly #stopping = new Map<string, Promise<void>>();
  readonly #abort = new AbortController();
  readonly #unregisterServices: readonly (() => void)[];

  constructor(ctx: BrokerContext<StoreSettings>, topologyCallbacks: TopologyCallbacks) {
    const { config, metrics } = ctx;
    this.#broker = ctx.instance;
    const { maxUnacknowledgedBytes = DEFAULT_UNACKNOWLEDGED_BYTES } = config;
    const queueMemory = openShare(ctx, 'queues', config.maxQueueMemoryBytes);
    this.unapplied = new UnappliedLog(ctx);
    this.#shared = {
      ...ctx,
      topology: topologyCallbacks,
      queues: Queues.acquire(ctx),
      publisher: new Publisher({
        ...ctx,
        protocol: 'amqp',
        maxPendingBytes: MAX_PENDING_BYTES,
        retryForMs: RETRY_TIMEOUT_MS,
      }),
      queueMemory,
      unfinished: openShare(ctx, 'unacknowledged', maxUnacknowledgedBytes),
      readAhead: openShare(ctx, 'read-ahead', maxUnacknowledgedBytes / 4),
      budget: new TimeBudget(ctx.clock),
      losses: new LostMessageCounters(ctx),
      unapplied: this.unapplied,
      claims: new LateClaims(ctx),
      leftovers: new LeftoverTopics(ctx, this.#abort.signal),
      keepAcknowledgedMs: config.keepAcknowledgedMs,
    };
    this.#held = new HeldElsewhere(this.#shared, ctx);
    this.#idle = new IdleCounts(this.#shared, ctx.instance, this.#handles);
    this.source = new AmqpSource(this.#shared, ctx.instance, this.#handles, this.#held);
    metrics.gauge(
      'robust_amqp_queue_memory_bytes',
      'Bytes of messages in in-memory AMQP queues',
      () => queueMemory.used,
    );
    this.#unregisterServices = [serveRelays, serveCounts, () => this.#held.serve(), () => this.#idle.serve()].map(
      (serve) => serve(this.#shared, (id) => this.#handles.get(id)?.served),
    );
    this.#watch().catch((err: unknown) => {
      if (!this.#abort.signal.aborted) ctx.logger.error({ err }, 'AMQP queues stopped watching for topic changes');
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

  isForeignTopic(name: string): boolean {
    if (isReservedTopic(this.#shared.storage, name)) return true;
    const topic = this.#shared.storage.topic(name);
    if (topic === undefined || topic.annotations?.[CREATED_FOR_ANNOTATION] !== undefined) return false;
    return !holdsEarlyDeadLetters(topic);
  }

  leavesQueueName(name: string): boolean {
    return leavesQueueName(this.#shared.storage.topic(name));
  }

  unroutable(vhost: string, exchange: string): void {
    this.#shared.losses.unroutable(vhost, exchange);
  }

  refused(identity: QueueIdentity): void {
    this.#shared.losses.refused(identity);
  }

  heldElsewhere(): ReturnType<QueueStore['heldElsewhere']> {
    return this.#held.counts();
  }

  idleCounts(idleMs: number): ReturnType<QueueStore['idleCounts']> {
    return this.#idle.collect(idleMs);
  }

  async create(identity: QueueIdentity): Promise<void> {
    if (identity.node !== undefined) return;
    const create = (): Promise<void> => this.#withRetries(() => createTopic(this.#shared, this.#specOf(identity)));
    // the topic that an earlier queue has left may be deleted just now
    await create().catch((error: unknown) => {
      if (isStorageError(error, 'TOPIC_UNKNOWN')) return create();
      throw isStorageError(error, 'TOPIC_PROTECTED')
        ? new AmqpError('PRECONDITION_FAILED', messageWithHint(error))
        : error;
    });
  }

  open(identity: QueueIdentity): StoredQueue {
    const { id } = identity;
    const known = this.#handles.get(id);
    if (known !== undefined) return known;
    const handle: QueueHandle = new QueueHandle(this.#shared, this.#specOf(identity), (stopped) => {
      this.#handles.delete(id);
      if (this.#byTopic.get(handle.topicName) === handle) this.#byTopic.delete(handle.topicName);
      this.#stopping.set(id, stopped);
      void stopped.then(() => this.#stopping.delete(id));
    });
    this.#handles.set(id, handle);
    if (identity.node === undefined) this.#byTopic.set(handle.topicName, handle);
    return handle;
  }

  async destroy(identity: QueueIdentity, kept?: { readonly isOrphan: boolean }): Promise<boolean> {
    this.#handles.get(identity.id)?.close();
    if (identity.node !== undefined) return false;
    await this.#stopping.get(identity.id);
    // a topic that has been restored meanwhile must not be deleted again
    if (kept?.isOrphan && isUndone(this.#shared.storage.topic(topicOfQueue(identity)))) return true;
    const stays = await this.#withRetries(() => destroyTopic(this.#shared, identity));
    if (kept !== undefined && (kept.isOrphan || !stays)) return true;
    await this.#deleteProgress(identity);
    return false;
  }

  releaseAbandoned(readQueueIds: () => Promise<ReadonlySet<string>>): Promise<void> {
    return releaseAbandonedClaims(this.#shared, this.#broker, readQueueIds);
  }

  async deleteOrphans(): Promise<void> {
    const { storage } = this.#shared;
    for (const [name, handle] of this.#byTopic)
      if (storage.topic(name) === undefined && !(await storage.hasTopic(name))) await this.#deleteOrphan(handle);
  }

  async close(): Promise<void> {
    if (this.#abort.signal.aborted) return;
    this.#abort.abort();
    for (const unserve of this.#unregisterServices) unserve();
    for (const handle of this.#handles.values()) handle.stop();
    await Promise.all(this.#stopping.values());
    await this.#shared.publisher.drain();
    await this.#shared.queues.release();
  }

  async #outcomeOf(identity: QueueIdentity): ReturnType<QueueUndo['outcomeOf']> {
    const topic = await servicesOf(this.#shared.storage).keptTopics.afterDeletion(topicOfQueue(identity));
    if (topic === 'kept') return topic;
    const holder = topic && isUndone(topic) ? getTopicHold(topic)?.id : undefined;
    // after several deletions, the topic may return with the claim of the first queue
    const isOwn = holder === identity.id || progressNameOf(identity).endsWith(`/${holder}`);
    return isOwn ? 'restored' : 'gone';
  }

  async #deleteProgress(identity: QueueIdentity): Promise<void> {
    if (this.#shared.storage.topic('__queues') !== undefined)
      await this.#withRetries(() => progressOf(this.#shared, identity).delete());
  }

  #specOf(identity: QueueIdentity): QueueSpec {
    return { identity, rules: rulesOf(identity), broker: this.#broker };
  }

  async #watch(): Promise<void> {
    for await (const { type, topic } of this.#shared.storage.watch(this.#abort.signal)) {
      this.#shared.leftovers.changed(topic);
      const handle = this.#byTopic.get(topic.name);
      handle?.findTopic();
      handle?.stream?.readNewShards();
      if (topic.annotations?.[FOLLOWS_ANNOTATION] !== undefined) handle?.updateClaim();
      if (type !== 'deleted' && isUndone(topic)) {
        handle?.served?.backing.logMayHaveGrown?.();
        this.#shared.topology.restored(topic.name);
      }
      if (type === 'deleted' && handle !== undefined && isClaimedBy(topic, handle.identity))
        void this.#deleteOrphan(handle);
    }
  }

  /** Never rejects. After a failure, {@link deleteOrphans} tries again. */
  async #deleteOrphan({ identity, topicName: topic }: QueueHandle): Promise<void> {
    const { topology, logger } = this.#shared;
    const about = { vhost: identity.vhost, queue: identity.name, topic };
    await topology.unused(identity, true).then(
      () => logger.warn(about, 'an AMQP queue was deleted with its topic'),
      (err: unknown) => logger.warn({ ...about, err }, 'could not delete the AMQP queue of a deleted topic'),
    );
  }

  #withRetries<T>(call: () => Promise<T>): Promise<T> {
    const { clock } = this.#shared;
    return retryUntil(clock, clock.monotonic() + RETRY_TIMEOUT_MS, call);
  }
}
