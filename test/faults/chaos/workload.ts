import { SeededRandom } from '@robustmq/core/internal/testing';
import type { ClusterNodes } from '../../support/cluster-nodes.ts';
import { inTime, until } from '../../support/wait.ts';
import type { History } from '../crash/history.ts';
import { IdempotentLoad } from '../crash/idempotent-load.ts';
import type { Load } from '../crash/load.ts';
import { LogReader } from '../crash/log-reader.ts';
import { MqttLoad } from '../crash/mqtt-load.ts';
import { OutageMeter, type Outages } from './outage-meter.ts';
import { Router } from './router.ts';
import { Subscriber } from './subscriber.ts';

const SHARDS = 3;
/** The pause between sends. It is longer for MQTT, whose publisher fills its whole window after each pause. */
const PAUSE_MS = { kafka: 80, mqtt: 300 };
const TRICKLE_MS = 1000;
/** After this time a client tries the next node. */
const REQUEST_TIMEOUT_MS = 3000;
/**
 * A topic is replaced at this size, about two minutes of load, so that reading or copying all of it takes bounded time.
 */
const MAX_TOPIC_RECORDS = 15_000;
/** The Kafka errors that a produce can get and that the protocol defines as retriable. */
const RETRIABLE_ERRORS: ReadonlySet<number | string> = new Set([3, 5, 6, 7, 19, 20, 56]);

/** `replicated`: the topics that survive the loss of a node. */
type Scope = 'all' | 'replicated';

interface LoadedTopic {
  readonly name: string;
  readonly engine: string;
  readonly loads: readonly Load[];
  readonly subscriber: Subscriber;
  readonly running: Promise<unknown>;
  /** Stops its clients at once. */
  abort(): void;
}

/**
 * A topic on each engine, with an idempotent Kafka producer per partition and an MQTT publisher, and the readers that
 * check them.
 */
export class Workload {
  readonly #nodes: ClusterNodes;
  readonly #history: History;
  readonly #reader: LogReader;
  /**
   * Separate from the scenarios' random generator, because the number of values that clients draw depends on the
   * machine's speed.
   */
  readonly #random: SeededRandom;
  readonly #topics = new Map<string, LoadedTopic>();
  readonly #portOf = (topic: string, partition: number): Promise<number> => this.#nodes.portOf(topic, partition);
  readonly #meter = new OutageMeter();
  /** Chooses the nodes that the clients of the journal topic connect to. */
  #router: Router | undefined;
  #count = 0;
  #isTrickling = false;

  constructor(nodes: ClusterNodes, history: History, seed: number) {
    this.#nodes = nodes;
    this.#history = history;
    this.#reader = new LogReader(history);
    this.#random = new SeededRandom(seed);
  }

  async add(engine: string): Promise<void> {
    const name = `${engine}-${++this.#count}`;
    await this.#nodes.admin(await this.#nodes.leader(), 'POST', 'topics', {
      name,
      settings: { shards: SHARDS, engine },
    });
    const router = engine === 'journal' ? new Router(this.#nodes, this.#history, name) : undefined;
    const stop = new AbortController();
    const subscriber = new Subscriber(name, router?.mqttPorts() ?? this.#roundRobinPorts('mqtt'));
    const abort = (): void => {
      stop.abort();
      subscriber.stop();
      router?.close();
    };
    await until(`a subscription to ${name}`, () => subscriber.isSubscribed).catch((error: unknown) => {
      abort();
      throw error;
    });
    const common = { topic: name, random: this.#random, timeoutMs: REQUEST_TIMEOUT_MS };
    const publisher = new MqttLoad(this.#history, `${name}-mqtt`, {
      ...common,
      port: router?.mqttPorts() ?? this.#roundRobinPorts('mqtt'),
      pauseMs: () => this.#pauseMs('mqtt'),
    });
    const loads: Load[] = [publisher];
    for (let partition = 0; partition < SHARDS; partition++) {
      const producer: IdempotentLoad = new IdempotentLoad(this.#history, `${name}-${partition}`, {
        ...common,
        partition,
        port: router === undefined ? this.#roundRobinPorts('kafka') : () => router.kafkaPort(partition, producer),
        pauseMs: () => this.#pauseMs('kafka'),
      });
      loads.push(producer);
    }
    if (router !== undefined) {
      this.#router = router;
      this.#meter.watch(
        loads.flatMap((load) => {
          const sent = () => this.#history.sentEnd(load.name);
          return [
            { kind: 'writes', sent, done: () => this.#history.acknowledgedEnd(load.name) },
            { kind: 'deliveries', sent, done: () => subscriber.countOf(load.name) },
          ];
        }),
      );
    }
    const running = Promise.all(loads.map((load) => load.run(stop.signal)));
    this.#topics.set(engine, { name, engine, loads, subscriber, running, abort });
  }

  has(engine: string): boolean {
    return this.#topics.has(engine);
  }

  /** How often a partition of the journal topic has changed its owner. */
  get ownerChanges(): number {
    return this.#router?.ownerChanges ?? 0;
  }

  /** The longest outages of the journal topic since the last call. */
  takeOutages(): Outages {
    return this.#meter.take();
  }

  /** @returns a function that lists the writers that have had nothing new acknowledged since this call */
  waitingWriters(scope: Scope): () => Load[] {
    const writers = this.#inScope(scope).flatMap(({ loads }) =>
      loads.map((load) => ({ load, isServed: this.#history.progress(load.name) })),
    );
    return () => writers.filter(({ isServed }) => !isServed()).map(({ load }) => load);
  }

  /** Waits until each writer has something new acknowledged. */
  async waitUntilServed(scope: Scope = 'all'): Promise<void> {
    const waiting = this.waitingWriters(scope);
    await until(`${scope} topics to be served`, () => {
      const described = waiting().map(({ name, errors }) => `${name} ${JSON.stringify([...errors])}`);
      return described.length === 0 || described.join(', ');
    });
  }

  /** Waits until the subscribers have everything that is acknowledged by now. */
  async waitUntilDelivered(scope: Scope): Promise<void> {
    await Promise.all(this.#inScope(scope).map((topic) => this.#waitForDeliveries(topic)));
  }

  /**
   * Checks that everything acknowledged so far can be read, and that no client got an error that it would pass to its
   * application.
   */
  async check(): Promise<void> {
    const outstanding = this.#history.outstanding();
    await this.waitUntilDelivered('all');
    for (const { name, loads } of this.#topics.values()) {
      await inTime(`a read of ${name}`, this.#reader.catchUp(this.#portOf, name, SHARDS));
      await inTime(`a read of ${name}`, this.#reader.rereadRandomRange(this.#portOf, name, SHARDS, this.#random));
      for (const load of loads)
        for (const code of load.errors.keys())
          if (!RETRIABLE_ERRORS.has(code) && code !== 'connect refused: 3')
            throw new Error(`${load.name} got an error that clients do not retry: ${code}`);
    }
    this.#history.expectSeen(outstanding);
  }

  /** Assigns the topic's shards to these nodes round-robin. */
  async moveTo(engine: string, ...ids: number[]): Promise<void> {
    const topic = this.#topics.get(engine)?.name;
    if (topic === undefined) return;
    await Promise.all(
      Array.from({ length: SHARDS }, (_, shard) => this.#nodes.move(topic, shard, ids[shard % ids.length] ?? 1)),
    );
  }

  /** Reads the topic again from its first offset. */
  async readAgain(engine: string): Promise<void> {
    const name = this.#topics.get(engine)?.name;
    if (name !== undefined) await inTime(`a read of ${name}`, this.#reader.readAgain(this.#portOf, name, SHARDS));
  }

  /**
   * Runs a fault that loses a disk. Records on the `local` engine need not survive that, so their topic is checked and
   * deleted first, and replaced afterwards.
   */
  async withoutLocal(losingDisk: () => Promise<void>): Promise<void> {
    const topic = this.#topics.get('local');
    if (topic === undefined) return losingDisk();
    await this.#delete(topic);
    await losingDisk();
    await this.add('local');
  }

  /** Each topic that has reached its maximum size is read from the start, deleted and replaced. */
  async replaceLargeTopics(): Promise<void> {
    for (const topic of [...this.#topics.values()]) {
      const records = topic.loads.reduce((sum, { name }) => sum + this.#history.acknowledgedEnd(name), 0);
      if (records < MAX_TOPIC_RECORDS) continue;
      await this.#delete(topic);
      await this.add(topic.engine);
    }
  }

  /** Runs the callback without measuring outages. Measuring resumes once all writers are served again. */
  async withoutMeasuring(meanwhile: () => Promise<void>): Promise<void> {
    await this.#meter.whileSuspended(async () => {
      await meanwhile();
      await this.waitUntilServed();
    });
  }

  /** Runs the callback while clients send very little. Their long pauses are not counted as outages. */
  async withReducedLoad(meanwhile: () => Promise<void>): Promise<void> {
    await this.withoutMeasuring(async () => {
      this.#isTrickling = true;
      await meanwhile();
      this.#isTrickling = false;
    });
  }

  async finish(): Promise<void> {
    await this.#finish([...this.#topics.values()]);
  }

  /** Stops all clients without checking anything. */
  abort(): void {
    for (const topic of this.#topics.values()) topic.abort();
    this.#meter.close();
  }

  #inScope(scope: Scope): LoadedTopic[] {
    return [...this.#topics.values()].filter(({ engine }) => scope === 'all' || engine !== 'local');
  }

  async #delete(topic: LoadedTopic): Promise<void> {
    await this.#finish([topic]);
    await this.#nodes.admin(await this.#nodes.leader(), 'DELETE', `topics/${topic.name}`);
  }

  async #waitForDeliveries({ name, loads, subscriber }: LoadedTopic): Promise<void> {
    const ends = loads.map((load) => [load.name, this.#history.acknowledgedEnd(load.name)] as const);
    for (const [writer, end] of ends)
      await until(`${end} messages of ${writer} to be delivered`, () => {
        return (
          subscriber.violation !== undefined ||
          subscriber.countOf(writer) >= end ||
          `${subscriber.countOf(writer)} were`
        );
      });
    if (subscriber.violation !== undefined) throw new Error(`the subscriber of ${name}: ${subscriber.violation}`);
  }

  async #finish(topics: readonly LoadedTopic[]): Promise<void> {
    for (const load of topics.flatMap(({ loads }) => loads)) load.stop();
    await inTime('the last acknowledgements', Promise.all(topics.map(({ running }) => running)));
    await this.check();
    for (const { engine, abort } of topics) {
      abort();
      await this.readAgain(engine);
      this.#topics.delete(engine);
    }
  }

  #pauseMs(protocol: 'kafka' | 'mqtt'): number {
    return this.#isTrickling ? TRICKLE_MS : PAUSE_MS[protocol];
  }

  #roundRobinPorts(protocol: 'kafka' | 'mqtt'): () => number {
    let turn = this.#count;
    return () => this.#nodes.portsOf(this.#nodes.brokers[turn++ % this.#nodes.brokers.length] ?? 1)[protocol];
  }
}
