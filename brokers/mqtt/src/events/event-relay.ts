import { otherNodeIds } from '@robustmq/broker-common/internal/net';
import type { Clock, Counter, Logger, Nodes, StorageAdapter } from '@robustmq/core';
import { JSON_CODEC, Service } from '@robustmq/core/internal/cluster';
import { Condition, Loop } from '@robustmq/core/internal/runtime';
import { type ClientEvent, eventBytes } from './event.ts';
import { BATCH_BYTES, EventQueue } from './event-queue.ts';

const SEND_TIMEOUT_MS = 5000;
const ANNOUNCE_TIMEOUT_MS = 1000;
/** A node with subscribers repeats its announcement, in case another node missed it. */
const ANNOUNCE_INTERVAL_MS = 2000;
const CODECS = { request: JSON_CODEC, response: JSON_CODEC };

export interface EventRelayOptions {
  readonly storage: StorageAdapter;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly nodes: Nodes;
  readonly node: number;
  readonly broker: string;
  readonly dropped: Counter;
  hasSubscribers(): boolean;
  deliver(event: ClientEvent): void;
}

interface Target {
  readonly queue: EventQueue<ClientEvent>;
  /** `unknown` after a start: events are sent until the node says that it has no subscribers. */
  interest: 'yes' | 'no' | 'unknown';
  /** Counts the node's announcements, so that an older response does not cancel a newer announcement. */
  announcements: number;
  /** How many events were ever queued, and how many of them have been sent or dropped. */
  queued: number;
  done: number;
  readonly progress: Condition;
}

/** Sends this node's events, in order and at most once, to the other nodes that have subscribers for them. */
export class EventRelay {
  readonly #options: EventRelayOptions;
  /** Responds with whether the node has subscribers. */
  readonly #events: Service<readonly ClientEvent[], boolean>;
  readonly #interest: Service<true, true>;
  readonly #targets = new Map<number, Target>();
  readonly #announcements: Loop;
  readonly #unregister: readonly (() => void)[];
  /** The announcement that subscribers share. It holds until this node is found to have none. */
  #announced: Promise<void> | undefined;

  constructor(options: EventRelayOptions) {
    const { nodes, broker, clock, logger, deliver } = options;
    this.#options = options;
    this.#events = new Service(nodes, `${broker}.events`, CODECS);
    this.#interest = new Service(nodes, `${broker}.event-interest`, CODECS);
    this.#unregister = [
      this.#events.serve((events) => {
        for (const event of events) deliver(event);
        return this.#checkSubscribers();
      }),
      this.#interest.serve((_, from) => {
        const target = this.#target(from);
        target.interest = 'yes';
        target.announcements++;
        return true;
      }),
    ];
    const round = async (): Promise<void> => (this.#checkSubscribers() ? this.#announceNow() : undefined);
    this.#announcements = new Loop({ name: 'mqtt-events', intervalMs: ANNOUNCE_INTERVAL_MS, clock, logger, round });
  }

  get isWanted(): boolean {
    return this.#otherNodes().some((id) => this.#target(id).interest !== 'no');
  }

  /** Asks the other nodes for their events. Never rejects. */
  announce(): Promise<void> {
    this.#announcements.start();
    this.#announced ??= this.#announceNow();
    return this.#announced;
  }

  send(event: ClientEvent): void {
    for (const id of this.#otherNodes()) {
      const target = this.#target(id);
      if (target.interest === 'no') continue;
      const isIdle = target.done === target.queued;
      if (target.queue.push(event)) {
        target.queued++;
        if (isIdle) void this.#sendQueued(id, target);
      } else this.#options.dropped.value++;
    }
  }

  /** Resolves when the events that are queued now have been sent or dropped. */
  async flushed(): Promise<void> {
    const ends = [...this.#targets.values()].map((target) => ({ target, end: target.queued }));
    for (const { target, end } of ends) while (target.done < end) await target.progress.wait();
  }

  close(): void {
    void this.#announcements.stop();
    for (const unregister of this.#unregister) unregister();
  }

  #checkSubscribers(): boolean {
    const hasSubscribers = this.#options.hasSubscribers();
    if (!hasSubscribers) this.#announced = undefined;
    return hasSubscribers;
  }

  async #announceNow(): Promise<void> {
    await this.#interest.callAll(this.#otherNodes(), true, { timeoutMs: ANNOUNCE_TIMEOUT_MS });
  }

  #otherNodes(): number[] {
    return otherNodeIds(this.#options.storage, this.#options.node);
  }

  #target(node: number): Target {
    let target = this.#targets.get(node);
    if (target === undefined) {
      const queue = new EventQueue(eventBytes);
      target = { queue, interest: 'unknown', announcements: 0, queued: 0, done: 0, progress: new Condition() };
      this.#targets.set(node, target);
    }
    return target;
  }

  async #sendQueued(node: number, target: Target): Promise<void> {
    do {
      const { announcements } = target;
      const events = target.queue.take(BATCH_BYTES);
      let isWanted: boolean;
      try {
        isWanted = await this.#events.call(node, events, { timeoutMs: SEND_TIMEOUT_MS });
      } catch (err) {
        // a node without MQTT has no such service and never announces
        isWanted = target.interest === 'yes';
        if (isWanted) this.#options.dropped.value += events.length;
        this.#options.logger.debug({ err, node }, 'cannot send client events to another node');
      }
      if (target.announcements === announcements) target.interest = isWanted ? 'yes' : 'no';
      if (target.interest === 'no') target.queue.take(Number.POSITIVE_INFINITY);
      target.done = target.queued - target.queue.size;
      target.progress.notifyAll();
    } while (target.queue.size > 0);
  }
}
