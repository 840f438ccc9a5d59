import {
  type Clock,
  type InternalTopic,
  type Logger,
  type Metrics,
  type Nodes,
  RobustError,
  type StorageAdapter,
} from '@robustmq/core';
import { askOwner } from './ask-owner.ts';
import { Coordinator } from './coordinator.ts';
import { Lazy } from './lazy.ts';
import type { Machine } from './machine.ts';
import { type Answer, deliverAnswer, type Reply } from './reply.ts';
import { decodeValue, encodeValue } from './values.ts';

/** How long a request waits for its state to be read; after that its client is told so, and tries again. */
const PATIENCE_MS = 1000;

export interface HostOptions {
  readonly storage: StorageAdapter;
  readonly node: { readonly id: number };
  readonly nodes?: Nodes | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
}

/** A command is about one id, or about all of a shard. */
export type Where = string | { readonly shard: number };

/** What another node says: the answer, or why there is none now. */
type Told = { readonly answer: unknown } | { readonly refusal: string };

/** The machines of one internal topic on this node. As long as nobody has used them there is no topic, either. */
export class StateHost<Command> {
  readonly #options: HostOptions;
  readonly #topic: InternalTopic;
  readonly #coordinator: Lazy<Coordinator<unknown, Command, Answer>>;
  readonly #unserve: (() => void) | undefined;
  #isClosed = false;

  constructor(topic: InternalTopic, machine: Machine<unknown, Command, Answer>, options: HostOptions) {
    this.#options = options;
    this.#topic = topic;
    this.#coordinator = new Lazy(() => Coordinator.open({ ...options, topic, machine, deliver: deliverAnswer }));
    this.#unserve = options.nodes?.serve(this.#service, async (request) => encodeValue(await this.#answer(request)));
  }

  /** False until the first command on any node: then there is nothing to ask. */
  get isUsed(): boolean {
    return this.#options.storage.topic(this.#topic) !== undefined;
  }

  /** This node is isolated, and other nodes can take over its part of the state. */
  get isCutOff(): boolean {
    const { storage } = this.#options;
    if (storage.isIsolated?.() !== true) return false;
    const topic = storage.topic(this.#topic);
    return topic === undefined || storage.outlivesNode?.(topic) === true;
  }

  /** Parts of the state that this node answers for; from now on their time-outs run. @throws META_UNAVAILABLE */
  async shards(): Promise<readonly number[]> {
    return this.isUsed ? (await this.#open()).shards() : [];
  }

  isLoading(shard: number): boolean {
    return this.#coordinator.value?.loading(shard, 0) !== undefined;
  }

  /** The node that answers for the id. @throws META_UNAVAILABLE */
  async owner(id: string): Promise<number> {
    return (await this.#open()).owner(id);
  }

  /** For a command that has no answer. @throws NOT_COORDINATOR, COORDINATOR_LOADING, BACKPRESSURE */
  run(id: string, command: Command): void {
    this.#coordinator.value?.run(id, command);
  }

  /**
   * Gives a command, and resolves when the answer's ground is durable. Once the topic is open, commands take effect in the order of the calls.
   * @throws as {@link run}; META_UNAVAILABLE
   */
  async request<A>(where: Where, command: (to: Reply<A>) => Command, patienceMs: number = PATIENCE_MS): Promise<A> {
    if (this.isCutOff)
      throw new RobustError('NOT_COORDINATOR', 'this node is isolated from its cluster', { retryable: true });
    const coordinator = this.#coordinator.value ?? (await this.#open());
    const shard = typeof where === 'string' ? coordinator.shardOf(where) : where.shard;
    const loading = coordinator.loading(shard, patienceMs);
    if (loading !== undefined) await loading;
    return new Promise((answered, failed) => coordinator.runOn(shard, command({ answered, failed })));
  }

  /** The same of all shards of this node. */
  async requestAll<A>(command: (to: Reply<readonly A[]>) => Command): Promise<A[]> {
    const answers = (await this.shards()).map((shard) => this.request({ shard }, command));
    return (await Promise.all(answers)).flat();
  }

  /** The same on whichever node answers for the id; command and answer are plain values. @throws as {@link Nodes.call}, too */
  async requestOwner<C extends Command & { readonly to: Reply<A> }, A>(
    id: Where,
    command: Omit<C, 'to'>,
    patienceMs?: number,
  ): Promise<A> {
    const { nodes, node, clock } = this.#options;
    const coordinator = await this.#open();
    const owner = (): number => (typeof id === 'string' ? coordinator.owner(id) : coordinator.ownerOf(id.shard));
    if (nodes === undefined || owner() === node.id) return this.#requestPlain(id, command, patienceMs);
    const bytes = await askOwner({ nodes, clock, owner, service: this.#service }, encodeValue({ id, command }));
    // as #answer has made it
    const told = bytes === undefined ? { refusal: 'it has moved' } : (decodeValue(bytes) as Told);
    if ('answer' in told) return told.answer as A;
    throw new RobustError('NOT_COORDINATOR', `the coordinator does not answer: ${told.refusal}`, { retryable: true });
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#unserve?.();
    await (await this.#coordinator.opened())?.close();
  }

  /** The name is from when Kafka alone used this: nodes of two versions must agree on it. */
  get #service(): string {
    return `kafka.${this.#topic}`;
  }

  async #open(): Promise<Coordinator<unknown, Command, Answer>> {
    if (this.#isClosed) throw new RobustError('NOT_COORDINATOR', 'this node stops');
    return this.#coordinator.get();
  }

  #requestPlain<A>(id: Where, command: object, patienceMs?: number): Promise<A> {
    // requestOwner has asked for all of a command but `to`
    return this.request<A>(id, (to) => ({ ...command, to }) as Command, patienceMs);
  }

  #answer(request: Uint8Array): Promise<Told> {
    // as requestOwner has made it
    const { id, command } = decodeValue(request) as { id: Where; command: object };
    return this.#requestPlain(id, command).then(
      (answer) => ({ answer }),
      (error: unknown) => ({ refusal: String(error) }),
    );
  }
}
