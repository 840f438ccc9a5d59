import {
  type Counter,
  type Histogram,
  isStorageError,
  RobustError,
  type Shard,
  StorageError,
  type Topic,
} from '@robustmq/core';
import type { Service } from '@robustmq/core/internal/cluster';
import { sleep } from '@robustmq/core/internal/runtime';
import { otherNodeIds } from '../net/reachable-nodes.ts';
import { retryUntil } from '../retry-until.ts';
import { CoordinatorHost, ownerFailed } from '../state/coordinator-host.ts';
import { deliverAnswer } from '../state/reply.ts';
import { valueService } from '../state/values.ts';
import { followTopics } from '../topics/follow-topics.ts';
import { INTAKE_ANNOTATION, intakeStartOf } from '../topics/intake-topic.ts';
import { Arrivals } from './arrivals.ts';
import {
  type CancelResult,
  type DelayedCommand,
  type DelayedOut,
  type DelayedState,
  delayedMachine,
  type ListedMessage,
  type PageQuery,
} from './delayed-machine.ts';
import type { DelayedMessagesOptions } from './delayed-options.ts';
import { DueMessageLoader } from './due-message-loader.ts';
import { copiedKey, copyIntake } from './intake-copy.ts';
import type { ShardPort } from './shard-port.ts';

const SERVICE = 'later';
/** How long a request waits for a shard that is loading or moving between nodes. */
const REQUEST_TIMEOUT_MS = 10_000;
const RETRY_MS = 10;
const WATCH_RETRY_MS = 100;
/** How long the cached count of messages waiting on other nodes stays valid. */
const COUNT_TTL_MS = 1000;
const LATENESS_BUCKETS = [0.01, 0.025, 0.05, 0.1, 0.25, 1, 10, 60, 600];

type HostRequest =
  | { readonly type: 'count' }
  | { readonly type: 'cancel'; readonly shard: number; readonly offset: number; readonly key: string }
  | ({ readonly type: 'list'; readonly shard: number } & PageQuery);

/** A shard whose state is loaded on this node. */
interface ServedShard {
  readonly state: DelayedState;
  readonly port: ShardPort;
  readonly arrivals: Arrivals;
  readonly loader: DueMessageLoader;
  /** The running jobs that copy from the intake topic, by the key of the record that stores their progress. */
  readonly copies: Map<string, { readonly topicId: string; readonly stop: AbortController }>;
  readonly stop: AbortController;
}

/**
 * Runs the state machines of the `__later` shards that this node owns, with their background jobs, and forwards
 * requests for other shards to their owners.
 */
export class DelayedHost {
  readonly topic: Topic;
  readonly #options: DelayedMessagesOptions;
  readonly #service: Service<HostRequest, { readonly answer: unknown }>;
  readonly #served = new Map<number, ServedShard>();
  readonly #stop = new AbortController();
  readonly #counters: Readonly<Record<'delivered' | 'postponed' | 'dropped', Counter>>;
  readonly #lateness: Histogram;
  readonly #host: CoordinatorHost<DelayedState, DelayedCommand, DelayedOut>;
  #unregisterService: (() => void) | undefined;
  #remote = { count: 0, askAt: Number.NEGATIVE_INFINITY };

  /** Stored messages are loaded in the background. @throws META_UNAVAILABLE */
  static async open(options: DelayedMessagesOptions): Promise<DelayedHost> {
    const host = new DelayedHost(options, await options.storage.internalTopic('__later'));
    await host.#start();
    return host;
  }

  private constructor(options: DelayedMessagesOptions, topic: Topic) {
    const { storage, clock, logger, metrics } = options;
    this.topic = topic;
    this.#options = options;
    this.#host = new CoordinatorHost({
      storage,
      clock,
      logger,
      metrics,
      self: options.nodes && options.node,
      topic: '__later',
      machine: delayedMachine,
      followsWallClock: true,
      deliver: (out, failure) => this.#onOutput(out, failure),
    });
    this.#service = valueService(options.nodes, SERVICE);
    this.#counters = {
      delivered: metrics.counter('robust_later_delivered_total', 'Delayed messages delivered'),
      postponed: metrics.counter(
        'robust_later_postponed_total',
        'Times a delayed message was due but could not be delivered yet',
      ),
      dropped: metrics.counter('robust_later_dropped_total', 'Delayed messages whose topic was deleted'),
    };
    this.#lateness = metrics.histogram(
      'robust_later_lateness_seconds',
      'Time from when a delayed message is due until it is written to its topic',
      LATENESS_BUCKETS,
    );
  }

  /**
   * The approximate number of waiting messages in the cluster. The counts of other nodes are refreshed in the
   * background.
   */
  get waiting(): number {
    if (this.#options.nodes !== undefined && this.#options.clock.monotonic() >= this.#remote.askAt)
      void this.#refreshRemoteCount();
    return this.#localWaitingCount + this.#remote.count;
  }

  overdue(): [topicId: string, count: number][] {
    return [...this.#served.values()].flatMap(({ state }) => [...state.overdue.byTopicId]);
  }

  /** @throws NOT_COORDINATOR, COORDINATOR_LOADING, NODE_DOWN */
  async list(shard: number, page: PageQuery): Promise<readonly ListedMessage[]> {
    return (await this.#call({ type: 'list', shard, ...page })) as readonly ListedMessage[]; // see #handleRequest
  }

  /** @returns false if the message is no longer waiting. @throws as {@link list}, TIMEOUT */
  async cancel(shard: number, offset: number, key: string): Promise<boolean> {
    return (await this.#call({ type: 'cancel', shard, offset, key })) === 'cancelled';
  }

  async close(): Promise<void> {
    this.#stop.abort();
    this.#unregisterService?.();
    for (const { stop } of this.#served.values()) stop.abort();
    await this.#host.close();
  }

  async #start(): Promise<void> {
    const { metrics } = this.#options;
    await this.#host.open();
    metrics.gauge(
      'robust_later_waiting',
      'Delayed messages waiting in the shards of this node',
      () => this.#localWaitingCount,
    );
    metrics.gauge(
      'robust_later_held',
      'Due messages that are held because their user may no longer write to the topic',
      () => [...this.#served.values()].reduce((sum, { state }) => sum + state.held, 0),
    );
    this.#unregisterService = this.#service.serve(async (request) => ({ answer: await this.#handleRequest(request) }));
    void this.#followTopics();
  }

  get #localWaitingCount(): number {
    let count = 0;
    for (const { state } of this.#served.values()) count += state.size;
    return count;
  }

  #onOutput(out: DelayedOut, failure: RobustError | undefined): void {
    if (out.type === 'answer') deliverAnswer(out, failure);
    else if (out.type === 'serving') {
      this.#served.get(out.shard)?.stop.abort();
      this.#served.delete(out.shard);
      if (failure === undefined && !this.#stop.signal.aborted) this.#serve(out.shard, out.state, out.end);
    } else if (failure !== undefined) return;
    else if (out.type === 'due') this.#served.get(out.shard)?.loader.enqueue(out.due);
    else if (out.type === 'dropped') this.#counters.dropped.value++;
    else if (out.type === 'postponed') this.#postponed(out.count, out.error);
    else if (out.type === 'held')
      this.#options.logger.warn(
        { user: out.user, topic: out.topic },
        'delayed messages are held: their user may no longer write to the topic',
      );
    else {
      this.#counters.delivered.value += out.lateMs.length;
      for (const ms of out.lateMs) this.#lateness.observe(ms / 1000);
    }
  }

  #postponed(count: number, err: unknown): void {
    this.#counters.postponed.value += count;
    this.#options.logger.warn({ err }, 'cannot deliver delayed messages; retrying');
  }

  #serve(index: number, state: DelayedState, from: number): void {
    const { storage, clock, random, logger, authorizer } = this.#options;
    const stop = new AbortController();
    const port: ShardPort = {
      storage,
      clock,
      random,
      logger,
      authorizer,
      shard: storage.shard(this.topic, index),
      dropped: this.#counters.dropped,
      signal: stop.signal,
      run: (command) => this.#run(index, command, stop.signal),
    };
    const jobs = { arrivals: new Arrivals(port, from), loader: new DueMessageLoader(port), copies: new Map() };
    const served: ServedShard = { state, port, stop, ...jobs };
    this.#served.set(index, served);
    for (const topic of storage.topics()) this.#startIntakeCopies(topic, served);
  }

  async #run(shard: number, command: DelayedCommand, signal: AbortSignal): Promise<void> {
    while (!signal.aborted)
      try {
        return this.#host.coordinator?.runOn(shard, command);
      } catch (err) {
        // any other error discards the state, which aborts this loop
        if (!isStorageError(err, 'BACKPRESSURE')) this.#options.logger.debug({ err }, 'a command was rejected');
        await sleep({ clock: this.#options.clock, signal }, RETRY_MS);
      }
  }

  /** Starts copying the shards of an intake topic that map to this shard. */
  #startIntakeCopies(topic: Topic, { port, state, copies }: ServedShard): void {
    if (topic.annotations?.[INTAKE_ANNOTATION] === undefined) return;
    for (let index = 0; index < topic.shards; index++) {
      if (this.#host.coordinator?.shardOf(`${topic.id}/${index}`) !== port.shard.index) continue;
      const source: Shard = port.storage.shard(topic, index);
      const key = copiedKey(source);
      if (copies.has(key)) continue;
      const stop = new AbortController();
      copies.set(key, { topicId: topic.id, stop });
      const signal = AbortSignal.any([port.signal, stop.signal]);
      void copyIntake(source, state.copied.get(key) ?? intakeStartOf(topic, index), { ...port, signal });
    }
  }

  #stopIntakeCopies(topic: Topic, { port, copies }: ServedShard): void {
    for (const [key, { topicId, stop }] of copies) {
      if (topicId !== topic.id) continue;
      stop.abort();
      copies.delete(key);
      void port.run({ type: 'copy', records: [{ key, value: null }] });
    }
  }

  #followTopics(): Promise<void> {
    return followTopics(this.#options, { signal: this.#stop.signal, retryMs: WATCH_RETRY_MS }, ({ type, topic }) => {
      for (const served of this.#served.values())
        if (type === 'deleted') this.#stopIntakeCopies(topic, served);
        else this.#startIntakeCopies(topic, served);
    });
  }

  #call(request: Exclude<HostRequest, { type: 'count' }>): Promise<unknown> {
    const { clock } = this.#options;
    const call = (): Promise<unknown> =>
      this.#host.callOwner(request, {
        local: () => this.#handleRequest(request),
        service: this.#service,
        request: () => request,
        answerOf: ({ answer }) => answer,
      });
    return retryUntil(clock, clock.monotonic() + REQUEST_TIMEOUT_MS, () =>
      call().catch((error: unknown) => {
        throw isStorageError(error, 'NOT_SUPPORTED') ? ownerFailed('it has not opened __later yet', error) : error;
      }),
    );
  }

  /** Throws storage errors, because only those keep their meaning when sent to another node. */
  async #handleRequest(request: HostRequest): Promise<unknown> {
    if (request.type === 'count') return this.#localWaitingCount;
    const where = `__later/${request.shard}`;
    const notLoadedError = (cause?: unknown): StorageError =>
      new StorageError('NOT_OWNER', 'the delayed messages of the shard are not loaded here yet', { where, cause });
    const served = this.#served.get(request.shard);
    if (served === undefined) throw notLoadedError();
    await served.arrivals.caughtUp();
    if (served.stop.signal.aborted) throw notLoadedError();
    const answer = await this.#host
      .request<CancelResult | readonly ListedMessage[]>({ shard: request.shard }, (to) => ({ ...request, to }))
      .catch((error: unknown) => {
        throw error instanceof RobustError && !isStorageError(error) ? notLoadedError(error) : error;
      });
    if (answer === 'busy') throw new StorageError('TIMEOUT', 'the message is being delivered', { where });
    return answer;
  }

  async #refreshRemoteCount(): Promise<void> {
    const { storage, node, clock } = this.#options;
    this.#remote.askAt = Number.POSITIVE_INFINITY;
    const { responses } = await this.#service.callAll(otherNodeIds(storage, node), { type: 'count' });
    const count = responses.reduce((sum, { response }) => sum + Number(response.answer), 0);
    this.#remote = { count, askAt: clock.monotonic() + COUNT_TTL_MS };
  }
}
