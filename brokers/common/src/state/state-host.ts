import {
  type Clock,
  type InternalTopic,
  type Logger,
  type Metrics,
  type Nodes,
  RobustError,
  type StorageAdapter,
} from '@robustmq/core';
import type { Service } from '@robustmq/core/internal/cluster';
import { Pace, settlesWithin } from '@robustmq/core/internal/runtime';
import type { Coordinator } from './coordinator.ts';
import { CoordinatorHost, ownerFailed, type Where } from './coordinator-host.ts';
import type { Machine } from './machine.ts';
import { type Answer, deliverAnswer, type Reply } from './reply.ts';
import { valueService } from './values.ts';

/** How long a request waits for state to load before it fails with a retryable error. */
const LOAD_TIMEOUT_MS = 1000;
const TIME_SLICE_MS = 2;
/** A reply waits for pending writes, and a listing must not hang with a disk. */
const LISTING_TIMEOUT_MS = 1200;

export interface HostOptions {
  readonly storage: StorageAdapter;
  readonly node: { readonly id: number };
  readonly nodes?: Nodes | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
}

interface RemoteRequest {
  readonly id: Where;
  readonly command: object;
}

/** A remote node's response: the reply, or why there is none now. */
type RemoteResponse = { readonly answer: unknown } | RemoteFailure;

interface RemoteFailure {
  readonly error: RobustError;
  /** The error as text, which the caller quotes. */
  readonly refusal: string;
}

/** Hosts the machines of one internal topic on this node. The topic is created on first use. */
export class StateHost<Command> {
  readonly #options: HostOptions;
  readonly #topic: InternalTopic;
  readonly #host: CoordinatorHost<unknown, Command, Answer>;
  readonly #service: Service<RemoteRequest, RemoteResponse>;
  readonly #unregisterService: () => void;
  #isClosed = false;

  constructor(topic: InternalTopic, machine: Machine<unknown, Command, Answer>, options: HostOptions) {
    this.#options = options;
    this.#topic = topic;
    const self = options.nodes && options.node.id;
    this.#host = new CoordinatorHost({ ...options, self, topic, machine, deliver: deliverAnswer });
    // the `kafka.` prefix must stay for all protocols, because nodes of different versions have to agree on the name
    this.#service = valueService(options.nodes, `kafka.${topic}`);
    this.#unregisterService = this.#service.serve((request) => this.#handleRequest(request));
  }

  /** False until the first command on any node. Until then there is no state to query. */
  get isUsed(): boolean {
    return this.#host.isUsed;
  }

  /** This node is isolated, and other nodes can take over its part of the state. */
  get isCutOff(): boolean {
    const { storage } = this.#options;
    if (!storage.placement.isIsolated()) return false;
    const topic = storage.topic(this.#topic);
    return topic === undefined || storage.placement.outlivesNode(topic);
  }

  /**
   * The shards that this node coordinates. Calling this loads their state, which starts their timers.
   * @throws META_UNAVAILABLE
   */
  async shards(): Promise<readonly number[]> {
    return this.isUsed ? (await this.#open()).shards() : [];
  }

  isLoading(shard: number): boolean {
    return this.#host.coordinator?.loading(shard, 0) !== undefined;
  }

  /** The node that coordinates the id. @throws META_UNAVAILABLE */
  async owner(id: string): Promise<number> {
    return (await this.#open()).owner(id);
  }

  /** Runs a command that has no reply. @throws NOT_COORDINATOR, COORDINATOR_LOADING, BACKPRESSURE */
  run(id: string, command: Command): void {
    this.#host.coordinator?.run(id, command);
  }

  /**
   * Runs a command, and resolves when the state that its reply depends on is durable. Once the topic is open, commands
   * take effect in call order.
   * @throws as {@link run}; META_UNAVAILABLE
   */
  request<A>(where: Where, command: (to: Reply<A>) => Command, timeoutMs: number = LOAD_TIMEOUT_MS): Promise<A> {
    if (this.isCutOff)
      return Promise.reject(
        new RobustError('NOT_COORDINATOR', 'this node is isolated from its cluster', { retryable: true }),
      );
    if (this.#isClosed && this.#host.coordinator === undefined) return Promise.reject(stopping());
    return this.#host.request(where, command, timeoutMs);
  }

  /** Like `request`, on every shard of this node. */
  async requestAll<A>(command: (to: Reply<readonly A[]>) => Command): Promise<A[]> {
    const answers = (await this.shards()).map((shard) => this.request({ shard }, command));
    return (await Promise.all(answers)).flat();
  }

  /**
   * Like `requestAll`, for long replies, which it yields in time slices. Yields nothing while the node is cut off.
   * @throws the failure of a shard, after the replies of the others
   */
  async *iterateAll<A>(command: (to: Reply<Iterable<A>>) => Command): AsyncGenerator<A> {
    if (this.isCutOff) return;
    const pace = new Pace(this.#options.clock, TIME_SLICE_MS);
    const ask = async (shard: number): Promise<Iterable<A>> => {
      const reply = this.request({ shard }, command);
      if (await settlesWithin(this.#options.clock, LISTING_TIMEOUT_MS, reply)) return await reply;
      throw new RobustError('NOT_COORDINATOR', `shard ${shard} of ${this.#topic} does not answer`, { retryable: true });
    };
    const replies = await Promise.allSettled((await this.shards()).map(ask));
    for (const reply of replies)
      for (const item of reply.status === 'fulfilled' ? reply.value : []) {
        yield item;
        const turn = pace.step();
        if (turn !== undefined) await turn;
      }
    for (const reply of replies) if (reply.status === 'rejected') throw reply.reason;
  }

  /**
   * Like `request`, on whichever node coordinates the id. Command and reply must be plain values.
   * @throws also as {@link Nodes.call}
   */
  async requestOwner<C extends Command & { readonly to: Reply<A> }, A>(
    id: Where,
    command: Omit<C, 'to'>,
    timeoutMs?: number,
  ): Promise<A> {
    await this.#open();
    return await this.#host.callOwner(id, {
      local: () => this.#requestPlain<A>(id, command, timeoutMs),
      service: this.#service,
      request: () => ({ id, command }),
      answerOf(response) {
        if ('answer' in response) return response.answer as A;
        throw ownerFailed(response.refusal, response.error);
      },
    });
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#unregisterService();
    await this.#host.close();
  }

  async #open(): Promise<Coordinator<unknown, Command, Answer>> {
    if (this.#isClosed) throw stopping();
    return this.#host.open();
  }

  #requestPlain<A>(id: Where, command: object, timeoutMs?: number): Promise<A> {
    // requestOwner takes every field of the command except `to`
    return this.request<A>(id, (to) => ({ ...command, to }) as Command, timeoutMs);
  }

  #handleRequest({ id, command }: RemoteRequest): Promise<RemoteResponse> {
    return this.#requestPlain(id, command).then(
      (answer) => ({ answer }),
      (error: unknown) => ({
        error: error instanceof RobustError ? error : new RobustError('IO_ERROR', String(error)),
        refusal: String(error),
      }),
    );
  }
}

function stopping(): RobustError {
  return new RobustError('NOT_COORDINATOR', 'this node is stopping');
}
