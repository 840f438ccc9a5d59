import { SeededRandom } from '@robustmq/core/testing';
import type { History } from '../crash/history.ts';
import { IdempotentLoad } from '../crash/idempotent-load.ts';
import type { Load } from '../crash/load.ts';
import { LogReader } from '../crash/log-reader.ts';
import { MqttLoad } from '../crash/mqtt-load.ts';
import type { ClusterNodes } from '../support/cluster-nodes.ts';
import { inTime, until } from '../support/wait.ts';
import { Subscriber } from './subscriber.ts';

const SHARDS = 3;
/** An MQTT publisher fills its whole window after each pause. */
const PAUSE_MS = { kafka: 80, mqtt: 600 };
const TRICKLE_MS = 1000;
/** Then a client tries the next node. */
const REQUEST_TIMEOUT_MS = 3000;
/** Kafka's errors that its protocol calls retriable, and that a produce can get. */
const RETRIED: ReadonlySet<number | string> = new Set([3, 5, 6, 7, 19, 20, 56]);

interface LoadedTopic {
  readonly name: string;
  readonly engine: string;
  readonly loads: readonly Load[];
  readonly subscriber: Subscriber;
  readonly running: Promise<unknown>;
}

/** A topic on each engine, with an idempotent Kafka producer for each partition and an MQTT publisher; and who reads it all. */
export class Workload {
  readonly #nodes: ClusterNodes;
  readonly #history: History;
  readonly #reader: LogReader;
  /** Not that of the scenarios: how often clients draw is up to the machine. */
  readonly #random: SeededRandom;
  readonly #topics = new Map<string, LoadedTopic>();
  readonly #where = (topic: string, partition: number): Promise<number> => this.#nodes.portOf(topic, partition);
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
    const subscriber = new Subscriber(name, this.#client('mqtt').port);
    await until(`a subscription to ${name}`, () => subscriber.isSubscribed);
    const common = { topic: name, random: this.#random, patienceMs: REQUEST_TIMEOUT_MS };
    const loads: Load[] = [new MqttLoad(this.#history, `${name}-mqtt`, { ...common, ...this.#client('mqtt') })];
    for (let partition = 0; partition < SHARDS; partition++)
      loads.push(
        new IdempotentLoad(this.#history, `${name}-${partition}`, {
          ...common,
          partition,
          ...this.#client('kafka'),
        }),
      );
    const { signal } = new AbortController();
    this.#topics.set(engine, {
      name,
      engine,
      loads,
      subscriber,
      running: Promise.all(loads.map((load) => load.run(signal))),
    });
  }

  /** Until each client has something new acknowledged. `replicated`: those of topics that outlive a node. */
  async served(which: 'all' | 'replicated' = 'all'): Promise<void> {
    const clients = [...this.#topics.values()]
      .filter(({ engine }) => which === 'all' || engine !== 'local')
      .flatMap(({ loads }) => loads.map((load) => ({ load, isServed: this.#history.progress(load.name) })));
    await until(`${which} topics to be served`, () => {
      const waiting = clients.filter(({ isServed }) => !isServed());
      return (
        waiting.length === 0 || waiting.map(({ load }) => `${load.name} ${JSON.stringify([...load.errors])}`).join(', ')
      );
    });
  }

  /** All that is acknowledged by now can be read, and no client has had an error that it would hand to its application. */
  async check(): Promise<void> {
    const outstanding = this.#history.outstanding();
    for (const topic of this.#topics.values()) {
      const { name, loads } = topic;
      await this.#delivered(topic);
      await inTime(`a read of ${name}`, this.#reader.catchUp(this.#where, name, SHARDS));
      await inTime(`a read of ${name}`, this.#reader.lookBack(this.#where, name, SHARDS, this.#random));
      for (const load of loads)
        for (const code of load.errors.keys())
          if (!RETRIED.has(code) && code !== 'connect refused: 3')
            throw new Error(`${load.name} got an error that clients do not retry: ${code}`);
    }
    this.#history.expectSeen(outstanding);
  }

  /** The shards of the topic go to these nodes in turn. */
  async moveTo(engine: string, ...ids: number[]): Promise<void> {
    const topic = this.#topics.get(engine)?.name;
    for (let shard = 0; topic !== undefined && shard < SHARDS; shard++) {
      const to = ids[shard % ids.length] ?? 1;
      await until(`${topic}/${shard} to be at node ${to}`, async () => {
        if ((await this.#where(topic, shard)) === this.#nodes.portsOf(to).kafka) return true;
        return await this.#nodes.admin(to, 'POST', 'cluster/move', { topic, shard, to });
      });
    }
  }

  /** From the first offset on. */
  async readAgain(engine: string): Promise<void> {
    const name = this.#topics.get(engine)?.name;
    if (name !== undefined) await inTime(`a read of ${name}`, this.#reader.readAgain(this.#where, name, SHARDS));
  }

  /** Records on a node's own disk are not promised to outlive that disk: their topic is checked and ends before, and a new one follows. */
  async withoutLocal(losingDisk: () => Promise<void>): Promise<void> {
    const topic = this.#topics.get('local');
    if (topic === undefined) return losingDisk();
    await this.#finish([topic]);
    await this.#nodes.admin(await this.#nodes.leader(), 'DELETE', `topics/${topic.name}`);
    await losingDisk();
    await this.add('local');
  }

  /** Clients send little meanwhile. */
  async trickling(meanwhile: () => Promise<void>): Promise<void> {
    this.#isTrickling = true;
    await meanwhile();
    this.#isTrickling = false;
  }

  async finish(): Promise<void> {
    await this.#finish([...this.#topics.values()]);
  }

  async #delivered({ name, loads, subscriber }: LoadedTopic): Promise<void> {
    const ends = loads.map((load) => [load.name, this.#history.acknowledgedEnd(load.name)] as const);
    for (const [writer, end] of ends)
      await until(`${end} messages of ${writer} to be delivered`, () => {
        return (
          subscriber.fault !== undefined || subscriber.countOf(writer) >= end || `${subscriber.countOf(writer)} were`
        );
      });
    if (subscriber.fault !== undefined) throw new Error(`the subscriber of ${name}: ${subscriber.fault}`);
  }

  async #finish(topics: readonly LoadedTopic[]): Promise<void> {
    for (const load of topics.flatMap(({ loads }) => loads)) load.stop();
    await inTime('the last acknowledgements', Promise.all(topics.map(({ running }) => running)));
    await this.check();
    for (const { engine, subscriber } of topics) {
      subscriber.stop();
      await this.readAgain(engine);
      this.#topics.delete(engine);
    }
  }

  /** It tries the nodes in turn. */
  #client(protocol: 'kafka' | 'mqtt'): { port(): number; pauseMs(): number } {
    let turn = this.#count;
    return {
      pauseMs: () => (this.#isTrickling ? TRICKLE_MS : PAUSE_MS[protocol]),
      port: () => this.#nodes.portsOf(this.#nodes.ids[turn++ % this.#nodes.ids.length] ?? 1)[protocol],
    };
  }
}
