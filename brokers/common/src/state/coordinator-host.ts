import { Coordinator, type CoordinatorOptions } from './coordinator.ts';
import { Lazy } from './lazy.ts';
import type { Reply } from './reply.ts';

/** The target of a command: an id, which is hashed to a shard, or a shard itself. */
export type Where = string | { readonly shard: number };

export interface CoordinatorHostOptions<State, Command, Out> extends CoordinatorOptions<State, Command, Out> {
  /** Called once, before any caller of `open` continues. */
  onOpen?(coordinator: Coordinator<State, Command, Out>): void;
}

/**
 * Opens the coordinator of an internal topic on first use, and runs requests on the shards of this node. Callers
 * forward requests to other nodes themselves, because their wire protocols differ.
 */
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
    const shard = typeof where === 'string' ? coordinator.shardOf(where) : where.shard;
    const loading = loadTimeoutMs === undefined ? undefined : coordinator.loading(shard, loadTimeoutMs);
    if (loading !== undefined) await loading;
    return new Promise((answered, failed) => coordinator.runOn(shard, command({ answered, failed })));
  }

  /** Waits for an open in progress, then runs `beforeClose` while the coordinator still accepts commands. */
  async close(beforeClose?: () => Promise<void>): Promise<void> {
    const coordinator = await this.#coordinator.opened();
    if (beforeClose !== undefined) await beforeClose();
    await coordinator?.close();
  }
}
