/** An amqplib client that sends the steps of a scenario and records what it receives. */
import { setTimeout as sleep } from 'node:timers/promises';
import amqp, { type Channel, type ChannelModel, type Message } from 'amqplib';
import type { Broker } from '../protocol.ts';
import { request } from './management.ts';
import { type Prediction, priorityOf } from './model.ts';
import {
  type Binding,
  type ChannelOptions,
  type Definition,
  isQueue,
  type Publish,
  type QueueOptions,
  type Step,
} from './steps.ts';

const IDLE_MS = 150;
/** See {@link Client.waitForQuorumLog}. */
const BARRIER = 'q9';
/**
 * The ids of the transaction methods, for which amqplib has no API. The id of each reply is the method's id plus one.
 */
const TX = { select: 0x5a000a, commit: 0x5a0014, rollback: 0x5a001e };

/** What the clients of a scenario have received. */
export class Inbox {
  /** By the id that the model gives to a delivery. */
  readonly deliveries: Map<string, Message> = new Map();
  readonly cancelled: Set<string> = new Set();
  readonly returned: Message[] = [];
}

export class Client {
  readonly #broker: Broker;
  readonly #inbox: Inbox;
  readonly #vhost: string;
  #connection!: ChannelModel;
  #channel!: Channel;
  #options: ChannelOptions = {};

  constructor(broker: Broker, inbox: Inbox, vhost: string) {
    this.#vhost = vhost;
    this.#broker = broker;
    this.#inbox = inbox;
  }

  async connect(options: ChannelOptions = {}): Promise<void> {
    const url = `amqp://127.0.0.1:${this.#broker.port()}/${this.#vhost}?heartbeat=0`;
    this.#connection = await amqp.connect(url, { noDelay: true });
    // errors can be ignored here, because the next call fails too
    this.#connection.on('error', () => {});
    await this.#open(options);
  }

  drop(): void {
    const { stream } = (this.#connection?.connection ?? {}) as { stream?: { destroy(error: Error): void } };
    stream?.destroy(new Error('the link is dropped'));
  }

  /** @returns the broker's reply */
  async send(step: Step, prediction: Prediction): Promise<unknown> {
    try {
      return await this.#send(step, prediction);
    } catch (error) {
      const code = replyCodeOf(error);
      await this.#open({});
      return `refused with ${code}`;
    }
  }

  /**
   * Returns the queue's message and consumer counts. It uses a passive declaration, which the broker answers after this
   * channel's earlier commands.
   */
  async counts(queue: string): Promise<string> {
    const { messageCount, consumerCount } = await this.#channel.checkQueue(this.#name(queue));
    return `${messageCount} ready, ${consumerCount} consumers`;
  }

  /**
   * Whether a queue or exchange does not exist. The check uses a separate channel, because a 404 closes the channel.
   */
  async isMissing(name: string): Promise<boolean> {
    const channel = (await this.#connection.createChannel()).on('error', () => {});
    try {
      await (isQueue(name) ? channel.checkQueue(this.#name(name)) : channel.checkExchange(this.#name(name)));
    } catch (error) {
      return replyCodeOf(error) === 404;
    }
    await channel.close();
    return false;
  }

  /**
   * RabbitMQ counts a quorum queue without waiting for the commands that are being written. All its quorum queues share
   * one write-ahead log, so those commands are written once another queue has completed a later one.
   */
  async waitForQuorumLog(): Promise<void> {
    await this.#channel.assertQueue(this.#name(BARRIER), { arguments: { 'x-queue-type': 'quorum' } });
    await this.#channel.purgeQueue(this.#name(BARRIER));
  }

  async #send(step: Step, { flow, subjects }: Prediction): Promise<unknown> {
    const channel = this.#channel;
    const name = this.#name('queue' in step ? step.queue : 'exchange' in step ? step.exchange : '');
    switch (step.do) {
      case 'declareExchange': {
        const options = {
          autoDelete: step.autoDelete,
          internal: step.internal,
          alternateExchange: this.#name(step.alternate),
        };
        return void (await channel.assertExchange(name, step.type, options));
      }
      case 'deleteExchange':
        return await channel.deleteExchange(name, step);
      case 'declareQueue':
        // an existing queue is redeclared with its current options
        return await channel.assertQueue(name, this.#queueOptions(flow.state.queues.get(step.queue)?.declared ?? step));
      case 'deleteQueue':
        return await channel.deleteQueue(name, step);
      case 'bind':
      case 'unbind':
        return await this.#bind(step.do, step);
      case 'setPolicy':
      case 'deletePolicy':
        return await this.#changePolicy(step);
      case 'publish':
        return await Promise.all(step.bodies.map((body) => this.#publish(step, body)));
      case 'get': {
        const message = await channel.get(name, step);
        if (message) this.#inbox.deliveries.set(`get${flow.step}`, message);
        return message ? message.fields.messageCount : 'empty';
      }
      case 'consume': {
        const priority = flow.state.queues.get(step.queue)?.singleActiveConsumer ? undefined : priorityOf(step, flow);
        if (!this.#options.sharedPrefetch) await channel.prefetch(step.prefetch ?? 0);
        return await channel.consume(name, this.#consumer(subjects[0]), {
          ...step,
          priority,
          consumerTag: subjects[0],
        });
      }
      case 'cancel':
        return await channel.cancel(subjects[0]);
      case 'settle':
        return this.#settle(step, subjects);
      case 'purge':
        return await channel.purgeQueue(name);
      case 'recover':
        return await channel.recover();
      case 'commit':
      case 'rollback':
        return await this.#call(TX[step.do]);
      case 'idle':
        return await sleep(IDLE_MS);
      case 'closeChannel':
        await channel.close();
        return await this.#open(step);
      case 'closeConnection':
        await this.#connection.close();
        return await this.connect(step);
      case 'dropLink':
        this.drop();
        return await this.connect(step);
    }
  }

  async #open(options: ChannelOptions): Promise<void> {
    const { transactional, sharedPrefetch } = options;
    this.#options = options;
    this.#channel = await (transactional ? this.#connection.createChannel() : this.#connection.createConfirmChannel());
    this.#channel.on('error', () => {}).on('return', (message) => this.#inbox.returned.push(message));
    if (transactional) await this.#call(TX.select);
    if (sharedPrefetch) await this.#channel.prefetch(sharedPrefetch, true);
  }

  #bind(verb: 'bind' | 'unbind', { source, destination, key }: Binding): Promise<unknown> {
    const method = isQueue(destination) ? (`${verb}Queue` as const) : (`${verb}Exchange` as const);
    return this.#channel[method](this.#name(destination), this.#name(source), key, { key });
  }

  #changePolicy(step: Step & { do: 'setPolicy' | 'deletePolicy' }): Promise<number> {
    const path = `${step.operator ? 'operator-policies' : 'policies'}/${this.#vhost}/p${step.priority}`;
    if (step.do === 'deletePolicy') return request(this.#broker, 'DELETE', path);
    return request(this.#broker, 'PUT', path, {
      pattern: `${step.pattern}$`,
      priority: step.priority,
      'apply-to': step.operator ? 'queues' : 'all',
      definition: this.#definition(step.definition),
    });
  }

  async #publish({ exchange, key, cc, bcc, mandatory, priority, expires }: Publish, body: string): Promise<string> {
    const [CC, BCC] = [this.#name(cc), this.#name(bcc)];
    const options = { mandatory, priority, expiration: expires ? 0 : undefined, headers: { key }, CC, BCC };
    const confirm = Promise.withResolvers<string>();
    const channel = this.#channel as amqp.ConfirmChannel; // a channel without confirms ignores the callback
    channel.publish(this.#name(exchange), this.#name(key), Buffer.from(body), options, (error) =>
      confirm.resolve(error?.message ?? 'confirmed'),
    );
    if (!this.#options.transactional) return await confirm.promise;
    // make sure that RabbitMQ has routed the message before another client changes the bindings
    await channel.checkExchange('amq.direct');
    return 'sent';
  }

  #consumer(tag: string): (message: Message | null) => void {
    let count = 0;
    return (message) => {
      if (message === null) this.#inbox.cancelled.add(tag);
      else this.#inbox.deliveries.set(`${tag}/${count++}`, message);
    };
  }

  #settle({ outcome, multiple = false }: Step & { do: 'settle' }, ids: readonly string[]): void {
    const messages = ids.flatMap((id) => this.#inbox.deliveries.get(id) ?? []);
    const [last] = messages.sort((a, b) => b.fields.deliveryTag - a.fields.deliveryTag);
    if (outcome === 'ack') this.#channel.ack(last, multiple);
    else if (multiple) this.#channel.nack(last, true, outcome === 'requeue');
    else this.#channel.reject(last, outcome === 'requeue');
  }

  #call(id: number): Promise<unknown> {
    const channel = this.#channel as unknown as { rpc(id: number, fields: object, reply: number): Promise<unknown> };
    return channel.rpc(id, {}, id + 1);
  }

  #queueOptions(options: QueueOptions): amqp.Options.AssertQueue {
    const { durable = false, exclusive, autoDelete, maxPriority } = options;
    const extensions = {
      ...Object.fromEntries(Object.entries(this.#definition(options)).map(([key, value]) => [`x-${key}`, value])),
      'x-queue-type': options.quorum && 'quorum',
      'x-single-active-consumer': options.singleActiveConsumer,
    };
    return { durable, exclusive, autoDelete, maxPriority, arguments: extensions };
  }

  #definition(definition: Definition): object {
    return {
      'max-length': definition.maxLength,
      'max-length-bytes': definition.maxBytes,
      overflow: definition.overflow,
      'dead-letter-exchange': this.#name(definition.deadLetterExchange),
      'dead-letter-routing-key': this.#name(definition.deadLetterKey),
      'delivery-limit': definition.deliveryLimit,
      'message-ttl': definition.messageTtl,
      'alternate-exchange': this.#name(definition.alternate),
    };
  }

  /** Adds the prefix to the name of a queue or an exchange. */
  #name<Name extends string | undefined>(name: Name): Name | string {
    return name !== undefined && /^[qx]\d$/.test(name) ? this.#broker.prefix + name : name;
  }
}

/** Returns the reply code with which the broker closed the channel. @throws the error itself if it has no reply code */
function replyCodeOf(error: unknown): number {
  const { code } = error as { code?: unknown };
  if (typeof code !== 'number') throw error;
  return code;
}
