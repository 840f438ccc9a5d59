/** Plays one step at a time, and waits after each until the queues have the expected lengths. */
import { once } from 'node:events';
import amqp from 'amqplib';
import rhea from 'rhea';
import { until } from '../../../support/wait.ts';
import type { Broker, Interrupt, Transcript } from '../protocol.ts';
import { FIELDS_10, FIELDS_091, merge } from './fields.ts';
import { QUEUES, type QueueName, type Send, type Step, type Take } from './generate.ts';
import { observe } from './observe.ts';

const REPLIES = QUEUES[3];
const ACCEPTING = ['accept', 'reply'];
const REJECTING = ['reject', 'undeliverable'];

export async function play(steps: readonly (Step | Interrupt)[], broker: Broker): Promise<Transcript> {
  const connection091 = await amqp.connect(`amqp://127.0.0.1:${broker.port()}`, { noDelay: true });
  const login = { username: 'guest', password: 'guest' };
  const connection10 = rhea
    .create_container()
    .connect({ host: '127.0.0.1', port: broker.port(), reconnect: false, tcp_no_delay: true, ...login });
  connection10.on('error', console.error).on('disconnected', () => {});
  try {
    const player = new Player(broker.prefix, connection10, connection091, await connection091.createConfirmChannel());
    await player.declare();
    const transcript: Record<string, string[]> = {};
    for (const [at, step] of steps.entries()) {
      if (step.do === 'interrupt') throw new Error('These scenarios have no fault modes.');
      const seen = step.do === 'send' ? await player.send(step, `m${at}`) : await player.take(step);
      for (const [path, value] of observe(seen, step.queue))
        transcript[`step ${at}, ${step.version}, ${step.queue}: ${path}`] = [value.replaceAll(broker.prefix, '')];
    }
    await player.deleteQueues();
    return transcript;
  } finally {
    connection10.close();
    await connection091.close();
  }
}

class Player {
  /** Also the name of the scenario's exchange. */
  readonly #prefix: string;
  readonly #connection: rhea.Connection;
  readonly #connection091: amqp.ChannelModel;
  readonly #channel: amqp.ConfirmChannel;
  readonly #lengths = Object.fromEntries(QUEUES.map((queue) => [queue, 0]));

  constructor(
    prefix: string,
    connection: rhea.Connection,
    connection091: amqp.ChannelModel,
    channel: amqp.ConfirmChannel,
  ) {
    this.#prefix = prefix;
    this.#connection = connection;
    this.#connection091 = connection091;
    this.#channel = channel;
  }

  async declare(): Promise<void> {
    await this.#channel.assertExchange(this.#prefix, 'direct', { autoDelete: true });
    for (const queue of QUEUES) {
      await this.#channel.assertQueue(this.#prefix + queue, {
        arguments: { 'x-queue-type': queue === 'quorum' ? queue : 'classic' },
        ...(queue !== 'dead' && { deadLetterExchange: this.#prefix, deadLetterRoutingKey: 'dead' }),
      });
      await this.#channel.bindQueue(this.#prefix + queue, this.#prefix, queue);
    }
  }

  async deleteQueues(): Promise<void> {
    for (const queue of QUEUES) await this.#channel.deleteQueue(this.#prefix + queue);
  }

  async send({ version, queue, route, fields }: Send, body: string): Promise<object> {
    const key = route === 'cc' || route === 'nowhere' ? 'unbound' : queue;
    const parts = fields.map((name) => (version === '1.0' ? FIELDS_10 : FIELDS_091)[name]);
    let outcome: string | undefined;
    if (version === '1.0') {
      const to = `/exchanges/${this.#prefix}/${key}`;
      const [address, routing = {}] = {
        queue: [this.#addressOf(queue)],
        exchange: [to],
        to: [undefined, { to }],
        subject: [`/exchange/${this.#prefix}`, { subject: key }],
        cc: [to, { message_annotations: { 'x-cc': [queue] } }],
        nowhere: [to],
      }[route];
      const base = {
        durable: false,
        reply_to: this.#addressOf(REPLIES),
        body: rhea.message.data_section(Buffer.from(body)),
      };
      outcome = await this.#send10(address, merge(base, routing, ...parts));
    } else {
      const options = merge({ replyTo: this.#prefix + REPLIES }, route === 'cc' ? { CC: [queue] } : {}, ...parts);
      if (route === 'queue') this.#channel.sendToQueue(this.#prefix + queue, Buffer.from(body), options);
      else this.#channel.publish(this.#prefix, key, Buffer.from(body), options);
      await this.#channel.waitForConfirms();
    }
    await this.#expectChange(queue, route === 'nowhere' ? 0 : 1);
    return { outcome };
  }

  async take(step: Take): Promise<object> {
    const { version, queue, outcome } = step;
    if (this.#lengths[queue] === 0) return {};
    const seen = await (version === '1.0' ? this.#take10(step) : this.#take091(step));
    await this.#expectChange(queue, [...ACCEPTING, ...REJECTING].includes(outcome) ? -1 : 0);
    if (REJECTING.includes(outcome) && queue !== 'dead') await this.#expectChange('dead', 1);
    if (outcome === 'reply' && (seen.reply_to ?? seen.replyTo)) {
      if (version === '1.0') await this.#send10(seen.reply_to, { durable: true, body: 'answer' });
      else this.#channel.sendToQueue(seen.replyTo, Buffer.from('answer'));
      await this.#expectChange(REPLIES, 1);
    }
    return seen;
  }

  async #send10(address: string | undefined, message: rhea.Message): Promise<string> {
    const sender = this.#connection.open_sender({ target: { address } });
    await once(sender, 'sendable');
    sender.send(message);
    const outcome = await Promise.race(
      ['accepted', 'released', 'rejected'].map((name) => once(sender, name).then(() => name)),
    );
    sender.close();
    await once(sender, 'sender_close');
    return outcome;
  }

  async #take10({ queue, outcome }: Take) {
    const session = this.#connection.create_session();
    session.begin();
    const link = session.open_receiver({ source: this.#addressOf(queue), autoaccept: false, credit_window: 0 });
    link.add_credit(1);
    const [{ message, delivery }] = await once(link, 'message');
    // RabbitMQ's classic queues ignore annotations
    const message_annotations = queue === 'quorum' ? { 'x-text': outcome } : undefined;
    if (ACCEPTING.includes(outcome)) delivery.accept();
    else if (outcome === 'release') delivery.release();
    else if (outcome === 'reject') delivery.reject();
    else if (outcome === 'fail') delivery.modified({ delivery_failed: true });
    else if (outcome === 'annotate') delivery.modified({ message_annotations });
    else if (outcome === 'undeliverable') delivery.modified({ undeliverable_here: true, message_annotations });
    if (outcome !== 'end') {
      link.close();
      await once(link, 'receiver_close');
    }
    session.close();
    await once(session, 'session_close');
    return { ...message };
  }

  async #take091({ queue, outcome }: Take) {
    const channel = await this.#connection091.createChannel();
    const got = await channel.get(this.#prefix + queue);
    if (ACCEPTING.includes(outcome)) channel.ack(got);
    else if (REJECTING.includes(outcome)) channel.reject(got, false);
    // RabbitMQ's quorum queues count a closed channel as a failed delivery, but not a nack
    else if (queue !== 'quorum') channel.nack(got);
    await channel.close();
    return { ...got.fields, ...got.properties, body: got.content };
  }

  async #expectChange(queue: QueueName, change: number): Promise<void> {
    this.#lengths[queue] += change;
    const length = this.#lengths[queue];
    await until(
      `${length} messages in ${queue}`,
      async () => (await this.#channel.checkQueue(this.#prefix + queue)).messageCount === length,
    );
  }

  #addressOf(queue: QueueName): string {
    return `/queues/${encodeURIComponent(this.#prefix + queue)}`;
  }
}
