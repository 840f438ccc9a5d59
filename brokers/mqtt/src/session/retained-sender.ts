import { EMPTY_SET, type LazySet, withMember } from '@robustmq/broker-common/internal/runtime';
import type { Filterable } from '@robustmq/broker-common/internal/topics';
import type { Shard, Timer } from '@robustmq/core';
import { Pace, settlesWithin } from '@robustmq/core/internal/runtime';
import { Match, type Subscription, subscriptionWants } from '../fanout/subscription.ts';
import type { RetainedMessage } from '../retained/retained-records.ts';
import type { MqttServices } from '../services.ts';
import type { Outbound } from './outbox.ts';
import type { Positions } from './records.ts';
import type { Session } from './session.ts';

/**
 * Limits the total length of the filters that a stored session lists as awaiting retained messages, since the session
 * is one record.
 */
const MAX_UNFINISHED_LENGTH = 65_536;
const TIME_SLICE_MS = 2;
const LATE_POLL_MS = 250;
/** How long a SUBACK waits for the lookup of retained messages, which stalls during a failover. */
const LOOKUP_TIMEOUT_MS = 500;

type Pieces = AsyncGenerator<readonly RetainedMessage[]>;

export interface RetainedSink {
  /** Resolves to true when the queue has capacity, or to false when the connection has ended. */
  room(): Promise<boolean>;
  /** @returns false when the client may not read the message */
  take(outbound: Outbound): boolean;
  /** Whether the subscription gets the message from the live feed instead. */
  leaveToFeed(subscription: Subscription, message: RetainedMessage): Promise<boolean>;
}

/** The retained messages of one subscription. */
interface Job {
  readonly subscription: Subscription;
  /** The subscription is new and has asked for no history, so its live messages were all published after it. */
  readonly startsNow?: boolean;
  /** Names that an earlier connection left in flight. */
  readonly inFlight: ReadonlySet<string | undefined> | undefined;
  /**
   * The name of the last retained message that has left the client's queue, or '' if none has. Undefined if no
   * persistent session tracks this job.
   */
  sent: string | undefined;
  /** How many of the job's messages are in the client's queue. */
  queued: number;
  /** All its messages have been read, except those of `late` topics. */
  isRead: boolean;
  /** If set, only the messages of the topics with these ids are still to be sent. */
  topicIds?: ReadonlySet<string> | undefined;
  /** The topics that the lookup left out because their store is slow, by id, and whether each is ready now. */
  late?: Map<string, () => boolean>;
  /** Set if the lookup began before the SUBACK. */
  lookup?: { readonly first: Promise<IteratorResult<readonly RetainedMessage[]>>; readonly rest: Pieces } | undefined;
}

/**
 * Sends retained messages to one client, one subscription at a time, and tracks which ones a persistent session has yet
 * to receive.
 */
export class RetainedSender {
  readonly #session: Session;
  readonly #services: Pick<MqttServices, 'retained' | 'clock' | 'logger'>;
  readonly #sink: RetainedSink;
  readonly #waiting: Job[] = [];
  /** The unfinished jobs of a persistent session, by filter, in sending order. */
  readonly #unfinishedJobs = new Map<string, Job>();
  /** The jobs that have late topics. */
  #lateJobs: LazySet<Job> = EMPTY_SET;
  #latePoll: Timer | undefined;
  #isSending = false;

  constructor(session: Session, services: Pick<MqttServices, 'retained' | 'clock' | 'logger'>, sink: RetainedSink) {
    this.#session = session;
    this.#services = services;
    this.#sink = sink;
  }

  /** Whether live messages stay in the log, because they must follow the retained ones. */
  holdsBack(shard: Shard | undefined): boolean {
    if (shard !== undefined && this.#lateJobs.size > 0)
      for (const { late } of this.#lateJobs) if (late?.has(shard.topic.id)) return true;
    return this.#isBusy;
  }

  get #isBusy(): boolean {
    return this.#isSending || this.#waiting.length > 0;
  }

  /**
   * The SUBACK must wait for the promise. A later lookup would also find a message that was published after the SUBACK,
   * and the client would get it as retained. To bound memory, only the first piece of one subscription is read this
   * early. Never rejects.
   */
  async add(subscription: Subscription, startsNow: boolean): Promise<void> {
    const isPersistent = subscription.qos > 0 && this.#session.client.expiry > 0;
    const sent = isPersistent ? '' : undefined;
    const job: Job = { subscription, startsNow, inFlight: undefined, sent, queued: 0, isRead: false };
    const isFirst = !this.#isBusy;
    this.#add(job);
    if (!isFirst) return;
    const rest = this.#find(job);
    job.lookup = { first: rest.next(), rest };
    // a failure is reported when the job runs
    const settled = job.lookup.first.catch(() => {});
    await settlesWithin(this.#services.clock, LOOKUP_TIMEOUT_MS, settled);
  }

  /** Ends a lookup whose messages will not be sent. */
  close(): void {
    this.#latePoll?.cancel();
    this.#lateJobs = EMPTY_SET;
    for (const { lookup } of this.#waiting) lookup?.rest.return(undefined).catch(() => {});
  }

  /** Continues where an earlier connection stopped. */
  resume(
    { retainedOwed = [], retainedTopics, retainedSent }: Positions,
    subscriptions: ReadonlyMap<string, Subscription>,
  ): void {
    if (retainedOwed.length === 0) return;
    const inFlight = new Set([...this.#session.outbox.inFlight()].map(({ retained }) => retained));
    const topicsByFilter = new Map(retainedTopics?.map(([filter, ids]) => [filter, new Set(ids)]));
    for (const filter of retainedOwed) {
      const topicIds = topicsByFilter.get(filter);
      const subscription = subscriptions.get(filter);
      const sent = retainedSent?.filter === filter ? retainedSent.name : '';
      if (subscription !== undefined) this.#add({ subscription, inFlight, sent, topicIds, queued: 0, isRead: false });
    }
  }

  unsubscribed(filter: string): void {
    this.#unfinishedJobs.delete(filter);
    if (this.#dropLateJob(filter)) queueMicrotask(() => this.#session.closed || this.#session.pump());
  }

  start(): void {
    if (!this.#isSending && this.#waiting.length > 0) void this.#run();
  }

  /** The progress that a persistent session stores. Only one filter is recorded as partly sent. */
  progress(): Pick<Positions, 'retainedOwed' | 'retainedTopics' | 'retainedSent'> | undefined {
    if (this.#unfinishedJobs.size === 0) return undefined;
    let length = 0;
    const fits = (text: string): boolean => {
      length += text.length;
      return length <= MAX_UNFINISHED_LENGTH;
    };
    const retainedOwed = [...this.#unfinishedJobs.keys()].filter(fits);
    const retainedTopics = [...this.#unfinishedJobs]
      .flatMap(([filter, { topicIds }]) => (topicIds === undefined ? [] : [[filter, [...topicIds]] as const]))
      .filter((entry) => fits(entry.join()));
    const first = [...this.#unfinishedJobs.values()].find(({ sent }) => sent);
    return {
      retainedOwed,
      ...(retainedTopics.length > 0 && { retainedTopics }),
      ...(first?.sent && { retainedSent: { filter: first.subscription.filter, name: first.sent } }),
    };
  }

  #add(job: Job): void {
    const { filter } = job.subscription;
    this.#waiting.push(job);
    this.#dropLateJob(filter);
    this.#unfinishedJobs.delete(filter);
    if (job.sent !== undefined) this.#unfinishedJobs.set(filter, job);
  }

  #dropLateJob(filter: string): boolean {
    for (const job of this.#lateJobs) if (job.subscription.filter === filter) return this.#lateJobs.delete(job);
    return false;
  }

  async #run(): Promise<void> {
    const { clock, logger } = this.#services;
    this.#isSending = true;
    const pace = new Pace(clock, TIME_SLICE_MS);
    try {
      for (let job = this.#waiting.shift(); job !== undefined; job = this.#waiting.shift()) {
        if (!(await this.#send(job))) return;
        const turn = pace.step();
        if (turn !== undefined) await turn;
      }
    } catch (err) {
      logger.warn({ err, client: this.#session.clientId }, 'retained messages could not be sent');
      this.#waiting.length = 0; // or live messages would wait for ever
      this.#unfinishedJobs.clear();
      this.#lateJobs = EMPTY_SET;
    } finally {
      this.#isSending = false;
      if (!this.#session.closed) this.#session.pump();
    }
  }

  /** @returns false when the connection has ended */
  async #send(job: Job): Promise<boolean> {
    const { inFlight } = job;
    for await (const messages of this.#piecesOf(job))
      for (const message of messages) {
        if (inFlight !== undefined && (message.qos === 0 || inFlight.has(message.topic))) continue;
        if (job.startsNow && (await this.#sink.leaveToFeed(job.subscription, message))) continue;
        if (!(await this.#sink.room())) return false;
        this.#queue(job, message);
      }
    job.isRead = true;
    job.lookup = undefined;
    this.#settle(job);
    return !this.#session.closed;
  }

  async *#piecesOf(job: Job): Pieces {
    const rest = job.lookup?.rest ?? this.#find(job);
    try {
      const first = await job.lookup?.first;
      if (first !== undefined && first.done !== true) yield first.value;
      yield* rest;
    } finally {
      await rest.return(undefined);
    }
  }

  #find(job: Job): Pieces {
    const { subscription, sent, topicIds, late } = job;
    const { filter, where } = subscription;
    const keeps = where === undefined ? undefined : (record: Filterable) => subscriptionWants(subscription, record);
    const { retained } = this.#services;
    const { port } = this.#session;
    const mayReadFrom = port.mayReadFrom?.bind(port);
    if (late === undefined)
      return retained.find(filter, keeps, sent, {
        topicIds,
        mayReadFrom,
        late: (id, isReady) => this.#defer(job, id, isReady),
      });
    const ready = new Set([...late.keys()].filter((id) => late.get(id)?.()));
    for (const id of ready) late.delete(id);
    if (late.size === 0) this.#lateJobs.delete(job);
    return retained.find(filter, keeps, sent, { topicIds: ready, mayReadFrom });
  }

  #defer(job: Job, topicId: string, isReady: () => boolean): void {
    job.late ??= new Map();
    job.late.set(topicId, isReady);
    if (this.#session.closed) return;
    this.#lateJobs = withMember(this.#lateJobs, job);
    this.#pollLateJobs();
  }

  #pollLateJobs(): void {
    this.#latePoll ??= this.#services.clock.timer(LATE_POLL_MS, () => {
      this.#latePoll = undefined;
      for (const job of this.#lateJobs) this.#settle(job);
      if (this.#lateJobs.size > 0) this.#pollLateJobs();
    });
  }

  #queue(job: Job, message: RetainedMessage): void {
    const outbound = { message, ...Match.alone(job.subscription, message), retain: true, copy: message.copy };
    if (job.sent === undefined) {
      this.#sink.take(outbound);
      return;
    }
    const { topic } = message;
    const onSent = (): void => {
      // a late topic may have earlier names
      if (!job.late?.size) job.sent = topic;
      job.queued--;
      this.#settle(job);
    };
    job.queued++;
    if (!this.#sink.take({ ...outbound, onSent })) job.queued--;
  }

  /** Once its messages have left the queue, a job ends or continues with the late topics that are ready. */
  #settle(job: Job): void {
    const { filter } = job.subscription;
    if (!job.isRead || job.queued > 0) return;
    if (job.late === undefined || job.late.size === 0) {
      if (this.#unfinishedJobs.get(filter) === job) this.#unfinishedJobs.delete(filter);
      return;
    }
    job.topicIds = new Set(job.late.keys());
    if (!this.#lateJobs.has(job) || ![...job.late.values()].some((isReady) => isReady())) return;
    job.isRead = false;
    // jobs that are already waiting start after their SUBACK
    if (this.#waiting.push(job) === 1) this.start();
  }
}
