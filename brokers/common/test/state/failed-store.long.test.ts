import { encodeBatch, noopMetrics, silentLogger } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { TwoStores } from '../../../../core/test/storage/two-stores.ts';
// otherwise it is loaded on first use, in real time, while the virtual clock runs on
import '../../src/delayed/delayed-host.ts';
import { DelayedMessages } from '../../src/delayed/delayed-messages.ts';
import { Coordinator } from '../../src/state/coordinator.ts';
import { publishing } from './publishing.ts';
import { visibleKeys } from './visible-keys.ts';

let world: TwoStores;
let host: { close(): Promise<void> };
beforeEach(async () => {
  world = await new TwoStores().start();
  await world.topic('bad', 2);
  await world.topic('good', 2);
});
afterEach(async () => {
  world.heal();
  await run(host.close());
  await world.close();
});

const run = <T>(work: Promise<T>): Promise<T> => world.within(60_000, work);
const context = () => ({ storage: world.storage, clock: world.clock, logger: silentLogger, metrics: noopMetrics });

async function until(isDone: () => boolean | Promise<boolean>): Promise<void> {
  while (!(await isDone())) await sleep(world, 50);
}

async function openCoordinator() {
  const answered: string[] = [];
  const deliver = ({ id, refused }) => answered.push(refused ?? id);
  const machine = { ...publishing, targetsOf: ({ to }) => to };
  const coordinator = await run(Coordinator.open({ ...context(), topic: '__groups', machine, deliver }));
  host = coordinator;
  await world.pass(100);
  return { answered, publish: (id, to, pad = 0) => coordinator.runOn(0, { id, to, pad }) };
}

test('publications for a store that hangs are limited, and delay no others', async () => {
  const { answered, publish } = await openCoordinator();
  const [good, shared] = world.shards('good');
  world.fault = 'hangs';
  publish('both', [shared, ...world.shards('bad')]);
  publish('behind', [shared]);
  for (let i = 0; i < 5; i++) publish(`bad${i}`, world.shards('bad'), 450_000);
  expect(() => publish('more', world.shards('bad'))).toThrow(expect.objectContaining({ code: 'BACKPRESSURE' }));
  publish('good', [good]);
  await world.pass(500);
  expect(answered).toEqual(['good']);
  world.heal();
  await run(until(() => answered.length === 8));
  expect(await visibleKeys([good, shared])).toEqual([['good'], ['both', 'behind']]);
});

test.each([
  ['one message', 1, 0],
  ['many messages', 34_000, 0],
  ['large messages', 20, 500_000],
])('a delayed message overtakes %s for a store that hangs, whose order is kept', async (_, count, bytes) => {
  const later = new DelayedMessages({ ...context(), random: new SeededRandom(1), node: 1 });
  host = later;
  const [[bad], [good]] = [world.shards('bad'), world.shards('good')];
  const keys = Array.from({ length: count }, (_, i) => `${i}`);
  const prepare = async ({ topic }, key, delayMs) => {
    const record = { key: Buffer.from(key), value: Buffer.alloc(bytes) };
    return encodeBatch([(await later.prepare({ topic, shard: 0, when: { delayMs }, record })).record]);
  };
  const batches = await run(Promise.all([...keys.map((key) => prepare(bad, key, 0)), prepare(good, 'good', 100)]));
  world.fault = 'hangs';
  // all share one shard of `__later`
  const [log] = world.shards('__later');
  while (batches.length > 0) await run(log.append(batches.splice(0, bytes === 0 ? 1000 : 1)));
  // reading yields to the event loop, so advance the clock slowly
  const since = world.clock.monotonic();
  while ((await good.offsets()).lastStable === 0) {
    await world.clock.advance(1);
    expect(world.clock.monotonic() - since).toBeLessThan(1000);
  }
  world.heal();
  await run(until(async () => (await later.list({ limit: 1 })).messages.length === 0));
  expect(await visibleKeys([bad, good])).toEqual([keys, ['good']]);
});
