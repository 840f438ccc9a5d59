import { setTimeout as sleep } from 'node:timers/promises';
import type { Random } from '@robustmq/core';
import amqp, { type ConfirmChannel, type Message } from 'amqplib';
import { trusted } from '../../support/dial.ts';
import { STUCK_MS, settled } from './settled.ts';

/** Each queue is stored in the topic of the same name. */
export const AMQP_QUEUES = { work: 'amqp.work', copy: 'amqp.copy', dead: 'amqp.dead' } as const;
const { work: WORK, copy: COPY, dead: DEAD } = AMQP_QUEUES;
const EXCHANGE = 'crash';
const DEAD_LETTER_EXCHANGE = 'crash.letters';
const PAUSE_MS = 80;
/** `hold` leaves the message unacknowledged until the connection ends. */
const OUTCOMES = ['ack', 'ack', 'ack', 'ack', 'ack', 'requeue', 'requeue', 'reject', 'reject', 'hold'] as const;
/** The maximum life of a consumer's connection, so that held messages are also redelivered without a kill. */
const MAX_CONNECTION_MS = 2000;

interface MessageState {
  readonly body: string;
  isConfirmed?: true;
  /** The outcomes that consumers sent. A kill may have lost any of them. */
  readonly outcomesSent: Set<(typeof OUTCOMES)[number]>;
  /** The queues that have delivered it. */
  readonly seenIn: Set<string>;
  /** The queues that delivered it without the `redelivered` flag. */
  readonly freshIn: Set<string>;
  /**
   * The number of the latest node pause when the message was published, and when each queue first delivered it. 0 means
   * that no pause had begun.
   */
  readonly publishedAt: number;
  readonly firstSeenAt: Map<string, number>;
}

/** What the load knows about one client connection. */
interface ConnectionState {
  readonly port: number;
  /**
   * If this connection was open while its node was paused or still catching up, the number of that pause; otherwise 0.
   */
  pause: number;
}

/**
 * Publishers with confirms, a fanout to two durable queues, and consumers that acknowledge, requeue, reject and hold
 * the messages of one queue. Everything is declared once, before the first kill. Each confirmed message must reach the
 * copy queue, and be acknowledged or dead-lettered. Redeliveries must be flagged, and no message may be invented or
 * changed.
 */
export class AmqpLoad {
  readonly violations: { readonly anomaly: string; readonly detail: string }[] = [];
  readonly counts = {
    confirmed: 0,
    nacked: 0,
    delivered: 0,
    redelivered: 0,
    letters: 0,
    lettersAgain: 0,
    late: 0,
    lost: 0,
  };
  /** Called for each connection; in a cluster it returns a different node each time. */
  readonly #port: () => number;
  readonly #random: Random;
  readonly #heartbeat: number;
  readonly #connections = new Set<ConnectionState>();
  /** Pauses are numbered from 1. */
  #pauses = 0;
  #pausedPort: number | undefined;
  readonly #messages = new Map<string, MessageState>();
  #phase: 'running' | 'draining' | 'over' = 'running';
  #publishers: Promise<unknown> = Promise.resolve();
  #consumers: Promise<unknown> = Promise.resolve();

  /** @param heartbeat in seconds; clients leave a node that is paused for about twice as long */
  constructor(port: () => number, random: Random, heartbeat = 0) {
    this.#heartbeat = heartbeat;
    this.#port = port;
    this.#random = random;
  }

  async begin(signal: AbortSignal): Promise<void> {
    await this.#withChannel(async (channel) => {
      for (const name of [EXCHANGE, DEAD_LETTER_EXCHANGE]) await channel.assertExchange(name, 'fanout');
      await channel.assertQueue(WORK, { deadLetterExchange: DEAD_LETTER_EXCHANGE });
      for (const name of [COPY, DEAD]) await channel.assertQueue(name);
      for (const name of [WORK, COPY, DEAD])
        await channel.bindQueue(name, name === DEAD ? DEAD_LETTER_EXCHANGE : EXCHANGE, '');
    });
    signal.addEventListener('abort', () => {
      this.#phase = 'over';
    });
    this.#publishers = Promise.all(
      [1, 2].map(() => this.#reconnectUntil('draining', (channel) => this.#publish(channel))),
    );
    this.#consumers = Promise.all(
      [WORK, WORK, COPY, DEAD].map((queue) =>
        this.#reconnectUntil('over', (channel, link) => this.#consume(channel, link, queue)),
      ),
    );
  }

  /** To be called when the node with this port has been stopped with SIGSTOP. */
  paused(port: number): void {
    this.#pauses++;
    this.#pausedPort = port;
    for (const link of this.#connections) if (link.port === port) link.pause = this.#pauses;
  }

  /** To be called when the paused node has resumed and caught up with the cluster. */
  caughtUp(): void {
    this.#pausedPort = undefined;
  }

  /** Call after the last kill. Waits until every confirmed message is settled and the queues are empty. */
  async finish(): Promise<void> {
    this.#phase = 'draining';
    await this.#expectEnd('a publisher', this.#publishers);
    await settled(
      () => this.#unfinished().length === 0,
      () => this.counts.delivered,
    );
    this.#phase = 'over';
    await this.#expectEnd('a consumer', this.#consumers);
    await this.#withChannel(async (channel, link) => {
      for (const queue of [WORK, COPY, DEAD])
        for (let got = await channel.get(queue); got; got = await channel.get(queue))
          this.#handleDelivery(channel, link, queue, got);
    });
    const lost = this.#unfinished();
    this.counts.lost = lost.length;
    for (const [id, { outcomesSent, seenIn }] of lost.slice(0, 20))
      this.#report(
        'amqp-lost',
        `${id} was confirmed but lost; delivered by [${[...seenIn]}], outcomes sent by consumers: [${[...outcomesSent]}]`,
      );
    if (this.counts.confirmed === 0) this.#report('amqp-stuck', 'nothing was confirmed');
  }

  /** Checks that acknowledgements were durable. Call after {@link finish} and a clean restart. */
  async expectEmpty(): Promise<void> {
    await this.#withChannel(async (channel) => {
      for (const queue of [WORK, COPY, DEAD]) {
        const { messageCount } = await channel.checkQueue(queue);
        if (messageCount > 0)
          this.#report('amqp-repeated', `${queue} was empty, and has ${messageCount} messages again`);
      }
    });
  }

  async #publish(channel: ConfirmChannel): Promise<void> {
    for (; this.#phase === 'running'; await sleep(PAUSE_MS)) {
      for (let left = 1 + Math.floor(this.#random.next() * 8); left > 0; left--) {
        const messageId = `m${this.#messages.size}`;
        const body = messageId.repeat(1 + this.#random.next() * 100);
        const state: MessageState = {
          body,
          outcomesSent: new Set(),
          seenIn: new Set(),
          freshIn: new Set(),
          publishedAt: this.#pauses,
          firstSeenAt: new Map(),
        };
        this.#messages.set(messageId, state);
        channel.publish(EXCHANGE, 'key', Buffer.from(body), { messageId, persistent: true }, (error) => {
          if (error?.message === 'message nacked') this.counts.nacked++;
          if (error) return;
          state.isConfirmed = true;
          this.counts.confirmed++;
        });
      }
      await channel.waitForConfirms();
    }
  }

  async #consume(channel: ConfirmChannel, link: ConnectionState, queue: string): Promise<void> {
    await channel.prefetch(64);
    const { consumerTag } = await channel.consume(queue, (message) => {
      if (message === null) this.#report('amqp-refused', `a consumer of ${queue} was cancelled`);
      else this.#handleDelivery(channel, link, queue, message);
    });
    await sleep(MAX_CONNECTION_MS * this.#random.next());
    await channel.cancel(consumerTag);
  }

  #handleDelivery(channel: ConfirmChannel, link: ConnectionState, queue: string, message: Message): void {
    const { messageId: id, headers } = message.properties;
    const state = this.#messages.get(id);
    if (state?.body !== `${message.content}`) {
      this.#report('amqp-changed', `${id} in ${queue}`);
      channel.ack(message);
      return;
    }
    const isRepeat = state.seenIn.has(queue);
    const isLate = !message.fields.redelivered && isLateFirstDelivery(state, queue, link);
    if (isLate) this.counts.late++;
    if (!isRepeat) state.firstSeenAt.set(queue, this.#pauses);
    state.seenIn.add(queue);
    if (!message.fields.redelivered) state.freshIn.add(queue);
    this.counts.delivered++;
    if (message.fields.redelivered) this.counts.redelivered++;
    if (queue === DEAD) {
      if (!message.fields.redelivered) this.counts[isRepeat ? 'lettersAgain' : 'letters']++;
      if (!state.outcomesSent.has('reject') || headers?.['x-death']?.[0]?.reason !== 'rejected')
        this.#report(
          'amqp-changed',
          `${id} is an unexpected dead letter; outcomes sent by consumers: [${[...state.outcomesSent]}]`,
        );
    } else if (isRepeat && !isLate && !message.fields.redelivered)
      this.#report('amqp-unmarked', `${id} was delivered again from ${queue} without the redelivered flag`);

    const isRandomOutcome = queue === WORK && this.#phase === 'running';
    const outcome = (isRandomOutcome && OUTCOMES[Math.floor(this.#random.next() * OUTCOMES.length)]) || 'ack';
    if (queue === WORK) state.outcomesSent.add(outcome);
    if (outcome === 'ack') channel.ack(message);
    else if (outcome !== 'hold') channel.reject(message, outcome === 'requeue');
  }

  async #expectEnd(who: string, work: Promise<unknown>): Promise<void> {
    let isDone = false;
    void work.then(() => {
      isDone = true;
    });
    const hasEnded = await settled(
      () => isDone,
      () => this.counts.confirmed,
    );
    if (!hasEnded) this.#report('amqp-stuck', `${who} has had no answer in ${STUCK_MS} ms`);
  }

  #unfinished(): [string, MessageState][] {
    return [...this.#messages].filter(
      ([, { isConfirmed, outcomesSent, seenIn }]) =>
        isConfirmed && !(seenIn.has(COPY) && (outcomesSent.has('ack') || seenIn.has(DEAD))),
    );
  }

  /** Reconnects repeatedly. A kill explains any failure except a channel closed by the broker. */
  async #reconnectUntil(
    end: 'draining' | 'over',
    work: (channel: ConfirmChannel, link: ConnectionState) => Promise<void>,
  ): Promise<void> {
    while (this.#phase !== end && this.#phase !== 'over')
      await this.#withChannel(work, this.#heartbeat).catch(() => sleep(PAUSE_MS));
  }

  async #withChannel(
    work: (channel: ConfirmChannel, link: ConnectionState) => Promise<void>,
    heartbeat = 0,
  ): Promise<void> {
    const port = this.#port();
    const url = `${trusted(port) ? 'amqps' : 'amqp'}://127.0.0.1:${port}?heartbeat=${heartbeat}`;
    const connection = await amqp.connect(url, { noDelay: true, timeout: STUCK_MS, ...trusted(port) });
    // amqplib does not settle every call that a kill interrupts
    const closed = new Promise((resolve) => connection.on('error', () => {}).once('close', resolve));
    const link: ConnectionState = { port, pause: port === this.#pausedPort ? this.#pauses : 0 };
    this.#connections.add(link);
    const visit = async (): Promise<void> => {
      const channel = await connection.createConfirmChannel();
      await work(
        channel.on('error', ({ message }) => this.#report('amqp-refused', message)),
        link,
      );
      // closing the channel sends its acknowledgements first, whereas closing the connection may overtake them
      await channel.close();
    };
    try {
      await Promise.race([visit(), closed.then(() => Promise.reject(new Error('the connection has ended')))]);
    } finally {
      connection.close().catch(() => {});
      await closed;
      this.#connections.delete(link);
    }
  }

  #report(anomaly: string, detail: string): void {
    this.violations.push({ anomaly, detail });
  }
}

/**
 * The one case in which a message may arrive again without `redelivered`. A node can be paused between any check of its
 * ownership and its write to the socket, so its first delivery can arrive after the flagged one of its successor
 * (`brokers/amqp/test/queue/late-delivery.node.test.ts`).
 */
function isLateFirstDelivery(
  { freshIn: unflaggedIn, publishedAt, firstSeenAt }: Pick<MessageState, 'freshIn' | 'publishedAt' | 'firstSeenAt'>,
  queue: string,
  { pause }: Pick<ConnectionState, 'pause'>,
): boolean {
  const wasPublishedBeforePause = publishedAt < pause;
  const wasFirstSeenSincePause = firstSeenAt.get(queue) === pause;
  return wasPublishedBeforePause && wasFirstSeenSincePause && !unflaggedIn.has(queue);
}
