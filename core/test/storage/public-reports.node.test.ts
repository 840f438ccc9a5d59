/** Regression tests for log bugs reported in other brokers, named by Kafka issue or GitHub issue number. */
import { encodeBatch } from '@robustmq/core';
import { afterEach, describe, expect, test } from 'vitest';
import { ArchiveWorld, MINUTE } from './archive-world.ts';
import { consume } from './consume.ts';

let world = null;
afterEach(() => world.close());

/** Writes one segment. Each string is `key=value`, or `key` for a tombstone. */
async function writeSegment(texts, { timestamp = 1, ...options } = {}) {
  const records = texts.map((text) => {
    const [key, value = null] = text.split('=').map((part) => Buffer.from(part));
    return { timestamp, key, value };
  });
  const shard = await world.shard();
  await shard.append([encodeBatch(records, options)]);
  await shard.log.rollNow();
}

async function advanceAndRunMaintenance() {
  world.clock.shift += 11 * MINUTE;
  await world.rounds();
}

describe('compaction', () => {
  const COMPACT = { cleanup: 'compact', minDirtyRatio: 0, deleteRetentionMs: 0 };
  /** The newest segment is never compacted, so this appends a filler segment, which `read` filters out. */
  async function compact() {
    // tombstones are dropped in the second pass
    for (let pass = 0; pass < 3; pass++) {
      await writeSegment(['last=last']);
      await advanceAndRunMaintenance();
    }
  }
  const read = async () => (await world.read()).filter((record) => !record.endsWith(':last'));

  test('KAFKA-8351: does not reveal an aborted transaction that spans segments', async () => {
    world = await ArchiveWorld.open(COMPACT);
    await writeSegment(['a=kept']);
    for (const [sequence, text] of ['a=aborted', 'b=aborted'].entries())
      await writeSegment([text], { producer: { id: 7, epoch: 0, sequence }, transactional: true });
    await advanceAndRunMaintenance();
    await (await world.shard()).endTransaction({ producerId: 7, producerEpoch: 0, outcome: 'abort' });
    await writeSegment(['c=kept']);
    for (let round = 0; round < 3; round++) {
      await advanceAndRunMaintenance();
      await world.restart();
      expect(Object.fromEntries((await consume(await world.shard())).newest)).toEqual({ a: 'kept', c: 'kept' });
    }
    expect((await read()).filter((record) => record.includes('aborted'))).toEqual([]);
  });

  test('KAFKA-9133: continues after the log start moves into the open segment', async () => {
    world = await ArchiveWorld.open(COMPACT);
    await writeSegment(['a=0']);
    const shard = await world.shard();
    await shard.append([encodeBatch([1, 2].map(() => ({ timestamp: 1, key: Buffer.from('b'), value: Buffer.of() })))]);
    await shard.trim(2);
    await advanceAndRunMaintenance();
    await writeSegment(['b=3', 'c=4']);
    await compact();
    expect(await read()).toEqual(['3:3', '4:4']);
  });

  test('apache/pulsar#20980: keeps the other records of a batch with a tombstone', async () => {
    world = await ArchiveWorld.open(COMPACT);
    await writeSegment(['a=0', 'b', 'c=2']);
    await writeSegment(['d=3', 'c']);
    await compact();
    expect(await read()).toEqual(['0:0', '3:3']);
  });

  test('apache/pulsar#6795: leaves no reader stuck when every key was deleted', async () => {
    world = await ArchiveWorld.open(COMPACT);
    await writeSegment(['a=0', 'b=1']);
    await writeSegment(['a', 'b']);
    await compact();
    await world.restart();
    expect(await read()).toEqual([]);
    await writeSegment(['a=7']);
    expect(await read()).toEqual(['7:7']);
  });

  test('apache/pulsar#24791: does not keep a key beyond the retention', async () => {
    world = await ArchiveWorld.open({
      ...COMPACT,
      cleanup: 'compact,delete',
      retention: { ms: 40 * MINUTE, bytes: -1 },
    });
    await writeSegment(['a=0', 'a=1']);
    await compact();
    expect(await read()).toEqual(['1:1']);
    await compact();
    expect(await read()).toEqual([]);
  });
});

describe('in an archived log', () => {
  async function openArchivedLog(...timestamps) {
    world = await ArchiveWorld.open({ archive: { to: 'cold', after: 1, keepLocal: 0 } });
    for (const timestamp of timestamps) await writeSegment(['k=v', 'k=v'], { timestamp });
    await advanceAndRunMaintenance();
    expect((await world.chain()).join()).toMatch(/^0-\d+ cold/);
  }
  const offsetAt = async (timestamp) => (await (await world.shard()).offsetForTimestamp(timestamp))?.offset;

  test('AutoMQ/automq#2038: the newest timestamp is found after a restart', async () => {
    await openArchivedLog(10, 20);
    await (await world.shard()).append([encodeBatch([{ timestamp: 30, key: null, value: null }])]);
    await world.restart();
    expect([await offsetAt(20), await offsetAt(30), await offsetAt(31)]).toEqual([2, 4, undefined]);
  });

  test('AutoMQ/automq#3609: a lookup by timestamp skips deleted records and continues in later segments', async () => {
    await openArchivedLog(50, 10, 60);
    await (await world.shard()).trim(3);
    expect([await offsetAt(5), await offsetAt(40)]).toEqual([3, 4]);
  });

  test('AutoMQ/automq#1222: an emptied shard continues at its end offset after a crash', async () => {
    await openArchivedLog(10, 20);
    await (await world.shard()).trim(4);
    await advanceAndRunMaintenance();
    world.steps.crashed = true;
    await world.restart();
    expect(await (await world.shard()).offsets()).toMatchObject({ logStart: 4, committed: 4 });
    await writeSegment(['k=new']);
    expect(await world.read()).toEqual(['4:new']);
  });
});
