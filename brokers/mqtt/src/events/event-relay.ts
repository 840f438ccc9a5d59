import { reachableNodes } from '@robustmq/broker-common/internal';
import type { Clock, Counter, Logger, Nodes, StorageAdapter } from '@robustmq/core';
import { JSON_CODEC, Loop, Service } from '@robustmq/core/internal';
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
  sending: Promise<void> | undefined;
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

  constructor(options: EventRelayOptions) {
    const { nodes, broker, clock, logger, hasSubscribers, deliver } = options;
    this.#options = options;
    this.#events = new Service(nodes, `${broker}.events`, CODECS);
    this.#interest = new Service(nodes, `${broker}.event-interest`, CODECS);
    this.#unregister = [
      this.#events.serve((events) => {
        for (const event of events) deliver(event);
        return hasSubscribers();
      }),
      this.#interest.serve((_, from) => {
        const target = this.#target(from);
        target.interest = 'yes';
        target.announcements++;
        return true;
      }),
    ];
    const round = async (): Promise<void> => (hasSubscribers() ? this.announce() : undefined);
    this.#announcements = new Loop({ name: 'mqtt-events', intervalMs: ANNOUNCE_INTERVAL_MS, clock, logger, round });
  }

  get isWanted(): boolean {
    return this.#otherNodes().some((id) => this.#target(id).interest !== 'no');
  }

  /** Asks the other nodes for their events. Never rejects. */
  async announce(): Promise<void> {
    this.#announcements.start();
    await this.#interest.callAll(this.#otherNodes(), true, { timeoutMs: ANNOUNCE_TIMEOUT_MS });
  }

  send(event: ClientEvent): void {
    for (const id of this.#otherNodes()) {
      const target = this.#target(id);
      if (target.interest === 'no') continue;
      if (target.queue.push(event)) target.sending ??= this.#sendQueued(id, target);
      else this.#options.dropped.value++;
    }
  }

  /** Resolves when the queues are empty. */
  async flushed(): Promise<void> {
    await Promise.all([...this.#targets.values()].map(({ sending }) => sending));
  }

  close(): void {
    void this.#announcements.stop();
    for (const unregister of this.#unregister) unregister();
  }

  #otherNodes(): number[] {
    const { storage, node } = this.#options;
    return reachableNodes(storage).flatMap(({ id }) => (id === node ? [] : id));
  }

  #target(node: number): Target {
    let target = this.#targets.get(node);
    if (target === undefined) {
      target = { queue: new EventQueue(eventBytes), interest: 'unknown', announcements: 0, sending: undefined };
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
        // a node of an earlier release, or one without MQTT, has no such service and never announces
        isWanted = target.interest === 'yes';
        if (isWanted) this.#options.dropped.value += events.length;
        this.#options.logger.debug({ err, node }, 'cannot send client events to another node');
      }
      if (target.announcements === announcements) target.interest = isWanted ? 'yes' : 'no';
      if (target.interest === 'no') target.queue.take(Number.POSITIVE_INFINITY);
    } while (target.queue.size > 0);
    target.sending = undefined;
  }
}
