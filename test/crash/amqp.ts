import { setTimeout as sleep } from 'node:timers/promises';
import type { Random } from '@robustmq/core';
import amqp, { type ConfirmChannel, type Message } from 'amqplib';
import { trusted } from '../support/dial.ts';
import { STUCK_MS, settled } from './settled.ts';

/** Each queue is stored in the topic of the same name. */
export const AMQP_QUEUES = { work: 'amqp.work', copy: 'amqp.copy', dead: 'amqp.dead' } as const;
const { work: WORK, copy: COPY, dead: DEAD } = AMQP_QUEUES;
const EXCHANGE = 'crash';
const LETTERS = 'crash.letters';
const PAUSE_MS = 80;
/** `hold` leaves the message unacknowledged until the connection ends. */
const OUTCOMES = ['ack', 'ack', 'ack', 'ack', 'ack', 'requeue', 'requeue', 'reject', 'reject', 'hold'] as const;
/** The maximum life of a consumer's connection, so that held messages are also redelivered without a kill. */
const VISIT_MS = 2000;

interface Fate {
  readonly body: string;
  isConfirmed?: true;
  /** The outcomes that consumers sent. A kill may have lost any of them. */
  readonly said: Set<(typeof OUTCOMES)[number]>;
  /** The queues that have delivered it. */
  readonly seenIn: Set<string>;
  /** The queues that delivered it without the `redelivered` flag. */
  readonly freshIn: Set<string>;
  /** The last pause that had begun when it was published, and when each queue first delivered it; 0: none. */
  readonly publishedAt: number;
  readonly firstSeenAt: Map<string, number>;
}

/** A connection. */
interface Link {
  readonly port: number;
  /** The pause of its node that it overlapped with, up to when the node had caught up; 0: none. */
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
  readonly #links = new Set<Link>();
  /** Pauses are numbered from 1. */
  #pauses = 0;
  #pausedPort: number | undefined;
  readonly #fates = new Map<string, Fate>();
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
    await this.#visit(async (channel) => {
      for (const name of [EXCHANGE, LETTERS]) await channel.assertExchange(name, 'fanout');
      await channel.assertQueue(WORK, { deadLetterExchange: LETTERS });
      for (const name of [COPY, DEAD]) await channel.assertQueue(name);
      for (const name of [WORK, COPY, DEAD]) await channel.bindQueue(name, name === DEAD ? LETTERS : EXCHANGE, '');
    });
    signal.addEventListener('abort', () => {
      this.#phase = 'over';
    });
    this.#publishers = Promise.all([1, 2].map(() => this.#until('draining', (channel) => this.#publish(channel))));
    this.#consumers = Promise.all(
      [WORK, WORK, COPY, DEAD].map((queue) =>
        this.#until('over', (channel, link) => this.#consume(channel, link, queue)),
      ),
    );
  }

  /** To be called when the node with this port has been stopped with SIGSTOP. */
  paused(port: number): void {
    this.#pauses++;
    this.#pausedPort = port;
    for (const link of this.#links) if (link.port === port) link.pause = this.#pauses;
  }

  /** To be called when the paused node has resumed and caught up with the cluster. */
  caughtUp(): void {
    this.#pausedPort = undefined;
  }

  /** Call after the last kill. Waits until every confirmed message is settled and the queues are empty. */
  async finish(): Promise<void> {
    this.#phase = 'draining';
    await this.#ends('a publisher', this.#publishers);
    await settled(
      () => this.#unfinished().length === 0,
      () => this.counts.delivered,
    );
    this.#phase = 'over';
    await this.#ends('a consumer', this.#consumers);
    await this.#visit(async (channel, link) => {
      for (const queue of [WORK, COPY, DEAD])
        for (let got = await channel.get(queue); got; got = await channel.get(queue))
          this.#take(channel, link, queue, got);
    });
    const lost = this.#unfinished();
    this.counts.lost = lost.length;
    for (const [id, { said, seenIn }] of lost.slice(0, 20))
      this.#found('amqp-lost', `${id} was confirmed; it came from [${[...seenIn]}], consumers said [${[...said]}]`);
    if (this.counts.confirmed === 0) this.#found('amqp-stuck', 'nothing was confirmed');
  }

  /** Checks that acknowledgements were durable. Call after {@link finish} and a clean restart. */
  async expectEmpty(): Promise<void> {
    await this.#visit(async (channel) => {
      for (const queue of [WORK, COPY, DEAD]) {
        const { messageCount } = await channel.checkQueue(queue);
        if (messageCount > 0)
          this.#found('amqp-repeated', `${queue} was empty, and has ${messageCount} messages again`);
      }
    });
  }

  async #publish(channel: ConfirmChannel): Promise<void> {
    for (; this.#phase === 'running'; await sleep(PAUSE_MS)) {
      for (let left = 1 + Math.floor(this.#random.next() * 8); left > 0; left--) {
        const messageId = `m${this.#fates.size}`;
        const body = messageId.repeat(1 + this.#random.next() * 100);
        const fate: Fate = {
          body,
          said: new Set(),
          seenIn: new Set(),
          freshIn: new Set(),
          publishedAt: this.#pauses,
          firstSeenAt: new Map(),
        };
        this.#fates.set(messageId, fate);
        channel.publish(EXCHANGE, 'key', Buffer.from(body), { messageId, persistent: true }, (error) => {
          if (error?.message === 'message nacked') this.counts.nacked++;
          if (error) return;
          fate.isConfirmed = true;
          this.counts.confirmed++;
        });
      }
      await channel.waitForConfirms();
    }
  }

  async #consume(channel: ConfirmChannel, link: Link, queue: string): Promise<void> {
    await channel.prefetch(64);
    const { consumerTag } = await channel.consume(queue, (message) => {
      if (message === null) this.#found('amqp-refused', `a consumer of ${queue} was cancelled`);
      else this.#take(channel, link, queue, message);
    });
    await sleep(VISIT_MS * this.#random.next());
    await channel.cancel(consumerTag);
  }

  #take(channel: ConfirmChannel, link: Link, queue: string, message: Message): void {
    const { messageId: id, headers } = message.properties;
    const fate = this.#fates.get(id);
    if (fate?.body !== `${message.content}`) {
      this.#found('amqp-changed', `${id} in ${queue}`);
      channel.ack(message);
      return;
    }
    const isAgain = fate.seenIn.has(queue);
    const isLate = !message.fields.redelivered && isLateFirstDelivery(fate, queue, link);
    if (isLate) this.counts.late++;
    if (!isAgain) fate.firstSeenAt.set(queue, this.#pauses);
    fate.seenIn.add(queue);
    if (!message.fields.redelivered) fate.freshIn.add(queue);
    this.counts.delivered++;
    if (message.fields.redelivered) this.counts.redelivered++;
    if (queue === DEAD) {
      if (!message.fields.redelivered) this.counts[isAgain ? 'lettersAgain' : 'letters']++;
      if (!fate.said.has('reject') || headers?.['x-death']?.[0]?.reason !== 'rejected')
        this.#found('amqp-changed', `${id} is a dead letter; consumers said [${[...fate.said]}]`);
    } else if (isAgain && !isLate && !message.fields.redelivered)
      this.#found('amqp-unmarked', `${id} came again from ${queue}`);

    const byChance = queue === WORK && this.#phase === 'running';
    const outcome = (byChance && OUTCOMES[Math.floor(this.#random.next() * OUTCOMES.length)]) || 'ack';
    if (queue === WORK) fate.said.add(outcome);
    if (outcome === 'ack') channel.ack(message);
    else if (outcome !== 'hold') channel.reject(message, outcome === 'requeue');
  }

  async #ends(who: string, work: Promise<unknown>): Promise<void> {
    let isDone = false;
    void work.then(() => {
      isDone = true;
    });
    const hasEnded = await settled(
      () => isDone,
      () => this.counts.confirmed,
    );
    if (!hasEnded) this.#found('amqp-stuck', `${who} has had no answer in ${STUCK_MS} ms`);
  }

  #unfinished(): [string, Fate][] {
    return [...this.#fates].filter(
      ([, { isConfirmed, said, seenIn }]) =>
        isConfirmed && !(seenIn.has(COPY) && (said.has('ack') || seenIn.has(DEAD))),
    );
  }

  /** Reconnects repeatedly. A kill explains any failure except a channel closed by the broker. */
  async #until(end: 'draining' | 'over', work: (channel: ConfirmChannel, link: Link) => Promise<void>): Promise<void> {
    while (this.#phase !== end && this.#phase !== 'over')
      await this.#visit(work, this.#heartbeat).catch(() => sleep(PAUSE_MS));
  }

  async #visit(work: (channel: ConfirmChannel, link: Link) => Promise<void>, heartbeat = 0): Promise<void> {
    const port = this.#port();
    const url = `${trusted(port) ? 'amqps' : 'amqp'}://127.0.0.1:${port}?heartbeat=${heartbeat}`;
    const connection = await amqp.connect(url, { noDelay: true, timeout: STUCK_MS, ...trusted(port) });
    // amqplib does not settle every call that a kill interrupts
    const closed = new Promise((resolve) => connection.on('error', () => {}).once('close', resolve));
    const link: Link = { port, pause: port === this.#pausedPort ? this.#pauses : 0 };
    this.#links.add(link);
    const visit = async (): Promise<void> => {
      const channel = await connection.createConfirmChannel();
      await work(
        channel.on('error', ({ message }) => this.#found('amqp-refused', message)),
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
      this.#links.delete(link);
    }
  }

  #found(anomaly: string, detail: string): void {
    this.violations.push({ anomaly, detail });
  }
}

/**
 * The one case in which a message may arrive again without `redelivered`. A node can be paused between any check of its
 * ownership and its write to the socket, so its first delivery can arrive after the flagged one of its successor
 * (`brokers/amqp/test/queue/late-delivery.node.test.ts`).
 */
function isLateFirstDelivery(
  { freshIn, publishedAt, firstSeenAt }: Pick<Fate, 'freshIn' | 'publishedAt' | 'firstSeenAt'>,
  queue: string,
  { pause }: Pick<Link, 'pause'>,
): boolean {
  const wasPublishedBeforePause = publishedAt < pause;
  const wasFirstSeenSincePause = firstSeenAt.get(queue) === pause;
  return wasPublishedBeforePause && wasFirstSeenSincePause && !freshIn.has(queue);
}
