/**
 * Transactions with RabbitMQ's semantics: nothing happens before the commit, but a crash during a commit may leave it
 * partly applied.
 */
import { AmqpError } from '../errors.ts';
import type { Message } from '../model/message.ts';
import type { ChannelPort } from './channel-port.ts';
import type { PublishTracker } from './publish-tracker.ts';
import type { Outcome, UnackedDeliveries, UnackedEntry } from './unacked.ts';

/** What a transaction needs from its channel. */
interface TransactionChannel {
  readonly port: ChannelPort;
  readonly isOpen: boolean;
  readonly publishes: PublishTracker;
  readonly unacked: UnackedDeliveries;
  settle(settled: readonly UnackedEntry[], outcome: Outcome): Promise<void> | undefined;
}

export class Transaction {
  readonly #channel: TransactionChannel;
  #messages: { readonly message: Message; readonly mandatory: boolean }[] = [];
  #settlements: { readonly settled: readonly UnackedEntry[]; readonly outcome: Outcome }[] = [];
  #bytes = 0;

  constructor(channel: TransactionChannel) {
    this.#channel = channel;
  }

  publish(message: Message, mandatory: boolean, bytes: number): void {
    const { used, limits, uncommitted } = this.#channel.port;
    if (used.transactionBytes + bytes > limits.maxTransactionBytes)
      throw new AmqpError(
        'PRECONDITION_FAILED',
        `uncommitted messages take more than maxTransactionBytes (${limits.maxTransactionBytes}): commit more often`,
      );
    // one transaction of the largest size fits, even if the node's limit is lower
    if (uncommitted.used - used.transactionBytes < uncommitted.limit / 2) uncommitted.take(bytes);
    else if (!uncommitted.tryTake(bytes))
      throw new AmqpError(
        'PRECONDITION_FAILED',
        `open transactions on this node hold ${uncommitted.used} bytes: try again later`,
      );
    used.transactionBytes += bytes;
    this.#bytes += bytes;
    // copy the body, or it would pin the whole receive buffer
    this.#messages.push({ message: { ...message, body: Buffer.from(message.body) }, mandatory });
  }

  settle(settled: readonly UnackedEntry[], outcome: Outcome): undefined {
    if (settled.length > 0) this.#settlements.push({ settled, outcome });
  }

  /**
   * Publishes before it settles, so a client that acknowledges one message and publishes another in its place loses
   * neither.
   */
  async commit(): Promise<void> {
    const channel = this.#channel;
    const { publishes, port } = channel;
    const refusedBefore = publishes.refused;
    for (const { message, mandatory } of this.#messages) {
      const turn = port.budget.turn();
      if (turn !== undefined) await turn;
      while (port.backpressure !== undefined) await port.backpressure;
      if (!channel.isOpen) return;
      publishes.publish(message, mandatory);
    }
    await publishes.answered();
    if (publishes.refused > refusedBefore) throw new AmqpError('PRECONDITION_FAILED', 'partial tx completion');
    for (const { settled, outcome } of this.#end()) {
      const wait = channel.settle(settled, outcome) ?? port.budget.turn();
      if (wait !== undefined) await wait;
    }
  }

  /** Deliveries that the transaction would have settled become unacknowledged again. */
  rollBack(): void {
    for (const { settled } of this.#end()) for (const held of settled) this.#channel.unacked.add(held);
  }

  #end(): readonly { readonly settled: readonly UnackedEntry[]; readonly outcome: Outcome }[] {
    this.#channel.port.used.transactionBytes -= this.#bytes;
    this.#channel.port.uncommitted.give(this.#bytes);
    this.#bytes = 0;
    this.#messages = [];
    return this.#settlements.splice(0);
  }
}
