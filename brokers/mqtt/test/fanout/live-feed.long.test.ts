import { crc32c } from '@node-rs/crc32';
import { TopicMapping } from '@robustmq/broker-common/internal/mqtt';
import { encodeBatch, noopMetrics, StorageError, silentLogger, systemClock } from '@robustmq/core';
import { BATCH_HEADER_BYTES, CRC_FROM } from '@robustmq/core/internal/batch';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { type FakeShard, FakeStorage } from '../../../common/test/fake-storage.ts';
import { type DeliverySink, Inbox } from '../../src/fanout/inbox.ts';
import { LiveFeed } from '../../src/fanout/live-feed.ts';
import type { Delivery, Subscription } from '../../src/fanout/subscription.ts';

const feeds: LiveFeed[] = [];
afterEach(() => {
  for (const feed of feeds.splice(0)) feed.close();
});

function start(clock = systemClock): { feed: LiveFeed; storage: FakeStorage } {
  const storage = new FakeStorage();
  const feed = new LiveFeed({
    protocol: 'test',
    storage,
    mapping: new TopicMapping([{ match: 'sensors/#', topic: 'sensors' }], 'mqtt'),
    clock,
    logger: silentLogger,
    metrics: noopMetrics,
    readBytes: 4096,
    maxDecompressedBytes: 1_000_000,
  });
  feeds.push(feed);
  return { feed, storage };
}

/** A subscriber whose queue holds `room` messages. */
class Sink implements DeliverySink {
  readonly clientId: string;
  readonly got: Delivery[] = [];
  room: number;

  constructor(room = Number.POSITIVE_INFINITY, clientId = 'me') {
    this.room = room;
    this.clientId = clientId;
  }

  hasRoom(): boolean {
    return this.room > 0;
  }

  take(delivery: Delivery): void {
    this.room--;
    this.got.push(delivery);
  }

  get payloads(): string[] {
    return this.got.map(({ message }) => Buffer.from(message.payload).toString());
  }
}

function subscription(filter: string, more: Partial<Subscription> = {}): Subscription {
  return { filter, qos: 1, noLocal: false, retainAsPublished: false, identifier: undefined, ...more };
}

async function put(shard: FakeShard, key: string, ...values: string[]): Promise<void> {
  for (const value of values)
    await shard.append([encodeBatch([{ timestamp: Date.now(), key: Buffer.from(key), value: Buffer.from(value) }])]);
}

/** Waits until the tail readers have delivered everything, which takes a few event loop iterations. */
async function settled(): Promise<void> {
  for (let turn = 0; turn < 20; turn++) await new Promise((resolve) => setImmediate(resolve));
}

describe('the live feed', () => {
  test('waits for the new owner of a shard whose node has died, then delivers all new messages', async () => {
    const clock = new VirtualClock();
    const { feed, storage } = start(clock);
    const shard = storage.shard(await storage.createTopic('mqtt'), 0);
    await put(shard, 'a', 'before');
    const offsets = shard.offsets.bind(shard);
    shard.offsets = () => Promise.reject(new StorageError('NODE_DOWN', 'the node is down'));
    const sink = new Sink();
    let isSubscribed = false;
    const subscribed = feed.subscribe(new Inbox(sink, feed), subscription('a')).then(() => {
      isSubscribed = true;
    });
    await clock.advance(3000);
    expect(isSubscribed).toBe(false);
    shard.offsets = offsets;
    await clock.advance(100);
    await subscribed;
    await put(shard, 'a', 'after');
    await settled();
    expect(sink.payloads).toEqual(['after']);
  });

  test('delivers only messages committed after the subscription', async () => {
    const { feed, storage } = start();
    const shard = storage.shard(await storage.createTopic('mqtt'), 0);
    await put(shard, 'a', 'before');
    const early = new Sink();
    const inbox = new Inbox(early, feed);
    await feed.subscribe(inbox, subscription('a'));
    await put(shard, 'a', 'between');
    const late = new Sink();
    await feed.subscribe(new Inbox(late, feed), subscription('+'));
    await put(shard, 'a', 'after');
    await settled();
    expect(early.payloads).toEqual(['between', 'after']);
    expect(late.payloads).toEqual(['after']);
  });

  test('shares one reader per shard among all subscribers, until the last one leaves', async () => {
    const { feed, storage } = start();
    const shard = storage.shard(await storage.createTopic('mqtt'), 0);
    const inboxes = Array.from({ length: 50 }, () => new Inbox(new Sink(), feed));
    for (const inbox of inboxes) await feed.subscribe(inbox, subscription('a'));
    expect(feed.tails).toBe(1);
    const before = shard.reads;
    await put(shard, 'a', 'x');
    await settled();
    expect(shard.reads - before).toBeLessThanOrEqual(2);
    for (const inbox of inboxes) feed.leave(inbox);
    expect(feed.tails).toBe(0);
  });

  test('reads a topic created after the subscription from its beginning', async () => {
    const { feed, storage } = start();
    const sink = new Sink();
    await feed.subscribe(new Inbox(sink, feed), subscription('sensors/#'));
    await settled();
    const topic = await storage.createTopic('sensors', { overrides: { shards: 2 } });
    await put(storage.shard(topic, 1), 'sensors/a', 'first');
    await settled();
    expect(sink.payloads).toEqual(['first']);
    await storage.deleteTopic('sensors');
    await settled();
    expect(feed.tails).toBe(0);
  });

  // filters with up to 64 shards share one set of readers
  test.each([1, 63, 70])('keeps filters that read the same %i shards apart when topics change', async (shards) => {
    const { feed, storage } = start();
    await storage.createTopic('mqtt', { overrides: { shards } });
    const subscribe = async (filter: string): Promise<Inbox> => {
      const inbox = new Inbox(new Sink(), feed);
      await feed.subscribe(inbox, subscription(filter));
      return inbox;
    };
    const inboxes = [await subscribe('a'), await subscribe('b'), await subscribe('b'), await subscribe('+')];
    const shardsRead = async (): Promise<number[]> => {
      await settled();
      return inboxes.map((inbox) => feed.positions(inbox).size - shards);
    };
    await storage.createTopic('a', { overrides: { shards: 2 } });
    expect(await shardsRead()).toEqual([2, 0, 0, 2]);
    await storage.createTopic('b');
    await storage.alterTopic('a', { shards: 3 });
    expect(await shardsRead()).toEqual([3, 1, 1, 4]);
    await storage.deleteTopic('a');
    inboxes.push(await subscribe('c'));
    expect(await shardsRead()).toEqual([0, 1, 1, 1, 0]);
    const tailsLeft = inboxes.map((inbox) => {
      feed.leave(inbox);
      return feed.tails;
    });
    expect(tailsLeft).toEqual([shards + 1, shards + 1, shards + 1, shards, 0]);
  });

  test('compares a created or deleted topic only with the filters that can read it', async () => {
    const { feed, storage } = start();
    for (let at = 0; at < 200; at++) await feed.subscribe(new Inbox(new Sink(), feed), subscription(`device/${at}`));
    const readers = ['orders', 'orders/#', '+', '+/#', '#'].map((filter) => ({ filter, sink: new Sink() }));
    for (const { filter, sink } of readers) await feed.subscribe(new Inbox(sink, feed), subscription(filter));
    const compared = vi.spyOn(TopicMapping.prototype, 'mayHold');
    await put(storage.shard(await storage.createTopic('orders'), 0), 'key', 'first');
    await settled();
    expect(readers.map(({ sink }) => sink.payloads)).toEqual(readers.map(() => ['first']));
    await storage.deleteTopic('orders');
    await settled();
    expect(feed.tails).toBe(0);
    expect(compared.mock.calls.length).toBeLessThan(20);
    compared.mockRestore();
  });

  test('[MQTT-3.3.4-2] delivers a message once to a client whose subscriptions overlap, with the highest QoS and all identifiers', async () => {
    const { feed, storage } = start();
    const shard = storage.shard(await storage.createTopic('mqtt'), 0);
    const sink = new Sink();
    const inbox = new Inbox(sink, feed);
    await feed.subscribe(inbox, subscription('a/#', { qos: 0, identifier: 1 }));
    await feed.subscribe(inbox, subscription('a/+', { qos: 1, identifier: 2 }));
    await put(shard, 'a/b', 'x');
    await settled();
    expect(sink.got.map(({ qos, identifiers }) => [qos, [...identifiers].sort()])).toEqual([[1, [1, 2]]]);
  });

  test('drops a subscriber that throws, and keeps delivering to the others', async () => {
    const { feed, storage } = start();
    const shard = storage.shard(await storage.createTopic('mqtt'), 0);
    const broken = new Sink();
    broken.take = () => {
      throw new Error('broken');
    };
    const sink = new Sink();
    await feed.subscribe(new Inbox(broken, feed), subscription('a'));
    await feed.subscribe(new Inbox(sink, feed), subscription('a'));
    await put(shard, 'a', '1', '2');
    await settled();
    expect(sink.payloads).toEqual(['1', '2']);
  });

  test('skips records without an MQTT name, control batches and undecodable batches', async () => {
    const { feed, storage } = start();
    const shard = storage.shard(await storage.createTopic('mqtt'), 0);
    const sink = new Sink();
    await feed.subscribe(new Inbox(sink, feed), subscription('#'));
    await put(shard, 'a/#', 'no name');
    await shard.append([encodeBatch([{ timestamp: 1, key: Buffer.from('a'), value: null }], { control: true })]);
    const undecodable = encodeBatch([{ timestamp: 1, key: Buffer.from('a'), value: Buffer.from('z') }], {
      codec: 'gzip',
    });
    undecodable.fill(0, BATCH_HEADER_BYTES);
    new DataView(undecodable.buffer, undecodable.byteOffset).setUint32(17, crc32c(undecodable.subarray(CRC_FROM)));
    await shard.append([undecodable]);
    await put(shard, 'a', 'good');
    await expect.poll(() => sink.payloads).toEqual(['good']);
  });
});

describe('a slow subscriber', () => {
  test('catches up with its own cursor after its queue was full, without loss, duplicates or reordering', async () => {
    const { feed, storage } = start();
    const shard = storage.shard(await storage.createTopic('mqtt'), 0);
    const slow = new Sink(3);
    const quick = new Sink();
    const inbox = new Inbox(slow, feed);
    await feed.subscribe(inbox, subscription('a'));
    await feed.subscribe(new Inbox(quick, feed), subscription('a'));
    const all = Array.from({ length: 200 }, (_, at) => `${at}`);
    await put(shard, 'a', ...all.slice(0, 100));
    await settled();
    expect(quick.payloads).toEqual(all.slice(0, 100)); // the fast subscriber was not delayed
    expect(slow.got).toHaveLength(3);
    expect(inbox.behind).toBe(1);
    for (let round = 0; round < 60; round++) {
      slow.room = 7;
      inbox.pump();
      if (round % 2 === 0) await put(shard, 'a', ...all.slice(100 + round, 102 + round));
      await settled();
    }
    await put(shard, 'a', ...all.slice(160));
    slow.room = 1000;
    inbox.pump();
    await settled();
    expect(slow.payloads).toEqual(quick.payloads);
    expect(slow.payloads).toHaveLength(200);
    expect(inbox.behind).toBe(0);
  });

  test('loses only QoS 0 messages older than a minute', async () => {
    const { feed, storage } = start();
    const shard = storage.shard(await storage.createTopic('mqtt'), 0);
    const slow = new Sink(1);
    const inbox = new Inbox(slow, feed);
    await feed.subscribe(inbox, subscription('a', { qos: 0 }));
    await feed.subscribe(inbox, subscription('b', { qos: 1 }));
    const old = Date.now() - 61_000;
    for (const [key, value, timestamp] of [
      ['a', '0', Date.now()],
      ['a', 'late', old],
      ['b', 'kept', old],
      ['a', 'new', Date.now()],
    ])
      await shard.append([encodeBatch([{ timestamp, key: Buffer.from(key), value: Buffer.from(value) }])]);
    await settled();
    slow.room = 10;
    inbox.pump();
    await settled();
    expect(slow.payloads).toEqual(['0', 'kept', 'new']);
    expect(feed.droppedSlow.value).toBe(1);
  });

  test('shares reads with other lagging subscribers, and its full queue blocks none of them', async () => {
    const { feed, storage } = start();
    const shard = storage.shard(await storage.createTopic('mqtt'), 0);
    const sinks = Array.from({ length: 20 }, () => new Sink(1));
    const inboxes = sinks.map((sink) => new Inbox(sink, feed));
    for (const inbox of inboxes) await feed.subscribe(inbox, subscription('a'));
    const all = Array.from({ length: 500 }, (_, at) => `${at} ${'x'.repeat(100)}`);
    await put(shard, 'a', ...all);
    await settled();
    const before = shard.reads;
    for (const sink of sinks.slice(1)) sink.room = 1000;
    for (const inbox of inboxes) inbox.pump();
    while (sinks.slice(1).some(({ got }) => got.length < all.length)) await settled();
    for (const sink of sinks.slice(1)) expect(sink.payloads).toEqual(all);
    expect(sinks[0].got).toHaveLength(1);
    expect(shard.reads - before).toBeLessThan(60); // reads of 4 KiB each: at most two passes, not twenty
  });

  test('is served immediately once the catch-up reader of resuming subscribers has passed its position, however many more resume', async () => {
    const { feed, storage } = start(new VirtualClock());
    const shard = storage.shard(await storage.createTopic('mqtt'), 0);
    const slow = new Sink(1);
    const inbox = new Inbox(slow, feed);
    await feed.subscribe(inbox, subscription('a'));
    const all = Array.from({ length: 30 }, (_, at) => `${at}`);
    await put(shard, 'a', ...all);
    await settled();
    for (const from of [20, 25]) await feed.resume(new Inbox(new Sink(1), feed), [subscription('a')], () => from);
    await settled();
    slow.room = 100;
    inbox.pump();
    await settled();
    expect(slow.payloads).toEqual(all);
  });
});

describe('a subscriber that resumes', () => {
  test('continues from its position, even if it resubscribes, and gets no old QoS 0 messages', async () => {
    const { feed, storage } = start();
    const shard = storage.shard(await storage.createTopic('mqtt'), 0);
    const first = new Inbox(new Sink(), feed);
    const subscriptions = [subscription('a'), subscription('b', { qos: 0 })];
    for (const each of subscriptions) await feed.subscribe(first, each);
    await put(shard, 'a', '0');
    await settled();
    const positions = feed.positions(first);
    feed.leave(first);
    await put(shard, 'a', '1', '2');
    await put(shard, 'b', 'over');
    const sink = new Sink(1);
    const second = new Inbox(sink, feed);
    await feed.resume(second, subscriptions, (each) => positions.get(each));
    await feed.subscribe(second, subscription('a'));
    await settled();
    expect(sink.payloads).toEqual(['1']);
    sink.room = 10;
    second.pump();
    await put(shard, 'b', 'now');
    await settled();
    expect(sink.payloads).toEqual(['1', '2', 'now']);
    expect((await second.again(shard, 1)).message.topic).toBe('a');
  });

  test('is not told that a message is gone when it is only temporarily unreadable', async () => {
    const clock = new VirtualClock();
    const { feed, storage } = start(clock);
    const shard = storage.shard(await storage.createTopic('mqtt'), 0);
    const inbox = new Inbox(new Sink(), feed);
    await put(shard, 'a', '0');
    const failWith = (code) => {
      shard.readGate = () => Promise.reject(new StorageError(code, 'for a test'));
    };
    failWith('STORE_UNAVAILABLE');
    const again = inbox.again(shard, 0).catch((error) => error.code);
    await clock.advance(20_000);
    expect(await again).toBe('STORE_UNAVAILABLE');
    shard.readGate = undefined;
    await shard.trim(1);
    expect(await inbox.again(shard, 0)).toBeUndefined();
  });

  test.each([
    ['one batch', 200, 1],
    ['one batch per message', 1, 2],
  ])(
    'gets 200 messages (stored as %s) redelivered without a separate read for each',
    async (_, perBatch, expectedReads) => {
      const clock = new VirtualClock();
      const { feed, storage } = start(clock);
      const shard = storage.shard(await storage.createTopic('mqtt'), 0);
      const inbox = new Inbox(new Sink(), feed);
      const values = Array.from({ length: 200 }, (_, at) => `${at}`);
      const records = values.map((value) => ({ timestamp: 0, key: Buffer.from('a'), value: Buffer.from(value) }));
      while (records.length > 0) await shard.append([encodeBatch(records.splice(0, perBatch))]);
      const reads = vi.spyOn(shard, 'read');
      for (const [offset, value] of values.entries())
        expect(Buffer.from((await inbox.again(shard, offset)).message.payload).toString()).toBe(value);
      expect(reads).toHaveBeenCalledTimes(expectedReads);
      // the cached records expire quickly
      await clock.advance(2000);
      await inbox.again(shard, 199);
      expect(reads).toHaveBeenCalledTimes(expectedReads + 1);
    },
  );

  test('does not wait for a mass reconnect just because another subscriber is being served', async () => {
    const clock = new VirtualClock();
    const { feed, storage } = start(clock);
    const shard = storage.shard(await storage.createTopic('mqtt'), 0);
    await feed.subscribe(new Inbox(new Sink(), feed), subscription('stays'));
    await put(shard, 'a', '0', '1');
    await settled();
    const gate = Promise.withResolvers();
    shard.readGate = () => gate.promise;
    const sinks = [new Sink(), new Sink()];
    for (const [at, sink] of sinks.entries())
      await feed.resume(new Inbox(sink, feed), [subscription('a')], () => 1 - at);
    gate.resolve();
    await settled();
    await clock.advance(100);
    await settled();
    expect(sinks.map(({ payloads }) => payloads)).toEqual([['1'], ['0', '1']]);
  });

  test('waits for the others when many resume during its catch-up, so the log is read once for all', async () => {
    const clock = new VirtualClock();
    const { feed, storage } = start(clock);
    const shard = storage.shard(await storage.createTopic('mqtt'), 0);
    const names = ['first', ...Array.from({ length: 300 }, () => 'crowd')];
    for (const name of names) {
      const inbox = new Inbox(new Sink(), feed);
      await feed.subscribe(inbox, subscription(name));
      feed.hold(inbox, 60_000);
      feed.leave(inbox);
    }
    await put(shard, 'first', '1', '2');
    const value = Buffer.from('x');
    const keys = Array.from({ length: 1000 }, (_, at) => Buffer.from(at % 250 === 0 ? 'crowd' : 'nobody'));
    const records = keys.map((key) => ({ timestamp: Date.now(), key, value }));
    for (let at = 0; at < 20; at++) await shard.append([encodeBatch(records)]);
    await settled();
    const resumeSubscriber = async (name: string, sink: Sink): Promise<Inbox> => {
      const inbox = new Inbox(sink, feed);
      await feed.resume(inbox, [subscription(name)], () => 0);
      return inbox;
    };
    const before = shard.reads;
    const first = new Sink(1);
    const inbox = await resumeSubscriber('first', first);
    await settled();
    const crowd = names.slice(1).map(() => new Sink());
    for (const sink of crowd) await resumeSubscriber('crowd', sink);
    first.room = 10;
    inbox.pump();
    await settled();
    await clock.advance(1000);
    while (crowd.some(({ got }) => got.length < 80)) await settled();
    expect(first.payloads).toEqual(['1', '2']);
    expect(shard.reads - before).toBeLessThan(17); // one pass takes ten reads
  });

  test('reads only its own messages and skips those for others', async () => {
    const { feed, storage } = start();
    const shard = storage.shard(await storage.createTopic('mqtt'), 0);
    const first = new Inbox(new Sink(), feed);
    const subscriptions = [subscription('device/7/#')];
    for (const each of subscriptions) await feed.subscribe(first, each);
    const positions = feed.positions(first);
    feed.hold(first, 60_000);
    feed.leave(first);
    for (let at = 0; at < 600; at++) await put(shard, `device/${at}/state`, `${at} ${'x'.repeat(500)}`);
    await settled();
    const read = vi.spyOn(shard, 'read');
    const sink = new Sink();
    await feed.resume(new Inbox(sink, feed), subscriptions, (each) => positions.get(each));
    await settled();
    expect(sink.payloads.map((payload) => payload.split(' ')[0])).toEqual(['7']);
    // the indexer's reads, which serve all subscribers, have no isolation
    const own = read.mock.calls.filter(([, { isolation }]) => isolation === 'stable');
    expect(own.length).toBeGreaterThan(0);
    expect(own.length).toBeLessThan(4); // reading everything would take eighty reads
  });

  test('gets requested history only for the subscription that asked for it', async () => {
    const { feed, storage } = start();
    const shard = storage.shard(await storage.createTopic('mqtt'), 0);
    const sink = new Sink();
    const inbox = new Inbox(sink, feed);
    await feed.subscribe(inbox, subscription('#'));
    await put(shard, 'a', '0', '1');
    await put(shard, 'b', '2');
    await put(shard, 'a', '3');
    await settled();
    sink.got.length = 0;
    await feed.subscribe(inbox, subscription('a'), { offset: 1 });
    await put(shard, 'b', '4');
    await settled();
    expect(sink.payloads).toEqual(['1', '3', '4']);
  });

  test('gets only later messages if it unsubscribes while behind and then subscribes again', async () => {
    const { feed, storage } = start();
    const shard = storage.shard(await storage.createTopic('mqtt'), 0);
    const slow = new Sink(1);
    const inbox = new Inbox(slow, feed);
    await feed.subscribe(inbox, subscription('a'));
    await put(shard, 'a', '0', '1', '2');
    await settled();
    feed.unsubscribe(inbox, 'a');
    await put(shard, 'a', '3');
    await feed.subscribe(inbox, subscription('a'));
    slow.room = 10;
    inbox.pump();
    await put(shard, 'a', '4');
    await settled();
    expect(slow.payloads).toEqual(['0', '4']);
  });

  test('skips records that retention has removed', async () => {
    const { feed, storage } = start();
    const shard = storage.shard(await storage.createTopic('mqtt'), 0);
    const slow = new Sink(1);
    const inbox = new Inbox(slow, feed);
    await feed.subscribe(inbox, subscription('a'));
    await put(shard, 'a', '0', '1', '2', '3');
    await settled();
    await shard.trim(3);
    slow.room = 10;
    inbox.pump();
    await settled();
    expect(slow.payloads).toEqual(['0', '3']);
  });

  test('gets no earlier messages for a subscription that it adds while behind', async () => {
    const { feed, storage } = start();
    const shard = storage.shard(await storage.createTopic('mqtt'), 0);
    const slow = new Sink(1);
    const inbox = new Inbox(slow, feed);
    await feed.subscribe(inbox, subscription('a'));
    await put(shard, 'a', '0', '1');
    await put(shard, 'b', 'before');
    await settled();
    await feed.subscribe(inbox, subscription('b'));
    await put(shard, 'b', 'after');
    await settled();
    slow.room = 10;
    inbox.pump();
    await settled();
    expect(slow.payloads).toEqual(['0', '1', 'after']);
  });
});

describe('a subscriber that connects while a shard is unavailable', () => {
  async function startWithUnavailableShard() {
    const { feed, storage } = start();
    const shard = storage.shard(await storage.ensureTopic('mqtt'), 0);
    await put(shard, 'a', 'a0', 'a1');
    await put(shard, 'b', 'b2');
    await put(shard, 'a', 'a3');
    await settled();
    const down = vi.spyOn(shard, 'offsets').mockRejectedValue(new StorageError('IO_ERROR', 'away'));
    const sink = new Sink();
    const gets = (...payloads: string[]) => expect.poll(() => sink.payloads, LONG_TIMEOUT).toEqual(payloads);
    return { feed, shard, gets, inbox: new Inbox(sink, feed), back: () => down.mockRestore() };
  }
  const LONG_TIMEOUT = { timeout: 10_000 };

  test.each([0, 1])(
    'gets what its old subscriptions missed from offset %i, without waiting for a new message',
    async (at) => {
      const { feed, inbox, back, gets } = await startWithUnavailableShard();
      await feed.resume(inbox, [subscription('a')], () => at);
      await feed.subscribe(inbox, subscription('b'));
      back();
      await gets(...['a0', 'a1', 'a3'].slice(at));
    },
  );

  test('can rewind in that shard', async () => {
    const { feed, shard, inbox, back, gets } = await startWithUnavailableShard();
    await feed.subscribe(inbox, subscription('a'));
    feed.rewind(inbox, new Map([[shard, 1]]));
    back();
    await gets('a1', 'a3');
  });

  test('gets what it missed on its next connection if it leaves before the shard is back', async () => {
    const { feed, shard, inbox, back, gets } = await startWithUnavailableShard();
    const first = new Inbox(new Sink(), feed);
    await feed.resume(first, [subscription('a')], () => 1);
    feed.hold(first, 600_000);
    feed.leave(first);
    const read = vi.spyOn(shard, 'read');
    back();
    await vi.waitUntil(() => read.mock.calls.length > 0, LONG_TIMEOUT);
    await put(shard, 'b', 'b4');
    await settled();
    await feed.resume(inbox, [subscription('a')], () => 1);
    await gets('a1', 'a3');
  });
});

describe('a subscriber that overtook the shared reader while it caught up', () => {
  /** Its only message has offset 0. Offsets 1 to 3 are for another name. */
  async function overtake() {
    const { feed, storage } = start();
    const shard = storage.shard(await storage.createTopic('mqtt'), 0);
    await put(shard, 'a', '0');
    const sink = new Sink();
    const inbox = new Inbox(sink, feed);
    const [tailGate, scanGate] = [Promise.withResolvers(), Promise.withResolvers()];
    const read = shard.read.bind(shard);
    shard.read = (from, options) => (from === 0 ? scanGate : tailGate).promise.then(() => read(from, options));
    await feed.resume(inbox, [subscription('a')], () => 0);
    await put(shard, 'b', '1');
    scanGate.resolve();
    await expect.poll(() => feed.positions(inbox).get(shard)).toBe(2);
    tailGate.resolve();
    await put(shard, 'b', '2', '3');
    // a subscription waits for the shared reader
    await feed.subscribe(new Inbox(new Sink(), feed), subscription('c'));
    return { feed, shard, sink, inbox };
  }

  test('advances with it, although no message matches', async () => {
    const { feed, shard, inbox } = await overtake();
    expect(feed.positions(inbox).get(shard)).toBe(4);
  });

  test('gets the history that a new subscription asks for', async () => {
    const { feed, shard, sink, inbox } = await overtake();
    await feed.subscribe(inbox, subscription('b'), { offset: 2 });
    await put(shard, 'a', '4');
    await expect.poll(() => sink.payloads).toContain('4');
    expect(sink.payloads).toEqual(['0', '2', '3', '4']);
  });
});
