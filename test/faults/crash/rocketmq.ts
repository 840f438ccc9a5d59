import { setTimeout as sleep } from 'node:timers/promises';
import type { Random } from '@robustmq/core';
import { CODES, messagesOf, RemotingWire } from '../../support/remoting-wire.ts';
import { RocketGrpc } from './rocketmq-grpc.ts';
import { STUCK_MS, settled } from './settled.ts';

export const ROCKET_TOPIC = 'rocket';
/** Kills lose transaction checks, which must not cause a transaction to be abandoned. */
export const ROCKET_SETTINGS: readonly string[] = [
  'brokers.rocketmq.transactionCheckMs=500',
  'brokers.rocketmq.maxTransactionChecks=100000',
];
const QUEUES = [0, 1, 2, 3];
const PRODUCERS = 'rocket-producers';
/**
 * The timeout of an offset query, as in the Java client. While a group is loading, the broker stays silent instead of
 * giving an answer that would be read as "no offset".
 */
const QUERY_TIMEOUT_MS = 5000;
const PULLERS = 'rocket-pullers';
const RECEIVERS = 'rocket-receivers';
const KINDS = ['plain', 'plain', 'commit', 'commit', 'rollback'] as const;
const [HALF, COMMIT, ROLLBACK] = [4, 8, 12];
const PAUSE_MS = 80;

interface TrackedMessage {
  readonly id: string;
  readonly body: string;
  /** Chosen before the message is sent, so that each transaction check gets the same answer. */
  readonly kind: (typeof KINDS)[number];
  isAcknowledged?: true;
  /** Where the message is stored, as `queue/offset`. */
  place?: string;
  isReceived?: true;
  /** The broker has accepted a consumer's acknowledgement. */
  isSettled?: true;
}

/**
 * Both RocketMQ protocols send plain and half messages to one topic, each once. Transactions are ended once, twice, or
 * only when the broker asks. A message that was acknowledged and not rolled back must be in the topic once, and be
 * received; one that was rolled back must never be. Messages that a consumer acknowledged must not return, and offsets
 * must not go backwards.
 */
export class RocketLoad {
  readonly violations: { readonly anomaly: string; readonly detail: string }[] = [];
  readonly counts = { acknowledged: 0, halves: 0, checks: 0, pulled: 0, received: 0, offsets: 0, lost: 0 };
  readonly #ports: () => { readonly rocketmq: number; readonly remoting: number };
  readonly #random: Random;
  readonly #messages = new Map<string, TrackedMessage>();
  /** Transactions sent over gRPC that are not known to have ended. */
  readonly #open = new Set<TrackedMessage>();
  readonly #pulled = new Set<TrackedMessage>();
  readonly #next = QUEUES.map(() => 0);
  readonly #committed = QUEUES.map(() => -1);
  readonly #errors = new Set<string>();
  #phase: 'running' | 'draining' | 'over' = 'running';
  #working: Promise<unknown> = Promise.resolve();

  constructor(ports: () => { readonly rocketmq: number; readonly remoting: number }, random: Random) {
    this.#ports = ports;
    this.#random = random;
  }

  async begin(signal: AbortSignal): Promise<void> {
    await this.#withRemoting(async (wire) => {
      await wire.setTopic(ROCKET_TOPIC, QUEUES.length);
      await wire.must(CODES.setGroup, {}, { groupName: RECEIVERS, retryMaxTimes: 100 });
    });
    signal.addEventListener('abort', () => {
      this.#phase = 'over';
    });
    this.#working = Promise.all([
      this.#runWithRetry(() => this.#withRemoting((wire) => this.#produceByRemoting(wire))),
      this.#runWithRetry(() => this.#withRemoting((wire) => this.#pull(wire))),
      this.#runWithRetry(() => this.#withGrpc((grpc) => this.#produceByGrpc(grpc))),
      this.#runWithRetry(() => this.#withGrpc((grpc) => this.#receive(grpc))),
    ]);
  }

  /** Call after the last kill. Waits until all expected messages have been pulled and received. */
  async finish(): Promise<void> {
    this.#phase = 'draining';
    const progress = (): number => this.counts.pulled + this.counts.received;
    let missing: TrackedMessage[] = [];
    await settled(() => {
      missing = this.#missing();
      return missing.length === 0;
    }, progress);
    this.#phase = 'over';
    if ((await Promise.race([this.#working, sleep(STUCK_MS, 'stuck', { ref: false })])) === 'stuck')
      this.#report('rocketmq-stuck', `a request has had no answer in ${STUCK_MS} ms`);
    this.counts.lost = missing.length;
    for (const tracked of missing.slice(0, 20))
      this.#report(
        'rocketmq-lost',
        JSON.stringify({ ...tracked, body: undefined, isPulled: this.#pulled.has(tracked) }),
      );
    if (missing.length > 0 || this.counts.acknowledged === 0)
      this.#report(
        'rocketmq-stuck',
        `${this.counts.acknowledged} acknowledged; errors: ${[...this.#errors].join('; ')}`,
      );
  }

  /** Reads the topic again. Call after {@link finish} and a clean restart. */
  async readAgain(): Promise<void> {
    const before = [...this.#pulled];
    this.#pulled.clear();
    this.#next.fill(0);
    await this.#withRemoting(async (wire) => {
      for (const queue of QUEUES) while (await this.#pullFrom(wire, queue));
    });
    for (const { id } of before.filter((tracked) => !this.#pulled.has(tracked)).slice(0, 20))
      this.#report('rocketmq-lost', `${id} was in the topic, but is now missing`);
  }

  async #produceByRemoting(wire: RemotingWire): Promise<void> {
    const end = ({ id, kind }: TrackedMessage, fromTransactionCheck: boolean): void =>
      wire.sendOneWay(CODES.endTransaction, {
        producerGroup: PRODUCERS,
        msgId: id,
        transactionId: id,
        tranStateTableOffset: 0,
        commitLogOffset: 0,
        commitOrRollback: kind === 'commit' ? COMMIT : ROLLBACK,
        fromTransactionCheck,
      });
    wire.onRequest = ({ code, body }) => {
      const tracked = code === CODES.checkTransaction ? this.#messageOf(messagesOf(body)[0]?.body ?? '') : undefined;
      if (tracked === undefined) return;
      this.counts.checks++;
      end(tracked, true);
    };
    const heartbeat = { clientID: 'crash', producerDataSet: [{ groupName: PRODUCERS }], consumerDataSet: [] };
    const send = async (tracked: TrackedMessage): Promise<void> => {
      const isHalf = tracked.kind !== 'plain';
      const properties = { UNIQ_KEY: tracked.id, ...(isHalf && { TRAN_MSG: true, PGROUP: PRODUCERS }) };
      const fields = {
        producerGroup: PRODUCERS,
        topic: ROCKET_TOPIC,
        defaultTopic: 'TBW102',
        defaultTopicQueueNums: 4,
        queueId: this.#randomBelow(QUEUES.length),
        sysFlag: isHalf ? HALF : 0,
        bornTimestamp: Date.now(),
        flag: 0,
        properties: Object.entries(properties)
          .map(([name, value]) => `${name}\x01${value}\x02`)
          .join(''),
      };
      const { extFields } = await wire.must(CODES.send, fields, tracked.body);
      this.#acknowledged(tracked);
      if (!isHalf) this.#checkPosition(tracked, `${extFields?.queueId}/${extFields?.queueOffset}`);
      else for (let times = this.#randomBelow(3); times > 0; times--) end(tracked, false);
    };
    for (; this.#phase !== 'over'; await sleep(PAUSE_MS)) {
      // also detects a closed connection when nothing else is being sent
      await wire.must(CODES.heartbeat, {}, heartbeat);
      await Promise.all(this.#newMessages().map(send));
    }
  }

  async #produceByGrpc(grpc: RocketGrpc): Promise<void> {
    const send = async (tracked: TrackedMessage): Promise<void> => {
      await grpc.send(tracked.id, tracked.body, tracked.kind !== 'plain');
      this.#acknowledged(tracked);
      if (tracked.kind !== 'plain') this.#open.add(tracked);
    };
    const end = async (tracked: TrackedMessage): Promise<void> => {
      await grpc.end(tracked.id, tracked.kind === 'commit');
      this.#open.delete(tracked);
    };
    for (; this.#phase !== 'over'; await sleep(PAUSE_MS))
      await Promise.all([...[...this.#open].map(end), ...this.#newMessages().map(send)]);
  }

  async #pull(wire: RemotingWire): Promise<void> {
    const of = (queueId: number): object => ({ consumerGroup: PULLERS, topic: ROCKET_TOPIC, queueId });
    for (const [queue, committed] of this.#committed.entries()) {
      if (committed < 0) continue;
      const asked = wire.ask(CODES.queryOffset, of(queue));
      const answer = await Promise.race([asked, sleep(QUERY_TIMEOUT_MS, undefined, { ref: false })]);
      if (answer === undefined) throw new Error('the offset query timed out');
      const { code, extFields, remark } = answer;
      if (!(Number(extFields?.offset) >= committed))
        this.#report(
          'rocketmq-offset',
          `${committed} was committed in ${queue}; now ${extFields?.offset}, code ${code}: ${remark}`,
        );
    }
    for (; this.#phase !== 'over'; await sleep(PAUSE_MS))
      for (const queue of QUEUES) {
        if (!(await this.#pullFrom(wire, queue))) continue;
        const commitOffset = this.#next[queue] ?? 0;
        await wire.must(CODES.commitOffset, { ...of(queue), commitOffset });
        this.#committed[queue] = commitOffset;
        this.counts.offsets++;
      }
  }

  /** @returns whether the offset advanced */
  async #pullFrom(wire: RemotingWire, queueId: number): Promise<boolean> {
    const queueOffset = this.#next[queueId] ?? 0;
    const { code, extFields, body } = await wire.ask(CODES.pull, {
      consumerGroup: PULLERS,
      topic: ROCKET_TOPIC,
      queueId,
      queueOffset,
      maxMsgNums: 32,
      commitOffset: 0,
      sysFlag: 4,
      subscription: '*',
      subVersion: 0,
      expressionType: 'TAG',
      suspendTimeoutMillis: 0,
    });
    for (const message of code === 0 ? messagesOf(body) : []) {
      const tracked = this.#checkDelivered(message.body);
      if (tracked === undefined) continue;
      this.#checkPosition(tracked, `${queueId}/${message.offset}`);
      this.#pulled.add(tracked);
      this.counts.pulled++;
    }
    const next = Number(extFields?.nextBeginOffset ?? queueOffset);
    if (next < queueOffset) this.#report('rocketmq-lost', `queue ${queueId} went back from ${queueOffset} to ${next}`);
    this.#next[queueId] = next;
    return next > queueOffset;
  }

  async #receive(grpc: RocketGrpc): Promise<void> {
    while (this.#phase !== 'over') {
      const acks = (await grpc.receive(RECEIVERS, 3)).map(async (received) => {
        const tracked = this.#checkDelivered(received.body);
        if (tracked === undefined) return;
        if (tracked.isSettled) this.#report('rocketmq-repeated', `${tracked.id} came after its acknowledgement`);
        if (!tracked.isReceived) this.counts.received++;
        tracked.isReceived = true;
        await grpc.ack(RECEIVERS, received);
        tracked.isSettled = true;
      });
      await Promise.all(acks);
      await sleep(PAUSE_MS);
    }
  }

  #newMessages(): TrackedMessage[] {
    return Array.from({ length: this.#phase === 'running' ? 1 + this.#randomBelow(3) : 0 }, () => {
      const id = `01${this.#messages.size.toString(16).toUpperCase().padStart(32, '0')}`;
      const tracked = {
        id,
        body: `${id} `.repeat(1 + this.#randomBelow(10)),
        kind: KINDS[this.#randomBelow(KINDS.length)] ?? 'plain',
      };
      this.#messages.set(id, tracked);
      return tracked;
    });
  }

  #acknowledged(tracked: TrackedMessage): void {
    tracked.isAcknowledged = true;
    this.counts.acknowledged++;
    if (tracked.kind !== 'plain') this.counts.halves++;
  }

  #checkPosition(tracked: TrackedMessage, place: string): void {
    tracked.place ??= place;
    if (tracked.place !== place)
      this.#report('rocketmq-twice', `${tracked.id} (${tracked.kind}): at ${tracked.place} and ${place}`);
  }

  #messageOf(body: string): TrackedMessage | undefined {
    const tracked = this.#messages.get(body.slice(0, body.indexOf(' ')));
    if (tracked?.body === body) return tracked;
    this.#report('rocketmq-changed', body.slice(0, 100));
    return undefined;
  }

  #checkDelivered(body: string): TrackedMessage | undefined {
    const tracked = this.#messageOf(body);
    if (tracked?.kind === 'rollback') this.#report('rocketmq-uncommitted', `${tracked.id} was never committed`);
    return tracked;
  }

  #missing(): TrackedMessage[] {
    return [...this.#messages.values()].filter(
      (tracked) =>
        tracked.isAcknowledged && tracked.kind !== 'rollback' && !(tracked.isReceived && this.#pulled.has(tracked)),
    );
  }

  /** Retries after any failure, since a kill can explain it. */
  async #runWithRetry(work: () => Promise<void>): Promise<void> {
    while (this.#phase !== 'over')
      await work().catch((error: Error) => {
        if (this.#errors.size < 20) this.#errors.add(error.message.slice(0, 100));
        return sleep(PAUSE_MS);
      });
  }

  #withRemoting(work: (wire: RemotingWire) => Promise<void>): Promise<void> {
    const wire = new RemotingWire(this.#ports().remoting);
    return work(wire).finally(() => wire.close());
  }

  #withGrpc(work: (grpc: RocketGrpc) => Promise<void>): Promise<void> {
    const grpc = new RocketGrpc(this.#ports().rocketmq, ROCKET_TOPIC);
    return work(grpc).finally(() => grpc.close());
  }

  #randomBelow(count: number): number {
    return Math.floor(this.#random.next() * count);
  }

  #report(anomaly: string, detail: string): void {
    this.violations.push({ anomaly, detail });
  }
}
