import { encodeBatch, noopMetrics, type Storage, silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, onTestFinished } from 'vitest';
import { durableMemoryEngine } from '../../../../core/test/storage/durable-memory-engine.ts';
import { batch, openInstanceOf, openMemoryInstance, openNode, readAll } from '../../../../core/test/storage/harness.ts';
import { freePort } from '../../../../test/support/free-port.ts';
import { type MirrorOptions, openMirror } from '../../src/internal/mirror.ts';
import { runBrokerOver } from '../support/run-broker.ts';

/** A node in this process, with a Kafka listener. It keeps its port, its Meta and its durable engines in a restart. */
export class Side {
  storage: Storage;
  broker;
  port: number;
  /** Replaces the next id, such as that of a topic. */
  nextId: string | undefined;
  readonly #meta = new MemoryMeta();
  readonly #engines = new Map();
  #options;

  static async open({ port = undefined, ...options } = {}): Promise<Side> {
    const side = new Side();
    side.port = port ?? (await freePort());
    side.#options = options;
    for (const name of ['disk', 'other'])
      side.#engines.set(name, await openInstanceOf(durableMemoryEngine(), name, side.#meta));
    await side.start();
    onTestFinished(() => side.stop());
    return side;
  }

  async start(): Promise<void> {
    const { context, ...options } = this.#options;
    const engines = new Map([...this.#engines, ['memory', await openMemoryInstance('memory', this.#meta)]]);
    const uuid = () => {
      const id = this.nextId ?? systemRandom.uuid();
      this.nextId = undefined;
      return id;
    };
    const random = { next: () => systemRandom.next(), uuid };
    ({ storage: this.storage } = await openNode({
      meta: this.#meta,
      engines,
      random,
      defaults: { engine: 'disk' },
      ...options,
    }));
    ({ broker: this.broker } = await runBrokerOver(this.storage, { port: this.port }, context));
  }

  async stop(): Promise<void> {
    await this.broker.close();
    await this.storage.close();
  }

  shard(name: string, index = 0) {
    return this.storage.shard(this.storage.topic(name), index);
  }

  /** Appends one batch. Equal values give equal batches. */
  async write(name: string, values: string[], index = 0) {
    await this.storage.ensureTopic(name);
    return this.shard(name, index).append([batch(values, undefined, 1000)]);
  }

  async records(name: string): Promise<string[][]> {
    const topic = this.storage.topic(name);
    return topic === undefined ? [] : Promise.all(this.storage.shards(topic).map((shard) => readAll(shard)));
  }
}

export function sourceAt(port: number, more = {}) {
  return {
    name: 'old',
    servers: [`127.0.0.1:${port}`],
    topics: ['*'],
    groups: ['*'],
    refreshIntervalMs: 50,
    timeoutMs: 15_000,
    ...more,
  };
}

export function startMirror(source: Side, { storage }: { storage: Storage }, options: Partial<MirrorOptions> = {}) {
  const world = { clock: systemClock, random: systemRandom, logger: silentLogger, metrics: noopMetrics };
  const defaults = { sources: [sourceAt(source.port)], node: { id: 1 }, waitingBytes: 12 * 2 ** 20 };
  const mirror = openMirror({ storage, ...defaults, ...world, ...options });
  onTestFinished(() => mirror.close());
  const statusOf = async (name: string) => (await mirror.status()).topics.find(({ topic }) => topic === name);
  const reaches = (name: string, status: object) => expect.poll(() => statusOf(name)).toMatchObject(status);
  const caughtUp = async (name: string, from = source) => {
    const offsets = await Promise.all(from.storage.shards(from.storage.topic(name)).map((shard) => shard.offsets()));
    await reaches(name, {
      error: undefined,
      shards: offsets.map(({ committed }) => ({ end: committed, sourceEnd: committed })),
    });
  };
  const verify = async (name: string) => (await mirror.verify({ topics: [name] })).topics[0].shards;
  const promote = async (topics: string[], how = {}) => (await mirror.promote({ topics, ...how })).topics;
  return { ...mirror, control: mirror, verify, promote, statusOf, reaches, caughtUp };
}

/** A source whose topic `t` has `a` and `b` in one batch and `c` in another, and a mirror that has copied them. */
export async function following(sourceOptions = {}, targetOptions = {}) {
  const [source, target] = [await Side.open(sourceOptions), await Side.open(targetOptions)];
  await source.write('t', ['a', 'b']);
  await source.write('t', ['c']);
  const mirror = startMirror(source, target);
  await mirror.caughtUp('t');
  return { source, target, mirror };
}

export function transactional(id: number, value: string): Uint8Array {
  const producer = { id, epoch: 0, sequence: 0 };
  return encodeBatch([{ timestamp: 1000, key: null, value: Buffer.from(value) }], { producer, transactional: true });
}
