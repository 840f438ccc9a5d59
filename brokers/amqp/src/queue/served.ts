import type { Steps } from '@robustmq/broker-common/internal/net';
import { settlesWithin } from '@robustmq/core/internal/runtime';
import type { Message } from '../model/message.ts';
import type { PublishSink, QueueCounts } from '../model/port.ts';
import type { Backing, QueueServices } from './backing.ts';
import { enqueueDeadLetter, isAccessRefused } from './dead-letters.ts';
import { deadLetterOf } from './death.ts';
import { QueueDispatcher, type QueueServer } from './dispatcher.ts';
import type { PendingPublish } from './log-writer.ts';
import { ITEM_OVERHEAD_BYTES } from './ready-list.ts';
import { refusesWhenFull } from './rules.ts';
import type { QueueSpec } from './spec.ts';
import { capacityOf } from './target-capacity.ts';

/** Bytes of messages that may wait for admission before publishers are paused. */
const MAX_WAITING_BYTES = 4 * 1024 * 1024;
const FLUSH_TIMEOUT_MS = 5000;

/**
 * A dispatcher plus admission control. If the queue rejects messages when full, they are admitted in rounds, each
 * checked against an exact count.
 */
export class ServedQueue extends QueueDispatcher implements QueueServer {
  readonly #shared: QueueServices;
  readonly #spec: QueueSpec;
  #waiting: PendingPublish[] = [];
  #waitingBytes = 0;
  #admitting: Promise<void> | undefined;

  constructor(shared: QueueServices, spec: QueueSpec, backing: Backing) {
    super(shared, spec, backing);
    this.#shared = shared;
    this.#spec = spec;
  }

  override async counts(flush = false): Promise<QueueCounts> {
    const counts = await super.counts();
    if (flush) await settlesWithin(this.#shared.clock, FLUSH_TIMEOUT_MS, this.#flush());
    return counts;
  }

  /** See {@link Backing.isIdleSince}. */
  countsIfIdle(since: number): QueueCounts | undefined {
    return this.isSettled && this.backing.isIdleSince?.(since) !== false ? this.knownCounts : undefined;
  }

  enqueue(message: Message, sink: PublishSink, token: number): Promise<void> | undefined {
    // after a policy has removed the limit, new messages must not overtake those that are waiting for admission
    if (!refusesWhenFull(this.#spec.rules) && this.#admitting === undefined)
      return this.backing.enqueue(message, sink, token);
    this.#waiting.push({ message, sink, token });
    this.#waitingBytes += ITEM_OVERHEAD_BYTES + message.body.length;
    this.#admitting ??= this.#admit();
    return this.#waitingBytes > MAX_WAITING_BYTES ? this.#admitting : undefined;
  }

  async #flush(): Promise<void> {
    await Promise.all([this.#admitting, this.backing.flush()]);
    await this.backing.letters.settled();
  }

  /** Never rejects. */
  async #admit(): Promise<void> {
    const isCountKnown = await this.settled().then(
      () => true,
      () => false,
    );
    const isLimited = refusesWhenFull(this.#spec.rules);
    let { records, bytes } = capacityOf(this.#spec.rules, this.knownCounts);
    const stored: Promise<void>[] = [];
    const overflowed: Message[] = [];
    const candidates = this.#waiting;
    let at = 0;
    for (const candidate of candidates) {
      const { message, sink, token } = candidate;
      const fits = !isLimited || (records > 0 && message.body.length <= bytes);
      // end the round: consumers may immediately take what it admitted, which frees capacity
      if (!fits && stored.length > 0) break;
      at++;
      this.#waitingBytes -= ITEM_OVERHEAD_BYTES + message.body.length;
      if (!isCountKnown) sink.published(token, 'refused');
      else if (!fits) {
        sink.published(token, 'refused');
        if (this.#spec.rules.overflow === 'reject-publish-dlx') overflowed.push(message);
      } else {
        records--;
        bytes -= message.body.length;
        stored.push(this.#store(candidate));
      }
    }
    this.#waiting = candidates.slice(at);
    await Promise.all([...stored, this.#shared.budget.run(this.#deadLetter(overflowed))]);
    this.#admitting = this.#waiting.length > 0 ? this.#admit() : undefined;
  }

  #store({ message, sink, token }: PendingPublish): Promise<void> {
    return new Promise((resolve) => {
      const published: PublishSink['published'] = (_, outcome) => {
        sink.published(token, outcome);
        resolve();
      };
      void this.backing.enqueue(message, { published }, token);
    });
  }

  /**
   * Dead-letters messages that were rejected by `reject-publish-dlx`. A refused dead letter is not retried, since its
   * publisher got a nack. Never throws.
   */
  *#deadLetter(messages: readonly Message[]): Steps {
    const { topology: topologyCallbacks, clock, logger } = this.#shared;
    for (const message of messages) {
      try {
        const letter = yield* deadLetterOf(message, 'maxlen', this.#spec, topologyCallbacks, clock.wall());
        if (letter !== undefined) yield* enqueueDeadLetter(letter.message, letter.targets, this.backing.letters);
      } catch (err) {
        if (isAccessRefused(err)) this.#shared.losses.deadLetterRefused(this.#spec.identity, err, true);
        else logger.error({ err, queue: this.#spec.identity.name }, 'a dead letter could not be routed');
      }
      yield;
    }
  }
}
