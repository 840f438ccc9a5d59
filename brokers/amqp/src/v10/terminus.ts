/** The queue or exchange at the broker's end of a link. */
import { AmqpError } from '../errors.ts';
import { NO_FIELDS } from '../model/message.ts';
import type { Binding, HostSession } from '../model/port.ts';
import { type Address, parseAddress, queueAddress, tryParseAddress } from './address.ts';
import { ConditionError } from './condition.ts';
import { arrayOf, CODE, composite, type Fields, itemsOf, optional, type TypedValue, types } from './values.ts';

/** The capabilities with which JMS clients name the kind of a destination. */
const NODE_KINDS = ['queue', 'topic', 'temporary-queue', 'temporary-topic'];
const DYNAMIC_NODE_PROPERTIES = types.Map32([
  types.wrap_symbol('lifetime-policy'),
  composite(CODE['delete-on-close']),
  types.wrap_symbol('supported-dist-modes'),
  types.wrap_symbol('move'),
]);

export class Terminus {
  /** The address sent to the client in the reply to its attach. */
  address: string | undefined;
  readonly isDynamic: boolean;
  readonly #host: HostSession;
  readonly #code: number | undefined;
  readonly #wantedCapabilities: readonly string[];
  readonly #wantsDurability: boolean;
  /** A queue that was created for this link, and is deleted with it. */
  #temporaryQueue: string | undefined;
  /** The queue of a durable subscription. It is kept until the client closes the link, rather than detaching it. */
  #durableQueue: string | undefined;

  /** `fields`: a source or a target. */
  constructor(host: HostSession, fields: Fields) {
    this.#host = host;
    this.#code = fields.code;
    this.address = fields.text(0);
    this.isDynamic = fields.flag(4);
    const wanted = fields.any(fields.code === CODE.source ? 10 : 6);
    const all = [wanted, ...itemsOf(wanted)].map((each) => each?.value);
    this.#wantedCapabilities = NODE_KINDS.filter((kind) => all.includes(kind));
    this.#wantsDurability = Boolean(fields.any(1)?.value) && fields.any(2)?.value === 'never';
  }

  get isDurable(): boolean {
    return this.#durableQueue !== undefined;
  }

  get isTemporary(): boolean {
    return this.#temporaryQueue !== undefined;
  }

  get isExchange(): boolean {
    return tryParseAddress(this.address ?? '')?.kind === 'exchange';
  }

  /** The six fields that a source and a target share, as they are in effect. */
  commonFields(): (TypedValue | undefined)[] {
    const { isDurable } = this;
    return [
      optional(this.address, types.wrap_string),
      types.wrap_uint(isDurable ? 1 : 0), // durable: configuration, or none
      types.wrap_symbol(isDurable ? 'never' : 'link-detach'),
      undefined, // timeout
      types.wrap_boolean(this.isDynamic),
      this.isDynamic ? DYNAMIC_NODE_PROPERTIES : undefined,
    ];
  }

  /** Those of the requested capabilities that the terminus has. */
  capabilities(): TypedValue | undefined {
    const kind = `${this.isDynamic ? 'temporary-' : ''}${this.isExchange ? 'topic' : 'queue'}`;
    return this.#wantedCapabilities.includes(kind) ? arrayOf('symbol', [kind]) : undefined;
  }

  /** How this source falls short of the subscription that the client asked for, if it does. */
  subscriptionWarning(getsCopies: boolean): string | undefined {
    if (!getsCopies && this.#wantedCapabilities.some((kind) => kind.endsWith('topic')))
      return 'a client subscribed to a queue as a topic, so each message reaches only one subscriber: use the address /topic/KEY';
    return undefined;
  }

  /** @returns undefined for the anonymous terminus, where each message has its own address */
  async target(): Promise<Address | undefined> {
    if (this.#code === CODE.coordinator)
      throw new ConditionError('amqp:not-implemented', 'transactions are supported only with AMQP 0-9-1');
    if (this.isDynamic) return { kind: 'queue', queue: await this.#createDynamicQueue(), declares: false };
    if (!this.address) return undefined;
    const address = parseAddress(this.address);
    if (address.kind === 'queue') await this.#find(address.queue, address.declares);
    else if (address.exchange !== '') await this.#host.checkExchange(address.exchange);
    return address;
  }

  /**
   * @param subscription the queue to use if the link is a durable subscription
   * @returns the name of the queue to consume from
   */
  async source(subscription: string): Promise<string> {
    // a link without a source resumes its subscription, which is how JMS clients begin to unsubscribe
    if (this.#code === undefined) {
      this.address = queueAddress(subscription);
      this.#durableQueue = subscription;
      return subscription;
    }
    if (this.isDynamic) return this.#createDynamicQueue();
    const address = parseAddress(this.address ?? '');
    if (address.kind === 'queue') {
      await this.#find(address.queue, address.declares);
      return address.queue;
    }
    if (address.exchange === '' || this.address?.startsWith('/exchanges/'))
      throw new ConditionError('amqp:invalid-field', `a source is /queues/QUEUE, not '${this.address}'`);
    const queue = this.#wantsDurability ? subscription : await this.#declareTemporary();
    const binding: Binding = {
      source: address.exchange,
      destination: queue,
      destinationType: 'queue',
      routingKey: address.key ?? '',
      arguments: NO_FIELDS,
    };
    if (this.#wantsDurability) {
      await this.#host.declareSubscription(binding);
      this.#durableQueue = queue;
    } else await this.#host.bind(binding);
    return queue;
  }

  async unsubscribe(): Promise<void> {
    if (this.#durableQueue !== undefined)
      await this.#host.deleteQueue(this.#durableQueue, { ifUnused: true, ifEmpty: false });
  }

  async close(): Promise<void> {
    const queue = this.#temporaryQueue;
    this.#temporaryQueue = undefined;
    if (queue !== undefined) await this.#host.deleteQueue(queue, { ifUnused: false, ifEmpty: false });
  }

  async #find(name: string, declares: boolean): Promise<void> {
    try {
      await this.#host.queue(name, 'describe');
    } catch (error) {
      if (!(error instanceof AmqpError)) throw error;
      // any client may send to another connection's exclusive queue, which is how replies are delivered
      if (error.reply === 'RESOURCE_LOCKED') return;
      if (error.reply !== 'NOT_FOUND' || !declares) throw error;
      await this.#host.declareQueue({ name, durable: true, exclusive: false, autoDelete: false, arguments: NO_FIELDS });
    }
  }

  async #createDynamicQueue(): Promise<string> {
    const queue = await this.#declareTemporary();
    this.address = queueAddress(queue);
    return queue;
  }

  async #declareTemporary(): Promise<string> {
    const declaration = { name: '', durable: false, exclusive: true, autoDelete: false, arguments: NO_FIELDS };
    this.#temporaryQueue = (await this.#host.declareQueue(declaration)).name;
    return this.#temporaryQueue;
  }
}
