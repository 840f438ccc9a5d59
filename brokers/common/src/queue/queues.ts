import { createHash } from 'node:crypto';
import type { StorageAdapter } from '@robustmq/core';
import { type QueueSource, RobustError, type Shard, StorageError, type Topic } from '@robustmq/core';
import { LateReads } from '@robustmq/core/internal/cluster';
import { Loop, Pace } from '@robustmq/core/internal/runtime';
import { servicesOf } from '@robustmq/core/internal/storage';
import { startAfterRestore } from '@robustmq/core/internal/topics';
import type { SkippingRead } from '../log/read-shard.ts';
import { openWhenUsed } from '../state/open-when-used.ts';
import { type HostOptions, StateHost } from '../state/state-host.ts';
import {
  type Ask,
  type CommandType,
  type HeartbeatResult,
  idOf,
  type Outlook,
  type QueueCommand,
  type QueueDetails,
  type QueueFigures,
  type QueuePosition,
  type QueueSummary,
  type ReaderKind,
  type RequestOf,
  type Settlement,
} from './commands.ts';
import { deadLetterTopicOf } from './dead-letter.ts';
import { DeadLetters, type DeadLettersOptions } from './dead-letters.ts';
import { DispatchedQueue } from './dispatched.ts';
import { EntryBudget } from './entry-budget.ts';
import { LetterClaims } from './letter-claims.ts';
import { cleanUpLetterTopics } from './letter-topic.ts';
import { LinkedOffsets } from './linked-offsets.ts';
import { countOffsets } from './offset-ranges.ts';
import { queueClaims } from './queue-claims.ts';
import { QueueHolds } from './queue-holds.ts';
import { queueMachine } from './queue-machine.ts';
import type { Member } from './queue-state.ts';
import { type Receipt, type ReceiveOptions, type Receiver, receive, sourceOf } from './receive.ts';
import type { Source } from './records.ts';
import { type RestoredQueues, restoreQueues, type SavedState } from './saved-queues.ts';
import {
  checkQueueChanges,
  checkQueueName,
  DEFAULT_MAX_DELIVERIES,
  MAX_QUEUE_NAME_BYTES,
  type QueueChanges,
  type QueueSettings,
} from './settings.ts';
import { ShareSource } from './share-source.ts';
import { restoredIn } from './skipped.ts';
import { UnfinishedLetters } from './unfinished-letters.ts';
import type { DeadReason } from './window.ts';

/** How often a node removes positions in deleted topics. */
const CLEANUP_INTERVAL_MS = 600_000;
/** How often it advances the holds of its queues. */
const HOLDS_INTERVAL_MS = 60_000;
/**
 * The timeout for dispatchers that wait for the state to load at startup. It is long because thousands of them retrying
 * each second would slow the load.
 */
const RESUME_TIMEOUT_MS = 15_000;
/** Concurrent lookups of a shard's end offset. */
const MAX_CONCURRENT_LOOKUPS = 16;
/**
 * Used to pick the first shard to read. All consumers share one call counter, and golden-ratio steps reach every shard
 * even for a consumer that makes only every second or tenth call.
 */
const GOLDEN_RATIO = (Math.sqrt(5) - 1) / 2;

type QueuesOptions = HostOptions & Pick<DeadLettersOptions, 'authorizer'>;

/**
 * Queues on the log, for consumers that acknowledge individual messages, and dead letters for all consumers. Any node
 * accepts any call. Each resolves when its effect is durable, and may throw as {@link Ask} describes. Methods that take
 * a queue name also throw QUEUE_INVALID.
 */
export class Queues {
  readonly deadLetters: DeadLetters;
  /** The figures of the queues that this node coordinates. */
  readonly source: QueueSource;
  readonly holds: QueueHolds;
  readonly linkedOffsets: LinkedOffsets;
  readonly unfinishedLetters: UnfinishedLetters;
  readonly #options: HostOptions;
  readonly #letterClaims: LetterClaims;
  readonly #host: StateHost<QueueCommand>;
  /** By queue. Only queues that have late reads. */
  readonly #lateReads = new Map<string, LateReads<SkippingRead>>();
  readonly #counters: Receiver['counters'];
  readonly #stop = new AbortController();
  readonly #cleanup: Loop;
  readonly #holdsLoop: Loop;
  #receiveCount = 0;
  #refCount = 0;

  /**
   * Returns the instance shared by the node and all its brokers, since two machines on one log would not know of each
   * other. Each caller releases it once.
   */
  static acquire(options: QueuesOptions): Queues {
    const services = sharedOn(options.storage);
    services.queues ??= new Queues(options);
    const { queues } = services;
    if (queues.#refCount++ === 0) queues.#openWhenUsed();
    return queues;
  }

  /** The shared instance, without acquiring it. Undefined if nobody holds it. */
  static of(storage: StorageAdapter): Queues | undefined {
    return sharedOn(storage).queues;
  }

  constructor(options: QueuesOptions) {
    const { metrics, clock, logger } = options;
    this.#options = options;
    const round = async (): Promise<void> => {
      await this.cleanUp().catch((err: unknown) => logger.debug({ err }, 'cannot clean up queues now'));
    };
    this.#cleanup = new Loop({ name: 'queue-cleanup', intervalMs: CLEANUP_INTERVAL_MS, clock, logger, round });
    this.deadLetters = new DeadLetters({ ...options, ask: this.#ask });
    const sources = {
      ...options,
      ask: this.#ask,
      list: (filter: RequestOf<'list'>) => this.list('all', filter),
    };
    this.#letterClaims = new LetterClaims(sources, this.deadLetters);
    this.unfinishedLetters = new UnfinishedLetters(sources, this.deadLetters);
    const { readers } = servicesOf(options.storage);
    readers.register('queue', queueClaims(sources));
    readers.register('dead-letter', this.#letterClaims);
    const machine = queueMachine({
      host: { answered: (dying) => void this.deadLetters.write(dying), failed() {} },
      budget: new EntryBudget(),
      shardAt: (source) => this.shardAt(source),
    });
    this.#host = new StateHost<QueueCommand>('__queues', machine, options);
    this.source = new ShareSource(this.#host, options);
    this.linkedOffsets = new LinkedOffsets(this.#host, this.#ask);
    this.holds = new QueueHolds(this.#host, this.#ask, options);
    this.#holdsLoop = new Loop({
      name: 'queue-holds',
      intervalMs: HOLDS_INTERVAL_MS,
      clock,
      logger,
      round: () => this.holds.round(),
    });
    this.#counters = {
      delivered: metrics.counter('robust_queue_delivered_total', 'Messages that queues delivered for the first time'),
      redelivered: metrics.counter('robust_queue_redelivered_total', 'Messages that queues redelivered'),
      expired: metrics.counter('robust_queue_expired_total', 'Expired messages that queues skipped'),
    };
  }

  async release(): Promise<void> {
    if (--this.#refCount > 0) return;
    sharedOn(this.#options.storage).queues = undefined;
    this.#stop.abort();
    void this.#cleanup.stop();
    void this.#holdsLoop.stop();
    await this.#host.close();
  }

  /**
   * Takes messages from the shards, waiting if there are none. Creates the queue if it does not exist.
   * @throws QUEUES_TOO_MANY
   */
  async receive(name: string, shards: readonly Shard[], options: ReceiveOptions): Promise<Receipt> {
    const queue = queueId(name);
    const consumer = digest(options.consumer);
    const poller = options.poller && digest(options.poller);
    // rotate the first shard, so that a busy one cannot starve the others
    const first = Math.floor(((this.#receiveCount++ * GOLDEN_RATIO) % 1) * shards.length);
    return await receive(
      {
        ...this.#options,
        queue,
        ask: this.#ask,
        counters: this.#counters,
        look: (some) => this.#status(queue, some, { ...options, consumer, poller }),
        lateReads: () => this.#lateReadsOf(queue),
      },
      [...shards.slice(first), ...shards.slice(0, first)],
      { ...options, consumer },
    );
  }

  /** Counts the messages that wait for a dead-letter topic, in the dispatched queues that this node coordinates. */
  async *dispatchedDeadLetters(): AsyncIterable<readonly [topicId: string, count: number]> {
    const command = { type: 'figures', queue: '', ofDispatchers: true } as const;
    for await (const queue of this.#host.iterateAll<QueueFigures | undefined>((to) => ({ ...command, to })))
      for (const { topicId, held } of queue?.shards ?? []) yield [topicId, held];
  }

  /** @returns the offsets that the consumer does not hold; all others are settled */
  async settle(
    name: string,
    shard: Shard,
    consumer: string,
    settlements: readonly Settlement[],
  ): Promise<readonly number[]> {
    return await this.#ask(queueId(name), 'settle', { ...sourceOf(shard), consumer: digest(consumer), settlements });
  }

  /** Releases all messages of a consumer that has left, for delivery to others. */
  async releaseAll(name: string, shard: Shard, consumer: string): Promise<void> {
    await this.#ask(queueId(name), 'release', { ...sourceOf(shard), consumer: digest(consumer) });
  }

  /**
   * Records a failed delivery for consumers that keep their own position. Only topics with a dead-letter topic count
   * failures.
   * @returns true if the consumers should skip the message: its dead letter is now guaranteed, and is written once
   * however often this is called
   * @throws also BACKPRESSURE, while there is no capacity to record the failure
   */
  async giveBack(
    kind: Exclude<ReaderKind, 'queue' | 'amqp'>,
    name: string,
    shard: Shard,
    offset: number,
    reason: DeadReason,
  ): Promise<boolean> {
    if (deadLetterTopicOf(shard.topic) === undefined) return false;
    const { maxDeliveries = DEFAULT_MAX_DELIVERIES } = shard.topic.settings;
    const short =
      Buffer.byteLength(name) <= MAX_QUEUE_NAME_BYTES ? name : `${[...name].slice(0, 50).join('')}...${digest(name)}`;
    const answer = await this.#ask(idOf(kind, short.replaceAll('\0', '?')), 'count', {
      ...sourceOf(shard),
      offset,
      reason,
      maxDeliveries,
    });
    if (answer !== 'full') return answer;
    // returning `false` would let a rejected message be skipped without a dead letter
    throw new StorageError('BACKPRESSURE', `there is no capacity to record the failed deliveries of ${short}`, {
      hint: 'Try again. If robust_dead_letter_failures_total rises, the log says why letters cannot be written',
    });
  }

  /**
   * Sets the queue's start offsets in each topic, so that it gets every message from now on.
   * @throws QUEUES_TOO_MANY
   */
  async begin(name: string, topics: readonly Topic[]): Promise<void> {
    await this.#status(
      queueId(name),
      topics.map((topic) => this.#options.storage.shard(topic, 0)),
    );
  }

  /** Creates the queue if it does not exist. @throws QUEUES_TOO_MANY */
  async alter(name: string, changes: QueueChanges): Promise<QueueSettings> {
    checkQueueChanges(changes);
    const answer = await this.#ask(queueId(name), 'alter', { changes });
    if (answer === 'full') throw tooManyQueues();
    if (changes.hold !== undefined) await this.holds.update(queueId(name));
    return answer;
  }

  /** Registers a live consumer that reads `topics`. Null keeps its previous topics. */
  async heartbeat(
    name: string,
    member: Omit<Member, 'topics'>,
    topics: Member['topics'] | null,
  ): Promise<HeartbeatResult> {
    return await this.#ask(queueId(name), 'heartbeat', { member, topics });
  }

  async leave(name: string, member: string): Promise<void> {
    await this.#ask(queueId(name), 'leave', { member });
  }

  /** Omits positions in deleted topics. */
  async describe(name: string): Promise<QueueDetails | undefined> {
    const queue = queueId(name);
    const details = this.#host.isUsed ? await this.#ask(queue, 'describe', {}) : null;
    if (details === null) return undefined;
    const positions: QueuePosition[] = [];
    for (const { skipped, lost = 0, ...position } of details.positions) {
      const shard = this.shardAt(position);
      if (shard === undefined) continue;
      const restored = await restoredIn(shard, skipped);
      const count = countOffsets(restored);
      positions.push({
        ...position,
        floor: Math.min(position.floor, restored[0]?.[0] ?? position.floor),
        available: position.available + count,
        ...(lost > count && { lost: lost - count }),
      });
    }
    return { name: details.name, settings: details.settings, own: details.own, members: details.members, positions };
  }

  /** Lists the queues. With `here`, lists only those that this node coordinates. */
  async list(which: 'all' | 'here', filter: RequestOf<'list'> = {}): Promise<QueueSummary[]> {
    const { storage } = this.#options;
    const topic = storage.topic('__queues');
    if (topic === undefined) return [];
    const shards = which === 'here' ? await this.#host.shards() : storage.shards(topic).map(({ index }) => index);
    const lists = shards.map((shard) =>
      this.#host.requestOwner<QueueCommand & { type: 'list' }, readonly QueueSummary[]>(
        { shard },
        { type: 'list', queue: '', ...filter },
      ),
    );
    return (await Promise.all(lists)).flat();
  }

  /**
   * Continues at this offset, and discards the state of unfinished messages. Dead letters and their retries stay.
   * @throws QUEUE_ACTIVE, QUEUES_TOO_MANY
   */
  async reset(name: string, shard: Shard, offset: number): Promise<void> {
    await this.begin(name, [shard.topic]);
    throwIfRefused(name, await this.#ask(queueId(name), 'reset', { ...sourceOf(shard), offset }));
    await this.#updateHolds(queueId(name));
    for (const listener of this.linkedOffsets.resetListeners) await listener(name, shard, offset);
  }

  /** Deletes the queue, or its state for one topic. @throws QUEUE_UNKNOWN, QUEUE_ACTIVE */
  async delete(name: string, topic?: Topic): Promise<void> {
    const queue = queueId(name);
    let answer: 'done' | 'more' | 'active' | 'unknown' = this.#host.isUsed ? 'more' : 'unknown';
    while (answer === 'more') answer = await this.#ask(queue, 'delete', { topicId: topic?.id });
    throwIfRefused(name, answer);
    await this.#updateHolds(queue);
  }

  /**
   * Removes the state of deleted topics (queue positions and handled dead letters) from the shards that this node
   * coordinates, and frees the dead letters that nobody needs any more.
   * @returns the number of deleted topics found
   */
  async cleanUp(): Promise<number> {
    const { storage } = this.#options;
    let found = 0;
    for (const shard of await this.#host.shards()) {
      const known = await this.#host.request<readonly string[]>({ shard }, (to) => ({ type: 'topics', queue: '', to }));
      for (const topicId of known) {
        if (storage.topicById(topicId) !== undefined || !(await storage.isDeleted(topicId))) continue;
        found++;
        for (let answer = 'more'; answer === 'more';)
          answer = await this.#host.request<'done' | 'more'>({ shard }, (to) => ({
            type: 'forget',
            queue: '',
            topicId,
            to,
          }));
      }
    }
    const isMine = async ({ id }: Topic): Promise<boolean> => (await this.#host.owner(id)) === this.#options.node.id;
    if (this.#host.isUsed) await cleanUpLetterTopics(storage, isMine, (shard) => this.#letterClaims.firstNeeded(shard));
    return found;
  }

  /** See {@link restoreQueues}. */
  restore(saved: SavedState, to: Topic, isDryRun: boolean): Promise<RestoredQueues> {
    return restoreQueues({ ask: this.#ask, storage: this.#options.storage }, saved, to, isDryRun);
  }

  /** For a broker that dispatches a queue's messages itself. */
  dispatched(name: string): DispatchedQueue {
    return new DispatchedQueue(this.#ask, idOf('amqp', name));
  }

  /** Undefined if the topic was deleted. */
  shardAt({ topicId, shard }: Source): Shard | undefined {
    const topic = this.#options.storage.topicById(topicId);
    return topic === undefined || shard >= topic.shards ? undefined : this.#options.storage.shard(topic, shard);
  }

  /** Like {@link shardAt}, also for a deleted topic that can be restored, whose messages consumers may still settle. */
  shardToSettle(source: Source): Shard | undefined {
    const kept = this.#options.storage.keptTopic(source.topicId);
    if (kept === undefined) return this.shardAt(source);
    return source.shard < kept.shards ? this.#options.storage.shard(kept, source.shard) : undefined;
  }

  // the cast is safe because `Ask` pairs each command type with its request and response
  readonly #ask: Ask<CommandType> = (queue, type, request) => {
    this.#scheduleCleanup();
    const timeoutMs = type === 'takeTurn' || type === 'resume' ? RESUME_TIMEOUT_MS : undefined;
    return this.#host.requestOwner(queue, { ...request, type, queue } as never, timeoutMs);
  };

  async #updateHolds(queue: string): Promise<void> {
    if (this.holds.holders().has(queue)) await this.holds.update(queue);
  }

  #lateReadsOf(queue: string): LateReads<SkippingRead> {
    const all = this.#lateReads;
    const reads: LateReads<SkippingRead> =
      all.get(queue) ??
      new LateReads(this.#options.clock, () => {
        if (!reads.isEmpty) all.set(queue, reads);
        else if (all.get(queue) === reads) all.delete(queue);
      });
    return reads;
  }

  async #status(
    queue: string,
    shards: readonly Shard[],
    { defaults, consumer, poller, startsIn, isHttp }: Partial<ReceiveOptions> = {},
  ): Promise<Outlook> {
    const { storage, clock } = this.#options;
    const sources = shards.map(sourceOf);
    const outlook = await this.#ask(queue, 'look', { sources, consumer, poller });
    if (defaults !== undefined && outlook.settings.deadLetterTopic === undefined) {
      const own = (await this.#ask(queue, 'describe', {}))?.own ?? {};
      const changes = Object.fromEntries(Object.entries(defaults).filter(([name]) => !(name in own)));
      if ((await this.#ask(queue, 'alter', { changes })) === 'full') throw tooManyQueues();
      return await this.#status(queue, shards, { poller, startsIn });
    }
    if (isHttp === true && outlook.settings.isHttp !== true) {
      if ((await this.#ask(queue, 'alter', { changes: { isHttp } })) === 'full') throw tooManyQueues();
      return await this.#status(queue, shards, { poller });
    }
    const unread = new Map(
      shards.flatMap(({ topic }, at) => (outlook.windows[at] === null ? [[topic.id, topic]] : [])),
    );
    if (unread.size === 0) return outlook;
    let description: Promise<{ readonly own: QueueChanges } | null> | undefined;
    const startOf = async (shard: Shard): Promise<number> => {
      // what was deleted before the queue began is not its loss; a shard that is down must not hold up the others
      if (outlook.settings.from === 'earliest') return (await shard.offsets().catch(() => undefined))?.logStart ?? 0;
      const offsets = await shard.offsets();
      const restored = startAfterRestore(shard, offsets);
      if (restored === undefined) return offsets.lastStable;
      // the outlook does not say whether `latest` was chosen or is the default
      description ??= this.#ask(queue, 'describe', {});
      return (await description)?.own.from === 'latest' ? offsets.lastStable : restored;
    };
    for (const topic of unread.values()) {
      const given = await startsIn?.(topic);
      const start = async (shard: Shard): Promise<number> => {
        const offset = given?.get(shard.index);
        return offset === undefined ? await startOf(shard) : Math.min(offset, (await shard.offsets()).lastStable);
      };
      const starts = await new Pace(clock).map(storage.shards(topic), start, MAX_CONCURRENT_LOOKUPS);
      if ((await this.#ask(queue, 'begin', { topicId: topic.id, starts })) === 'full') throw tooManyQueues();
    }
    if (outlook.settings.hold === true) await this.holds.update(queue);
    return await this.#ask(queue, 'look', { sources, poller });
  }

  /** Starts the loops. Called on first use, so that a node without queues runs no timer for them. */
  #scheduleCleanup(): void {
    if (this.#refCount <= 0) return;
    this.#cleanup.start();
    this.#holdsLoop.start();
  }

  #openWhenUsed(): void {
    const { storage, clock, logger, nodes } = this.#options;
    // on a standalone node, the first request creates the topic and opens the state
    if (nodes === undefined && !this.#host.isUsed) return;
    void openWhenUsed({
      storage,
      clock,
      signal: this.#stop.signal,
      topic: '__queues',
      open: () => {
        this.#scheduleCleanup();
        return this.#host.shards();
      },
      onError: (err) => logger.debug({ err }, 'queues cannot be opened yet'),
    });
  }
}

export function unknownQueue(name: string): RobustError {
  return new RobustError('QUEUE_UNKNOWN', `there is no queue ${JSON.stringify(name)}`, {
    hint: 'robust-server queue ls lists the queues',
  });
}

function queueId(name: string): string {
  checkQueueName(name);
  return idOf('queue', name);
}

/** Shortens a consumer id of any length, because it is stored with each message that the consumer holds. */
function digest(text: string): string {
  return createHash('sha256').update(text).digest('base64url').slice(0, 12);
}

function throwIfRefused(name: string, answer: 'done' | 'active' | 'unknown'): void {
  if (answer === 'unknown') throw unknownQueue(name);
  if (answer === 'active')
    throw new RobustError('QUEUE_ACTIVE', `the queue ${name} has members`, { hint: 'Stop its consumers first' });
}

function tooManyQueues(): RobustError {
  return new RobustError('QUEUES_TOO_MANY', 'the limit on the number of queues is reached', {
    hint: 'Delete unused queues: robust-server queue delete NAME',
  });
}

/** What this file adds to the services of a node's brokers. */
interface SharedQueues {
  queues?: Queues | undefined;
}

function sharedOn(storage: StorageAdapter): SharedQueues {
  return servicesOf(storage).brokers;
}
