import { setTimeout as pause } from 'node:timers/promises';
import { decodeRecords, encodeBatch, forEachBatch, type StorageOptions, systemClock, type Topic } from '@robustmq/core';
import { DeletionClock } from '@robustmq/core/internal/runtime';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { afterEach, describe, expect, it } from 'vitest';
import { cases } from '../../../test/support/seeds.ts';
import { memberClock } from '../cluster/member-clock.ts';
import { batch, type Node, openMemoryInstance, openNode, readAll, shardOf } from './harness.ts';

const nodes: Node[] = [];
afterEach(async () => {
  for (const node of nodes.splice(0)) await node.close();
});

async function node(options: Parameters<typeof openNode>[0] = {}): Promise<Node> {
  const opened = await openNode(options);
  nodes.push(opened);
  return opened;
}

/** The real clock, with a wall time that tests can shift. */
function movableClock() {
  const clock = { shift: 0, ...systemClock, wall: () => systemClock.wall() + clock.shift };
  return clock;
}

const SMALL_SEGMENTS = { segment: { bytes: 16 * 1024, ms: 3_600_000 } };
const FAST_MAINTENANCE: Partial<StorageOptions> = { tuning: { maintenanceIntervalMs: 5, deleteGraceMs: 0 } };
const value = (i: number) => `${i}-${'x'.repeat(4000)}`;

describe('Upkeep', () => {
  it('does not mistake a copy started during the orphan sweep for an orphan', async () => {
    const meta = new MemoryMeta();
    const [sweepStarted, written] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const list: typeof meta.list = async (options) => {
      if (options.prefix.startsWith('copy/')) {
        sweepStarted.resolve();
        await Promise.race([written.promise, pause(300)]);
      }
      return meta.list(options);
    };
    const commit: typeof meta.commit = async (mutation) => {
      // the copy is about to replace the segment
      if (mutation.deletes?.some((key) => key.startsWith('copy/'))) {
        written.resolve();
        await pause(50);
      }
      return meta.commit(mutation);
    };
    const slow = new Proxy(meta, {
      get: (_, key) => ({ list, commit })[String(key)] ?? Reflect.get(meta, key).bind?.(meta) ?? Reflect.get(meta, key),
    });
    const engines = new Map([
      ['memory', await openMemoryInstance('memory', meta)],
      ['other', await openMemoryInstance('other', meta)],
    ]);
    // only a shard with sealed segments from an earlier process is swept
    const before = await node({ meta, engines });
    await (await shardOf(before.storage, 't')).append([batch(['a'])]);
    await before.storage.drain();
    await before.close();
    const { storage } = await node({ ...FAST_MAINTENANCE, meta: slow, engines });
    const shard = storage.shard(await storage.ensureTopic('t'), 0);
    await shard.offsets();
    await sweepStarted.promise;
    await storage.alterTopic('t', { engine: 'other' });
    await expect
      .poll(async () => (await shard.segments()).map(({ instance, state }) => `${instance} ${state}`))
      .toEqual(['other SEALED']);
    expect(await readAll(shard)).toEqual(['0:a']);
  });

  it('drops whole segments beyond retention.bytes, and their data', async () => {
    const { storage, engines } = await node({
      ...FAST_MAINTENANCE,
      defaults: { ...SMALL_SEGMENTS, retention: { ms: -1, bytes: 40_000 } },
    });
    const shard = await shardOf(storage, 't');
    for (let i = 0; i < 60; i++) await shard.append([batch([value(i)])]);
    await expect.poll(async () => (await shard.offsets()).logStart).toBeGreaterThan(30);
    const { logStart } = await shard.offsets();
    expect(await readAll(shard)).toEqual(
      Array.from({ length: 60 - logStart }, (_, i) => `${i + logStart}:${value(i + logStart)}`),
    );
    // retention never goes below retention.bytes
    expect(60 - logStart).toBeGreaterThanOrEqual(10);
    const segmentCount = async () =>
      (await engines.get('memory')?.engine.list({ prefix: '', limit: 1000 }))?.length ?? 0;
    await expect.poll(segmentCount).toBeLessThan(6);
  });

  it('drops segments by the time of their newest append, including the open one', async () => {
    const clock = movableClock();
    const { storage } = await node({ ...FAST_MAINTENANCE, clock, defaults: { retention: { ms: 60_000, bytes: -1 } } });
    const shard = await shardOf(storage, 't');
    // client timestamps, whether old or in the future, are ignored
    await shard.append([batch(['old'], undefined, 1000)]);
    await shard.append([batch(['new'], undefined, 9_999_999_999_999)]);
    await new Promise((resolve) => setTimeout(resolve, 50));
    expect((await shard.offsets()).logStart).toBe(0);
    clock.shift = 120_000;
    await expect.poll(async () => (await shard.offsets()).logStart).toBe(2);
    expect(await shard.append([batch(['next'])])).toMatchObject({ base: 2 });
  });

  it('rolls an open segment by age', async () => {
    const { storage } = await node({ ...FAST_MAINTENANCE, defaults: { segment: { bytes: 1_000_000, ms: 30 } } });
    const shard = await shardOf(storage, 't');
    await shard.append([batch(['a'])]);
    await expect.poll(async () => (await shard.segments()).map((s) => s.state)).toEqual(['SEALED']);
    await shard.append([batch(['b'])]);
    expect(await readAll(shard)).toEqual(['0:a', '1:b']);
  });

  it('merges small adjacent segments during reads, and deletes the originals', async () => {
    const { storage, engines } = await node({
      ...FAST_MAINTENANCE,
      defaults: { segment: { bytes: 1_000_000, ms: 2 } },
    });
    const shard = await shardOf(storage, 't');
    for (let i = 0; i < 20; i++) {
      await shard.append([batch([value(i)])]);
      await new Promise((resolve) => setTimeout(resolve, 10));
      expect((await readAll(shard)).length).toBe(i + 1);
    }
    await expect.poll(async () => (await shard.segments()).length).toBeLessThan(10);
    expect(await readAll(shard)).toEqual(Array.from({ length: 20 }, (_, i) => `${i}:${value(i)}`));
    const segmentCount = async () =>
      (await engines.get('memory')?.engine.list({ prefix: '', limit: 1000 }))?.length ?? 0;
    await expect.poll(segmentCount).toBeLessThan(10);
    expect(await shard.endOffsetForEpoch(1)).toEqual({ epoch: 1, end: 20 });
  });

  it('compacts: the newest record of each key stays, at its offset', async () => {
    const { storage } = await node({ ...FAST_MAINTENANCE, defaults: { ...SMALL_SEGMENTS, cleanup: 'compact' } });
    const shard = await shardOf(storage, 't');
    const random = new SeededRandom(5);
    const newest = new Map<string, number>();
    for (let i = 0; i < 300; i++) {
      const key = `k${Math.floor(random.next() * 20)}`;
      newest.set(key, i);
      await shard.append([keyed(key, value(i))]);
    }
    const records = async () => {
      const found = new Map<string, number[]>();
      for (let at = (await shard.offsets()).logStart; ;) {
        const { chunks, next } = await shard.read(at, { maxBytes: 100_000 });
        for (const chunk of chunks)
          forEachBatch(chunk, (header, position) => {
            for (const record of decodeRecords(chunk.subarray(position, position + header.bytes))) {
              const key = Buffer.from(record.key ?? '').toString();
              found.set(key, [...(found.get(key) ?? []), record.offset]);
            }
          });
        if (next === at) return found;
        at = next;
      }
    };
    await expect.poll(async () => [...(await records()).values()].flat().length).toBeLessThan(60);
    for (const [key, offset] of newest) expect((await records()).get(key)?.at(-1)).toBe(offset);
    expect((await shard.offsets()).committed).toBe(300);
  });

  it('respects minCompactionLagMs even if the clock jumps months ahead, and otherwise compacts once the log is dirty enough', async () => {
    const compacted = { ...SMALL_SEGMENTS, cleanup: 'compact' };
    const machine = movableClock();
    const clock = new DeletionClock(machine, { lastSeen: undefined, maxStepMs: 86_400_000 });
    const { storage } = await node({
      ...FAST_MAINTENANCE,
      clock,
      defaults: { ...compacted, minCompactionLagMs: 3_600_000 },
    });
    const shard = await shardOf(storage, 't');
    const probe = await shardOf(storage, 'probe');
    await storage.alterTopic('probe', { minCompactionLagMs: 0, minDirtyRatio: 0 });
    for (let i = 0; i < 100; i++) await Promise.all([shard, probe].map((one) => one.append([keyed('k', value(i))])));
    machine.shift = 90 * 86_400_000;
    await expect.poll(async () => (await readAll(probe)).length).toBeLessThan(20);
    expect(await readAll(shard)).toHaveLength(100);
  });

  it('compacts after maxCompactionLagMs even if the log is idle and below minDirtyRatio', async () => {
    const { storage } = await node({ ...FAST_MAINTENANCE, defaults: { cleanup: 'compact', minDirtyRatio: 1 } });
    const shard = await shardOf(storage, 't');
    await storage.alterTopic('t', { maxCompactionLagMs: 50 });
    for (let i = 0; i < 3; i++) {
      await shard.append([keyed('k', 'old'), keyed('k', 'new')]);
      await expect.poll(() => readAll(shard), { timeout: 20_000 }).toEqual([`${2 * i + 1}:new`]);
    }
  });

  it('compacts across a lost segment without reviving a deleted key', async () => {
    const meta = new MemoryMeta();
    const kept = await openMemoryInstance('kept', meta);
    const settings = { ...SMALL_SEGMENTS, engine: 'kept', cleanup: 'compact' as const, deleteRetentionMs: 0 };
    const first = await openNode({
      meta,
      engines: new Map([
        ['kept', kept],
        ['wiped', await openMemoryInstance('wiped', meta)],
      ]),
      defaults: settings,
    });
    const before = await shardOf(first.storage, 't');
    for (let i = 0; i < 10; i++) await before.append([keyed('deleted later', value(i))]);
    await first.storage.alterTopic('t', { engine: 'wiped' });
    await before.append([keyed('other', value(0))]);
    await first.storage.alterTopic('t', { engine: 'kept' });
    await before.append([keyed('other', value(1))]);
    await first.close();

    const engines = new Map([
      ['kept', kept],
      ['wiped', await openMemoryInstance('wiped', meta)],
    ]);
    const { storage } = await node({ ...FAST_MAINTENANCE, meta, engines, defaults: settings });
    const shard = await shardOf(storage, 't');
    expect((await shard.segments()).map((segment) => segment.state)).toContain('LOST');
    const tombstone = [{ timestamp: 1, key: Buffer.from('deleted later'), value: null }];
    await shard.append([encodeBatch(tombstone)]);
    const keys = async () => (await readAll(shard)).map((record) => record.split('-')[0]);
    for (let i = 0; i < 40; i++) await shard.append([keyed('filler', value(i))]);
    await expect.poll(async () => (await keys()).length).toBeLessThan(20);
    expect((await keys()).filter((one) => /^[0-9]:/.test(one ?? ''))).toEqual([]);
  });

  it('deletes the segments of a deleted topic, and its rows', async () => {
    const { storage, engines, meta } = await node({ ...FAST_MAINTENANCE, defaults: SMALL_SEGMENTS });
    const shard = await shardOf(storage, 't');
    for (let i = 0; i < 30; i++) await shard.append([batch([value(i)])]);
    await storage.deleteTopic('t');
    await expect
      .poll(async () => (await engines.get('memory')?.engine.list({ prefix: '', limit: 1000 }))?.length)
      .toBe(0);
    for (const prefix of ['chain/', 'shard/', 'live/', 'deleting/', 'copy/'])
      await expect.poll(async () => (await meta.list({ prefix })).entries.length, { message: prefix }).toBe(0);
  });

  it('wakes the reader of the shard that was written while readers wait on 10,000 shards', async () => {
    const { storage } = await node({ defaults: { shards: 10_000 } });
    const topic: Topic = await storage.createTopic('many');
    // one controller per read, because removing a listener scans all of a signal's listeners
    const aborts = storage.shards(topic).map(() => new AbortController());
    const waiting = storage
      .shards(topic)
      .map((shard, at) => shard.read(0, { maxBytes: 1, maxWaitMs: 60_000, signal: aborts[at].signal }));
    const settled = Promise.allSettled(waiting);
    await storage.shard(topic, 77).append([batch(['x'])]);
    expect((await waiting[77])?.next).toBe(1);
    for (const abort of aborts) abort.abort();
    await settled;
  });
});

describe('A node that crashes and restarts on the same engine', () => {
  it('has every acknowledged record once and in order after repeated crashes', async () => {
    for (let seed = 1; seed <= cases(8); seed++) {
      const random = new SeededRandom(seed);
      const meta = new MemoryMeta();
      const engines = new Map([
        ['memory', await openMemoryInstance('memory', meta)],
        ['other', await openMemoryInstance('other', meta)],
      ]);
      const acknowledged = new Map<number, string>();
      let sent = 0;
      for (let restart = 0; restart < 12; restart++) {
        const opened = await openNode({ ...FAST_MAINTENANCE, meta, engines, defaults: SMALL_SEGMENTS });
        const shard = await shardOf(opened.storage, 't');
        const appends: Promise<unknown>[] = [];
        for (let i = 0; i < 5 + random.next() * 40; i++) {
          const text = `${sent++}-${'y'.repeat(1000)}`;
          const append = shard.append([batch([text])]).then((r) => acknowledged.set(r.base, text));
          appends.push(append.catch(() => {}));
          if (random.next() < 0.1) await append.catch(() => {});
          if (random.next() < 0.05)
            await opened.storage.alterTopic('t', { engine: random.next() < 0.5 ? 'memory' : 'other' });
        }
        if (random.next() < 0.3) await opened.storage.drain();
        await opened.close();
        await Promise.all(appends);
      }
      const last = await node({ meta, engines, defaults: SMALL_SEGMENTS });
      const records = await readAll(await shardOf(last.storage, 't'));
      const byOffset = new Map(records.map((r) => [Number(r.split(':')[0]), r.slice(r.indexOf(':') + 1)]));
      expect([...byOffset.keys()], `seed ${seed}`).toEqual(Array.from({ length: records.length }, (_, i) => i));
      for (const [offset, text] of acknowledged)
        expect(byOffset.get(offset), `seed ${seed}, offset ${offset}`).toBe(text);
      const order = [...byOffset.values()].map((text) => Number(text.split('-')[0]));
      expect(order, `seed ${seed}`).toEqual([...order].sort((a, b) => a - b));
      expect(new Set(order).size, `seed ${seed}`).toBe(order.length);
    }
  });

  it('remembers idempotent producers across restarts, rolls and engines', async () => {
    const meta = new MemoryMeta();
    const engines = new Map([['memory', await openMemoryInstance('memory', meta)]]);
    let sequence = 0;
    for (let restart = 0; restart < 6; restart++) {
      const opened = await openNode({ meta, engines, defaults: SMALL_SEGMENTS });
      const shard = await shardOf(opened.storage, 't');
      if (sequence > 0) {
        const again = await shard.append([batch([value(sequence - 1)], { id: 3, sequence: sequence - 1 })]);
        expect(again).toMatchObject({ base: sequence - 1, duplicate: true });
      }
      for (let i = 0; i < 11; i++, sequence++) await shard.append([batch([value(sequence)], { id: 3, sequence })]);
      if (restart % 2 === 0) await opened.storage.drain();
      await opened.close();
    }
    const last = await node({ meta, engines });
    expect((await readAll(await shardOf(last.storage, 't'))).length).toBe(sequence);
  });

  it('remembers idempotent producers when retention has emptied the log', async () => {
    const clock = movableClock();
    const meta = new MemoryMeta();
    const engines = new Map([['memory', await openMemoryInstance('memory', meta)]]);
    const options = { ...FAST_MAINTENANCE, clock, meta, engines, defaults: { retention: { ms: 60_000, bytes: -1 } } };
    const first = await openNode(options);
    const before = await shardOf(first.storage, 't');
    await before.append([batch(['a'], { id: 7, sequence: 0 })]);
    clock.shift = 120_000;
    await expect.poll(async () => (await before.offsets()).logStart).toBe(1);
    await first.storage.drain();
    await first.close();

    const { storage } = await node(options);
    const shard = await shardOf(storage, 't');
    const again = () => shard.append([batch(['a'], { id: 7, sequence: 0 })]);
    expect(await again()).toEqual({ base: 0, next: 1, duplicate: true });
    expect(await readAll(shard)).toEqual([]);
    // once a newer segment has the producer state, the old segment is deleted
    expect(await shard.append([batch(['b'], { id: 7, sequence: 1 })])).toMatchObject({ base: 1 });
    await expect.poll(async () => (await shard.segments()).map(({ base }) => base)).toEqual([1]);
    expect(await again()).toMatchObject({ duplicate: true });
  });

  it('remembers idempotent producers despite one wrong clock', async () => {
    const { clock, jumpAlone } = memberClock(systemClock);
    const { storage } = await node({ ...FAST_MAINTENANCE, clock });
    const shard = await shardOf(storage, 't');
    const append = () => shard.append([batch(['a'], { id: 7, sequence: 0 })]);
    await append();
    jumpAlone();
    await storage.alterTopic('t', { retention: { ms: 1 } });
    await expect.poll(async () => (await shard.offsets()).logStart).toBe(1);
    expect(await append()).toMatchObject({ duplicate: true });
  });

  it('keeps no segment past retention for a producer that has been idle for a day', async () => {
    const clock = movableClock();
    const { storage } = await node({ ...FAST_MAINTENANCE, clock, defaults: { retention: { ms: 60_000, bytes: -1 } } });
    const shard = await shardOf(storage, 't');
    await shard.append([batch(['a'], { id: 7, sequence: 0 })]);
    clock.shift = 120_000;
    await expect.poll(async () => (await shard.offsets()).logStart).toBe(1);
    // an empty segment keeps the producer state
    await expect.poll(async () => (await shard.segments()).map(({ bytes }) => bytes)).toEqual([0]);
    clock.shift += 25 * 60 * 60 * 1000;
    await expect.poll(async () => (await shard.segments()).length).toBe(0);
  });
});

function keyed(key: string, text: string): Uint8Array {
  return encodeBatch([{ timestamp: 1_700_000_000_000, key: Buffer.from(key), value: Buffer.from(text) }]);
}
