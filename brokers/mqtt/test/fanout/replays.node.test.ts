import { TopicMapping } from '@robustmq/broker-common/internal/mqtt';
import { encodeBatch, noopMetrics, silentLogger } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, onTestFinished, test, vi } from 'vitest';
import { FakeStorage } from '../../../common/test/fake-storage.ts';
import { Inbox } from '../../src/fanout/inbox.ts';
import { LiveFeed } from '../../src/fanout/live-feed.ts';
import { SharedGroup } from '../../src/fanout/shared-group.ts';

const SUBSCRIPTION = { filter: 'a', qos: 1, noLocal: false, retainAsPublished: false };
const clock = new VirtualClock();

function eventually(query) {
  const later = async () => {
    await clock.advance(1000);
    return query();
  };
  return expect.poll(later, { timeout: 20_000, interval: 5 });
}

async function start() {
  const storage = new FakeStorage();
  const shard = storage.shard(await storage.createTopic('mqtt'), 0);
  const mapping = new TopicMapping([], 'mqtt');
  const options = { protocol: 'test', readBytes: 4096, maxDecompressedBytes: 1e6, metrics: noopMetrics };
  const feed = new LiveFeed({ ...options, storage, mapping, clock, logger: silentLogger });
  onTestFinished(() => feed.close());
  const record = { timestamp: Date.now(), key: Buffer.from('a'), value: Buffer.of(1) };
  const put = async (count) => {
    for (let at = 0; at < count; at++) await shard.append([encodeBatch([record])]);
  };
  const sink = { clientId: 'c', got: [], room: Infinity, hasRoom: () => sink.got.length < sink.room };
  sink.take = sink.takeShared = ({ offset }) => sink.got.push(offset);
  return { feed, shard, put, sink, inbox: new Inbox(sink, feed) };
}

test('a live subscriber gets what the tail reader has skipped', async () => {
  const { feed, shard, put, sink, inbox } = await start();
  await feed.subscribe(inbox, SUBSCRIPTION);
  await put(1);
  await eventually(() => sink.got).toEqual([0]);
  Object.assign(shard, { logStart: 4, keptFrom: 0 });
  await put(5);
  await eventually(() => sink.got).toContain(5);
  expect(sink.got).not.toContain(3);
  shard.logStart = 0;
  await eventually(() => sink.got.toSorted()).toEqual([0, 1, 2, 3, 4, 5]);
});

test('a replay that meets a second removal continues after the second undo', async () => {
  const { feed, shard, put, sink, inbox } = await start();
  await put(5);
  Object.assign(shard, { logStart: 4, keptFrom: 0 });
  await feed.resume(inbox, [SUBSCRIPTION], () => 1);
  await eventually(() => sink.got).toEqual([4]);
  const read = shard.read.bind(shard);
  vi.spyOn(shard, 'read').mockImplementation((from, options) => {
    if (from === 2 && sink.room === Infinity) [shard.logStart, sink.room] = [4, 100];
    return read(from, { ...options, maxBytes: 1 });
  });
  shard.logStart = 0;
  await eventually(() => [shard.logStart, inbox.skipped.get(shard).replay]).toEqual([4, undefined]);
  expect(sink.got).toEqual([4, 1]);
  shard.logStart = 0;
  await eventually(() => sink.got).toEqual([4, 1, 2, 3]);
});

test('skipped offsets are forgotten once no undo can bring them back', async () => {
  const { feed, shard, put, sink, inbox } = await start();
  await put(5);
  Object.assign(shard, { logStart: 4, keptFrom: 2 });
  await feed.resume(inbox, [SUBSCRIPTION], () => 1);
  await eventually(() => inbox.skipped.get(shard)?.ranges.within()).toEqual([[2, 4]]);
  shard.keptFrom = undefined;
  await eventually(() => inbox.skipped.size).toBe(0);
  expect(sink.got).toEqual([4]);
});

test('a group that resumes at skipped offsets does not read again what it has consumed since', async () => {
  const { feed, shard, put, sink } = await start();
  await put(3001);
  Object.assign(shard, { logStart: 4, keptFrom: 0 });
  const consumed = [
    { shard, from: 2, to: 3 },
    { shard, from: 4, to: 3000 },
  ];
  const read = vi.spyOn(shard, 'read');
  const group = new SharedGroup(feed);
  group.join(sink, SUBSCRIPTION);
  group.restore({ consumed, holders: [] }, new Map(), clock);
  await group.resume(SUBSCRIPTION, () => 1);
  await eventually(() => sink.got).toEqual([3000]);
  expect(read.mock.calls.filter(([from]) => from > 500 && from < 3000)).toEqual([]);
  expect(group.floor().get(shard)).toBe(1);
  shard.logStart = 0;
  await eventually(() => sink.got).toEqual([3000, 1, 3]);
});
