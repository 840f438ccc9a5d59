import { isOfDeletedTopic } from '@robustmq/broker-common/internal/log';
import type { Message } from '@robustmq/broker-common/internal/mqtt';
import type { Shard } from '@robustmq/core';
import { Pace, sleep } from '@robustmq/core/internal/runtime';
import { shardAt } from '../session/persistent-session.ts';
import { EMPTY_PUBLISH } from './client-codec.ts';
import type { HoldOptions } from './held/options.ts';
import type { Relay } from './relay.ts';
import type { RetainedLedger } from './retained-ledger.ts';
import type { Filters, TopicRules } from './topic-rules.ts';

const POLL_MS = 200;
/** A busy link is never quiet. These limit the polls for the other broker's queue, and for a replay. */
const MAX_QUEUE_POLLS = 50;
const MAX_REPLAY_POLLS = 3000;
/** After the last replay, names that are still in doubt get this side's value. */
const MAX_REPLAYS = 3;
/** The longest that a deletion, and the messages after it, wait for the end of the other broker's queue. */
const MAX_DELETION_DELAY_MS = 5000;
/** Further quiet polls before a deletion goes out, because a busy broker answers pings before it has read its queue. */
const DELETION_POLLS = 8;

export interface RetainedSyncOptions extends Pick<HoldOptions, 'clock' | 'storage' | 'signal' | 'local'> {
  readonly rules: { readonly in: TopicRules; readonly out: TopicRules };
  readonly relay: Relay;
  readonly ledger: RetainedLedger;
  /** The granted subscriptions, and those of them whose retained messages this connection has requested already. */
  readonly subscribed: Filters;
  readonly replayed: ReadonlySet<string>;
  readonly sessionPresent: boolean;
  subscribe(filters: Filters): Promise<void>;
  ping(): Promise<void>;
  /** Whether the message is known to end the connection. */
  closes(message: Message): boolean;
}

/**
 * Brings the retained messages of both sides up to date at the start of a connection, while other messages flow. Like
 * mosquitto's bridge, it subscribes again and sends its own. Mosquitto does both at once, which swaps the two values of
 * a name that goes both ways. Here the backlog goes out first, then the other broker's values come in, and last those
 * go out that it did not send.
 */
export class RetainedSync {
  readonly #options: RetainedSyncOptions;
  /** The filters that an earlier run has replayed. */
  readonly #done = new Set<string>();
  #hasRun = false;

  constructor(options: RetainedSyncOptions) {
    this.#options = options;
  }

  /** @throws if the connection ends, or the retained messages cannot be read */
  async run(): Promise<void> {
    const { rules, local, ledger, replayed, sessionPresent, closes } = this.#options;
    const isDrained = await this.#drain();
    const twoWay = rules.in.filtersMeeting(rules.out);
    await this.#replay((filter) => !twoWay.has(filter) && !replayed.has(filter), sessionPresent && isDrained);
    await this.#backlogSent();
    await ledger.compareSent((visit) => this.#forEachRetained(rules.in.targets, visit));
    // a value that differed because it had just been published here goes out now
    await this.#backlogSent();
    await this.#replay((filter) => twoWay.has(filter) && (ledger.hasSent || !replayed.has(filter)), sessionPresent);
    if (!isDrained) await this.#quiet(() => ledger.arrivals, MAX_REPLAY_POLLS);
    await local.resendingRetained((resend) =>
      this.#forEachRetained(rules.out.filters.keys(), (message) => {
        if (ledger.isDeleted(message)) return local.receive({ ...EMPTY_PUBLISH, retain: true, topic: message.topic });
        return ledger.isMissing(message) && !closes(message) ? resend(message) : undefined;
      }),
    );
  }

  /** @returns whether the other broker's queue has ended */
  async #drain(): Promise<boolean> {
    const { clock, rules, relay, ledger } = this.#options;
    const release = (): void => {
      ledger.isDraining = false;
      relay.send();
    };
    ledger.isDraining = !this.#hasRun;
    this.#hasRun = true;
    const timer = clock.timer(MAX_DELETION_DELAY_MS, release);
    try {
      await this.#forEachRetained(rules.in.targets, (message) => ledger.found(message));
      const quiet = (): Promise<boolean> => this.#quiet(() => relay.arrivals, MAX_QUEUE_POLLS);
      let isDrained = await quiet();
      for (let more = 0; more < DELETION_POLLS && ledger.holdsBack; more++) isDrained = await quiet();
      return isDrained;
    } finally {
      timer.cancel();
      release();
    }
  }

  async #forEachRetained(filters: Iterable<string>, visit: (message: Message) => unknown): Promise<void> {
    const { local, clock, signal } = this.#options;
    const pace = new Pace(clock);
    for (const filter of filters)
      for await (const messages of local.retained.find(filter))
        for (const message of messages) {
          signal.throwIfAborted();
          await (visit(message) ?? pace.step());
        }
  }

  async #replay(isDue: (filter: string) => boolean, isExpected: boolean): Promise<void> {
    const { ledger, subscribed, subscribe } = this.#options;
    const filters = new Map([...subscribed].filter(([filter]) => isDue(filter) && !this.#done.has(filter)));
    if (filters.size === 0) return;
    for (let count = 1; ; count++) {
      ledger.replay = { filters: [...filters.keys()], isExpected };
      await subscribe(filters);
      await this.#quiet(() => ledger.arrivals, MAX_REPLAY_POLLS);
      ledger.replay = undefined;
      if (!ledger.isInDoubt || count === MAX_REPLAYS) break;
      await this.#backlogSent();
      ledger.restartReplay();
    }
    for (const filter of filters.keys()) this.#done.add(filter);
  }

  /**
   * MQTT does not mark the end of a queue or a replay, so this waits for a pause and a round trip without arrivals.
   * @returns false if there was none
   */
  async #quiet(arrivals: () => number, maxPolls: number): Promise<boolean> {
    const { relay, subscribed, ping } = this.#options;
    if (subscribed.size === 0) return true;
    for (let poll = 0; poll < maxPolls; poll++) {
      const before = { arrivals: arrivals(), all: relay.arrivals, isStoring: relay.isStoring };
      await this.#pause();
      await ping();
      // the other broker may only be waiting for our acknowledgements
      const isHeldUp = before.isStoring && relay.arrivals === before.all;
      if (arrivals() === before.arrivals && !isHeldUp) return true;
    }
    return false;
  }

  /** Resolves when the other broker has answered every message that is in the log now. */
  async #backlogSent(): Promise<void> {
    const { local, relay, storage } = this.#options;
    const ends = new Map<Shard | undefined, number>();
    for (const shard of local.unread().keys())
      if (!isOfDeletedTopic(shard)) ends.set(shard, (await shard.offsets()).lastStable);
    const isQueued = (): boolean => {
      const { next, retainedOwed } = local.positions();
      return retainedOwed !== undefined || next.some((place) => place[2] < (ends.get(shardAt(storage, place)) ?? 0));
    };
    while (isQueued()) await this.#pause();
    const flights = [...local.session.outbox.inFlight()];
    const isUnanswered = ({ packetId, offset }: (typeof flights)[number]): boolean =>
      local.session.outbox.get(packetId)?.offset === offset && !relay.outgoing.isDeferred(packetId);
    while (flights.some(isUnanswered)) await this.#pause();
  }

  async #pause(): Promise<void> {
    await sleep(this.#options, POLL_MS);
    this.#options.signal.throwIfAborted();
  }
}
