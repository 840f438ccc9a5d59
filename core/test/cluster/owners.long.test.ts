import { StorageError, systemClock } from '@robustmq/core';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { OWNERS, ownerCodec, shardName } from '../../src/membership/rows.ts';
import { batch, readAll } from '../storage/harness.ts';
import { heldWatch } from './held-watch.ts';
import { Nodes } from './nodes.ts';

let nodes = new Nodes();
beforeEach(() => {
  nodes = new Nodes();
});
afterEach(() => nodes.close());

describe('Two nodes that share a Meta', () => {
  it('a stopping node does not spin on a request for an epoch that it will never see', async () => {
    let timers = 0;
    const timer = (ms, run) => {
      timers++;
      return systemClock.timer(ms, run);
    };
    const { storage } = await nodes.start(1, { clock: { ...systemClock, timer } });
    const topic = await storage.createTopic('t');
    await nodes.stop(1);
    const before = timers;
    const shard = await storage.shardFor(topic.id, 0, 1000);
    expect(timers).toBe(before);
    await expect(shard.append([batch(['a'])])).rejects.toMatchObject({ code: 'CLOSED' });
  });

  it('a shard has one owner, and the other node forwards reads and appends without taking over', async () => {
    const one = await nodes.start(1);
    const topic = await one.storage.createTopic('t', { overrides: { shards: 4 } });
    const two = await nodes.start(2);
    await expect.poll(() => two.storage.topic('t')).toBeDefined();
    for (let index = 0; index < 4; index++) {
      const [here, there] = [one, two].map(({ storage }) => storage.shard(topic, index));
      await here.append([batch(['a', 'b'])]);
      await there.append([batch(['c'])]);
      await here.append([batch(['d'])]);
      expect(await readAll(there)).toEqual(['0:a', '1:b', '2:c', '3:d']);
      expect(await readAll(here)).toEqual(await readAll(there));
      expect(one.storage.ownerOf(topic, index).node).toBe(1);
      expect(two.storage.ownerOf(topic, index).node).toBe(1);
    }
  });

  it("a shard that moved away and back while the watch was broken is reopened with the other node's appends", async () => {
    const watch = heldWatch(nodes.meta, 'owner/');
    const one = await nodes.start(1, { meta: watch.meta });
    const topic = await one.storage.createTopic('t', { overrides: { shards: 1 } });
    const two = await nodes.start(2);
    await eventually(() => two.storage.topic('t')).toBeDefined();
    await one.storage.ownShard(topic, 0).append([batch(['a'])]);
    await eventually(() => one.storage.placement.nodes().length).toBe(2);
    watch.hold();
    await one.storage.moveShard(topic, 0, 2);
    await eventually(() => two.storage.ownerOf(topic, 0).node).toBe(2);
    await two.storage.ownShard(topic, 0).append([batch(['b'])]);
    await two.storage.moveShard(topic, 0, 1);
    await eventually(() => two.storage.ownerOf(topic, 0).node).toBe(1);
    watch.fail();
    await eventually(() => readAll(one.storage.ownShard(topic, 0)).catch(String)).toEqual(['0:a', '1:b']);
    await one.storage.ownShard(topic, 0).append([batch(['c'])]);
  });

  it('a former owner with a stale view does not report an offset as out of range', async () => {
    const watch = heldWatch(nodes.meta, OWNERS);
    const { storage } = await nodes.start(1, { meta: watch.meta });
    const topic = await storage.createTopic('t', { overrides: { shards: 1 } });
    await nodes.start(2);
    const shard = storage.ownShard(topic, 0);
    await shard.append([batch(['a'])]);
    await expect(shard.read(5, { maxBytes: 1 })).rejects.toMatchObject({ code: 'OFFSET_BEYOND_END' });
    watch.hold();
    const taken = { key: OWNERS + shardName(topic.id, 0), value: ownerCodec.encode({ node: 2, epoch: 100 }) };
    await nodes.meta.commit({ id: 'taken over', puts: [taken] });
    const refusal = await shard.read(5, { maxBytes: 1 }).catch((error) => error);
    watch.fail();
    expect(refusal).toMatchObject({ code: 'NOT_OWNER' });
  });

  it('a former owner with a stale view does not report a sequence gap', async () => {
    const watch = heldWatch(nodes.meta, OWNERS);
    const { storage } = await nodes.start(1, { meta: watch.meta });
    const topic = await storage.createTopic('t', { overrides: { shards: 1 } });
    await nodes.start(2);
    const shard = storage.ownShard(topic, 0);
    const append = (sequence) => shard.append([batch(['a'], { id: 7, sequence })]).catch((error) => error);
    await append(0);
    expect(await append(5)).toMatchObject({ code: 'SEQUENCE_GAP' });
    watch.hold();
    const taken = { key: OWNERS + shardName(topic.id, 0), value: ownerCodec.encode({ node: 2, epoch: 100 }) };
    await nodes.meta.commit({ id: 'taken over', puts: [taken] });
    const refusal = await append(5);
    watch.fail();
    expect(refusal).toMatchObject({ code: 'NOT_OWNER' });
  });

  it("a dead node's idle open segment is sealed, even when the new owner had earlier forwarded requests for that shard", async () => {
    const one = await nodes.start(1);
    const topic = await one.storage.createTopic('t', { overrides: { shards: 1 } });
    await one.storage.ownShard(topic, 0).append([batch(['a'])]);
    const clock = { ...systemClock, timer: (ms, run) => systemClock.timer(ms / 4, run) };
    const two = await nodes.start(2, { clock });
    expect(await readAll(two.storage.shard(topic, 0))).toEqual(['0:a']);
    await nodes.kill(1);
    const row = async () => `${Buffer.from((await nodes.meta.list({ prefix: 'chain/' })).entries[0].value)}`;
    expect(await row()).not.toContain('SEALED');
    await expect.poll(row, { timeout: 25_000 }).toContain('SEALED');
  });

  it("a topic's follower is notified of new shards whose owner update arrived before the topic update", async () => {
    const one = await nodes.start(1);
    const topic = await one.storage.createTopic('t', { overrides: { shards: 1 } });
    const watch = heldWatch(nodes.meta, 'topic/');
    const two = await nodes.start(2, { meta: watch.meta });
    const gained = [];
    two.storage.follow(topic, { gained: ({ index }) => gained.push(index), lost: () => {} });
    watch.hold();
    await one.storage.alterTopic('t', { shards: 8 });
    const ownerOf = (index) => one.storage.ownerOf(one.storage.topic('t'), index).node;
    const all = Array.from({ length: 8 }, (_, index) => index);
    await eventually(() => all.every((index) => ownerOf(index) > 0)).toBe(true);
    const ownedByNode2 = all.filter((index) => ownerOf(index) === 2);
    expect(ownedByNode2.length).toBeGreaterThan(0);
    watch.fail();
    await eventually(() => gained.toSorted()).toEqual(ownedByNode2);
  });

  it('a segment that Meta may have recorded as open is kept on shutdown, so the next owner finds it', async () => {
    const one = await nodes.start(1, { meta: withLostResponse(nodes.meta, '"state":"OPEN"') });
    const topic = await one.storage.createTopic('t', { overrides: { shards: 1 } });
    const append = one.storage.shard(topic, 0).append([batch(['a'])]);
    append.catch(() => {});
    const rows = async () => (await nodes.meta.list({ prefix: 'chain/' })).entries;
    await eventually(async () => (await rows()).some(({ value }) => Buffer.from(value).includes('"OPEN"'))).toBe(true);
    await new Promise((resolve) => setTimeout(resolve, 20));
    await one.storage.close();
    await new Promise((resolve) => setTimeout(resolve, 300));
    const two = await nodes.start(2);
    await eventually(() => two.storage.ownerOf(topic, 0).node).toBe(2);
    await two.storage.shard(topic, 0).append([batch(['b'])]);
  });

  it('a node stops even if Meta does not acknowledge that it is leaving', async () => {
    const one = await nodes.start(1, {
      meta: withLostResponse(nodes.meta, '"state":"down"', () => new Promise(() => {})),
    });
    await one.storage.close();
  }, 30_000);

  it('a deleted topic leaves no rows in Meta', async () => {
    const one = await nodes.start(1);
    const topic = await one.storage.createTopic('t', { overrides: { shards: 3 } });
    await one.storage.shard(topic, 0).append([batch(['a'])]);
    await one.storage.deleteTopic('t');
    const left = async () =>
      (await nodes.meta.list({ prefix: '' })).entries.filter(({ key }) => key.includes(topic.id));
    await eventually(async () => (await left()).map(({ key }) => key)).toEqual([]);
  });
});

/** Polls long enough for a busy machine. */
function eventually(probe) {
  return expect.poll(probe, { timeout: 10_000 });
}

/**
 * Wraps Meta to lose the response to any commit that contains `what`. The commit is applied, and the caller gets the
 * result of `instead`.
 */
function withLostResponse(meta, what, instead = throwNoResponse) {
  const commit = async (mutation) => {
    const result = await meta.commit(mutation);
    return mutation.puts?.some(({ value }) => Buffer.from(value).includes(what)) ? instead() : result;
  };
  return new Proxy(meta, {
    get: (_, key) => (key === 'commit' ? commit : typeof meta[key] === 'function' ? meta[key].bind(meta) : meta[key]),
  });
}

function throwNoResponse() {
  throw new StorageError('META_UNAVAILABLE', 'no answer', { outcome: 'unknown' });
}
