import { encodeBatch, MAX_STATE_BYTES, readHeader } from '@robustmq/core';
import { describe, expect, it, onTestFinished } from 'vitest';
import { MAX_OPEN_TRANSACTIONS } from '../../src/shard/state/open-transactions.ts';
import { ShardState } from '../../src/shard/state/shard-state.ts';
import { ArchiveWorld } from '../storage/archive-world.ts';

const MINUTE = 60_000;
const NOW = 1_800_000_000_000;

function batch(id: number, { epoch = 0, sequence = 0, timestamp = NOW, transactional = false } = {}) {
  return encodeBatch([{ timestamp, key: null, value: null }], { producer: { id, epoch, sequence }, transactional });
}

const BYTES = batch(0);
const header = (producerId: number, fields = {}) => ({ ...readHeader(BYTES, 0), producerId, ...fields });
const reopened = (state: ShardState, now = NOW) => ShardState.decode(state.encode(now), 'test');

describe('Producer state', () => {
  it('keeps every field of a producer that thousands of others have followed', () => {
    const state = new ShardState();
    const id = Number.MAX_SAFE_INTEGER;
    const batches = [2 ** 31 - 9, 2 ** 31 - 5, 2 ** 31 - 1, 3, 20].map((baseSequence, i) =>
      header(id, { producerEpoch: 32_767, baseSequence, lastOffsetDelta: 3, baseOffset: 2 ** 50 + 1000 * i }),
    );
    for (const one of batches) state.apply(one, BYTES, 0, NOW);
    state.producers.recordEndedTransaction(id, 2 ** 40);
    const before = state.describe(id);
    for (let other = 1; other <= 6000; other++) state.apply(header(other), BYTES, 0, NOW);
    const { producers } = reopened(state);
    expect([reopened(state).describe(id), producers.describe(undefined).length]).toEqual([before, 6001]);
    for (const one of batches)
      expect(producers.check(one)).toEqual({ kind: 'duplicate', base: one.baseOffset, next: one.baseOffset + 4 });
    expect(() => producers.check(header(id))).toThrow(/the current epoch is 32767/);
    expect(reopened(state, NOW + 1439 * MINUTE).producers.size).toBe(6001);
    expect(reopened(state, NOW + 1440 * MINUTE).producers.size).toBe(0);
  });

  it('fits in a segment, and keeps open transactions, even if a copied log has too many producers', () => {
    const state = new ShardState();
    const { attributes } = readHeader(batch(0, { transactional: true }), 0);
    for (let id = 1; id <= MAX_OPEN_TRANSACTIONS; id++) state.apply(header(id, { attributes }), BYTES, 0, NOW);
    for (let id = 2 ** 50; id < 2 ** 50 + 15_000; id++) {
      for (let i = 0; i < 5; i++)
        state.apply(header(id, { baseSequence: i * 2 ** 28, baseOffset: i * 2 ** 48 }), BYTES, 0, NOW);
      state.producers.recordEndedTransaction(id, 2 ** 40);
    }
    expect(state.encode(NOW).length).toBeLessThanOrEqual(MAX_STATE_BYTES);
    expect(reopened(state).producers.check(header(1))).toMatchObject({ kind: 'duplicate' });
  });
});

describe('A shard with many short-lived producers', () => {
  async function open() {
    const world = await ArchiveWorld.open({});
    onTestFinished(() => world.close());
    await world.node.storage.createTopic('t');
    const send = async (id: number, sequence = 0) =>
      (await world.shard()).append([batch(id, { sequence, timestamp: Math.floor(world.clock.wall()) })]);
    /** One batch from each producer. @returns the first producer that is refused, or `end` */
    const sendFrom = async (first: number, end: number) => {
      for (let id = first; id < end; id += 200) {
        const results = await Promise.allSettled(Array.from({ length: 200 }, (_, at) => send(id + at)));
        const refused = results.findLastIndex(({ status }) => status === 'rejected');
        if (refused >= 0) return id + refused;
      }
      return end;
    };
    return { world, send, sendFrom };
  }

  it('stores a retry once after 20,000 other producers, a restart and 23 hours', async () => {
    const { world, send, sendFrom } = await open();
    expect(await sendFrom(0, 20_000)).toBe(20_000);
    await (await world.shard()).log.rollNow();
    await send(20_000);
    world.clock.shift += 23 * 60 * MINUTE;
    await world.restart();
    expect(await send(0)).toMatchObject({ base: 0, duplicate: true });
    expect(await send(0, 1)).toMatchObject({ base: 20_001, duplicate: false });
  });

  it('makes a new producer wait, instead of forgetting one that may still retry', async () => {
    const { world, send, sendFrom } = await open();
    const refused = await sendFrom(0, 80_000);
    expect(refused).toBeGreaterThan(40_000);
    let id = 100_000;
    while (id < 102_000 && (await send(id).catch(() => undefined))) id++;
    world.clock.shift += 9 * MINUTE;
    await expect(send(id)).rejects.toMatchObject({ code: 'BACKPRESSURE', retryable: true });
    expect(await send(0)).toMatchObject({ base: 0, duplicate: true });
    expect(await send(1, 1)).toMatchObject({ duplicate: false });
    // as for an MQTT message of QoS 2, or a delayed one
    const inTransaction = batch(150_000, { transactional: true, timestamp: Math.floor(world.clock.wall()) });
    expect(await (await world.shard()).append([inTransaction])).toMatchObject({ duplicate: false });

    // a recovery does not make the producers recent again
    world.clock.shift += 2 * MINUTE;
    await world.restart();
    expect(await sendFrom(200_000, 210_000)).toBe(210_000);
    expect(await send(1, 1)).toMatchObject({ duplicate: true });
  }, 30_000);
});
