import { decodeRecords, encodeBatch, forEachBatch, systemClock, systemRandom } from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, onTestFinished, test, vi } from 'vitest';
import { openMemoryInstance, openNode } from '../../../core/test/storage/harness.ts';
import { openOn } from './instance.ts';
import { MemoryStore } from './memory-store.ts';

const RECORD_BYTES = 100_000;
const POLL = { timeout: 20_000 };
const NOW = Date.now();
const batchOf = (at: number) =>
  encodeBatch([{ timestamp: NOW + at, key: null, value: Buffer.alloc(RECORD_BYTES, at) }], {
    producer: { id: at, epoch: 0, sequence: 0 },
  });

async function valuesOf(shard): Promise<number[]> {
  const { logStart, committed } = await shard.offsets();
  const values = [];
  for (let from = logStart; from < committed;) {
    const { chunks, next } = await shard.read(from, { maxBytes: 1_000_000 });
    for (const chunk of chunks)
      forEachBatch(chunk, (_, at) => void values.push(decodeRecords(chunk.subarray(at))[0].value[0]));
    from = next;
  }
  return values;
}

test.each([
  { shared: false, isInterrupted: false },
  { shared: true, isInterrupted: true },
])('a store without room for a copy frees what a lower retention trims, %j', async ({ shared, isInterrupted }) => {
  const store = new MemoryStore({ maxValueBytes: 30_000 });
  const storedRecords = () =>
    Math.floor(store.entries.reduce((sum, [, value]) => sum + value.length, 0) / RECORD_BYTES);
  const meta = new MemoryMeta();
  const options = { clock: systemClock, random: systemRandom, shared, instance: 'db', config: {} };
  const db = await openOn(store, (call) => call(), options);
  const engines = new Map([
    ['memory', await openMemoryInstance('memory', meta)],
    ['db', db],
  ]);
  const open = async () =>
    (
      await openNode({
        meta,
        engines,
        defaults: { engine: 'db' },
        tuning: { maintenanceIntervalMs: 20, deleteGraceMs: 0 },
      })
    ).storage;
  let storage = await open();
  onTestFinished(() => storage.close().then(() => db.close()));
  const topic = await storage.createTopic('t');
  const shard = () => storage.shard(topic, 0);
  const sealed = async () => (await shard().segments()).filter(({ state }) => state === 'SEALED');
  for (let at = 0; at < 20; at++) await shard().append([batchOf(at)]);
  store.isFull = true;
  await expect(shard().append([batchOf(20)])).rejects.toMatchObject({ code: 'DISK_FULL' });

  for (const kept of [15, 3]) {
    const spy = vi.spyOn(store, 'batch');
    // as in a crash, Meta does not learn of what the store has done
    if (isInterrupted)
      spy.mockImplementation(async (changes, condition) => {
        const result = await MemoryStore.prototype.batch.call(store, changes, condition);
        if (storedRecords() === kept && changes[0].type === 'del') throw new Error('the reply was lost');
        return result;
      });
    await storage.alterTopic('t', { retention: { bytes: kept * RECORD_BYTES } });
    await expect.poll(storedRecords, POLL).toBe(kept);
    await storage.close();
    spy.mockRestore();
    storage = await open();
    await expect
      .poll(
        async () =>
          (await shard().segments()).reduce((sum, { state, bytes }) => sum + (state === 'DELETING' ? 0 : bytes), 0),
        POLL,
      )
      .toBe(kept * batchOf(0).length);
    expect(await valuesOf(shard())).toEqual([...Array(20).keys()].slice(-kept));
  }

  store.isFull = false;
  await expect.poll(() => db.health.status, POLL).toBe('ok');
  expect(await shard().append([batchOf(0)])).toMatchObject({ base: 0, duplicate: true });
  await storage.alterTopic('t', { engine: 'memory' });
  await expect.poll(async () => (await sealed())[0].instance, POLL).toBe('memory');
  expect(await valuesOf(shard())).toEqual([17, 18, 19]);
});

test('a transaction that is open when the store fills can commit, and is then trimmed', async () => {
  const store = new MemoryStore();
  const meta = new MemoryMeta();
  const db = await openOn(store, (call) => call(), {
    clock: systemClock,
    random: systemRandom,
    instance: 'db',
    config: {},
  });
  const engines = new Map([['db', db]]);
  const { storage } = await openNode({
    meta,
    engines,
    defaults: { engine: 'db' },
    tuning: { maintenanceIntervalMs: 20 },
  });
  onTestFinished(() => storage.close().then(() => db.close()));
  const shard = storage.shard(await storage.createTopic('t'), 0);
  const record = { timestamp: NOW, key: null, value: Buffer.alloc(RECORD_BYTES) };
  const send = (sequence) =>
    shard.append([encodeBatch([record], { producer: { id: 1, epoch: 0, sequence }, transactional: true })]);
  for (const sequence of [0, 1, 2]) await send(sequence);
  store.isFull = true;
  await expect(send(3)).rejects.toMatchObject({ code: 'DISK_FULL' });
  await shard.endTransaction({ producerId: 1, producerEpoch: 0, outcome: 'commit' });
  expect((await shard.offsets()).lastStable).toBe(4);
  await storage.alterTopic('t', { retention: { bytes: RECORD_BYTES } });
  await expect.poll(() => store.entries.filter(([, value]) => value.length > RECORD_BYTES), POLL).toHaveLength(1);
});
