import { StorageError } from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { batch, readAll } from '../storage/harness.ts';
import { Nodes } from './nodes.ts';

let nodes = new Nodes();
beforeEach(() => {
  nodes = new Nodes();
});
afterEach(() => nodes.close());

/** The recovery timeout is long enough for a busy machine. */
const tuning = { recoverTimeoutMs: 600_000 };
const nextTick = () => new Promise((resolve) => setImmediate(resolve));
const eventually = (probe) => expect.poll(probe, { timeout: 20_000 });
const valuesIn = async (shard) => (await readAll(shard)).map((record) => record.split(':')[1]);

/** Simulates an unreliable network between nodes: requests or responses are lost, or requests arrive much later. */
function unreliableNetwork(random, opened) {
  const delayedRequests = [];
  const append = async (shard, batches) => {
    // copy, so that sender and receiver share no buffers
    const sent = batches.map((bytes) => Uint8Array.from(bytes));
    const dice = random.next();
    if (dice < 0.05) throw new StorageError('NODE_DOWN', 'connection refused');
    if (dice < 0.12) {
      delayedRequests.push(() => shard.append(sent));
      throw new StorageError('TIMEOUT', 'the connection broke before the request arrived');
    }
    for (let turns = random.next() * 4; turns > 0; turns--) await nextTick();
    const result = await shard.append(sent);
    if (dice < 0.25) throw new StorageError('TIMEOUT', 'the connection broke before the response arrived');
    return result;
  };
  const peers = (id) => {
    const storage = opened.get(id)?.storage;
    return (
      storage && {
        ownShard: (topic, index) => {
          const shard = storage.ownShard(topic, index);
          return new Proxy(shard, {
            get: (_, key) =>
              key === 'append'
                ? (batches) => append(shard, batches)
                : typeof shard[key] === 'function'
                  ? shard[key].bind(shard)
                  : shard[key],
          });
        },
      }
    );
  };
  return { peers, late: delayedRequests };
}

describe('A forwarded append', () => {
  it.each([1, 2, 3])('is stored once and in order despite lost messages and owner changes (seed %i)', async (seed) => {
    const random = new SeededRandom(seed);
    const opened = new Map();
    const { peers, late: delayedRequests } = unreliableNetwork(random, opened);
    for (const id of [1, 2]) opened.set(id, await nodes.start(id, { peers, tuning }));
    const topic = await opened.get(1).storage.createTopic('t', { overrides: { shards: 1 } });
    opened.set(3, await nodes.start(3, { peers, tuning }));
    const { storage } = opened.get(3);
    await eventually(() => storage.topic('t')).toBeDefined();
    const shard = storage.shard(topic, 0);
    const pending = [];
    for (let i = 0; i < 80; i++) {
      for (let credit = shard.ready(100); credit !== undefined; credit = shard.ready(100)) await credit;
      pending.push(shard.append([batch([`${i}`])]));
      if (random.next() < 0.2) await pending.at(-1);
      if (random.next() < 0.2)
        delayedRequests
          .shift()?.()
          .catch(() => {});
      if (i % 25 === 15) {
        const to = 1 + Math.floor(random.next() * 2);
        await storage.moveShard(topic, 0, to);
        if (random.next() < 0.5) await eventually(() => storage.ownerOf(topic, 0).node).toBe(to);
      }
    }
    const results = await Promise.all(pending);
    for (const run of delayedRequests) await run().catch(() => {});
    const all = Array.from({ length: 80 }, (_, i) => `${i}`);
    expect(await valuesIn(shard)).toEqual(all);
    expect(results.map(({ base }) => base)).toEqual(all.map(Number));
  });

  it('succeeds after the owner rejects an earlier one', async () => {
    const [one, two] = [await nodes.start(1), await nodes.start(2)];
    const topic = await one.storage.createTopic('t', { overrides: { shards: 1, maxMessageBytes: 1000 } });
    await eventually(() => two.storage.topic('t')).toBeDefined();
    const nonOwner = [one, two].find(
      ({ storage }) => storage.ownerOf(topic, 0).node !== (storage === one.storage ? 1 : 2),
    );
    const shard = nonOwner.storage.shard(topic, 0);
    await shard.append([batch(['a'])]);
    const large = 'x'.repeat(2000);
    const values = ['b', 'c', large, 'd', large, 'e', 'f'];
    const outcomes = await Promise.all(
      values.map((value) =>
        shard.append([batch([value])]).then(
          () => 'stored',
          ({ code }) => code,
        ),
      ),
    );
    expect(outcomes).toEqual(values.map((value) => (value === large ? 'BATCH_TOO_LARGE' : 'stored')));
    expect(await valuesIn(shard)).toEqual(['a', 'b', 'c', 'd', 'e', 'f']);
  });

  it('reports NODE_DOWN when the owner stops, not a local shutdown', async () => {
    const [one, two] = [await nodes.start(1), await nodes.start(2)];
    const topic = await one.storage.createTopic('t', { overrides: { shards: 1, engine: 'disk' } });
    await eventually(() => two.storage.topic('t')).toBeDefined();
    const { node } = one.storage.ownerOf(topic, 0);
    const nonOwner = [one, two][2 - node].storage.shard(topic, 0);
    await nonOwner.append([batch(['a'])]);
    const reading = nonOwner.read(1, { maxBytes: 100, maxWaitMs: 60_000 }).catch(({ code }) => code);
    await nodes.kill(node);
    expect(await reading).toBe('NODE_DOWN');
  });

  it("leaves the caller's bytes unchanged, so they can be appended again", async () => {
    const [one, two] = [await nodes.start(1), await nodes.start(2)];
    const topic = await one.storage.createTopic('t', { overrides: { shards: 1 } });
    await eventually(() => two.storage.topic('t')).toBeDefined();
    const bytes = batch(['a']);
    for (let i = 0; i < 3; i++) for (const { storage } of [one, two]) await storage.shard(topic, 0).append([bytes]);
    expect(await valuesIn(one.storage.shard(topic, 0))).toEqual(Array(6).fill('a'));
  });

  it('is rejected by a node with a stale view of the owner only until Meta updates it', async () => {
    const [one, two] = [await nodes.start(1), await nodes.start(2)];
    const topic = await one.storage.createTopic('t', { overrides: { shards: 1 } });
    await eventually(() => two.storage.topic('t')).toBeDefined();
    const { node, epoch } = one.storage.ownerOf(topic, 0);
    const other = [one, two][2 - node].storage;
    await expect(other.shardFor(topic.id, 0, 0)).rejects.toMatchObject({ code: 'NOT_OWNER', owner: { node } });
    const early = other.shardFor(topic.id, 0, epoch < 0 ? 2 : epoch + 1);
    await other.moveShard(topic, 0, 3 - node);
    await (await early).append([batch(['a'])]);
  });
});
