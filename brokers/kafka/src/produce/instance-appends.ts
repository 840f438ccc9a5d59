import type { Shard } from '@robustmq/core';
import { backlogOf, hasOtherStores, type InstanceBacklog } from '@robustmq/core/internal/cluster';
import type { RequestContext } from '../api/api.ts';
import type { WatchedAppends } from '../instance-mix.ts';

/** The fraction of the request memory in use from which a batch may no longer wait for a stalled store. */
const SCARCE_MEMORY = 0.75;

interface Owner {
  readonly context: RequestContext;
  /** Answers the watched batches that still wait for this instance. */
  giveUp(appends: InstanceAppends): void;
}

/** The appends of one request to one engine instance. While any is in flight, the instance holds the whole request. */
export class InstanceAppends implements WatchedAppends {
  readonly instance: string;
  /** The request's appends to the next instance. */
  readonly other: InstanceAppends | undefined;
  since = 0;
  readonly #owner: Owner;
  readonly #backlog: InstanceBacklog;
  #inFlight = 0;
  #watched = 0;
  #onSettled: (() => void) | undefined;

  constructor(owner: Owner, shard: Shard, other: InstanceAppends | undefined) {
    this.instance = shard.topic.settings.engine;
    this.other = other;
    this.#owner = owner;
    this.#backlog = backlogOf(owner.context.services, shard);
  }

  /** Applies the backpressure of the shard and of the instance. The promise resolves when to check again. */
  waitForCredit(shard: Shard, bytes: number): Promise<void> | undefined {
    return shard.ready(bytes) ?? (this.#inFlight > 0 ? undefined : this.#backlog.waitForCapacity());
  }

  /** Whether a batch would make the connection's requests for other instances wait for a store that is behind. */
  isBehind(shard: Shard): boolean {
    const { instances } = this.#owner.context;
    return instances.isMixed && (instances.isOverdue(this.instance) || this.#backlog.state(shard) === 'failing');
  }

  /**
   * A request that waits for credit blocks its connection and holds memory that all connections share. A batch that may
   * not fail early is refused only for that memory, once its store counts as failing.
   */
  delaysOthers(shard: Shard, mayFailEarly: boolean): boolean {
    const { instances, services } = this.#owner.context;
    const state = this.#backlog.state(shard);
    if (state === 'responding' || (state === 'late' && !mayFailEarly)) return false;
    const { used, limit } = services.memory;
    return (mayFailEarly && instances.isMixed) || (used >= SCARCE_MEMORY * limit && hasOtherStores(services));
  }

  /** @param isWatched whether the batch is answered early if the instance is late */
  add(isWatched: boolean): void {
    const { context } = this.#owner;
    this.#backlog.add(this.#inFlight++ === 0 ? context.requestBytes : 0);
    if (isWatched && this.#watched++ === 0) context.instances.watch(this);
  }

  remove(isWatched: boolean, error?: unknown): void {
    const { context } = this.#owner;
    this.#backlog.remove(--this.#inFlight === 0 ? context.requestBytes : 0, error);
    if (!isWatched) return;
    if (--this.#watched === 0) {
      context.instances.forget(this);
      this.#onSettled?.();
    } else if (error === undefined) context.instances.progressed(this);
  }

  giveUp(): void {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#onSettled = resolve;
    this.#owner.context.keepFrameUntil(promise);
    this.#owner.giveUp(this);
  }
}
