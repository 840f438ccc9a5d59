import { RobustError } from '@robustmq/core';
import type { Service } from '@robustmq/core/internal/cluster';
import { Coordinator, type CoordinatorOptions } from './coordinator.ts';
import { Lazy } from './lazy.ts';
import type { Reply } from './reply.ts';

/** The target of a command: an id, which is hashed to a shard, or a shard itself. */
export type Where = string | { readonly shard: number };

export interface CoordinatorHostOptions<State, Command, Out> extends CoordinatorOptions<State, Command, Out> {
  /** This node's id in its cluster. Undefined on a standalone node, which owns every shard. */
  readonly self: number | undefined;
  /** Called once, before any caller of `open` continues. */
  onOpen?(coordinator: Coordinator<State, Command, Out>): void;
}

/** A request for the owner of a shard, in its local and its remote form. */
export interface OwnerCall<Request, Response, A> {
  local(): Promise<A>;
  readonly service: Service<Request, Response>;
  /** Called only if another node owns the shard. */
  request(): Request;
  /** @throws the failure that the response reports, if any */
  answerOf(response: Response): A;
}

/** Opens the coordinator of an internal topic on first use, and runs requests on its shards. */
export class CoordinatorHost<State, Command, Out> {
  readonly #options: CoordinatorHostOptions<State, Command, Out>;
  readonly #coordinator: Lazy<Coordinator<State, Command, Out>>;

  constructor(options: CoordinatorHostOptions<State, Command, Out>) {
    this.#options = options;
    this.#coordinator = new Lazy(async () => {
      const coordinator = await Coordinator.open(options);
      options.onOpen?.(coordinator);
      return coordinator;
    });
  }

  /** Whether any node has created the topic. */
  get isUsed(): boolean {
    return this.#options.storage.topic(this.#options.topic) !== undefined;
  }

  /** Undefined until it is open. */
  get coordinator(): Coordinator<State, Command, Out> | undefined {
    return this.#coordinator.value;
  }

  /** Creates the topic if it does not exist. @throws META_UNAVAILABLE */
  open(): Promise<Coordinator<State, Command, Out>> {
    return this.#coordinator.get();
  }

  /**
   * Runs a command, and resolves to its reply. If the shard is loading, waits up to `loadTimeoutMs`, or fails at once
   * if that is omitted.
   * @throws as {@link Coordinator.run}; META_UNAVAILABLE
   */
  async request<A>(where: Where, command: (to: Reply<A>) => Command, loadTimeoutMs?: number): Promise<A> {
    const coordinator = this.coordinator ?? (await this.open());
    const shard = shardOf(coordinator, where);
    const loading = loadTimeoutMs === undefined ? undefined : coordinator.loading(shard, loadTimeoutMs);
    if (loading !== undefined) await loading;
    return new Promise((answered, failed) => coordinator.runOn(shard, command({ answered, failed })));
  }

  /**
   * Runs a request on the node that owns the shard, which may be this one. It is not retried.
   * @throws NOT_COORDINATOR if the shard moves before its owner responds, which may have run the request;
   * META_UNAVAILABLE; as {@link Service.call}
   */
  async callOwner<Request, Response, A>(where: Where, call: OwnerCall<Request, Response, A>): Promise<A> {
    const { self, clock } = this.#options;
    const coordinator = this.coordinator ?? (await this.open());
    const shard = shardOf(coordinator, where);
    const owner = (): number => coordinator.ownerOf(shard);
    if (self === undefined || owner() === self) return await call.local();
    const response = await call.service.callOwner(clock, owner, call.request());
    if (response === undefined) throw ownerFailed('the shard has moved to another node');
    return call.answerOf(response);
  }

  /** Waits for an open in progress, then runs `beforeClose` while the coordinator still accepts commands. */
  async close(beforeClose?: () => Promise<void>): Promise<void> {
    const coordinator = await this.#coordinator.opened();
    if (beforeClose !== undefined) await beforeClose();
    await coordinator?.close();
  }
}

/** The owner of a shard has no answer now. The same or the next owner may have one later. */
export function ownerFailed(reason: string, cause?: unknown): RobustError {
  return new RobustError('NOT_COORDINATOR', `the coordinator does not answer: ${reason}`, { retryable: true, cause });
}

function shardOf(coordinator: { shardOf(id: string): number }, where: Where): number {
  return typeof where === 'string' ? coordinator.shardOf(where) : where.shard;
}
