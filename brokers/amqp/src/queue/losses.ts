import { LogLimit } from '@robustmq/broker-common/internal/net';
import type { BrokerContext, Counter, Logger } from '@robustmq/core';
import type { QueueIdentity } from '../model/stored-queue.ts';
import type { DeathReason } from './death.ts';

/** Counts messages that reach no consumer, and logs at most one line per minute for each queue and reason. */
export class LostMessageCounters {
  readonly #logger: Logger;
  readonly #limit: LogLimit;
  readonly #refused: Counter;
  readonly #discarded: Counter;
  readonly #unroutable: Counter;
  readonly #refusedDeadLetters: Counter;
  readonly #refusedAppends: Counter;

  constructor({ clock, logger, metrics }: Pick<BrokerContext, 'clock' | 'logger' | 'metrics'>) {
    this.#logger = logger;
    this.#limit = new LogLimit(clock);
    this.#refused = metrics.counter(
      'robust_amqp_messages_refused_total',
      'Messages that a queue refused because it was full, was out of memory or could not store them',
    );
    this.#discarded = metrics.counter(
      'robust_amqp_messages_discarded_total',
      'Messages that expired, overflowed or were rejected, and went to no dead-letter queue',
    );
    this.#unroutable = metrics.counter(
      'robust_amqp_messages_unroutable_total',
      'Messages that were routed to no queue',
    );
    this.#refusedDeadLetters = metrics.counter(
      'robust_amqp_dead_letters_refused_total',
      'Dead letters that were refused because the user who set up their route lacks a permission',
    );
    this.#refusedAppends = metrics.counter(
      'robust_amqp_appends_refused_total',
      'Appends to the topic of a queue that were refused because the queue was full or a priority did not match the shard',
    );
  }

  /** `isNew`: false for a retry, which is not counted again. */
  deadLetterRefused({ id, vhost, name }: QueueIdentity, error: Error, isNew: boolean): void {
    if (isNew) this.#refusedDeadLetters.value++;
    const fields = this.#limit.admit('letter', id);
    if (fields === undefined) return;
    this.#logger.warn(
      { ...fields, vhost, queue: name, why: error.message },
      'a dead letter is refused: the user who set up the route lacks a permission. Restore it, or declare the queue again as another user',
    );
  }

  deadLetterHeld({ id, vhost, name }: QueueIdentity, why: string): void {
    const fields = this.#limit.admit('held', id);
    if (fields !== undefined)
      this.#logger.warn({ ...fields, vhost, queue: name, why }, 'a dead letter is held in its queue');
  }

  appendRefused({ id, vhost, name }: QueueIdentity, error: Error): void {
    this.#refusedAppends.value++;
    const fields = this.#limit.admit('append', id);
    if (fields !== undefined)
      this.#logger.info({ ...fields, vhost, queue: name, why: error.message }, 'an AMQP queue has refused records');
  }

  refused({ id, vhost, name }: QueueIdentity): void {
    this.#refused.value++;
    const fields = this.#limit.admit('refused', id);
    if (fields !== undefined)
      this.#logger.info({ ...fields, vhost, queue: name }, 'an AMQP queue has refused a message');
  }

  /** Logs the cause of a refusal. The refusal itself is counted like any other. */
  outOfMemory({ id, vhost, name }: QueueIdentity): void {
    const fields = this.#limit.admit('memory', id);
    if (fields === undefined) return;
    this.#logger.warn(
      { ...fields, vhost, queue: name },
      'an AMQP queue has used up its share of maxQueueMemoryBytes, and refuses messages until it is consumed',
    );
  }

  discarded({ id, vhost, name }: QueueIdentity, reason: DeathReason | 'no_dead_letter_route'): void {
    this.#discarded.value++;
    const fields = this.#limit.admit(reason, id);
    if (fields !== undefined)
      this.#logger.info({ ...fields, vhost, queue: name, reason }, 'an AMQP queue has discarded a message');
  }

  unroutable(vhost: string, exchange: string): void {
    this.#unroutable.value++;
    const fields = this.#limit.admit('unroutable', `${vhost}\n${exchange}`);
    if (fields !== undefined)
      this.#logger.info({ ...fields, vhost, exchange }, 'an AMQP message was routed to no queue');
  }
}
