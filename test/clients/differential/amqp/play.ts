/** Plays one step at a time, and after each waits until the broker has reached the state that the model predicts. */
import type { Message, Replies } from 'amqplib';
import { eventually } from '../../../support/wait.ts';
import type { Broker, Interrupt, Transcript } from '../protocol.ts';
import { Client, Inbox } from './client.ts';
import { isLimited, queuesOf } from './flow.ts';
import { request } from './management.ts';
import { countsOf, initialState, type Prediction, predict } from './model.ts';
import type { Queue } from './state.ts';
import { CLIENTS, type Step } from './steps.ts';

/** Marks a redelivered flag that only a fault can explain. */
export const AFTER_FAULT = ' (possibly redelivered)';
const TIMEOUT_MS = 30_000;

export async function play(steps: readonly (Step | Interrupt)[], broker: Broker): Promise<Transcript> {
  // a policy makes RabbitMQ rewrite the queues of its virtual host, and the barrier queue is deleted with the host
  const vhost = steps.some((step) => step.do === 'setPolicy' || ('quorum' in step && step.quorum)) ? broker.prefix : '';
  const player = new Player(broker, vhost);
  try {
    if (vhost !== '') await request(broker, 'PUT', `vhosts/${vhost}`, {});
    await Promise.all(player.clients.map((client) => client.connect()));
    for (const step of steps) await (step.do === 'interrupt' ? player.interrupt() : player.step(step));
    await player.cleanUp();
    if (vhost !== '') await request(broker, 'DELETE', `vhosts/${vhost}`);
    return player.transcript;
  } catch (error) {
    throw new Error(`${error}, after:\n${Object.values(player.transcript).flat().join('\n')}`);
  } finally {
    for (const client of player.clients) client.drop();
  }
}

class Player {
  /** The recorded lines, keyed by step. */
  readonly transcript: Record<string, string[]> = {};
  readonly clients: readonly Client[];
  readonly #broker: Broker;
  readonly #inbox = new Inbox();
  #state = initialState();
  #lines: string[] = [];
  #deliveries = 0;
  #wasInterrupted = false;

  constructor(broker: Broker, vhost: string) {
    this.#broker = broker;
    this.clients = CLIENTS.map(() => new Client(broker, this.#inbox, vhost));
  }

  async step(step: Step): Promise<void> {
    const prediction = predict(this.#state, step);
    if (prediction === undefined) return;
    this.#begin(step, prediction);
    const reply = await this.clients[step.client].send(step, prediction);
    this.#record(JSON.stringify(this.#withLostCounts(step, reply)) ?? 'done');
    await this.#waitForPrediction(prediction, step.client);
    for (const message of this.#inbox.returned.splice(0)) this.#record(`returned ${describe(message)}`);
    const unexpected = this.#inbox.deliveries.size - this.#deliveries;
    if (unexpected > 0) throw new Error(`${unexpected} unexpected deliveries`);
  }

  async interrupt(): Promise<void> {
    const move = { do: 'interrupt', client: 0 } as const;
    await this.#deleteQueues((queue) => this.#dependsOnFault(queue));
    if (predict(this.#state, move) === undefined)
      await this.#deleteQueues((queue) => isLimited(queue) || queue.ready.some(({ expires }) => expires));
    if (predict(this.#state, move) === undefined) await this.#deleteQueues(({ quorum = false }) => quorum);
    const prediction = predict(this.#state, move);
    if (prediction === undefined) throw new Error('the model cannot predict the interrupt');
    this.#begin(move, prediction);
    await this.#broker.interrupt();
    for (const client of this.clients) client.drop();
    await Promise.all(this.clients.map((client) => client.connect()));
    // just before losing its own connection, a client may have received messages requeued from another client
    this.#deliveries = this.#inbox.deliveries.size;
    this.#wasInterrupted = true;
    prediction.flow.touched.push(...prediction.flow.state.queues.values());
    await this.#waitForPrediction(prediction, 0);
  }

  /** Reads what is left in the queues, and deletes everything. */
  async cleanUp(): Promise<void> {
    for (const client of CLIENTS) await this.step({ do: 'closeChannel', client });
    for (const { name, owner = 0 } of this.#state.queues.values()) {
      await this.step({ do: 'consume', queue: name, noAck: true, client: owner });
      await this.step({ do: 'deleteQueue', queue: name, client: owner });
    }
    for (const exchange of this.#state.exchanges.keys()) await this.step({ do: 'deleteExchange', exchange, client: 0 });
  }

  /**
   * RabbitMQ answers a declaration or deletion with zeros if a quorum queue takes over 250 ms to count. This restores
   * the counts that it reported after the queue's last change. Our own replies are never corrected.
   */
  #withLostCounts(step: Step, reply: unknown): unknown {
    if (!this.#broker.isOriginal || (step.do !== 'declareQueue' && step.do !== 'deleteQueue')) return reply;
    const queue = this.#state.queues.get(step.queue);
    const counts: Partial<Replies.AssertQueue> = Object(reply);
    if (!queue?.quorum || counts.messageCount !== 0 || counts.consumerCount) return reply;
    const consumerCount = step.do === 'declareQueue' ? queue.consumers.length : undefined;
    return { ...counts, messageCount: queue.ready.length, consumerCount };
  }

  /**
   * Whether the queue's state would depend on the kind of fault. A crash does not trigger auto-delete and loses
   * in-memory queues, and a no-ack consumer may lose messages.
   */
  #dependsOnFault({ name, exclusive, autoDelete, durable, consumers }: Queue): boolean {
    const { bindings, exchanges } = this.#state;
    if (exclusive) return bindings.some((each) => each.destination === name && exchanges.get(each.source)?.autoDelete);
    return (autoDelete && (!durable || consumers.length > 0)) || consumers.some(({ noAck }) => noAck);
  }

  async #deleteQueues(isDeleted: (queue: Queue) => boolean): Promise<void> {
    for (const { name, owner = 0 } of [...this.#state.queues.values()].filter(isDeleted))
      await this.step({ do: 'deleteQueue', queue: name, client: owner });
  }

  /** The queues are polled in causal order, so each has sent its dead letters before their target queue is polled. */
  async #waitForPrediction({ flow }: Prediction, actor: number): Promise<void> {
    const { deliveries, cancelled } = this.#inbox;
    const { queues, exchanges } = flow.state;
    for (const name of [...this.#state.queues.keys(), ...this.#state.exchanges.keys()])
      if (!queues.has(name) && !exchanges.has(name))
        await wait(`${name} to be deleted`, () => this.clients[actor].isMissing(name), true);
    for (const queue of flow.touched) {
      const client = this.clients[queue.owner ?? actor];
      const counts = countsOf(flow.state, queue.name, this.#broker.isOriginal);
      const counted = (): Promise<void> =>
        wait(`${queue.name} to have ${counts}`, () => client.counts(queue.name), counts);
      await counted();
      if (queue.quorum && this.#broker.isOriginal) await client.waitForQuorumLog().then(counted);
    }
    for (const tag of flow.cancelled) await wait(`${tag} to be cancelled`, () => cancelled.has(tag), true);
    for (const { id, queue, message } of flow.deliveries) {
      await wait(`delivery ${id}`, () => deliveries.has(id), true);
      const actual = deliveries.get(id) as Message; // it has arrived
      const flag = this.#wasInterrupted && !message.isRedelivered ? AFTER_FAULT : ' (redelivered)';
      // RabbitMQ 4.2 carries a dead letter's delivery count from one quorum queue into the next
      const mayInheritCount = queue.quorum && message.deaths.length > 0;
      const isFlagged = actual.fields.redelivered && (message.isRedelivered || !mayInheritCount);
      this.#record(`${id}: ${describe(actual)}${isFlagged ? flag : ''}`);
      if (queue.quorum && message.returns > 0 && !mayInheritCount)
        this.#record(`count ${actual.properties.headers?.['x-delivery-count']}`);
    }
    // in a cluster, a channel's other queues learn slightly later that its shared credit is used up
    for (const [client, { sharedPrefetch }] of flow.state.channels.entries())
      if (sharedPrefetch && flow.deliveries.some(({ consumer }) => consumer?.client === client))
        for (const { name } of queuesOf(flow.state, client)) await this.clients[client].counts(name);
    this.#deliveries += flow.deliveries.length;
    this.#state = flow.state;
  }

  #begin(step: object, { flow }: Prediction): void {
    this.#lines = [JSON.stringify(step)];
    this.transcript[`step ${flow.step}`] = this.#lines;
  }

  #record(line: string): void {
    this.#lines.push(`  ${line.replaceAll(this.#broker.prefix, '')}`);
  }
}

async function wait<T>(what: string, poll: () => T | Promise<T>, expected: T): Promise<void> {
  await eventually(poll, (answer) => answer === expected, TIMEOUT_MS, what);
}

function describe({ content, fields, properties: { priority, expiration, headers = {} } }: Message): string {
  const [newest, ...older] = (headers['x-death'] ?? []).map((death) => {
    const route = `${death.exchange}/${death['routing-keys']}`;
    return `${death.reason} ${death.count}x in ${death.queue} from ${route} ${death['original-expiration'] ?? ''}`;
  });
  const first = ['reason', 'queue', 'exchange'].map((part) => headers[`x-first-death-${part}`]);
  const history = newest === undefined ? '' : `, ${[newest, ...older.sort()].join('; ')}, first ${first}`;
  // RabbitMQ 4.2 keeps `CC` when a dead letter gets a new routing key
  const copies = [newest === undefined && headers.CC, headers.BCC];
  return `${content} from ${fields.exchange}/${fields.routingKey}, ${[priority, expiration, copies]}${history}`;
}
