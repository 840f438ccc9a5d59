import { once } from 'node:events';
import amqp, { type Channel, type ChannelModel, type ConfirmChannel, type ConsumeMessage, type Options } from 'amqplib';

/**
 * A named valid or invalid request, with RabbitMQ's answer to it. The answer is the request function's result, `ok` if
 * it returns nothing, or a refusal such as `channel 404 NOT_FOUND at 50.10` (class id and method id).
 */
export type Row = readonly [name: string, ask: (client: RowClient) => Promise<unknown>, answer: unknown];

const TIMEOUT_MS = 20_000;

/**
 * The resources of one test row: an amqplib connection with a channel in confirm mode, and names that no other row
 * uses.
 */
export class RowClient {
  /** Queue and exchange names. None of them is declared yet. */
  readonly q: string;
  readonly q2: string;
  readonly x: string;
  readonly x2: string;
  connection!: ChannelModel;
  ch!: ConfirmChannel;
  readonly #url: string;
  readonly #connections: ChannelModel[] = [];
  readonly #refusal = Promise.withResolvers<string>();

  constructor(url: string, id: string) {
    this.#url = url;
    [this.q, this.q2, this.x, this.x2] = [`q-${id}`, `q2-${id}`, `x-${id}`, `x2-${id}`];
  }

  async run(ask: Row[1]): Promise<unknown> {
    this.connection = await this.connect();
    this.ch = await this.channel();
    const asked = (async () => {
      const run = await ask(this);
      // a refusal of a method that has no reply arrives before the reply to this call
      await this.ch.checkExchange('amq.direct');
      return run ?? 'ok';
    })();
    const timedOut = once(AbortSignal.timeout(TIMEOUT_MS), 'abort').then(() => 'no answer');
    // amqplib rejects the call before it emits the reason
    const failed = (error: Error) => new Promise((resolve) => setTimeout(resolve, 1000, `failed: ${error.message}`));
    const run = await Promise.race([this.#refusal.promise, asked.catch(failed), timedOut]);
    for (const connection of this.#connections) connection.close().catch(() => {});
    return run;
  }

  async connect(path = ''): Promise<ChannelModel> {
    const connection = await amqp.connect(this.#url + path, { noDelay: true });
    this.#connections.push(connection);
    return connection.on('error', (error) => this.#refused('connection', error));
  }

  async channel(connection = this.connection): Promise<ConfirmChannel> {
    return (await connection.createConfirmChannel()).on('error', (error) => this.#refused('channel', error));
  }

  /** A channel of another connection. */
  async other(): Promise<ConfirmChannel> {
    return this.channel(await this.connect());
  }

  /** A channel in a transaction. */
  async transaction(): Promise<Channel> {
    const channel = (await this.connection.createChannel()).on('error', (error) => this.#refused('channel', error));
    await this.call(90, 10, {}, channel);
    return channel;
  }

  /** Declares `q`, durable, and puts these messages into it. */
  async queue(settings: object = {}, ...bodies: string[]): Promise<void> {
    await this.ch.assertQueue(this.q, { arguments: settings });
    for (const body of bodies) await this.send('', this.q, body);
  }

  /** Like `queue`, with `q2` as the dead-letter queue. */
  async queueWithDeadLetters(settings: object = {}, ...bodies: string[]): Promise<void> {
    await this.ch.assertQueue(this.q2);
    await this.queue({ 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': this.q2, ...settings }, ...bodies);
  }

  /** Declares `x` and `q`, and binds them. */
  async boundQueue(type: string, key = '', settings: object = {}): Promise<void> {
    await this.ch.assertExchange(this.x, type);
    await this.queue();
    await this.ch.bindQueue(this.q, this.x, key, settings);
  }

  send(exchange: string, key: string, body = key, options: Options.Publish = {}): Promise<'ack' | 'nack'> {
    return new Promise((resolve) =>
      this.ch.publish(exchange, key, Buffer.from(body), options, (error) => resolve(error ? 'nack' : 'ack')),
    );
  }

  /** The next message, unacknowledged. */
  async get(queue = this.q, channel: Channel = this.ch): Promise<amqp.GetMessage> {
    const message = await channel.get(queue);
    if (message === false) throw new Error('the queue is empty');
    return message;
  }

  /** Takes all ready messages, and returns their bodies with `!` appended to redelivered ones. */
  async drain(queue = this.q): Promise<string[]> {
    const bodies: string[] = [];
    for (let got = await this.ch.get(queue, { noAck: true }); got; got = await this.ch.get(queue, { noAck: true }))
      bodies.push(bodyOf(got));
    return bodies;
  }

  /** Starts a consumer. @returns a function that waits for its next `count` messages */
  async consume(queue = this.q, options: Options.Consume = {}, channel = this.ch) {
    const got: ConsumeMessage[] = [];
    let wake = (): void => {};
    const arrived = (message: ConsumeMessage | null): void => {
      if (message !== null) got.push(message);
      wake();
    };
    await channel.consume(queue, arrived, options);
    return async (count = 1): Promise<[ConsumeMessage, ...ConsumeMessage[]]> => {
      while (got.length < count) await new Promise<void>((resolve) => (wake = resolve));
      return got.splice(0, count) as [ConsumeMessage]; // no row asks for zero messages
    };
  }

  /** Receives the next messages with a new consumer. */
  async take(queue = this.q, count = 1, options: Options.Consume = {}): Promise<[ConsumeMessage, ...ConsumeMessage[]]> {
    return (await this.consume(queue, options))(count);
  }

  async readyCount(queue = this.q): Promise<number> {
    return (await this.ch.checkQueue(queue)).messageCount;
  }

  /** Calls a method that amqplib has no API for. The reply is the method with the next id in its class. */
  call(classId: number, methodId: number, fields: object = {}, channel: object = this.ch): Promise<unknown> {
    const id = (classId << 16) | methodId;
    return (channel as { rpc(id: number, fields: object, reply: number): Promise<unknown> }).rpc(id, fields, id + 1);
  }

  #refused(scope: string, error: Error & { code?: number; classId?: number; methodId?: number }): void {
    const [, name = error.message] = /with message "([A-Z_]+)/.exec(error.message) ?? [];
    const at = error.classId === undefined ? '' : ` at ${error.classId}.${error.methodId}`;
    this.#refusal.resolve(`${scope} ${error.code} ${name}${at}`);
  }
}

export function bodyOf({ content, fields }: amqp.Message): string {
  return `${content}${fields.redelivered ? '!' : ''}`;
}
