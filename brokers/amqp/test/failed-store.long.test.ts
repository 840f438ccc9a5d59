import { once } from 'node:events';
import { type Broker, noopMetrics, silentLogger, systemRandom } from '@robustmq/core';
import { MemoryShare } from '@robustmq/core/internal/runtime';
import { brokerContextDefaults } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import amqplib from 'amqplib';
import rhea from 'rhea';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { TwoStores } from '../../../core/test/storage/two-stores.ts';
import { DispatchedQueue } from '../../common/src/queue/dispatched.ts';
import amqp from '../src/index.ts';
import { SETTINGS } from './v091/peer.ts';

const MIB = 1024 * 1024;
/** Together these exceed a queue's backlog of 8 MiB, and the credit of a link. */
const COUNT = 1500;
const BODY = Buffer.alloc(7000);

let world: TwoStores;
let meta: MemoryMeta;
let memory: MemoryShare;
let broker: Broker;
let port: number;
let disconnect: () => unknown;

beforeEach(() => start('good'));
afterEach(stop);

async function start(defaultEngine: 'good' | 'bad'): Promise<void> {
  world = await new TwoStores({ defaultEngine }).start();
  meta = new MemoryMeta();
  disconnect = () => {};
  await world.topic('bad');
  await world.topic('good');
  await openBroker();
}

async function openBroker(): Promise<void> {
  memory = new MemoryShare('requests', 64 * MIB);
  broker = await amqp.open({
    ...brokerContextDefaults(),
    instance: 'amqp',
    config: { ...SETTINGS, connectTimeoutMs: 600_000, listeners: [{ host: '127.0.0.1', port: 0 }] },
    node: { id: 1, clusterId: 'test' },
    storage: world.storage,
    meta,
    memory,
    clock: world.clock,
    random: systemRandom,
    logger: silentLogger,
    metrics: noopMetrics,
    signal: new AbortController().signal,
  });
  [{ port }] = broker.listeners();
}

async function stop(): Promise<void> {
  world.heal();
  await disconnect();
  await world.within(20_000, broker.close());
  await world.close();
}

/** Waits for socket traffic, and advances the broker's clock meanwhile. */
async function until(isDone: () => boolean): Promise<void> {
  await expect.poll(() => world.clock.advance(10).then(isDone), { interval: 1 }).toBe(true);
}

async function done<T>(work: Promise<T>): Promise<T> {
  let isDone = false;
  void Promise.allSettled([work]).then(() => (isDone = true));
  await until(() => isDone);
  return work;
}

/** Opens a 0-9-1 channel that has declared these queues, and bound them to `amq.fanout`. */
async function openChannel(queues: string[], hasConfirms = true) {
  const connection = await amqplib.connect(`amqp://127.0.0.1:${port}?heartbeat=0`);
  disconnect = () => done(connection.close());
  const channel = await (hasConfirms ? connection.createConfirmChannel() : connection.createChannel());
  for (const queue of queues) {
    await channel.assertQueue(queue);
    await channel.bindQueue(queue, 'amq.fanout', '');
  }
  return channel;
}

const storedIn = async (name: string): Promise<number> => (await world.shards(name)[0].offsets()).committed;

/** Lets the store come back, and checks that it has exactly the messages that were not refused. */
async function expectNoLoss(outcomes: boolean[]): Promise<void> {
  expect(memory.used).toBeLessThan(9 * MIB);
  expect(new Set(outcomes)).toEqual(new Set([false]));
  world.heal();
  await until(() => outcomes.length === COUNT);
  expect(await storedIn('bad')).toBe(outcomes.filter(Boolean).length);
}

describe('While one store hangs', () => {
  it.each([
    ['its queue', ''],
    ['a fanout to both stores', 'amq.fanout'],
  ])('a 0-9-1 channel that floods %s still publishes to the other queue, and consumes it', async (_, exchange) => {
    const channel = await done(openChannel(['bad', 'good']));
    const [outcomes, healthy, received, blocked] = [[], [], [], []];
    // this is sent after a wait of one second
    channel.connection.on('blocked', (reason) => blocked.push(reason));
    await done(channel.prefetch(100));
    await done(channel.consume('good', (message) => received.push(channel.ack(message))));
    world.fault = 'hangs';
    for (let i = 0; i < COUNT; i++) channel.publish(exchange, 'bad', BODY, {}, (error) => outcomes.push(!error));
    for (let i = 0; i < 200; i++) channel.sendToQueue('good', BODY, {}, (error) => healthy.push(!error));
    await until(() => healthy.length === 200);
    expect(blocked).toEqual([]);
    expect(healthy).not.toContain(false);
    await until(() => received.length === (exchange === '' ? 200 : 200 + COUNT));
    await expectNoLoss(outcomes);
    channel.sendToQueue('bad', BODY);
    await done(channel.waitForConfirms());
  });

  it("a queue's dead letters for it do not delay those of other queues", async () => {
    const channel = await done(openChannel(['bad', 'good']));
    const deadLetterTo = async (target: string, queue: string) => {
      await channel.assertQueue(queue, { messageTtl: 0, deadLetterExchange: '', deadLetterRoutingKey: target });
      channel.sendToQueue(queue, BODY);
      await channel.waitForConfirms();
    };
    const received = [];
    await done(channel.consume('good', (message) => received.push(message)));
    world.fault = 'hangs';
    const since = world.clock.monotonic();
    // enough queues that some share a shard of `__queues`
    for (const target of ['bad', 'good'])
      await done(Promise.all(Array.from({ length: 12 }, (_, i) => deadLetterTo(target, `to-${target}-${i}`))));
    await until(() => received.length === 12);
    // a transaction times out after 10 s
    expect(world.clock.monotonic() - since).toBeLessThan(10_000);
  });

  it.each([
    ['at-most-once', (i) => [['bad'], ['good']][i % 2], 10],
    ['at-least-once', (i) => [['bad'], ['good'], ['bad', 'good'], ['bad', 'good']][i % 4], 15],
  ])("a queue's %s dead letters for it do not delay those for the other store", async (strategy, keysOf, count) => {
    const channel = await done(openChannel(['bad', 'good']));
    const table = { 'x-queue-type': 'quorum', 'x-overflow': 'reject-publish', 'x-dead-letter-strategy': strategy };
    await done(channel.assertQueue('source', { messageTtl: 0, deadLetterExchange: 'amq.direct', arguments: table }));
    const received = { bad: [], good: [] };
    for (const queue of ['bad', 'good']) {
      await done(channel.bindQueue(queue, 'amq.direct', queue));
      await done(channel.bindQueue('source', 'amq.topic', queue));
      await done(channel.consume(queue, ({ content }) => received[queue].push(content[0])));
    }
    world.fault = 'hangs';
    const since = world.clock.monotonic();
    for (const round of [0, 1]) {
      for (let i = 0; i < 20; i++) channel.publish('amq.topic', '', Buffer.of(20 * round + i), { CC: keysOf(i) });
      await until(() => received.good.length === (round + 1) * count);
    }
    // a transaction times out after 10 s
    expect(world.clock.monotonic() - since).toBeLessThan(10_000);
    world.heal();
    await until(() => received.bad.length === 2 * count);
    for (const [queue, all] of Object.entries(received))
      expect(all).toEqual([...Array(40).keys()].filter((i) => keysOf(i).includes(queue)));
  });

  it('a queue stores acknowledgements while its dead letters wait for it', async () => {
    const [advance, forward] = ['advance', 'forward'].map((name) => vi.spyOn(DispatchedQueue.prototype, name));
    onTestFinished(() => void vi.restoreAllMocks());
    const channel = await done(openChannel(['bad']));
    await done(channel.assertQueue('source', { deadLetterExchange: '', deadLetterRoutingKey: 'bad' }));
    const received = [];
    await done(channel.consume('source', (message) => received.push(message)));
    for (let i = 0; i < 2; i++) channel.sendToQueue('source', BODY);
    await until(() => received.length === 2);
    world.fault = 'hangs';
    const since = world.clock.monotonic();
    channel.reject(received[1], false);
    await until(() => forward.mock.calls.length > 0);
    channel.ack(received[0]);
    // the result is the stored ack floor
    const isStoredTo = (floor: number) => advance.mock.settledResults.some(({ value }) => value === floor);
    await until(() => isStoredTo(1));
    // a transaction times out after 10 s
    expect(world.clock.monotonic() - since).toBeLessThan(10_000);
    world.heal();
    await until(() => isStoredTo(2));
    await done(channel.consume('bad', (message) => received.push(message)));
    await until(() => received.length === 3);
    expect(forward).toHaveBeenCalledOnce();
  });

  it('a 1.0 link that floods its queue still publishes to the other', async () => {
    await done(openChannel(['bad', 'good']));
    await disconnect();
    const connection = rhea.create_container().connect({ host: '127.0.0.1', port, reconnect: false });
    disconnect = () => {
      connection.close();
      return done(once(connection, 'connection_close'));
    };
    const sender = connection.open_sender({ target: {} });
    await done(once(sender, 'sendable'));
    const outcomes = { bad: [], good: [] };
    const queues = ['good', ...Array(COUNT).fill('bad'), 'good'];
    for (const event of ['accepted', 'rejected'])
      sender.on(event, ({ delivery }) => outcomes[queues[delivery.id]].push(event === 'accepted'));
    world.fault = 'hangs';
    for (const queue of queues) sender.send({ to: `/queues/${queue}`, body: rhea.message.data_section(BODY) });
    await until(() => outcomes.good.length === 2);
    expect(outcomes.good).toEqual([true, true]);
    await expectNoLoss(outcomes.bad);
  });

  it.each([
    ['has no confirms', ['bad', 'good'], false],
    ['uses no other store', ['bad'], true],
  ])('a publisher that %s is blocked, and loses nothing', async (_, queues, hasConfirms) => {
    const channel = await done(openChannel(queues, hasConfirms));
    world.fault = 'hangs';
    const blocked = once(channel.connection, 'blocked');
    for (let i = 0; i < COUNT; i++) channel.sendToQueue('bad', BODY);
    await done(blocked);
    world.heal();
    expect(await done(channel.checkQueue('bad'))).toMatchObject({ messageCount: COUNT });
  });
});

it.each(['hangs', 'refuses'] as const)('acks sent while their store %s are kept', async (fault) => {
  await stop();
  await start('bad');
  const channel = await done(openChannel(['bad']));
  const received = [];
  await done(channel.consume('bad', (message) => received.push(message)));
  for (let i = 0; i < 6; i++) channel.sendToQueue('bad', Buffer.of(i));
  await until(() => received.length === 6);
  world.fault = fault;
  for (const i of [0, 1, 4]) channel.ack(received[i]);
  // a passive declare waits up to 5 s for earlier acks to be stored
  const since = world.clock.monotonic();
  await done(channel.checkQueue('bad'));
  expect(world.clock.monotonic() - since).toBeGreaterThanOrEqual(5000);
  await world.pass(40_000);
  world.heal();
  await world.pass(10_000);
  expect(received.map(({ content }) => content[0])).toEqual([0, 1, 2, 3, 4, 5]);

  await disconnect();
  await world.within(20_000, broker.close());
  await world.start();
  await openBroker();
  const reopened = await done(openChannel(['bad']));
  const left = [];
  await done(reopened.consume('bad', ({ content }) => left.push(content[0])));
  await until(() => left.includes(5));
  expect(left).toEqual([2, 3, 5]);
});
