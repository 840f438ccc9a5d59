/** A link on which a client sends. */
import { AmqpError } from '../errors.ts';
import type { Message } from '../model/message.ts';
import type { PublishSink } from '../model/port.ts';
import { type Address, parseAddress } from './address.ts';
import { ConditionError, decodeError } from './condition.ts';
import { isShortString } from './field-values.ts';
import type { LinkSession } from './link.ts';
import { attachStart, errorOf, type Link, RECEIVER_SETTLE_MODE_SECOND, type Transport } from './link.ts';
import { readMessage } from './read-message.ts';
import { Terminus } from './terminus.ts';
import { CODE, composite, type Fields, optional, type TypedValue, types } from './values.ts';

/** Maximum in-flight messages per link. */
const MAX_CREDIT = 1024;
/** The token of a publish is its delivery id, plus this value if the delivery is presettled. */
const PRESETTLED_FLAG = 2 ** 32;
const ACCEPTED = composite(CODE.accepted);
const RELEASED = composite(CODE.released);
const QUEUE_REFUSED_ERROR = new ConditionError(
  'amqp:resource-limit-exceeded',
  'a queue is full or unavailable; send again later',
);

/** A delivery whose last frame has not arrived yet. */
interface PartialDelivery {
  readonly id: number;
  readonly format: number;
  isSettled: boolean;
  bytes: Buffer;
  length: number;
}

interface PublishingSession extends LinkSession {
  confirm(id: number, state: TypedValue, settles: boolean): void;
}

export class PublishingLink implements Link, PublishSink {
  readonly #terminus: Terminus;
  readonly #session: PublishingSession;
  readonly #transport: Transport;
  readonly #handle: number;
  readonly #attachFields: readonly TypedValue[];
  readonly #source: string | undefined;
  readonly #settlesFirst: boolean;
  #target: Address | undefined;
  #deliveryCount: number;
  #credit = 0;
  #inFlight = 0;
  #partial: PartialDelivery | undefined;
  #isClosed = false;

  constructor(session: PublishingSession, transport: Transport, attach: Fields) {
    this.#session = session;
    this.#transport = transport;
    this.#handle = attach.requiredUint(1);
    this.#attachFields = attachStart(attach);
    this.#source = attach.fields(5).text(0);
    this.#settlesFirst = attach.uint(4) !== RECEIVER_SETTLE_MODE_SECOND;
    this.#deliveryCount = attach.uint(9) ?? 0;
    const target = attach.fields(6);
    this.#terminus = new Terminus(transport.host, target);
  }

  async open(): Promise<void> {
    this.#target = await this.#terminus.target();
  }

  answer(isRefused: boolean): TypedValue {
    return composite(
      CODE.attach,
      ...this.#attachFields,
      composite(CODE.source, optional(this.#source, types.wrap_string)),
      isRefused ? undefined : composite(CODE.target, ...this.#terminus.commonFields(), this.#terminus.capabilities()),
      ...[undefined, undefined, undefined],
      types.wrap_ulong(this.#transport.maxMessageBytes),
    );
  }

  start(): void {
    this.#grantCredit();
  }

  flow(flow: Fields): void {
    // a sender may give up credit by advancing its count
    const advanced = ((flow.uint(5) ?? this.#deliveryCount) - this.#deliveryCount) | 0;
    if (advanced > 0 && this.#partial === undefined) {
      this.#deliveryCount = (this.#deliveryCount + advanced) >>> 0;
      this.#credit = Math.max(0, this.#credit - advanced);
      this.#grantCredit();
    }
    if (flow.flag(9)) this.#sendCredit();
  }

  /** @returns a promise if reading must pause until it resolves */
  transfer(transfer: Fields, payload: Buffer): Promise<void> | undefined {
    const isSettled = transfer.flag(4);
    const hasMore = transfer.flag(5);
    const isAborted = transfer.flag(9);
    let partial = this.#partial;
    if (partial === undefined) {
      const id = transfer.requiredUint(1);
      const format = transfer.uint(3) ?? 0;
      if (this.#credit === 0)
        return this.#detach(new ConditionError('amqp:link:transfer-limit-exceeded', 'a transfer came without credit'));
      this.#credit--;
      this.#deliveryCount = (this.#deliveryCount + 1) >>> 0;
      if (!hasMore && !isAborted && payload.length <= this.#transport.maxMessageBytes)
        return this.#publish(isSettled ? id + PRESETTLED_FLAG : id, format, payload);
      partial = { id, format, isSettled, bytes: Buffer.alloc(0), length: 0 };
      this.#partial = partial;
    } else if ((transfer.uint(1) ?? partial.id) !== partial.id)
      throw new ConditionError('amqp:illegal-state', `delivery ${partial.id} is not complete`);
    if (isAborted) {
      this.#dropPartial();
      this.#grantCredit();
      return undefined;
    }
    const refusal = this.#append(partial, payload);
    if (refusal !== undefined) return this.#detach(refusal);
    partial.isSettled ||= isSettled;
    if (hasMore) return undefined;
    this.#dropPartial();
    const token = partial.isSettled ? partial.id + PRESETTLED_FLAG : partial.id;
    return this.#publish(token, partial.format, partial.bytes.subarray(0, partial.length));
  }

  confirms(token: number): boolean {
    return token < PRESETTLED_FLAG;
  }

  published(token: number, outcome: 'stored' | 'unroutable' | 'refused' | AmqpError): void {
    this.#inFlight--;
    if (this.confirms(token)) this.#session.confirm(token, stateOf(outcome), this.#settlesFirst);
    // detaching is the only way to report an error to a sender that presettles
    else if (outcome instanceof AmqpError) this.#detach(outcome);
    this.#grantCredit();
    this.#transport.published();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#dropPartial();
    await this.#terminus.close();
  }

  /**
   * Appends a frame's payload to the partial delivery. The payload is copied, so that a few bytes do not pin the whole
   * read buffer.
   */
  #append(partial: PartialDelivery, payload: Buffer): AmqpError | undefined {
    const { partialBytes, maxMessageBytes } = this.#transport;
    const length = partial.length + payload.length;
    if (length > maxMessageBytes)
      return new ConditionError(
        'amqp:link:message-size-exceeded',
        `a message may have at most ${maxMessageBytes} bytes`,
      );
    if (length > partial.bytes.length) {
      const size = Math.min(Math.max(length, 2 * partial.bytes.length), maxMessageBytes);
      if (!partialBytes.tryTake(size - partial.bytes.length))
        return new ConditionError('amqp:resource-limit-exceeded', 'too many large messages are being sent at once');
      const larger = Buffer.allocUnsafe(size);
      partial.bytes.copy(larger, 0, 0, partial.length);
      partial.bytes = larger;
    }
    payload.copy(partial.bytes, partial.length);
    partial.length = length;
    return undefined;
  }

  #dropPartial(): void {
    this.#transport.partialBytes.give(this.#partial?.bytes.length ?? 0);
    this.#partial = undefined;
  }

  #publish(token: number, format: number, bytes: Buffer): Promise<void> | undefined {
    this.#inFlight++;
    this.#transport.publishing();
    let message: Message;
    try {
      if (format !== 0) throw decodeError(`the message format must be 0, not ${format}`);
      message = this.#readAndAddress(bytes);
    } catch (error) {
      this.published(token, error instanceof AmqpError ? error : decodeError('the message cannot be read'));
      if (error instanceof AmqpError) return undefined;
      throw error;
    }
    const { host } = this.#transport;
    const backpressure = host.publish(message, this, token);
    // Messages that wait for one store must not use up the credit for the others. The queues limit their memory.
    if (host.usesSeveralInstances && this.#target?.kind !== 'queue' && this.confirms(token)) this.#grantCredit(0);
    return backpressure;
  }

  #readAndAddress(bytes: Buffer): Message {
    const { to, subject = '', ...content } = readMessage(bytes);
    const address = this.#target ?? (to === undefined ? undefined : parseAddress(to));
    if (address === undefined)
      throw new ConditionError('amqp:precondition-failed', "on a link without an address each message needs 'to'");
    if (address.kind === 'queue') return { exchange: '', routingKey: address.queue, ...content };
    const routingKey = address.key ?? subject;
    if (!isShortString(routingKey))
      throw new ConditionError(
        'amqp:invalid-field',
        'a subject that is used as the routing key may have at most 255 bytes',
      );
    return { exchange: address.exchange, routingKey, ...content };
  }

  #grantCredit(inFlight = this.#inFlight): void {
    if (this.#isClosed || this.#partial !== undefined || this.#credit + inFlight > MAX_CREDIT / 2) return;
    this.#credit = MAX_CREDIT - inFlight;
    this.#sendCredit();
  }

  #sendCredit(): void {
    this.#session.writeFlow({ handle: this.#handle, deliveryCount: this.#deliveryCount, credit: this.#credit });
  }

  #detach(error: AmqpError): undefined {
    this.#session.fail(this.#handle, this, error);
  }
}

function stateOf(outcome: 'stored' | 'unroutable' | 'refused' | AmqpError): TypedValue {
  if (outcome === 'stored') return ACCEPTED;
  if (outcome === 'unroutable') return RELEASED;
  return composite(CODE.rejected, errorOf(outcome === 'refused' ? QUEUE_REFUSED_ERROR : outcome));
}
