/**
 * A node's handle to a queue. When the queue moves to another serving node, the handle follows it and reattaches its
 * consumers.
 */
import { type RecordToWrite, RobustError, StorageError, type Topic } from '@robustmq/core';
import type { HandoverFollower } from '@robustmq/core/internal/cluster';
import { Backoff, sleep } from '@robustmq/core/internal/runtime';
import { AmqpError } from '../errors.ts';
import type { Message } from '../model/message.ts';
import type { Consumer, PublishSink, QueueCounts, Subscription } from '../model/port.ts';
import type { QueueIdentity, StoredQueue } from '../model/stored-queue.ts';
import { toRecord } from '../record/record.ts';
import type { QueueServices } from './backing.ts';
import { QueueMovedError, type QueueServer } from './dispatcher.ts';
import { InFlight } from './in-flight.ts';
import { LogBacking } from './log-backing.ts';
import { LogWriter } from './log-writer.ts';
import { MemoryBacking } from './memory-backing.ts';
import { waitForOpenTransactions } from './open-transactions.ts';
import { QueueGuard } from './queue-guard.ts';
import { Relay } from './relay.ts';
import { countsAt } from './remote-counts.ts';
import { consumerTimeoutIn, refusesWhenFull, rulesOf } from './rules.ts';
import { ServedQueue } from './served.ts';
import type { QueueSpec } from './spec.ts';
import { Stream } from './stream.ts';
import { topicOfQueue, withKeyFor } from './topics.ts';
import { unappliedConsumerArguments } from './unapplied.ts';

/** How long a call waits for a queue that is moving between nodes. */
const CALL_TIMEOUT_MS = 30_000;
/** How long a call waits for the queue's topic, which an operator may have deleted. */
const TOPIC_TIMEOUT_MS = 5000;
const RETRY_MS = 20;
const MAX_RETRY_MS = 500;
/** How often a relay checks that its target node still owns the queue. */
const POLL_INTERVAL_MS = 500;
/** RabbitMQ 4's quorum queues prefer messages above this priority. Those of RabbitMQ 3, like ours, do not. */
const MAX_NORMAL_PRIORITY = 4;

interface AttachedConsumer {
  readonly consumer: Consumer;
  isStarted: boolean;
  /** Undefined while the consumer waits to be reattached to the queue's next server. */
  subscription: Subscription | undefined;
}

export class QueueHandle implements StoredQueue {
  readonly topicName: string;
  readonly #shared: QueueServices;
  readonly #spec: QueueSpec;
  readonly #onClosed: (stopped: Promise<void>) => void;
  readonly #writer: LogWriter | undefined;
  readonly #inFlight = new InFlight(() => this.#shared.losses.refused(this.#spec.identity));
  readonly #attached = new Set<AttachedConsumer>();
  #topic: Topic | undefined;
  #unfollow: (() => void) | undefined;
  #removeGuard: (() => void) | undefined;
  #server: QueueServer | undefined;
  #stopping: Promise<unknown> = Promise.resolve();
  #isAttaching = false;
  #isClosed = false;

  /** `closed` is called when the handle closes, with a promise that resolves when the queue's state is stored. */
  constructor(shared: QueueServices, spec: QueueSpec, closed: (stopped: Promise<void>) => void) {
    const { identity } = spec;
    this.#shared = shared;
    this.#spec = spec;
    this.#onClosed = closed;
    this.topicName = identity.node === undefined ? topicOfQueue(identity) : '';
    if (identity.node === undefined) this.#writer = new LogWriter(shared, spec);
    if (identity.node === shared.node.id) this.#server = new ServedQueue(shared, spec, new MemoryBacking(shared, spec));
    this.findTopic();
  }

  /** The queue, if this node serves it. */
  get served(): ServedQueue | undefined {
    return this.#server instanceof ServedQueue ? this.#server : undefined;
  }

  get stream(): Stream | undefined {
    return this.#server instanceof Stream ? this.#server : undefined;
  }

  get identity(): QueueIdentity {
    return this.#spec.identity;
  }

  get isStream(): boolean {
    return this.#spec.rules.type === 'stream';
  }

  get consumerTimeoutMs(): number | undefined {
    return consumerTimeoutIn(this.#spec.identity.arguments);
  }

  argumentsChanged(): void {
    const before = this.#spec.rules;
    this.#spec.rules = rulesOf(this.#spec.identity);
    this.served?.rulesChanged(before);
    this.updateClaim();
  }

  /** Call this when the queue's rules or its topic have changed. */
  updateClaim(): void {
    const { storage, claims, node } = this.#shared;
    const topic = this.#topic && storage.topicById(this.#topic.id);
    if (topic !== undefined && storage.ownerOf(topic, 0).node === node.id)
      claims.ensure(topic, this.#spec, () => !this.#isClosed);
  }

  /** Call this when a topic with the queue's topic name is created or deleted. */
  findTopic(): void {
    const shared = this.#shared;
    const writer = this.#writer;
    const topic = shared.storage.topic(this.topicName);
    if (writer === undefined || this.#isClosed || topic?.id === this.#topic?.id) return;
    this.#unfollow?.();
    this.#unfollow = undefined;
    this.#topic = topic;
    this.#installGuard(topic);
    this.#setServer(
      topic && this.#spec.rules.type === 'stream' ? new Stream(shared, this.#spec, topic, writer) : undefined,
    );
    if (topic === undefined) return;
    const isStream = this.#spec.rules.type === 'stream';
    const follower: HandoverFollower = {
      gained: ({ index }) => {
        if (index !== 0) return;
        shared.claims.ensure(topic, this.#spec, () => !this.#isClosed);
        if (!isStream)
          this.#setServer(new ServedQueue(shared, this.#spec, new LogBacking(shared, this.#spec, topic, writer)));
      },
      leaving: async ({ index }) => {
        if (index === 0) await this.served?.leave();
      },
      lost: ({ index }) => {
        if (index === 0 && !isStream) this.#setServer(undefined);
      },
    };
    this.#unfollow = shared.storage.follow(topic, follower);
  }

  enqueue(message: Message, sink: PublishSink, token: number): Promise<void> | undefined {
    if (this.#spec.rules.type === 'quorum' && (message.properties.priority ?? 0) > MAX_NORMAL_PRIORITY)
      this.#shared.unapplied.report('message', this.identity, ['priority']);
    const target = this.#isClosed
      ? undefined
      : refusesWhenFull(this.#spec.rules)
        ? this.#resolveServer()
        : (this.#writer ?? this.#resolveServer());
    const inFlightToken = this.#inFlight.add(sink, token);
    if (target === undefined) return void this.#inFlight.published(inFlightToken, 'refused');
    return target.enqueue(message, this.#inFlight, inFlightToken);
  }

  recordOf(message: Message): { readonly shard: number; readonly record: RecordToWrite } {
    const { storage, clock } = this.#shared;
    const record = withKeyFor(
      this.#shared,
      storage.topic(this.topicName),
      toRecord(message, this.#spec.identity.name, clock.wall()),
    );
    return { shard: Math.min(message.properties.priority ?? 0, this.#spec.rules.maxPriority), record };
  }

  counts(options?: Parameters<StoredQueue['counts']>[0]): Promise<QueueCounts> {
    return this.#call(async (server) => {
      if (options?.isUse !== false) server.renew();
      if (options?.afterTransactions && this.#topic) await waitForOpenTransactions(this.#shared.storage, this.#topic);
      const { totals, ...counts } = await server.counts(options?.flush);
      return options?.withTotals && totals ? { ...counts, totals } : counts;
    });
  }

  purge(): Promise<number> {
    return this.#call((server) => server.purge());
  }

  get(options: { readonly noAck: boolean }): ReturnType<StoredQueue['get']> {
    return this.#call((server) => server.get(options));
  }

  async consume(consumer: Consumer): Promise<Subscription> {
    if (consumer.isBrowsing && this.#spec.rules.type !== 'stream')
      throw new AmqpError('NOT_IMPLEMENTED', `queue '${this.#spec.identity.name}' cannot be browsed: use a stream`);
    // a consumer that passes an offset also expects messages to stay in the queue
    if (consumer.arguments.has('x-stream-offset') && this.#spec.rules.type !== 'stream')
      throw new AmqpError(
        'PRECONDITION_FAILED',
        `invalid arg 'x-stream-offset' for queue '${this.#spec.identity.name}': only a stream has offsets`,
      );
    const attached: AttachedConsumer = { consumer, isStarted: false, subscription: undefined };
    await this.#call((server) => this.#attach(attached, server, true));
    const unapplied = unappliedConsumerArguments(this.#spec.rules, consumer.arguments);
    this.#shared.unapplied.report('consumer', this.identity, unapplied);
    return {
      pump: () => {
        attached.isStarted = true;
        attached.subscription?.pump();
      },
      cancel: async () => {
        if (this.#attached.delete(attached)) await attached.subscription?.cancel();
      },
    };
  }

  close(): void {
    const attached = [...this.#attached];
    if (this.#server instanceof Relay) this.#server.isQueueDeleted = true;
    this.stop();
    this.#installGuard(undefined);
    for (const { consumer } of attached) consumer.cancelled();
  }

  /** Like `close`, but for node shutdown: consumers are not notified. */
  stop(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#attached.clear();
    this.#unfollow?.();
    this.#setServer(undefined);
    this.#onClosed(this.#stopping.then(() => {}));
  }

  /** Every queue has a guard, because a policy can set a limit at any time. It runs only if the topic asks for it. */
  #installGuard(topic: Topic | undefined): void {
    this.#removeGuard?.();
    if (topic === undefined) return;
    const guard = new QueueGuard(this.#shared, this.#spec, () => this.#countsForGuard());
    this.#removeGuard = this.#shared.storage.guardAppends(topic, guard);
  }

  /**
   * The queue's counts for its `QueueGuard`. Unlike {@link counts}, this does not wait for messages in flight, because
   * they are themselves waiting for the guard.
   */
  async #countsForGuard(): Promise<QueueCounts> {
    const { id, name } = this.#spec.identity;
    try {
      const server = this.#resolveServer();
      if (server === undefined) throw new QueueMovedError('no node serves it');
      return await (server instanceof Relay ? countsAt(this.#shared, server.node, id) : server.counts());
    } catch (cause) {
      const details = { cause, retryable: !this.#isClosed };
      throw new StorageError(
        this.#isClosed ? 'CLOSED' : 'NODE_DOWN',
        `the queue '${name}' cannot be counted now`,
        details,
      );
    }
  }

  #setServer(server: QueueServer | undefined): void {
    const before = this.#server;
    this.#server = server;
    if (before !== undefined) this.#stopping = Promise.all([this.#stopping, before.stop()]).then(() => {});
    for (const attached of this.#attached) attached.subscription = undefined;
    if (this.#attached.size > 0) void this.#reattach();
  }

  /** Returns the local server of the queue or a relay to the remote one. Undefined while no node serves the queue. */
  #resolveServer(): QueueServer | undefined {
    if (this.#topic === undefined) this.findTopic();
    if (this.#server !== undefined || this.#isClosed) return this.#server;
    const node = this.#owner();
    if (node === undefined || node === this.#shared.node.id) return undefined;
    const relay: Relay = new Relay(this.#shared, this.#spec.identity.id, this.topicName, node, () => {
      if (this.#server === relay) this.#setServer(undefined);
    });
    const poll = (): void => {
      if (this.#server !== relay) return;
      if (this.#owner() === node) this.#shared.clock.timer(POLL_INTERVAL_MS, poll);
      else this.#setServer(undefined);
    };
    this.#server = relay;
    poll();
    return relay;
  }

  #owner(): number | undefined {
    const { storage } = this.#shared;
    const topic = this.#topic && storage.topicById(this.#topic.id);
    return this.#spec.identity.node ?? (topic && storage.ownerOf(topic, 0).node);
  }

  /**
   * Runs `call` on the queue's server, and retries while the queue is moving.
   * @throws NOT_FOUND if the queue is deleted or no node serves it before the timeout; any error from the queue itself
   */
  async #call<Result>(call: (server: QueueServer) => Promise<Result>): Promise<Result> {
    const { clock } = this.#shared;
    const { name, vhost } = this.#spec.identity;
    const where = `queue '${name}' in vhost '${vhost}'`;
    await this.#inFlight.settled();
    const since = clock.monotonic();
    const backoff = new Backoff(RETRY_MS, MAX_RETRY_MS);
    while (!this.#isClosed) {
      const hasTopic = this.#writer === undefined || this.#topic !== undefined;
      let why = hasTopic ? 'no node serves it' : `its topic ${this.topicName} is gone`;
      try {
        const server = this.#resolveServer();
        if (server !== undefined) return await call(server);
      } catch (error) {
        if (error instanceof AmqpError || !(error instanceof QueueMovedError || error instanceof RobustError))
          throw error;
        why = error.message;
      }
      if (clock.monotonic() - since >= (hasTopic ? CALL_TIMEOUT_MS : TOPIC_TIMEOUT_MS))
        throw new AmqpError('NOT_FOUND', `${where} is unavailable: ${why}`);
      await sleep({ clock }, backoff.next());
    }
    throw new AmqpError('NOT_FOUND', `no ${where}`);
  }

  async #attach(attached: AttachedConsumer, server: QueueServer, isNew = false): Promise<void> {
    const subscription = await server.consume(attached.consumer);
    if (this.#server !== server) throw new QueueMovedError('it has moved');
    attached.subscription = subscription;
    if (isNew) this.#attached.add(attached);
  }

  /** Retries until all consumers are reattached. Never rejects. */
  async #reattach(): Promise<void> {
    if (this.#isAttaching) return;
    this.#isAttaching = true;
    const next = (): AttachedConsumer | undefined =>
      [...this.#attached].find(({ subscription }) => subscription === undefined);
    const backoff = new Backoff(RETRY_MS, MAX_RETRY_MS);
    while (next() !== undefined) {
      await sleep({ clock: this.#shared.clock }, backoff.next());
      const server = this.#resolveServer();
      for (const attached of this.#attached) {
        if (server === undefined || server !== this.#server) break;
        if (attached.subscription === undefined) await this.#attachOne(attached, server);
      }
    }
    this.#isAttaching = false;
  }

  async #attachOne(attached: AttachedConsumer, server: QueueServer): Promise<void> {
    try {
      await this.#attach(attached, server);
      if (!this.#attached.has(attached)) await attached.subscription?.cancel();
      else if (attached.isStarted) attached.subscription?.pump();
    } catch (error) {
      // another consumer has become the exclusive one meanwhile
      if (error instanceof AmqpError && this.#attached.delete(attached)) attached.consumer.cancelled();
    }
  }
}
