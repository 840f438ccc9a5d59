import type {
  Clock,
  InternalTopic,
  Logger,
  Metrics,
  RobustError,
  Shard,
  StorageAdapter,
  Timer,
  Topic,
} from '@robustmq/core';
import { settlesWithin, trustedTime } from '@robustmq/core/internal/runtime';
import { shardOf } from '../topics/partitioner.ts';
import { notCoordinator } from './errors.ts';
import type { Machine } from './machine.ts';
import { ShardMachine, type ShardMachineOptions } from './shard-machine.ts';

/** The longest timer delay. Node fires a timer of more than 24.8 days immediately. */
const MAX_SLEEP_MS = 3_600_000;
/** With `followsWallClock`, a jump of the wall clock is noticed within this time. */
const MAX_WALL_CLOCK_SLEEP_MS = 1000;
/** A machine with more work than fits in one step is ticked again after this delay. */
const MIN_SLEEP_MS = 5;
/** How long `close` waits for pending appends. */
const CLOSE_TIMEOUT_MS = 5000;

export interface CoordinatorOptions<State, Command, Out> {
  readonly storage: StorageAdapter;
  readonly topic: InternalTopic;
  readonly machine: Machine<State, Command, Out>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
  /** Pass wall-clock time to the machine, including its jumps. For times that users specify. */
  readonly followsWallClock?: boolean;
  /**
   * Delivers a reply once the state it depends on is durable. If `failure` is set (NOT_COORDINATOR or
   * COORDINATOR_LOADING), that state is not known to be durable or this node no longer owns the shard; the failure must
   * then be sent instead of the reply.
   */
  deliver(out: Out, failure?: RobustError): void;
}

/**
 * Runs a {@link Machine} on each shard of an internal topic that this node owns: loads its state, appends its records,
 * and sends its replies once they are durable.
 */
export class Coordinator<State, Command, Out> {
  readonly #options: CoordinatorOptions<State, Command, Out>;
  readonly #topic: Topic;
  readonly #machines = new Map<number, ShardMachine<State, Command, Out>>();
  readonly #unfollow: () => void;
  readonly #now: () => number;
  #wakeAt = Number.POSITIVE_INFINITY;
  #timer: Timer | undefined;
  #closing: Promise<void> | undefined;

  /** Resolves when the topic exists. The state is loaded in the background. @throws META_UNAVAILABLE */
  static async open<State, Command, Out>(
    options: CoordinatorOptions<State, Command, Out>,
  ): Promise<Coordinator<State, Command, Out>> {
    return new Coordinator(options, await options.storage.internalTopic(options.topic));
  }

  private constructor(options: CoordinatorOptions<State, Command, Out>, topic: Topic) {
    this.#options = options;
    this.#topic = topic;
    const { storage, clock, metrics } = options;
    // a jump of the wall clock must not expire sessions
    const start = trustedTime(clock) - clock.monotonic();
    this.#now = options.followsWallClock ? () => clock.wall() : () => Math.floor(start + clock.monotonic());
    const labels = { topic: topic.name };
    const counters = {
      steps: metrics.counter('robust_coordinator_steps_total', 'Commands and timers processed', labels),
      appends: metrics.counter(
        'robust_coordinator_appends_total',
        'Appends of state, each covering one or more steps',
        labels,
      ),
      loadedRecords: metrics.counter(
        'robust_coordinator_loaded_records_total',
        'Records read to rebuild state',
        labels,
      ),
    };
    metrics.gauge(
      'robust_coordinator_loading_shards',
      'Shards whose state is loading or cannot be loaded',
      () => [...this.#machines.values()].filter(({ isLoading }) => isLoading).length,
      labels,
    );
    const shared: ShardMachineOptions<State, Command, Out> = {
      ...options,
      counters,
      now: this.#now,
      deliver: (out, failure) => this.#deliver(out, failure),
      rescheduled: (dueAt) => this.#scheduleTick(dueAt),
    };
    this.#unfollow = storage.follow(topic, {
      gained: (shard) => {
        this.#machines.set(shard.index, new ShardMachine(shard, shared));
      },
      lost: (shard) => this.#stopMachine(shard),
    });
  }

  /**
   * The id's shard, chosen by the murmur2 hash of the id in UTF-8, as Kafka clients partition by key. This must never
   * change, because it determines where state is stored.
   */
  shardOf(id: string): number {
    return shardOf(Buffer.from(id), this.#topic.shards);
  }

  /** The node that coordinates the id. */
  owner(id: string): number {
    return this.ownerOf(this.shardOf(id));
  }

  ownerOf(shard: number): number {
    return this.#options.storage.shard(this.#topic, shard).owner;
  }

  /**
   * Passes the command to the machine of the id's shard. Replies go to `deliver`, never before this returns.
   * @throws NOT_COORDINATOR, COORDINATOR_LOADING, BACKPRESSURE: nothing was done, and the command may be retried.
   * Anything else is a bug in the machine, such as BATCH_TOO_LARGE for a step with more than 1 MiB of records.
   */
  run(id: string, command: Command): void {
    this.runOn(this.shardOf(id), command);
  }

  /**
   * Returns a promise while the shard's state is loading, for callers that prefer a short wait to COORDINATOR_LOADING.
   * It resolves when the state is loaded or the timeout expires. Waiters resume in call order.
   */
  loading(shard: number, timeoutMs: number): Promise<unknown> | undefined {
    const machine = this.#machines.get(shard);
    return machine?.isLoading ? settlesWithin(this.#options.clock, timeoutMs, machine.loaded) : undefined;
  }

  /** The shards that this node coordinates. */
  shards(): readonly number[] {
    return this.#closing === undefined ? [...this.#machines.keys()] : [];
  }

  /** Like {@link run}, for commands that concern all ids of a shard, such as a listing. */
  runOn(shard: number, command: Command): void {
    const machine = this.#machines.get(shard);
    if (machine === undefined || this.#closing !== undefined)
      throw notCoordinator(this.#options.storage.shard(this.#topic, shard));
    machine.run(command);
  }

  /** Stops accepting commands, lets accepted ones finish, and fails the remaining waiters. */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    this.#timer?.cancel();
    const settled = [...this.#machines.values()].map((machine) => machine.settle());
    await settlesWithin(this.#options.clock, CLOSE_TIMEOUT_MS, Promise.all(settled));
    this.#unfollow();
    for (const { shard } of [...this.#machines.values()]) this.#stopMachine(shard);
  }

  #stopMachine(shard: Shard): void {
    const machine = this.#machines.get(shard.index);
    this.#machines.delete(shard.index);
    machine?.stop(notCoordinator(shard));
  }

  #deliver(out: Out, failure: RobustError | undefined): void {
    try {
      this.#options.deliver(out, failure);
    } catch (err) {
      this.#options.logger.error({ topic: this.#topic.name, err }, 'could not deliver a reply');
    }
  }

  /** All shards share one timer, set for the earliest due time. */
  #scheduleTick(dueAt: number): void {
    if (dueAt === Number.POSITIVE_INFINITY || this.#closing !== undefined) return;
    const { clock, followsWallClock } = this.#options;
    const delay = Math.min(
      Math.max(dueAt - this.#now(), MIN_SLEEP_MS),
      followsWallClock ? MAX_WALL_CLOCK_SLEEP_MS : MAX_SLEEP_MS,
    );
    const wakeAt = clock.monotonic() + delay;
    if (wakeAt >= this.#wakeAt) return;
    this.#timer?.cancel();
    this.#wakeAt = wakeAt;
    this.#timer = clock.timer(delay, () => this.#tickDueMachines());
  }

  #tickDueMachines(): void {
    this.#wakeAt = Number.POSITIVE_INFINITY;
    for (const machine of this.#machines.values()) {
      if (machine.dueAt <= this.#now()) machine.tick();
      this.#scheduleTick(machine.dueAt);
    }
  }
}
