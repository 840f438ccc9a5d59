/** The queue or exchange at the broker's end of a link. */
import { AmqpError } from '../errors.ts';
import { NO_FIELDS } from '../model/message.ts';
import type { HostSession } from '../model/port.ts';
import { type Address, parseAddress, queueAddress } from './address.ts';
import { ConditionError } from './condition.ts';
import { CODE, type Fields } from './values.ts';

export class Terminus {
  /** The address sent to the client in the reply to its attach. */
  address: string | undefined;
  readonly isDynamic: boolean;
  readonly #host: HostSession;
  readonly #code: number | undefined;
  /** A queue that was created for this link, and is deleted with it. */
  #temporaryQueue: string | undefined;

  /** `fields`: a source or a target. */
  constructor(host: HostSession, fields: Fields) {
    this.#host = host;
    this.#code = fields.code;
    this.address = fields.text(0);
    this.isDynamic = fields.flag(4);
  }

  get isTemporary(): boolean {
    return this.#temporaryQueue !== undefined;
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

  /** @returns the name of the queue to consume from */
  async source(): Promise<string> {
    if (this.isDynamic) return this.#createDynamicQueue();
    const address = parseAddress(this.address ?? '');
    if (address.kind === 'queue') {
      await this.#find(address.queue, address.declares);
      return address.queue;
    }
    if (address.exchange === '' || this.address?.startsWith('/exchanges/'))
      throw new ConditionError('amqp:invalid-field', `a source is /queues/QUEUE, not '${this.address}'`);
    const queue = await this.#declareTemporary();
    await this.#host.bind({
      source: address.exchange,
      destination: queue,
      destinationType: 'queue',
      routingKey: address.key ?? '',
      arguments: NO_FIELDS,
    });
    return queue;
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
