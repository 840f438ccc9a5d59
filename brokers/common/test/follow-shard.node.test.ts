import { StorageError, silentLogger, systemClock } from '@robustmq/core';
import { Pace, Semaphore } from '@robustmq/core/internal/runtime';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { Nodes } from '../../../core/test/cluster/nodes.ts';
import { batch, shardOf } from '../../../core/test/storage/harness.ts';
import { followShard } from '../src/log/follow-shard.ts';
import { RecordReader } from '../src/log/records-in.ts';
import { TailReader } from '../src/log/tail-reader.ts';
import { TopicSubscription } from '../src/protocol/topic-subscription.ts';

const clock = systemClock;
/** Each starts to follow an empty shard, and returns the function that stops it. */
const FOLLOWERS = {
  'a plain follower': async ({ shard, logger, deliver }) => {
    const stop = new AbortController();
    const take = async (read, from) => (await new RecordReader(read, from).takeAll(new Pace(clock))).forEach(deliver);
    void followShard(shard, 0, { clock, logger, signal: stop.signal }, { take });
    return () => stop.abort();
  },
  'a tail reader': async ({ shard, logger, deliver }) => {
    const records = (_, read) => read.forEach(deliver);
    const tail = new TailReader(shard, 'end', { clock, logger, readBytes: 1024, maxDecompressedBytes: 1024, records });
    await tail.caughtUp();
    return () => tail.stop();
  },
  'a subscription': async ({ storage, logger, deliver }) => {
    const subscriber = {
      logger,
      deliver,
      pace: new Pace(clock),
      readsOn: () => new Semaphore(1),
      ready() {},
      failed: logger.warn,
    };
    const subscription = new TopicSubscription({ storage, clock }, 't', subscriber);
    await subscription.start();
    return () => subscription.stop();
  },
};

describe.each(Object.entries(FOLLOWERS))('%s', (_, follow) => {
  /** Follows, on node 1, a shard of node 2. */
  async function start() {
    const nodes = new Nodes();
    onTestFinished(() => nodes.close());
    const [{ storage }] = [await nodes.start(1), await nodes.start(2), await nodes.start(3)];
    const shard = await shardOf(storage, 't');
    await storage.moveShard(shard.topic, 0, 2);
    await expect.poll(() => storage.ownerOf(shard.topic, 0).node, { interval: 5 }).toBe(2);
    const values = [];
    const logger = { ...silentLogger, warn: vi.fn() };
    const read = vi.spyOn(shard, 'read');
    onTestFinished(await follow({ storage, shard, logger, deliver: ({ value }) => values.push(Buffer.from(value)) }));
    const append = (letters) => shard.append([batch([...letters])]);
    const expectRead = (letters) => expect.poll(() => values.join(''), { interval: 5 }).toBe(letters);
    /** Delivers `letters`, and fails all reads after that. */
    const failAfter = async (letters) => {
      const original = Object.getPrototypeOf(shard).read.bind(shard);
      read.mockImplementation(async (from, options) => {
        if (from === 0) return original(from, options);
        throw new StorageError('STORE_UNAVAILABLE', 'injected');
      });
      await append(letters);
      await expectRead(letters);
      await append('x');
      await expect.poll(() => logger.warn, { interval: 5 }).toHaveBeenCalled();
    };
    return { nodes, storage, shard, logger, read, append, expectRead, failAfter };
  }

  test('skips what was trimmed during an outage, and logs the outage once', async () => {
    const { shard, logger, read, append, expectRead, failAfter } = await start();
    await failAfter('ab');
    await append('c');
    await shard.trim(3);
    read.mockRestore();
    await expectRead('abc');
    expect(logger.warn).toHaveBeenCalledOnce();
  });

  test('reads the records that reuse the offsets of a shortened log', async () => {
    const { storage, shard, read, expectRead, failAfter } = await start();
    await failAfter('abcd');
    // the new owner has kept only "a", and has already stored "e"
    const shorter = await shardOf(storage, 'shorter');
    for (const letter of 'ae') await shorter.append([batch([letter])]);
    vi.spyOn(shard, 'endOffsetForEpoch').mockImplementation(async (epoch) => ({ epoch, end: 1 }));
    const wait = storage.wait.bind(storage);
    vi.spyOn(storage, 'wait').mockImplementation(([at], options) => wait([{ ...at, shard: shorter }], options));
    read.mockImplementation((from, options) => shorter.read(from, options));
    await expectRead('abcde');
    await shorter.append([batch(['f'])]);
    await expectRead('abcdef');
  });

  test('gets each record once when the owner dies', async () => {
    const { nodes, storage, shard, logger, append, expectRead } = await start();
    await append('ab');
    await expectRead('ab');
    await nodes.kill(2);
    await storage.moveShard(shard.topic, 0, 3);
    await append('cd');
    await expectRead('abcd');
    expect(logger.warn).not.toHaveBeenCalled();
  });

  test('logs nothing when the topic is deleted, and does not read its successor', async () => {
    const { storage, logger, read, append, expectRead } = await start();
    await append('a');
    await expectRead('a');
    await storage.deleteTopic('t');
    await (await shardOf(storage, 't')).append([batch(['x', 'y'])]);
    read.mockClear();
    await expect.poll(() => read.mock.settledResults[0]?.type, { interval: 5 }).toBe('rejected');
    await expectRead('a');
    expect(logger.warn).not.toHaveBeenCalled();
  });
});
