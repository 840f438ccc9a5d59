import { type Filterable, Match, type RetainedMessage, type Subscription } from '@robustmq/broker-common';
import { subscriptionWants } from '@robustmq/broker-common/internal';
import { Pace } from '@robustmq/core';
import { settlesWithin } from '@robustmq/core/internal';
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
/** How long a SUBACK waits for the lookup of retained messages, which stalls during a failover. */
const LOOKUP_TIMEOUT_MS = 500;

type Pieces = AsyncGenerator<readonly RetainedMessage[]>;

export interface RetainedSink {
  /** Resolves to true when the queue has capacity, or to false when the connection has ended. */
  room(): Promise<boolean>;
  /** @returns false when the client may not read the message */
  take(outbound: Outbound): boolean;
}

/** The retained messages of one subscription. */
interface Job {
  readonly subscription: Subscription;
  /** Names that an earlier connection left in flight. */
  readonly inFlight: ReadonlySet<string | undefined> | undefined;
  /**
   * The name of the last retained message that has left the client's queue, or '' if none has. Undefined if no
   * persistent session tracks this job.
   */
  sent: string | undefined;
  /** How many of the job's messages are in the client's queue. */
  queued: number;
  /** All its messages have been read. */
  isRead: boolean;
  /** Set if the lookup began before the SUBACK. */
  lookup?: { readonly first: Promise<IteratorResult<readonly RetainedMessage[]>>; readonly rest: Pieces };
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
  #isSending = false;

  constructor(session: Session, services: Pick<MqttServices, 'retained' | 'clock' | 'logger'>, sink: RetainedSink) {
    this.#session = session;
    this.#services = services;
    this.#sink = sink;
  }

  /** While this is true, live messages stay in the log. */
  get isBusy(): boolean {
    return this.#isSending || this.#waiting.length > 0;
  }

  /**
   * The SUBACK must wait for the promise. A later lookup would also find a message that was published after the SUBACK,
   * and the client would get it twice. To bound memory, only the first piece of one subscription is read this early.
   * Never rejects.
   */
  async add(subscription: Subscription): Promise<void> {
    const isPersistent = subscription.qos > 0 && this.#session.client.expiry > 0;
    const sent = isPersistent ? '' : undefined;
    const job: Job = { subscription, inFlight: undefined, sent, queued: 0, isRead: false };
    const isFirst = !this.isBusy;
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
    for (const { lookup } of this.#waiting) lookup?.rest.return(undefined).catch(() => {});
  }

  /** Continues where an earlier connection stopped. */
  resume({ retainedOwed = [], retainedSent }: Positions, subscriptions: ReadonlyMap<string, Subscription>): void {
    if (retainedOwed.length === 0) return;
    const inFlight = new Set([...this.#session.outbox.inFlight()].map(({ retained }) => retained));
    for (const filter of retainedOwed) {
      const subscription = subscriptions.get(filter);
      const sent = retainedSent?.filter === filter ? retainedSent.name : '';
      if (subscription !== undefined) this.#add({ subscription, inFlight, sent, queued: 0, isRead: false });
    }
  }

  unsubscribed(filter: string): void {
    this.#unfinishedJobs.delete(filter);
  }

  start(): void {
    if (!this.#isSending && this.#waiting.length > 0) void this.#run();
  }

  /** The progress that a persistent session stores. Only the first filter can be partly sent. */
  progress(): Pick<Positions, 'retainedOwed' | 'retainedSent'> | undefined {
    const [first] = this.#unfinishedJobs.values();
    if (first === undefined) return undefined;
    let length = 0;
    const retainedOwed = [...this.#unfinishedJobs.keys()].filter((filter) => {
      length += filter.length;
      return length <= MAX_UNFINISHED_LENGTH;
    });
    return {
      retainedOwed,
      ...(first.sent && { retainedSent: { filter: first.subscription.filter, name: first.sent } }),
    };
  }

  #add(job: Job): void {
    const { filter } = job.subscription;
    this.#waiting.push(job);
    this.#unfinishedJobs.delete(filter);
    if (job.sent !== undefined) this.#unfinishedJobs.set(filter, job);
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
        if (!(await this.#sink.room())) return false;
        this.#queue(job, message);
      }
    job.isRead = true;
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

  #find({ subscription, sent }: Job): Pieces {
    const { filter, where } = subscription;
    const keeps = where === undefined ? undefined : (record: Filterable) => subscriptionWants(subscription, record);
    return this.#services.retained.find(filter, keeps, sent);
  }

  #queue(job: Job, message: RetainedMessage): void {
    const outbound = { message, ...Match.alone(job.subscription, message), retain: true, copy: message.copy };
    if (job.sent === undefined) {
      this.#sink.take(outbound);
      return;
    }
    const { topic } = message;
    const onSent = (): void => {
      job.sent = topic;
      job.queued--;
      this.#settle(job);
    };
    job.queued++;
    if (!this.#sink.take({ ...outbound, onSent })) job.queued--;
  }

  #settle(job: Job): void {
    const { filter } = job.subscription;
    if (job.isRead && job.queued === 0 && this.#unfinishedJobs.get(filter) === job) this.#unfinishedJobs.delete(filter);
  }
}
