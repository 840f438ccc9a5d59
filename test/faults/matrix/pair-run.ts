import { setTimeout as sleep } from 'node:timers/promises';
import type { Random } from '@robustmq/core';
import { type Anomaly, History } from '../crash/history.ts';
import { IdempotentLoad } from '../crash/idempotent-load.ts';
import type { Load } from '../crash/load.ts';
import { LogReader } from '../crash/log-reader.ts';
import { MqttLoad } from '../crash/mqtt-load.ts';
import { checkDeliveries } from './deliveries.ts';
import { dataFollows, type Pair } from './engines.ts';
import type { Node } from './node.ts';
import type { Row } from './row.ts';
import { lostRanges, type ShardAfterKill } from './state-after-kill.ts';
import { Subscriber } from './subscriber.ts';
import { Tail } from './tail.ts';

/** Keeps the memory engine from getting far ahead of a slow store. */
const PAUSE_MS = 60;
/** The pause while the pair waits for the others. */
const WAITING_PAUSE_MS = 500;
const MAX_RECORDS = 20;
const SETTLE_MS = 60_000;

export interface Amount {
  readonly segments: number;
  readonly bytes: number;
}

const NOTHING: Amount = { segments: 0, bytes: 0 };

/** The part of the output of `topic describe` and `archive status` that is needed here, for a topic with one shard. */
export interface TopicDescription {
  readonly shards: readonly [{ readonly segments: readonly { instance: string; state: string; bytes: number }[] }];
}

/** A topic moving from one engine to another, with its writers and readers. */
export class PairRun {
  readonly pair: Pair;
  readonly topic: string;
  readonly shard: string;
  /**
   * Whether stored data follows the topic. If not, data is first archived to `from`, and then moved back from there.
   */
  readonly follows: boolean;
  readonly history = new History();
  topicId = '';
  /** The data waiting to be moved, as of the last poll. */
  waiting: Amount = NOTHING;
  /** The total amount to be moved. */
  total: Amount = NOTHING;
  moved: Amount = NOTHING;
  /** Set once it has written enough; it then writes more slowly until the others catch up. */
  isAhead = false;
  kills = 0;
  wasInTheMiddle = false;
  startedAt = 0;
  seconds = 0;
  readonly #node: Node;
  readonly #reader = new LogReader(this.history);
  readonly #tail: Tail;
  readonly #subscriber: Subscriber;
  readonly #kafka: IdempotentLoad;
  readonly #loads: readonly Load[];
  readonly #stop = new AbortController();
  #writing: Promise<unknown> = Promise.resolve();
  #reading: Promise<unknown> = Promise.resolve();

  constructor(pair: Pair, node: Node, random: Random) {
    this.pair = pair;
    this.topic = `${pair.from.name}-to-${pair.to.name}`;
    this.shard = `${this.topic}/0`;
    this.follows = dataFollows(pair);
    this.#node = node;
    this.#tail = new Tail(node, this.#reader, this.topic);
    const { topic, shard } = this;
    const pauseMs = () => (this.isAhead ? WAITING_PAUSE_MS : PAUSE_MS);
    this.#subscriber = new Subscriber(`subscriber-${topic}`, topic, () => node.ports.mqtt);
    const kafka = { topic, partition: 0, port: () => node.ports.kafka, random, pauseMs, records: MAX_RECORDS };
    const mqtt = { topic, shard, port: () => node.ports.mqtt, random, pauseMs };
    this.#kafka = new IdempotentLoad(this.history, `kafka-${topic}`, kafka);
    this.#loads = [this.#kafka, new MqttLoad(this.history, `mqtt-${topic}`, mqtt)];
  }

  get name(): string {
    return `${this.pair.from.name}:${this.pair.to.name}`;
  }

  /**
   * Creates the topic and starts its writers and readers. `failed` receives any error that was not caused by killing
   * the node.
   */
  async start(failed: (error: unknown) => void): Promise<void> {
    const { from } = this.pair;
    const { id } = await this.#node.command<{ id: string }>('topic', 'create', this.topic, '--engine', from.name);
    this.topicId = id;
    const subscribing = this.#subscriber.run();
    await this.#subscriber.subscribed;
    this.#reading = Promise.all([subscribing, this.#tail.run()]);
    this.#writing = Promise.all(this.#loads.map((load) => load.run(this.#stop.signal)));
    for (const running of [this.#reading, this.#writing]) running.catch(failed);
  }

  /** Alters the topic as an operator would, and starts timing the move. */
  async alter(...words: string[]): Promise<void> {
    this.startedAt = performance.now();
    await this.#node.command('topic', 'alter', this.topic, ...words, '--allow-weaker-durability');
  }

  recordWaiting(waiting: Amount): void {
    this.waiting = waiting;
    if (waiting.segments > this.total.segments) this.total = waiting;
  }

  /** The fraction of the total that has been moved. */
  get movedFraction(): number {
    return this.total.segments === 0 ? 0 : 1 - this.waiting.segments / this.total.segments;
  }

  /**
   * The producer ignores acknowledgements from now on, and resends those batches after the kill. They must not be
   * stored twice.
   */
  beforeKill(): void {
    this.#kafka.goDeaf();
  }

  /** Records the state that the killed node left. */
  recordKill(left: ShardAfterKill, isMoving: boolean): void {
    const isVolatile = (instance: string) => instance === 'memory';
    for (const stretch of lostRanges(left, isVolatile)) this.history.markLostWithProcess(this.shard, stretch);
    if (!isMoving) return;
    this.kills++;
    const here = this.#amountOnSource(left);
    this.#addMoved(minus(this.total, here));
    const hasBegun = here.segments < this.total.segments || left.copies > 0;
    this.wasInTheMiddle ||= here.segments > 0 && hasBegun;
    this.total = this.pair.from.durability === 'none' ? NOTHING : here;
    this.waiting = this.total;
  }

  /** Call when nothing is waiting to be moved any more. */
  done(): void {
    this.#addMoved(this.total);
    this.total = NOTHING;
    this.seconds = (performance.now() - this.startedAt) / 1000;
  }

  /**
   * Stops the writers, checks that everything acknowledged is stored, and rereads the topic from the start. The node
   * must be up.
   */
  async finish(): Promise<void> {
    for (const load of this.#loads) load.stop();
    const settled = await Promise.race([this.#writing.then(() => true), sleep(SETTLE_MS, false, { ref: false })]);
    if (!settled)
      throw new Error(`${this.name}: after ${SETTLE_MS} ms some sends are not acknowledged: ${this.#describeErrors()}`);
    const outstanding = this.history.outstanding();
    await this.#tail.stop();
    this.history.expectSeen(outstanding);
    await this.#waitForSubscriber();
    await this.readAgain();
  }

  /** Checks that everything ever read is still there. */
  readAgain(): Promise<void> {
    return this.#reader.readAgain(this.#node.ports.kafka, this.topic, 1);
  }

  abort(): void {
    this.#stop.abort();
    this.#subscriber.stop();
  }

  async row(): Promise<Row> {
    this.history.checkLogs();
    const log = {
      records: this.history.log(this.shard),
      isGone: (offset: number) => this.history.lostRangeEnd(this.shard, offset) !== undefined,
      hasLostRanges: this.history.hasLostRanges(this.shard),
    };
    const deliveries = checkDeliveries(log, this.#subscriber.deliveries);
    const { violations, counts } = this.history;
    const count = (...wanted: Anomaly[]) => violations.filter(({ anomaly }) => wanted.includes(anomaly)).length;
    return {
      from: this.pair.from.name,
      to: this.pair.to.name,
      segments: this.moved.segments,
      bytes: this.moved.bytes,
      acknowledged: counts.acknowledged,
      seconds: this.seconds,
      kills: this.kills,
      wasInTheMiddle: this.wasInTheMiddle,
      lost: count('lost', 'gap'),
      repeated: count('duplicated'),
      renumbered: count('renumbered'),
      other: count('reordered', 'phantom', 'changed') + deliveries.length,
      lostWithProcess: counts.goneWithProcess,
      details: [...violations.map(({ anomaly, detail }) => `${anomaly}: ${detail}`), ...deliveries],
    };
  }

  /** Waits up to ten seconds for the subscriber to receive the last record, and throws if it does not. */
  async #waitForSubscriber(): Promise<void> {
    const log = this.history.log(this.shard);
    const last = log.get([...log.keys()].reduce((a, b) => Math.max(a, b), -1));
    const until = performance.now() + 10_000;
    const has = () =>
      this.#subscriber.last?.writer === last?.writer && this.#subscriber.last?.sequence === last?.sequence;
    while (!has() && performance.now() < until) await sleep(20);
    this.#subscriber.stop();
    if (!has()) throw new Error(`${this.name}: the subscriber has not received ${last?.writer} ${last?.sequence}`);
  }

  #amountOnSource({ rows }: ShardAfterKill): Amount {
    const here = rows.filter(
      (row) =>
        row.state === 'SEALED' && row.instance === this.pair.from.name && (this.follows || row.archived === true),
    );
    return { segments: here.length, bytes: here.reduce((sum, { bytes }) => sum + bytes, 0) };
  }

  #addMoved({ segments, bytes }: Amount): void {
    this.moved = { segments: this.moved.segments + segments, bytes: this.moved.bytes + bytes };
  }

  #describeErrors(): string {
    return this.#loads.map(({ name, errors }) => `${name} ${JSON.stringify(Object.fromEntries(errors))}`).join(', ');
  }
}

function minus(a: Amount, b: Amount): Amount {
  return { segments: Math.max(0, a.segments - b.segments), bytes: Math.max(0, a.bytes - b.bytes) };
}
