import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { peekAtOwner } from '@robustmq/core/internal/cluster';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { RemotePeer, serveStorage } from '@robustmq/proto';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { Nodes, openEngine } from '../../core/test/cluster/nodes.ts';
import { durableMemoryEngine } from '../../core/test/storage/durable-memory-engine.ts';
import { batch, readAll } from '../../core/test/storage/harness.ts';
import { TwoStores } from '../../core/test/storage/two-stores.ts';
import { LinkedNodes } from './cluster.ts';

let nodes = new Nodes();
let linked = new LinkedNodes();
beforeEach(() => {
  nodes = new Nodes();
  linked = new LinkedNodes();
});
afterEach(async () => {
  await nodes.close();
  await linked.close();
});

const eventually = (query) => expect.poll(query, { timeout: 20_000 });

/** A node whose storage reaches the others over sockets. */
async function start(id, more = []) {
  const links = await linked.start(id);
  const peers = new Map();
  const { storage } = await nodes.start(id, {
    more,
    tuning: { recoverTimeoutMs: 600_000 },
    peers: (node) => {
      if (!linked.addresses.has(node)) return undefined;
      if (!peers.has(node)) peers.set(node, new RemotePeer(links, node));
      return peers.get(node);
    },
  });
  serveStorage(links, storage);
  return { id, links, storage };
}

/**
 * Starts a proxy to `address` that cuts each connection after a random number of bytes, even mid-message.
 * @returns the proxy's address
 */
async function startCuttingProxy(address, random) {
  const server = createServer((socket) => {
    const onward = connect(address.port, address.host);
    let left = 200 + random.next() * 20_000;
    const cut = () => {
      socket.destroy();
      onward.destroy();
    };
    for (const [from, to] of [
      [socket, onward],
      [onward, socket],
    ]) {
      from.on('error', cut).on('close', cut);
      from.on('data', (bytes) => {
        to.write(bytes.subarray(0, Math.max(0, left)));
        left -= bytes.length;
        if (left <= 0) cut();
      });
    }
  });
  server.listen(0, '127.0.0.1').unref();
  await once(server, 'listening');
  return { host: '127.0.0.1', port: server.address().port };
}

/** Starts two nodes and returns the owner of `t/0` and the other node. */
async function ownerAndOther(overrides = {}) {
  const all = [await start(1), await start(2)];
  const topic = await all[0].storage.createTopic('t', { overrides: { shards: 1, ...overrides } });
  await eventually(() => all[1].storage.topic('t')).toBeDefined();
  const { node } = all[0].storage.ownerOf(topic, 0);
  await eventually(() => all[1].storage.ownerOf(topic, 0).node).toBe(node);
  return { topic, owner: all[node - 1], other: all[2 - node] };
}

describe('A shard that another node owns', () => {
  it('behaves like a local shard', async () => {
    const { topic, owner, other } = await ownerAndOther();
    const [remote, local] = [other, owner].map(({ storage }) => storage.shard(topic, 0));
    expect(await remote.append([batch(['a', 'b'], undefined, 1000)])).toEqual({ base: 0, next: 2, duplicate: false });
    await remote.append([batch(['c'], undefined, 2000)]);
    expect(await readAll(remote)).toEqual(['0:a', '1:b', '2:c']);
    for (const query of [
      (shard) => shard.offsets(),
      (shard) => shard.offsetForTimestamp(1500),
      (shard) => shard.offsetForTimestamp(9000),
      (shard) => shard.endOffsetForEpoch(100),
      (shard) => shard.segments(),
      (shard) => shard.read(1, { maxBytes: 10_000, isolation: 'stable' }).then(({ next, offsets }) => [next, offsets]),
      (shard) => shard.read(9, { maxBytes: 10 }).catch(({ code, offsets }) => [code, offsets]),
      (shard) => shard.append([Buffer.from('no batch')]).catch(({ code }) => code),
    ])
      expect(await query(remote)).toEqual(await query(local));
    expect(await other.storage.acceptLosses('t')).toEqual([]);
    expect(await remote.trim(2)).toBe(2);
    expect(await readAll(local)).toEqual(['2:c']);
  });

  it('accepts batches as large as its topic allows', async () => {
    const { topic, owner, other } = await ownerAndOther({ maxMessageBytes: 6 * 1024 * 1024 });
    const value = 'x'.repeat(5 * 1024 * 1024);
    const shard = other.storage.shard(topic, 0);
    await Promise.all([shard.append([batch([value])]), shard.append([batch(['small'])])]);
    const { chunks } = await owner.storage.shard(topic, 0).read(0, { maxBytes: 1 });
    const read = await shard.read(0, { maxBytes: 1 });
    expect(Buffer.compare(Buffer.concat(chunks), Buffer.concat(read.chunks))).toBe(0);
    expect((await readAll(shard))[1]).toBe('1:small');
  });

  it('wakes waiting readers when records arrive', async () => {
    const { topic, owner, other } = await ownerAndOther();
    const shard = other.storage.shard(topic, 0);
    const reading = shard.read(0, { maxBytes: 1000, maxWaitMs: 60_000 });
    const waiting = other.storage.wait([{ shard, from: 0 }], { maxWaitMs: 60_000 });
    const end = new AbortController();
    const left = shard.read(1, { maxBytes: 1000, maxWaitMs: 60_000, signal: end.signal }).catch(({ code }) => code);
    await owner.storage.shard(topic, 0).append([batch(['a'])]);
    expect((await reading).next).toBe(1);
    await waiting;
    end.abort();
    expect(['ABORTED', 'OFFSET_BEYOND_END']).toContain(await left);
  });

  it('is followed to its next owner by readers and writers', async () => {
    const { topic, owner, other } = await ownerAndOther();
    const third = await start(3);
    await eventually(() => third.storage.topic('t')).toBeDefined();
    const shard = third.storage.shard(topic, 0);
    const seen = [];
    const reading = (async () => {
      for (let at = 0; at < 60;) {
        const read = await shard.read(at, { maxBytes: 100, maxWaitMs: 60_000 });
        seen.push([at, read.next]);
        at = read.next;
      }
    })();
    for (let i = 0; i < 60; i++) {
      if (i % 20 === 10) {
        const to = i === 30 ? owner : other;
        await third.storage.moveShard(topic, 0, to.id);
      }
      await shard.append([batch([`${i}`])]);
    }
    await reading;
    expect(await readAll(shard)).toEqual(Array.from({ length: 60 }, (_, i) => `${i}:${i}`));
    expect(seen.every(([from], at) => from === (seen[at - 1]?.[1] ?? 0))).toBe(true);
  });

  it.each([1, 2, 3])('is written and read exactly once despite cut connections (seed %i)', async (seed) => {
    const random = new SeededRandom(seed);
    const { topic, owner, other } = await ownerAndOther();
    linked.addresses.set(owner.id, await startCuttingProxy(linked.addresses.get(owner.id), random));
    const shard = other.storage.shard(topic, 0);
    const values = Array.from({ length: 100 }, (_, i) => `${i}${'x'.repeat(random.next() * 500)}`);
    const seen = [];
    const reading = (async () => {
      for (let at = 0; at < values.length;) {
        // like a real reader, resume from the same offset after an error
        const read = await shard.read(at, { maxBytes: 3000, maxWaitMs: 60_000 }).catch(() => undefined);
        if (read === undefined) await new Promise((resolve) => setTimeout(resolve, 5));
        else {
          seen.push([at, read.next]);
          at = read.next;
        }
      }
    })();
    const appends = [];
    for (const value of values) {
      appends.push(shard.append([batch([value])]));
      if (random.next() < 0.4) await appends.at(-1);
    }
    const offsets = (await Promise.all(appends)).map(({ base }) => base);
    await reading;
    const all = values.map((value, at) => `${at}:${value}`);
    expect(await readAll(owner.storage.shard(topic, 0))).toEqual(all);
    expect(offsets).toEqual(values.map((_, at) => at));
    expect(seen.every(([from], at) => from === (seen[at - 1]?.[1] ?? 0))).toBe(true);
  });

  it('continues when its owner dies, and in-flight appends are stored once', async () => {
    const { topic, owner, other } = await ownerAndOther();
    const third = await start(3);
    await eventually(() => third.storage.topic('t')).toBeDefined();
    const shard = third.storage.shard(topic, 0);
    await shard.append([batch(['0'])]);
    const appends = Array.from({ length: 20 }, (_, i) => shard.append([batch([`${i + 1}`])]));
    linked.addresses.delete(owner.id);
    await owner.links.close();
    await nodes.stop(owner.id);
    await Promise.all(appends);
    expect(await readAll(shard)).toEqual(Array.from({ length: 21 }, (_, i) => `${i}:${i}`));
    expect([other.id, 3]).toContain(third.storage.ownerOf(topic, 0).node);
  });

  it("lets other nodes read the segments on its owner's disk", async () => {
    const { topic, owner, other } = await ownerAndOther({ engine: 'memory' });
    const shard = owner.storage.shard(topic, 0);
    await shard.append([batch(['a'], undefined, 1000)]);
    await owner.storage.drain();
    const [{ id, instance, state }] = await shard.segments();
    expect([instance, state]).toEqual(['memory', 'SEALED']);
    const reader = await new RemotePeer(other.links, owner.id).openSegment(instance, id);
    const { bytes, next } = await reader.read(0, { maxBytes: 1000 });
    expect([reader.offsets().end, next, bytes.length > 60]).toEqual([1, 1, true]);
    expect(await reader.offsetForTimestamp(500)).toBe(0);
    expect(await reader.offsetForTimestamp(5000)).toBeUndefined();
    expect((await reader.state()).length).toBeGreaterThanOrEqual(0);
  });
});

describe('While one store hangs', () => {
  const MIB = 1024 * 1024;
  let stores: TwoStores;
  afterEach(() => stores.heal());

  /** Starts three nodes. @returns node 1's view of the shards that node 3 owns, each with one record */
  async function startThree() {
    stores = new TwoStores();
    const bucket = durableMemoryEngine({ durability: 'object-store', placement: 'cluster' });
    const more = [['bad', await openEngine({ ...stores.withFaults(bucket), name: 'bad' }, nodes.meta)]];
    const [{ storage }, , third] = [await start(1, more), await start(2, more), await start(3, more)];
    const shardsOn = async (engine: string) => {
      const overrides = { engine, shards: 30, maxMessageBytes: 5 * MIB, segment: { bytes: 64 * MIB } };
      const topic = await third.storage.createTopic(engine, { overrides });
      await eventually(() => storage.topic(engine)).toBeDefined();
      const owned = () => storage.shards(topic).filter(({ owner }) => owner === 3);
      await eventually(owned).toHaveLength(10);
      await Promise.all(owned().map((shard) => shard.append([batch(['a'])])));
      return owned();
    };
    return { storage, third, bad: await shardsOn('bad'), good: await shardsOn('bucket') };
  }

  it('forwarded appends and reads for another store pass, also through a failover', async () => {
    const { third, bad, good } = await startThree();
    stores.fault = 'hangs';
    // each kind of call exceeds a connection's credit
    const large = batch(['x'.repeat(3.5 * MIB)]);
    const appends = Promise.all(bad.map((shard) => shard.append([large])));
    const read = () => Promise.allSettled(bad.map((shard) => shard.read(0, { maxBytes: 16 * MIB })));
    const useGood = async (value: string, expected: string[]) => {
      await Promise.all(good.map((shard) => shard.append([batch([value])])));
      for (const shard of good) expect(await readAll(shard)).toEqual(expected);
    };
    void read();
    await eventually(() => stores.reads).toBeGreaterThan(1);
    await useGood('b', ['0:a', '1:b']);

    await third.links.close();
    // its shutdown waits for the store
    const killed = nodes.kill(3);
    await eventually(() => [...bad, ...good].some(({ owner }) => owner === 3)).toBe(false);
    for (const shards of [bad, good]) expect(shards.map(({ owner }) => owner)).toContain(2);
    void read();
    await useGood('c', ['0:a', '1:b', '2:c']);
    for (const shard of bad) await eventually(() => peekAtOwner(shard)).toHaveProperty('nextEpoch', expect.any(Number));
    for (const shard of good) expect(await peekAtOwner(shard)).toEqual({ instance: 'bucket', end: 3 });

    stores.heal();
    await Promise.all([appends, killed]);
    for (const shard of bad) expect((await shard.offsets()).committed).toBe(2);
  });

  it("a forwarded read of new records passes the reads of the same topic's archive", async () => {
    const { third, storage, bad } = await startThree();
    await third.storage.alterTopic('bad', { engine: 'bucket', archive: { to: 'bad', after: 3_600_000 } });
    await eventually(() => storage.topic('bad').settings.engine).toBe('bucket');
    await bad[0].append([batch(['b'])]);
    stores.fault = 'hangs';
    void Promise.allSettled(bad.map((shard) => shard.read(0, { maxBytes: 16 * MIB })));
    await eventually(() => stores.reads).toBeGreaterThan(1);
    expect(await readAll(bad[0], 1)).toEqual(['1:b']);
    expect(await peekAtOwner(bad[0], 0)).toMatchObject({ instance: 'bad' });
    expect(await peekAtOwner(bad[0], 1)).toMatchObject({ instance: 'bucket' });
  });
});
