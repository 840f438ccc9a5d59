import { encodeBatch, noopMetrics, silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { Pace } from '@robustmq/core/internal/runtime';
import { fakeAuthorizer } from '@robustmq/core/internal/testing';
import { afterEach, expect, test, vi } from 'vitest';
import { DelayedMessages } from '../../src/delayed/delayed-messages.ts';
import { RecordReader } from '../../src/log/records-in.ts';
import { closeWorlds, World } from '../state/world.ts';

const POLL_OPTIONS = { timeout: 30_000, interval: 2 };
const DAY = 86_400_000;
const opened = [];
let wall = Date.now();
/** A clock whose wall time is set by the test and whose timers run fast. */
const clock = {
  monotonic: () => systemClock.monotonic() * 50,
  wall: () => wall,
  timer: (ms, run) => systemClock.timer(ms < 5000 ? ms / 50 : ms, run),
};

afterEach(async () => {
  for (const later of opened.splice(0)) await later.close();
  await closeWorlds();
});

async function start(world, options = {}) {
  const host = await world.host();
  const { storage } = host.node;
  const topic = await storage.ensureTopic('target');
  const common = { clock, random: systemRandom, logger: silentLogger, metrics: noopMetrics, node: 1 };
  const later = new DelayedMessages({ ...common, storage, ...options });
  opened.push(later);
  const message = (value, when) => ({ topic, when, record: { key: Buffer.from('k'), value: Buffer.from(value) } });
  const waiting = async () => (await later.list({ limit: 1000 })).messages.map(({ record }) => `${record?.value}`);
  return { host, storage, later, topic, message, waiting, delivered: () => committedValues(storage.shard(topic, 0)) };
}

async function committedValues(shard) {
  const values = [];
  for (let at = 0; ;) {
    const read = await shard.read(at, { maxBytes: 1 << 20, isolation: 'stable' });
    for (const reader = new RecordReader(read, at); reader.next !== undefined;)
      for (const { value } of await reader.take(new Pace(systemClock))) values.push(`${value}`.trimEnd());
    if (read.next === at) return values;
    at = read.next;
  }
}

test('after a crash at any step of copying and delivering, the next node delivers each message once', async () => {
  let crashes = 0;
  for (let isCrashed = true; isCrashed; crashes++) {
    const world = new World();
    const first = await start(world, { topic: 'intake' });
    await first.later.schedule([first.message('a', { delayMs: DAY }), first.message('b', { delayMs: DAY })]);
    const intake = await first.storage.ensureTopic('intake').catch(() => first.storage.topic('intake'));
    await first.later.openIntake(intake);
    await first.waiting();
    const headers = Object.entries({ 'robust.to': 'target', 'robust.delay': '0' });
    const record = { timestamp: 0, key: null, value: Buffer.from('c') };
    const batch = encodeBatch([
      { ...record, headers: headers.map(([key, text]) => ({ key, value: Buffer.from(text) })) },
    ]);
    await first.storage.shard(intake, 0).append([batch]);
    const { steps } = first.host;
    steps.crashAt = { step: steps.count + 1 + (crashes >> 1), applied: crashes % 2 === 1 };
    wall += DAY;
    const isDone = async () => (await first.delivered().catch(() => [])).length === 3;
    await vi.waitUntil(async () => steps.crashed || (await isDone()), POLL_OPTIONS);
    isCrashed = steps.crashed;
    steps.crashed = true;

    const next = await start(world, { topic: 'intake' });
    await vi.waitUntil(async () => (await next.delivered()).length >= 3, POLL_OPTIONS);
    await expect.poll(next.waiting, POLL_OPTIONS).toEqual([]);
    expect((await next.delivered()).sort(), `crash ${crashes}`).toEqual(['a', 'b', 'c']);
    await opened.pop().close();
    void opened.pop().close();
  }
  expect(crashes).toBeGreaterThan(20);
});

test('a transactional message is scheduled on commit and never on abort, even across a restart', async () => {
  const world = new World();
  const first = await start(world);
  const ends = [];
  for (const value of ['aborted', 'committed', 'aborted later', 'committed later']) {
    const { shard, record } = await first.later.prepare(first.message(value, { delayMs: DAY }));
    const id = await first.storage.allocateProducerId();
    await shard.append([encodeBatch([record], { producer: { id, epoch: 0, sequence: 0 }, transactional: true })]);
    const end = { producerId: id, producerEpoch: 0, outcome: value.startsWith('aborted') ? 'abort' : 'commit' };
    if (value.endsWith('later')) ends.push([shard.index, end]);
    else await shard.endTransaction(end);
  }
  await first.later.schedule([first.message('behind them', { delayMs: DAY })]);
  // the tombstone of the cancelled message is written after the open transactions
  const [{ id }] = (await first.later.list({ limit: 10 })).messages;
  expect(await first.later.cancel(id, () => true)).toBe(true);
  await first.later.close();

  const next = await start(world);
  expect(await next.waiting()).toEqual([]);
  for (const [index, end] of ends) await next.storage.shard(next.storage.topic('__later'), index).endTransaction(end);
  wall += DAY;
  await expect.poll(next.delivered, POLL_OPTIONS).toEqual(['committed later', 'behind them']);
});

test('messages with the same key are delivered in order of due time, whatever their size', async () => {
  const { later, message, delivered } = await start(new World());
  const order = Array.from({ length: 1500 }, (_, index) => (index * 7) % 1500);
  await later.schedule(order.map((at) => message(`${at}`.padEnd(at % 100 === 0 ? 500_000 : 0), { delayMs: 1 + at })));
  await later.list({ limit: 1 });
  wall += DAY;
  await expect.poll(delivered, POLL_OPTIONS).toEqual(order.map((_, at) => `${at}`));
});

test('a message that its topic rejects is retried without blocking others; deleting a topic drops its messages', async () => {
  const { later, storage, message, delivered, waiting } = await start(new World());
  const gone = { ...message('gone', { delayMs: 1 }), topic: await storage.ensureTopic('gone') };
  await later.schedule([gone, message('large'.padEnd(5000), { delayMs: 1 }), message('small', { delayMs: 2 })]);
  await storage.deleteTopic('gone');
  const again = await storage.ensureTopic('gone');
  await storage.alterTopic('target', { maxMessageBytes: 2000 });
  wall += 2;
  await expect.poll(delivered, POLL_OPTIONS).toEqual(['small']);
  await expect.poll(async () => (await waiting()).map((value) => value.trim()), POLL_OPTIONS).toEqual(['large']);
  await storage.alterTopic('target', { maxMessageBytes: null });
  wall += 1000;
  await expect.poll(delivered, POLL_OPTIONS).toEqual(['small', 'large']);
  expect(await committedValues(storage.shard(again, 0))).toEqual([]);
});

test('a repeating message is delivered once for all missed occurrences, and keeps its id until cancelled', async () => {
  const world = new World();
  const first = await start(world);
  const [{ id }] = await first.later.schedule([first.message('tick'.padEnd(100_000), { cron: '@hourly' })]);
  await first.later.close();
  wall += 30 * DAY;
  const { later, delivered } = await start(world);
  await expect.poll(delivered, POLL_OPTIONS).toEqual(['tick']);
  const hour = 3_600_000;
  expect((await later.list({ limit: 5 })).messages).toMatchObject([{ id, dueAt: wall - (wall % hour) + hour }]);
  wall += hour;
  await expect.poll(delivered, POLL_OPTIONS).toEqual(['tick', 'tick']);
  expect([await later.cancel(id, () => true), await later.cancel(id, () => true)]).toEqual([true, false]);
});

test('messages of an unauthorized user are held, even after a crash, and delivered once when permission returns', async () => {
  const world = new World();
  let isAllowed = false;
  const authorizer = { ...fakeAuthorizer(), authorize: vi.fn(() => isAllowed), wouldAllow: () => isAllowed };
  const first = await start(world, { authorizer });
  const author = { name: 'ann', tenant: 'default' };
  const count = 12_000; // more messages than one tick releases
  const own = Array.from({ length: count }, (_, at) => ({ ...first.message(`${at}`, { delayMs: 1 }), author }));
  const [cancelled] = await first.later.schedule([...own, first.message('of a release', { delayMs: 2 })]);
  wall += 2;
  await expect.poll(first.delivered, POLL_OPTIONS).toEqual(['of a release']);
  expect(authorizer.authorize).toHaveBeenCalledTimes(count);
  expect((await first.later.list({ limit: 1 })).messages).toMatchObject([{ user: 'ann', held: true }]);
  expect(await first.later.cancel(cancelled.id, () => true)).toBe(true);
  first.host.steps.crashed = true;
  void opened.pop().close();

  authorizer.authorize.mockClear();
  const next = await start(world, { authorizer });
  await expect.poll(() => authorizer.authorize.mock.calls.length, POLL_OPTIONS).toBe(count - 1);
  isAllowed = true;
  await expect.poll(next.waiting, { ...POLL_OPTIONS, interval: 100 }).toEqual([]);
  expect(await next.delivered()).toEqual(['of a release', ...own.slice(1).map(({ record }) => `${record.value}`)]);
});
