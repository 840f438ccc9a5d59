/** Each buffer is overwritten as it returns to its pool, so one that returns too early spoils a response. */
import { once } from 'node:events';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect as connectTls } from 'node:tls';
import { fileURLToPath } from 'node:url';
import {
  decodeRecords,
  encodeBatch,
  forEachBatch,
  nodeFileSystem,
  noopMetrics,
  openInstance,
  silentLogger,
  systemClock,
  systemRandom,
} from '@robustmq/core';
import { checkBatch, isControl } from '@robustmq/core/internal/batch';
import { FramePool } from '@robustmq/core/internal/runtime';
import { MemoryMeta } from '@robustmq/core/testing';
import journal from '@robustmq/engine-journal';
import localFile from '@robustmq/engine-local-file';
import { beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { openMemoryInstance, openNode } from '../../../../core/test/storage/harness.ts';
import { pretendCores } from '../../../../test/support/cores.ts';
import { decodeResponse } from '../support/core-client.ts';
import { RawClient } from '../support/raw-client.ts';
import { fetchOne } from '../support/requests.ts';
import { runBrokerOver } from '../support/run-broker.ts';

const KIB = 1024;
const MIB = 1024 * KIB;
const ENGINES = { 'local-file': localFile, journal };
const WAIT = { timeout: 30_000 };

const pem = (name) => fileURLToPath(new URL(`../../../../test/support/certificates/${name}.pem`, import.meta.url));

/** The memory of all buffers that were taken, and how many were returned. */
let pooled = { taken: [], returned: 0 };

beforeEach(() => {
  pooled = { taken: [], returned: 0 };
  const { take, give } = FramePool.prototype;
  FramePool.prototype.take = function (bytes) {
    const view = take.call(this, bytes);
    pooled.taken.push(view.buffer);
    return view;
  };
  FramePool.prototype.give = function (view) {
    if (this.hasLent(view)) {
      Buffer.from(view.buffer).fill(0xdd);
      pooled.returned++;
    }
    give.call(this, view);
  };
  return () => Object.assign(FramePool.prototype, { take, give });
});

/**
 * Starts a broker whose topics have `count` batches of `bytes` in each partition.
 * @param options.from `files` restarts the node after the appends
 */
async function start(topics, { engine = localFile, from = 'files', tls = false } = {}) {
  const dir = await mkdtemp(join(tmpdir(), 'robust-buffers-'));
  onTestFinished(() => rm(dir, { recursive: true, force: true }));
  const meta = new MemoryMeta();
  const disk = { reads: 0, stall: undefined };
  const open = async () => {
    const instance = await openInstance(engine, {
      instance: 'disk',
      dir,
      // what the tests append stays in memory until the node stops
      config: { writeBackBytes: 4 * MIB, directWriteBytes: 1024 * MIB },
      fs: watchedFiles(disk),
      clock: systemClock,
      random: systemRandom,
      logger: silentLogger,
      metrics: noopMetrics,
      meta,
      signal: new AbortController().signal,
    });
    const engines = new Map([['disk', instance]]).set('memory', await openMemoryInstance('memory', meta));
    const defaults = { engine: 'disk', segment: { bytes: 64 * MIB, ms: 3_600_000 } };
    const { storage } = await openNode({ meta, engines, defaults });
    return { storage, close: () => storage.close().then(() => instance.close()) };
  };
  let node = await open();
  onTestFinished(() => node.close());
  for (const [name, { count, bytes, shards = 1 }] of Object.entries(topics)) {
    const topic = await node.storage.createTopic(name, { overrides: { shards } });
    const fill = (shard) =>
      Promise.all(range(count).map((at) => shard.append([batchOf(name, shard.index, at, bytes)])));
    await Promise.all(node.storage.shards(topic).map(fill));
  }
  if (from === 'files') {
    await node.close();
    node = await open();
  }
  const { storage } = node;
  for (const name in topics) await Promise.all(storage.shards(storage.topic(name)).map((shard) => shard.offsets()));
  const gauges = new Map();
  const metrics = { ...noopMetrics, gauge: (name, _help, read, labels) => gauges.set(`${name} ${labels?.pool}`, read) };
  const secure = tls && { tls: { certificate: pem('server'), key: pem('server-key') } };
  const listeners = [{ host: '127.0.0.1', port: 0, ...secure }];
  const { broker, port } = await runBrokerOver(storage, { listeners }, { metrics });
  onTestFinished(() => broker.close());
  const connect = async () => {
    if (!tls) return RawClient.connect(port);
    const socket = connectTls({ host: '127.0.0.1', port, ca: await readFile(pem('authority')) });
    await once(socket, 'secureConnect');
    return new RawClient(socket);
  };
  const used = (pool) => gauges.get(`robust_memory_pool_used_bytes brokers.kafka.${pool}`)();
  pooled = { taken: [], returned: 0 };
  disk.reads = 0;
  return { storage, disk, connect, used };
}

function watchedFiles(disk) {
  const open = async (path, flags) => {
    const file = await nodeFileSystem.open(path, flags);
    const read = file.read.bind(file);
    file.read = async (...args) => {
      disk.reads++;
      await disk.stall?.(path);
      return read(...args);
    };
    return file;
  };
  return { ...nodeFileSystem, open };
}

const range = (count) => Array.from({ length: count }, (_, at) => at);
const labelsOf = (topic, count, partition = 0) => range(count).map((at) => `${topic} ${partition} ${at}`);

function batchOf(topic, partition, at, bytes) {
  const label = `${topic} ${partition} ${at}`;
  const headers = [{ key: 'even', value: Buffer.from(String(at % 2 === 0)) }];
  return encodeBatch([{ timestamp: 1, key: Buffer.from(label), value: Buffer.alloc(bytes, label), headers }]);
}

/** The keys of the records in each partition of the next response, whose CRCs must be right. */
async function received(client) {
  const { responses } = decodeResponse(await client.frame(), 1, 11);
  return responses
    .flatMap(({ partitions }) => partitions)
    .map(({ records }) => {
      const keys = [];
      const add = (header, at) => {
        if (!isControl(header)) for (const { key } of decodeRecords(records, {}, at)) keys.push(`${Buffer.from(key)}`);
      };
      forEachBatch(records, add, checkBatch);
      return keys;
    });
}

async function readAll(client, topic, count) {
  const keys = [];
  while (keys.length < count) {
    client.send(1, 11, fetchOne(topic, keys.length, { partitionMaxBytes: 100 * KIB }));
    const [more] = await received(client);
    expect(more).not.toEqual([]);
    keys.push(...more);
  }
  return keys;
}

function fetchAll(topic, shards, options) {
  const request = fetchOne(topic, 0, { maxBytes: 50 * MIB, partitionMaxBytes: MIB, ...options });
  const [first] = request.topics[0].partitions;
  request.topics[0].partitions = range(shards).map((partition) => ({ ...first, partition }));
  return request;
}

const SMALL = { count: 60, bytes: 30 * KIB };
/** More than the kernel buffers for a socket that is not read. */
const LARGE = { count: 24, bytes: 32 * KIB, shards: 12 };
const ALL_OF_LARGE = range(LARGE.shards).map((partition) => labelsOf('large', LARGE.count, partition));

describe.each(['memory', 'files'])('reading from %s', (from) => {
  test.each(Object.keys(ENGINES))('a consumer of %s needs a few buffers, however much it reads', async (name) => {
    const topic = { count: 24, bytes: 30 * KIB };
    const { connect, disk } = await start({ t: topic }, { engine: ENGINES[name], from });
    const client = await connect();
    for (let pass = 0; pass < 3; pass++) expect(await readAll(client, 't', 24)).toEqual(labelsOf('t', 24));
    // one buffer for each response: nothing was read ahead in vain
    expect([pooled.taken.length, pooled.returned]).toEqual([24, 24]);
    expect(new Set(pooled.taken).size).toBeLessThanOrEqual(3);
    expect(disk.reads > 0).toBe(from === 'files');
  });

  test.each(['TCP', 'TLS', 'TLS on a thread'])(
    'a slow consumer gets its own records while others read, over %s',
    async (transport) => {
      onTestFinished(pretendCores(transport === 'TLS on a thread' ? 8 : 2));
      const { connect, used } = await start({ large: LARGE, small: SMALL }, { from, tls: transport !== 'TCP' });
      const [slow, fast] = [await connect(), await connect()];
      slow.socket.pause();
      slow.send(1, 11, fetchAll('large', LARGE.shards));
      await expect.poll(() => pooled.taken.length, WAIT).toBe(LARGE.shards);
      expect(await readAll(fast, 'small', SMALL.count)).toEqual(labelsOf('small', SMALL.count));
      // the account has the size of the buffers, not only that of the records
      await expect.poll(() => used('responses'), WAIT).toBe(LARGE.shards * 13 * 64 * KIB);
      slow.socket.resume();
      expect(await received(slow)).toEqual(ALL_OF_LARGE);
      await expect.poll(() => [used('responses'), pooled.returned], WAIT).toEqual([0, pooled.taken.length]);
    },
  );
});

test('the buffers of a connection that closes with a response unsent are not reused', async () => {
  const { connect, used } = await start({ large: LARGE });
  const gone = await connect();
  gone.socket.pause();
  gone.send(1, 11, fetchAll('large', LARGE.shards));
  await expect.poll(() => pooled.taken.length, WAIT).toBe(LARGE.shards);
  await expect.poll(() => used('responses'), WAIT).toBe(LARGE.shards * 13 * 64 * KIB);
  gone.close();
  await expect.poll(() => used('responses'), WAIT).toBe(0);
  expect(pooled.returned).toBe(0);
  const next = await connect();
  next.send(1, 11, fetchAll('large', LARGE.shards));
  expect(await received(next)).toEqual(ALL_OF_LARGE);
});

test('small reads of many partitions share a few buffers', async () => {
  const { connect } = await start({ wide: { count: 1, bytes: 2000, shards: 100 } }, { from: 'memory' });
  const client = await connect();
  for (const minBytes of [1, 1000]) {
    client.send(1, 11, fetchAll('wide', 100, { minBytes }));
    expect(await received(client)).toEqual(range(100).map((partition) => labelsOf('wide', 1, partition)));
  }
  expect(new Set(pooled.taken).size).toBeLessThan(6);
  expect(pooled.returned).toBe(pooled.taken.length);
});

test('a fetch that waits for more keeps what it has read while others read', async () => {
  const { connect, storage } = await start({ t: { count: 2, bytes: 45 * KIB }, small: SMALL }, { from: 'memory' });
  const [waiting, other] = [await connect(), await connect()];
  waiting.send(1, 11, fetchOne('t', 0, { minBytes: 100 * KIB, maxWaitMs: 60_000 }));
  await expect.poll(() => pooled.taken.length, WAIT).toBe(1);
  expect(await readAll(other, 'small', SMALL.count)).toEqual(labelsOf('small', SMALL.count));
  await storage.shard(storage.topic('t'), 0).append([batchOf('t', 0, 2, 45 * KIB)]);
  expect(await received(waiting)).toEqual([labelsOf('t', 3)]);
});

test('what was read ahead outlives the response that caused it', async () => {
  const { connect, used } = await start({ t: SMALL, other: SMALL });
  const [client, other] = [await connect(), await connect()];
  client.send(1, 11, fetchOne('t', 0, { partitionMaxBytes: 100 * KIB }));
  expect(await received(client)).toEqual([labelsOf('t', 3)]);
  expect(used('read-ahead')).toBeGreaterThan(0);
  expect(await readAll(other, 'other', 6)).toEqual(labelsOf('other', 6));
  client.send(1, 11, fetchOne('t', 3, { partitionMaxBytes: 100 * KIB }));
  expect(await received(client)).toEqual([labelsOf('t', 6).slice(3)]);
});

test('a late read fills its own buffer after its request was answered', async () => {
  const { connect, storage, disk } = await start({ late: { count: 3, bytes: 30 * KIB }, small: SMALL });
  const quick = storage.shard(await storage.createTopic('quick', { overrides: { engine: 'memory' } }), 0);
  await quick.append([batchOf('quick', 0, 0, 100)]);
  const [client, other] = [await connect(), await connect()];
  const request = fetchOne('quick', 0);
  request.topics.push(...fetchOne('late', 0).topics);
  const resumed = Promise.withResolvers();
  onTestFinished(resumed.resolve);
  disk.stall = vi.fn().mockReturnValueOnce(resumed.promise);
  client.send(1, 11, request);
  expect(await received(client)).toEqual([labelsOf('quick', 1), []]);
  const [stalled] = pooled.taken;
  expect(await readAll(other, 'small', SMALL.count)).toEqual(labelsOf('small', SMALL.count));
  resumed.resolve();
  const lateRecords = () => {
    client.send(1, 11, request);
    return received(client).then(([, late]) => late);
  };
  await expect.poll(lateRecords, WAIT).toEqual(labelsOf('late', 3));
  expect(pooled.taken.lastIndexOf(stalled)).toBe(0);
});

test('a filtered topic can use what was read ahead for a plain consumer, and takes no buffer itself', async () => {
  const { connect } = await start({ t: { count: 9, bytes: 30 * KIB } });
  const client = await connect();
  client.send(1, 11, fetchOne('t', 0, { partitionMaxBytes: 100 * KIB }));
  expect(await received(client)).toEqual([labelsOf('t', 3)]);
  for (const offset of [3, 6]) client.send(1, 11, fetchOne('t?even=true', offset, { partitionMaxBytes: 100 * KIB }));
  expect([await received(client), await received(client)]).toEqual([[['t 0 4']], [['t 0 6', 't 0 8']]]);
  expect([pooled.taken.length, pooled.returned]).toEqual([2, 1]);
});

test('an idle broker drops its free buffers', async () => {
  const { connect, used } = await start({ t: SMALL });
  await readAll(await connect(), 't', SMALL.count);
  expect(used('response-buffers')).toBeGreaterThan(0);
  await expect.poll(() => used('response-buffers'), WAIT).toBe(0);
});

describe('a plug-in that keeps the bytes that it returned finds them unchanged', () => {
  const keeping = (inner, kept) => {
    const read = inner.read.bind(inner);
    inner.read = async (...args) => {
      const result = await read(...args);
      const chunks = result.chunks ?? [result.bytes];
      kept.push(...chunks.map((bytes) => ({ bytes, copy: Buffer.from(bytes) })));
      return result;
    };
    return inner;
  };

  async function readAndCompare(client, kept) {
    expect(await readAll(client, 't', SMALL.count)).toEqual(labelsOf('t', SMALL.count));
    expect(kept.length).toBeGreaterThanOrEqual(SMALL.count / 3);
    expect(kept.filter(({ bytes, copy }) => !copy.equals(bytes)).length).toBe(0);
  }

  test.each(Object.keys(ENGINES).flatMap((name) => ['memory', 'files'].map((from) => [name, from])))(
    'if it wraps %s, and reads from %s',
    async (name, from) => {
      const kept = [];
      const open = async (context) => {
        const engine = await ENGINES[name].open(context);
        for (const method of ['create', 'openReader']) {
          const original = engine[method].bind(engine);
          engine[method] = async (...args) => keeping(await original(...args), kept);
        }
        return engine;
      };
      const { connect } = await start({ t: SMALL }, { engine: { ...ENGINES[name], open }, from });
      await readAndCompare(await connect(), kept);
    },
  );

  test('if it wraps a shard', async () => {
    const kept = [];
    const { connect, storage } = await start({ t: SMALL });
    keeping(storage.shard(storage.topic('t'), 0), kept);
    await readAndCompare(await connect(), kept);
  });
});
