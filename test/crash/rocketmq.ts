import { setTimeout as sleep } from 'node:timers/promises';
import type { Random } from '@robustmq/core';
import { CODES, messagesOf, RemotingWire } from '../support/remoting-wire.ts';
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
 * The same timeout as the Java client. While a group loads, the broker stays silent instead of giving an answer that
 * would be read as "no offset".
 */
const QUERY_TIMEOUT_MS = 5000;
const PULLERS = 'rocket-pullers';
const RECEIVERS = 'rocket-receivers';
const KINDS = ['plain', 'plain', 'commit', 'commit', 'rollback'] as const;
const [HALF, COMMIT, ROLLBACK] = [4, 8, 12];
const PAUSE_MS = 80;

interface Fate {
  readonly id: string;
  readonly body: string;
  /** Chosen before it is sent, so that each check gets the same answer. */
  readonly kind: (typeof KINDS)[number];
  isAcknowledged?: true;
  /** `queue/offset` */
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
  readonly #fates = new Map<string, Fate>();
  /** Transactions sent over gRPC that are not known to have ended. */
  readonly #open = new Set<Fate>();
  readonly #pulled = new Set<Fate>();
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
    await this.#byRemoting(async (wire) => {
      await wire.setTopic(ROCKET_TOPIC, QUEUES.length);
      await wire.must(CODES.setGroup, {}, { groupName: RECEIVERS, retryMaxTimes: 100 });
    });
    signal.addEventListener('abort', () => {
      this.#phase = 'over';
    });
    this.#working = Promise.all([
      this.#again(() => this.#byRemoting((wire) => this.#produceByRemoting(wire))),
      this.#again(() => this.#byRemoting((wire) => this.#pull(wire))),
      this.#again(() => this.#byGrpc((grpc) => this.#produceByGrpc(grpc))),
      this.#again(() => this.#byGrpc((grpc) => this.#receive(grpc))),
    ]);
  }

  /** Call after the last kill. Waits until all expected messages have been pulled and received. */
  async finish(): Promise<void> {
    this.#phase = 'draining';
    const progress = (): number => this.counts.pulled + this.counts.received;
    let missing: Fate[] = [];
    await settled(() => {
      missing = this.#missing();
      return missing.length === 0;
    }, progress);
    this.#phase = 'over';
    if ((await Promise.race([this.#working, sleep(STUCK_MS, 'stuck', { ref: false })])) === 'stuck')
      this.#found('rocketmq-stuck', `a request has had no answer in ${STUCK_MS} ms`);
    this.counts.lost = missing.length;
    for (const fate of missing.slice(0, 20))
      this.#found('rocketmq-lost', JSON.stringify({ ...fate, body: undefined, isPulled: this.#pulled.has(fate) }));
    if (missing.length > 0 || this.counts.acknowledged === 0)
      this.#found(
        'rocketmq-stuck',
        `${this.counts.acknowledged} acknowledged; errors: ${[...this.#errors].join('; ')}`,
      );
  }

  /** Reads the topic again. Call after {@link finish} and a clean restart. */
  async readAgain(): Promise<void> {
    const before = [...this.#pulled];
    this.#pulled.clear();
    this.#next.fill(0);
    await this.#byRemoting(async (wire) => {
      for (const queue of QUEUES) while (await this.#pullFrom(wire, queue));
    });
    for (const { id } of before.filter((fate) => !this.#pulled.has(fate)).slice(0, 20))
      this.#found('rocketmq-lost', `${id} was in the topic, and is no more`);
  }

  async #produceByRemoting(wire: RemotingWire): Promise<void> {
    const end = ({ id, kind }: Fate, fromTransactionCheck: boolean): void =>
      wire.tell(CODES.endTransaction, {
        producerGroup: PRODUCERS,
        msgId: id,
        transactionId: id,
        tranStateTableOffset: 0,
        commitLogOffset: 0,
        commitOrRollback: kind === 'commit' ? COMMIT : ROLLBACK,
        fromTransactionCheck,
      });
    wire.onRequest = ({ code, body }) => {
      const fate = code === CODES.checkTransaction ? this.#fateOf(messagesOf(body)[0]?.body ?? '') : undefined;
      if (fate === undefined) return;
      this.counts.checks++;
      end(fate, true);
    };
    const heartbeat = { clientID: 'crash', producerDataSet: [{ groupName: PRODUCERS }], consumerDataSet: [] };
    const send = async (fate: Fate): Promise<void> => {
      const isHalf = fate.kind !== 'plain';
      const properties = { UNIQ_KEY: fate.id, ...(isHalf && { TRAN_MSG: true, PGROUP: PRODUCERS }) };
      const fields = {
        producerGroup: PRODUCERS,
        topic: ROCKET_TOPIC,
        defaultTopic: 'TBW102',
        defaultTopicQueueNums: 4,
        queueId: this.#below(QUEUES.length),
        sysFlag: isHalf ? HALF : 0,
        bornTimestamp: Date.now(),
        flag: 0,
        properties: Object.entries(properties)
          .map(([name, value]) => `${name}\x01${value}\x02`)
          .join(''),
      };
      const { extFields } = await wire.must(CODES.send, fields, fate.body);
      this.#acknowledged(fate);
      if (!isHalf) this.#place(fate, `${extFields?.queueId}/${extFields?.queueOffset}`);
      else for (let times = this.#below(3); times > 0; times--) end(fate, false);
    };
    for (; this.#phase !== 'over'; await sleep(PAUSE_MS)) {
      // also detects a closed connection when nothing else is being sent
      await wire.must(CODES.heartbeat, {}, heartbeat);
      await Promise.all(this.#someFates().map(send));
    }
  }

  async #produceByGrpc(grpc: RocketGrpc): Promise<void> {
    const send = async (fate: Fate): Promise<void> => {
      await grpc.send(fate.id, fate.body, fate.kind !== 'plain');
      this.#acknowledged(fate);
      if (fate.kind !== 'plain') this.#open.add(fate);
    };
    const end = async (fate: Fate): Promise<void> => {
      await grpc.end(fate.id, fate.kind === 'commit');
      this.#open.delete(fate);
    };
    for (; this.#phase !== 'over'; await sleep(PAUSE_MS))
      await Promise.all([...[...this.#open].map(end), ...this.#someFates().map(send)]);
  }

  async #pull(wire: RemotingWire): Promise<void> {
    const of = (queueId: number): object => ({ consumerGroup: PULLERS, topic: ROCKET_TOPIC, queueId });
    for (const [queue, committed] of this.#committed.entries()) {
      if (committed < 0) continue;
      const asked = wire.ask(CODES.queryOffset, of(queue));
      const answer = await Promise.race([asked, sleep(QUERY_TIMEOUT_MS, undefined, { ref: false })]);
      if (answer === undefined) throw new Error('the query of an offset has timed out');
      const { code, extFields } = answer;
      if (!(Number(extFields?.offset) >= committed))
        this.#found(
          'rocketmq-offset',
          `${committed} was committed in ${queue}; now ${extFields?.offset}, code ${code}`,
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
      const fate = this.#visible(message.body);
      if (fate === undefined) continue;
      this.#place(fate, `${queueId}/${message.offset}`);
      this.#pulled.add(fate);
      this.counts.pulled++;
    }
    const next = Number(extFields?.nextBeginOffset ?? queueOffset);
    if (next < queueOffset) this.#found('rocketmq-lost', `queue ${queueId} went back from ${queueOffset} to ${next}`);
    this.#next[queueId] = next;
    return next > queueOffset;
  }

  async #receive(grpc: RocketGrpc): Promise<void> {
    while (this.#phase !== 'over') {
      const acks = (await grpc.receive(RECEIVERS, 3)).map(async (received) => {
        const fate = this.#visible(received.body);
        if (fate === undefined) return;
        if (fate.isSettled) this.#found('rocketmq-repeated', `${fate.id} came after its acknowledgement`);
        if (!fate.isReceived) this.counts.received++;
        fate.isReceived = true;
        await grpc.ack(RECEIVERS, received);
        fate.isSettled = true;
      });
      await Promise.all(acks);
      await sleep(PAUSE_MS);
    }
  }

  #someFates(): Fate[] {
    return Array.from({ length: this.#phase === 'running' ? 1 + this.#below(3) : 0 }, () => {
      const id = `01${this.#fates.size.toString(16).toUpperCase().padStart(32, '0')}`;
      const fate = {
        id,
        body: `${id} `.repeat(1 + this.#below(10)),
        kind: KINDS[this.#below(KINDS.length)] ?? 'plain',
      };
      this.#fates.set(id, fate);
      return fate;
    });
  }

  #acknowledged(fate: Fate): void {
    fate.isAcknowledged = true;
    this.counts.acknowledged++;
    if (fate.kind !== 'plain') this.counts.halves++;
  }

  #place(fate: Fate, place: string): void {
    fate.place ??= place;
    if (fate.place !== place) this.#found('rocketmq-twice', `${fate.id} (${fate.kind}): at ${fate.place} and ${place}`);
  }

  #fateOf(body: string): Fate | undefined {
    const fate = this.#fates.get(body.slice(0, body.indexOf(' ')));
    if (fate?.body === body) return fate;
    this.#found('rocketmq-changed', body.slice(0, 100));
    return undefined;
  }

  #visible(body: string): Fate | undefined {
    const fate = this.#fateOf(body);
    if (fate?.kind === 'rollback') this.#found('rocketmq-uncommitted', `${fate.id} was never committed`);
    return fate;
  }

  #missing(): Fate[] {
    return [...this.#fates.values()].filter(
      (fate) => fate.isAcknowledged && fate.kind !== 'rollback' && !(fate.isReceived && this.#pulled.has(fate)),
    );
  }

  /** Retries after any failure, since a kill can explain it. */
  async #again(work: () => Promise<void>): Promise<void> {
    while (this.#phase !== 'over')
      await work().catch((error: Error) => {
        if (this.#errors.size < 20) this.#errors.add(error.message.slice(0, 100));
        return sleep(PAUSE_MS);
      });
  }

  #byRemoting(work: (wire: RemotingWire) => Promise<void>): Promise<void> {
    const wire = new RemotingWire(this.#ports().remoting);
    return work(wire).finally(() => wire.close());
  }

  #byGrpc(work: (grpc: RocketGrpc) => Promise<void>): Promise<void> {
    const grpc = new RocketGrpc(this.#ports().rocketmq, ROCKET_TOPIC);
    return work(grpc).finally(() => grpc.close());
  }

  #below(count: number): number {
    return Math.floor(this.#random.next() * count);
  }

  #found(anomaly: string, detail: string): void {
    this.violations.push({ anomaly, detail });
  }
}
