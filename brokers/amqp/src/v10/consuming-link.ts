/** A link on which a client receives: a consumer whose prefetch is its link credit. */

import { sleep } from '@robustmq/core/internal/runtime';
import type { ConsumerDetails } from '../model/connection-details.ts';
import type { FieldValue } from '../model/message.ts';
import type { Consumer, Delivery, Queue, Subscription } from '../model/port.ts';
import { subscriptionQueueOf } from '../model/subscription-name.ts';
import { ConditionError } from './condition.ts';
import { toFieldValue } from './field-values.ts';
import { type Filters, readFilters } from './filters.ts';
import type { LinkSession } from './link.ts';
import { attachStart, type Link, SENDER_SETTLE_MODE_SETTLED, type Transport } from './link.ts';
import { RELEASED } from './outcome.ts';
import type { OutgoingTransfers } from './outgoing.ts';
import { Terminus } from './terminus.ts';
import { arrayOf, CODE, composite, entriesOf, type Fields, optional, type TypedValue, types } from './values.ts';
import { writeMessage } from './write-message.ts';

const OUTCOMES = arrayOf(
  'symbol',
  ['accepted', 'rejected', 'released', 'modified'].map((name) => `amqp:${name}:list`),
);
const DRAIN_CHECK_MS = 20;
/**
 * A drain ends after this many checks without a delivery. A queue may have messages and give this consumer none, as
 * with a single active consumer.
 */
const MAX_IDLE_DRAIN_CHECKS = 50;

interface ConsumingSession extends LinkSession {
  readonly outgoing: OutgoingTransfers;
}

export class ConsumingLink implements Link, Consumer {
  readonly #terminus: Terminus;
  readonly handle: number;
  readonly tag: string;
  /** Deliveries are sent settled: at most once. */
  readonly isPresettled: boolean;
  /** Even a presettled message stays in its queue until all its frames are written. */
  readonly noAck = false;
  /** Two receivers of a durable subscription would each miss half of its messages. */
  exclusive = false;
  readonly arguments: Map<string, FieldValue> = new Map();
  readonly #session: ConsumingSession;
  readonly #wantsCopies: boolean;
  readonly #transport: Transport;
  readonly #attachFields: readonly TypedValue[];
  readonly #target: string | undefined;
  readonly #maxMessageBytes: number;
  readonly #filters: Filters;
  #queueName: string | undefined;
  #queue: Queue | undefined;
  #subscription: Subscription | undefined;
  #deliveryCount = 0;
  #credit = 0;
  #drain: 'off' | 'asked' | 'done' = 'off';
  #isCheckingDrain = false;
  #isClosed = false;

  constructor(session: ConsumingSession, transport: Transport, attach: Fields) {
    const source = attach.fields(5);
    this.#session = session;
    this.#transport = transport;
    this.#attachFields = attachStart(attach);
    this.#target = attach.fields(6).text(0);
    this.#terminus = new Terminus(transport.host, source);
    this.handle = attach.requiredUint(1);
    this.tag = attach.text(0) ?? '';
    this.isPresettled = attach.uint(3) === SENDER_SETTLE_MODE_SETTLED;
    // JMS sets distribution-mode copy for a QueueBrowser, and together with a durable source for a subscription
    this.#wantsCopies = source.text(6) === 'copy' && !source.uint(1);
    const max = attach.any(10)?.value;
    this.#maxMessageBytes = typeof max === 'number' && max > 0 ? max : Number.POSITIVE_INFINITY;
    const property = entriesOf(attach.any(13)).find(([name]) => name === 'rabbitmq:priority');
    const priority = property && toFieldValue(property[1]);
    if (priority !== undefined) this.arguments.set('x-priority', priority);
    this.#filters = readFilters(source.any(7));
    if (this.#filters.streamOffset !== undefined) this.arguments.set('x-stream-offset', this.#filters.streamOffset);
  }

  get isBrowsing(): boolean {
    return this.#wantsCopies && !this.#terminus.isTemporary;
  }

  get #getsCopies(): boolean {
    return this.#queue?.isStream === true || this.#terminus.isExchange;
  }

  async open(): Promise<void> {
    // the specification expects the client to check which filters the reply confirms. Qpid JMS does not check, and
    // would consume messages meant for others
    if (this.#filters.unsupported !== undefined)
      throw new ConditionError(
        'amqp:not-implemented',
        `the filter '${this.#filters.unsupported}' is not supported: bind a queue to a headers or topic exchange instead`,
      );
    this.#queueName = await this.#terminus.source(subscriptionQueueOf(this.#transport.containerId, this.tag));
    this.exclusive = this.#terminus.isDurable;
    this.#queue = await this.#transport.host.queue(this.#queueName, 'read');
    this.#subscription = await this.#queue.consume(this);
    // the permission may have been revoked while we waited for the queue
    this.#transport.host.checkRead(this.#queueName);
    // the reply to the attach says so too, but Qpid JMS does not check it
    const warning = this.#terminus.subscriptionWarning(this.#getsCopies);
    if (warning !== undefined) this.#transport.log.warn({ address: this.#terminus.address }, warning);
  }

  answer(isRefused: boolean): TypedValue {
    const source = [
      ...this.#terminus.commonFields(),
      types.wrap_symbol(this.#getsCopies ? 'copy' : 'move'),
      this.#filters.inEffect,
      RELEASED.state,
      OUTCOMES,
      this.#terminus.capabilities(),
    ];
    return composite(
      CODE.attach,
      ...this.#attachFields,
      isRefused ? undefined : composite(CODE.source, ...source),
      composite(CODE.target, optional(this.#target, types.wrap_string)),
      ...[undefined, undefined],
      types.wrap_uint(0),
    );
  }

  start(): void {
    this.pump();
  }

  flow(flow: Fields): void {
    const credit = flow.uint(6);
    // deliveries that the client had not seen yet count against the credit (2.6.7)
    const unseen = (this.#deliveryCount - (flow.uint(5) ?? 0)) | 0;
    if (credit !== undefined) this.#credit = Math.min(Math.max(0, credit - unseen), 0xffff_ffff);
    this.#drain = flow.flag(8) ? 'asked' : 'off';
    this.pump();
    if (this.#drain === 'asked') this.#checkDrain().catch((error) => this.#session.fail(this.handle, this, error));
    else if (flow.flag(9)) this.#sendCredit();
  }

  pump(): void {
    // pump even without credit: the node that serves the queue may still hold an earlier, larger grant
    if (!this.#isClosed) this.#subscription?.pump();
  }

  credit(): number {
    return this.#isClosed || !this.#session.outgoing.canSend() ? 0 : this.#credit;
  }

  deliver(delivery: Delivery): void {
    const payload = writeMessage(delivery);
    const bytes = payload.reduce((sum, piece) => sum + piece.length, 0);
    if (bytes > this.#maxMessageBytes) {
      const why = `the next message has ${bytes} bytes, but the link accepts at most ${this.#maxMessageBytes}`;
      this.#session.fail(this.handle, this, new ConditionError('amqp:link:message-size-exceeded', why));
    }
    if (this.#isClosed) {
      queueMicrotask(() => delivery.settle('requeue', RELEASED.details));
      return;
    }
    this.#credit = Math.max(0, this.#credit - 1);
    this.#deliveryCount = (this.#deliveryCount + 1) >>> 0;
    this.#session.outgoing.send(this, delivery, payload, bytes);
  }

  cancelled(): void {
    const gone = new ConditionError('amqp:resource-deleted', `queue '${this.#queueName}' was deleted`);
    this.#session.fail(this.handle, this, gone);
  }

  readonly refuseAnnotations = (reason: string): void => {
    const why = `the annotations of a modified outcome were refused, because ${reason}. The message was released unchanged`;
    this.#session.fail(this.handle, this, new ConditionError('amqp:resource-limit-exceeded', why));
  };

  inspect(): ConsumerDetails | undefined {
    if (this.#queueName === undefined || this.#subscription === undefined) return undefined;
    const { tag, exclusive, isPresettled: noAck } = this;
    return { tag, queue: this.#queueName, noAck, exclusive, prefetch: this.#credit, arguments: this.arguments };
  }

  /** Rechecks permissions after access rules have changed. */
  checkRights(): void {
    try {
      if (this.#queueName !== undefined) this.#transport.host.checkRead(this.#queueName);
    } catch (error) {
      this.#session.fail(this.handle, this, error);
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    const cancelled = this.#subscription?.cancel();
    this.#session.outgoing.release(this);
    await cancelled;
    await this.#terminus.close();
  }

  /** Ends the link's durable subscription, if it has one. Call this after {@link close}. */
  unsubscribe(): Promise<void> {
    return this.#terminus.unsubscribe();
  }

  /** Discards the remaining credit once the queue has nothing more for this link. */
  async #checkDrain(): Promise<void> {
    if (this.#isCheckingDrain) return;
    this.#isCheckingDrain = true;
    for (let idle = 0; this.#drain === 'asked' && !this.#isClosed;) {
      const before = this.#deliveryCount;
      const isEmpty = this.#credit === 0 || (await this.#queue?.counts())?.messages === 0;
      if (this.#drain !== 'asked' || this.#isClosed) break;
      if ((isEmpty || idle >= MAX_IDLE_DRAIN_CHECKS) && !this.#session.outgoing.isSending(this)) {
        this.#deliveryCount = (this.#deliveryCount + this.#credit) >>> 0;
        this.#credit = 0;
        this.#drain = 'done';
        this.#sendCredit();
        this.pump();
        break;
      }
      await sleep({ clock: this.#transport.clock }, DRAIN_CHECK_MS);
      idle = before === this.#deliveryCount && this.#session.outgoing.canSend() ? idle + 1 : 0;
    }
    this.#isCheckingDrain = false;
  }

  #sendCredit(): void {
    const drain = this.#drain !== 'off';
    this.#session.writeFlow({ handle: this.handle, deliveryCount: this.#deliveryCount, credit: this.#credit, drain });
  }
}
