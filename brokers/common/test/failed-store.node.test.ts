import { Publisher } from '@robustmq/broker-common/internal/log';
import { Queues } from '@robustmq/broker-common/internal/queue';
import { noopMetrics, type Shard, silentLogger } from '@robustmq/core';
import { MemoryShare } from '@robustmq/core/internal/runtime';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { batch } from '../../../core/test/storage/harness.ts';
import { FAULTS, SLOW_MS, TwoStores } from '../../../core/test/storage/two-stores.ts';

const SECOND = 1000;
const KIB = 1024;

let world: TwoStores;
let bad: readonly Shard[];
let good: readonly Shard[];

beforeEach(async () => {
  world = await new TwoStores().start();
  bad = await world.topic('bad', 8);
  good = await world.topic('good');
});

afterEach(() => {
  world.heal();
  return world.close();
});

describe.each(FAULTS)('While one store %s', (fault) => {
  it('its publishers leave memory for the other instances, and continue when it is back', async () => {
    const memory = new MemoryShare('requests', 256 * KIB);
    const limits = { maxPendingBytes: memory.limit, retryForMs: SECOND };
    const parts = { clock: world.clock, memory, metrics: noopMetrics, ...limits };
    const [mqtt, amqp] = [new Publisher({ protocol: 'mqtt', ...parts }), new Publisher({ protocol: 'amqp', ...parts })];
    const publish = async (publisher: Publisher, shard: Shard): Promise<unknown> => {
      const record = { timestamp: 0, key: null, value: Buffer.alloc(7 * KIB) };
      for (let full = publisher.reserve(shard, 8 * KIB); full; full = publisher.reserve(shard, 8 * KIB)) await full;
      return new Promise((resolve) =>
        publisher.publish(shard, record, 8 * KIB, { published: (_, error) => resolve(error) }, 1, ''),
      );
    };
    world.fault = fault;
    const stuck = bad.flatMap((shard) => Array.from({ length: 8 }, () => publish(mqtt, shard)));
    for (const publisher of [mqtt, amqp]) expect(await world.within(0, publish(publisher, good[0]))).toBeUndefined();
    world.heal();
    expect(await world.within(SECOND, Promise.all(stuck))).toEqual(Array(64).fill(undefined));
    expect(memory.used).toBe(0);
  });

  it("a queue delivers the other shards' messages, and its own once it is back", async () => {
    const { storage, clock } = world;
    const queues = Queues.acquire({ storage, clock, node: { id: 1 }, logger: silentLogger, metrics: noopMetrics });
    const receive = async (maxWaitMs: number): Promise<string[]> => {
      const options = { consumer: 'c', max: 100, maxBytes: 64 * KIB, maxWaitMs };
      const { received } = await queues.receive('jobs', [...bad, ...good], options);
      return received.map(({ shard }) => shard.topic.name);
    };
    expect(await world.within(10 * SECOND, receive(0))).toEqual([]);
    await world.within(SECOND, Promise.all([...bad, ...good].map((shard) => shard.append([batch(['a'])]))));
    world.fault = fault;
    expect(await world.within(SECOND, receive(0))).toEqual(['good']);
    const waiting = receive(0);
    await world.pass(SLOW_MS / 3);
    await world.within(0, good[0].append([batch(['b'])]));
    expect(await world.within(0, waiting)).toEqual(['good']);
    expect(world.reads).toBe(1);
    const last = receive(0);
    await world.pass(SLOW_MS / 3);
    world.heal();
    const delivered = await world.within(0, last);
    expect([...delivered, ...(await world.within(0, receive(0)))]).toEqual(Array(8).fill('bad'));
    await world.within(SECOND, queues.release());
  });
});
