import { decodeRecords, encodeBatch, forEachBatch, isStorageError, nextOffset } from '@robustmq/core';
import { isVisibleToReaders } from '@robustmq/core/internal/shard';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { afterEach, describe, expect, it } from 'vitest';
import { cases } from '../../../test/support/seeds.ts';
import { ArchiveWorld } from './archive-world.ts';

let world = null;
afterEach(() => world.close());

/** A simulated transactional producer. */
class Producer {
  sequence = 0;

  constructor(id, epoch = 0) {
    this.id = id;
    this.epoch = epoch;
  }

  async send(shard, ...values) {
    const producer = { id: this.id, epoch: this.epoch, sequence: this.sequence };
    this.sequence += values.length;
    const records = values.map((value) => ({ timestamp: 1, key: null, value: Buffer.from(value), headers: [] }));
    return shard.append([encodeBatch(records, { producer, transactional: true })]);
  }

  end(shard, outcome) {
    return shard.endTransaction({ producerId: this.id, producerEpoch: this.epoch, outcome });
  }
}

const plain = (value) => encodeBatch([{ timestamp: 1, key: null, value: Buffer.from(value), headers: [] }]);

/** Returns the values that a read-committed consumer sees. */
async function readCommitted(shard) {
  const found = [];
  for (let at = (await shard.offsets()).logStart; ;) {
    const read = await shard.read(at, { maxBytes: 500, isolation: 'stable' });
    for (const chunk of read.chunks)
      forEachBatch(chunk, (header, from) => {
        if (nextOffset(header) <= at || !isVisibleToReaders(header, read)) return;
        for (const { value } of decodeRecords(chunk.subarray(from, from + header.bytes))) found.push(`${value}`);
      });
    if (read.next === at) return found;
    at = read.next;
  }
}

describe('Transactions', () => {
  it('do not make a stable read keep the memory of the records behind them', async () => {
    world = await ArchiveWorld.open({ segment: { bytes: 100_000, ms: 60_000 } });
    const shard = await world.shard();
    await shard.append([plain('stable')]);
    await new Producer(1).send(shard, 'x'.repeat(3000));
    // the first is served from the open segment's memory, and the second after it was sealed
    const recent = await shard.read(0, { maxBytes: 1_000_000, isolation: 'stable' });
    await shard.log.rollNow();
    const sealed = await shard.read(0, { maxBytes: 1_000_000, isolation: 'stable' });
    for (const { chunks, bytes, next } of [recent, sealed])
      expect([next, chunks[0].buffer.byteLength]).toEqual([1, bytes]);
  });

  it('block later records while open, become visible on commit, and stay hidden on abort', async () => {
    world = await ArchiveWorld.open({});
    const shard = await world.shard();
    const [one, two] = [new Producer(1), new Producer(2)];
    await one.send(shard, 'a', 'b');
    await two.send(shard, 'x');
    await shard.append([plain('p')]);
    expect(await readCommitted(shard)).toEqual([]);
    expect(await shard.offsets()).toMatchObject({ committed: 4, lastStable: 0 });
    await two.end(shard, 'abort');
    await one.end(shard, 'commit');
    expect(await readCommitted(shard)).toEqual(['a', 'b', 'p']);
    expect(await shard.offsets()).toMatchObject({ committed: 6, lastStable: 6 });
  });

  it('end once: a repeated end writes nothing, and ends and batches from an older epoch are rejected', async () => {
    world = await ArchiveWorld.open({});
    const shard = await world.shard();
    const old = new Producer(1);
    await old.send(shard, 'a');
    await Promise.all([old.end(shard, 'commit'), old.end(shard, 'commit')]);
    expect((await shard.offsets()).committed).toBe(2);
    await new Producer(1, 1).end(shard, 'abort');
    for (const late of [old.send(shard, 'late'), old.end(shard, 'commit')])
      await expect(late).rejects.toSatisfy((error) => isStorageError(error, 'PRODUCER_FENCED'));
    expect(await readCommitted(shard)).toEqual(['a']);
  });

  it('that are numbered ignore a late end or batch from an earlier transaction, even after a restart', async () => {
    world = await ArchiveWorld.open({});
    const end = async (transaction, outcome) =>
      (await world.shard()).endTransaction({ producerId: 1, producerEpoch: 0, outcome, transaction });
    const send = async (transaction, sequence, value) => {
      const options = { producer: { id: 1, epoch: 0, sequence }, transactional: true };
      return (await world.shard()).append(
        [encodeBatch([{ timestamp: 1, key: null, value: Buffer.from(value) }], options)],
        { transaction },
      );
    };
    await send(1, 0, 'a');
    await end(1, 'commit');
    await end(2, 'abort');
    await world.restart();
    await expect(send(2, 1, 'late')).rejects.toMatchObject({ code: 'TRANSACTION_STATE' });
    await send(3, 1, 'b');
    await world.restart();
    await end(1, 'commit');
    expect(await readCommitted(await world.shard())).toEqual(['a']);
    await end(2, 'abort');
    await end(3, 'commit');
    expect(await readCommitted(await world.shard())).toEqual(['a', 'b']);
  });

  it('commit with commitFrom only if they began at that offset', async () => {
    world = await ArchiveWorld.open({});
    const shard = await world.shard();
    const producer = new Producer(1);
    await producer.send(shard, 'a');
    await producer.end(shard, { commitFrom: 0 });
    await producer.send(shard, 'b');
    await producer.end(shard, { commitFrom: 0 });
    expect(await readCommitted(shard)).toEqual(['a']);
  });

  it('wake a read-committed reader when they end, not on later appends', async () => {
    world = await ArchiveWorld.open({});
    const shard = await world.shard();
    const { storage } = world.node;
    const producer = new Producer(1);
    await producer.send(shard, 'a');
    const events = [];
    const position = { shard, from: 0, isolation: 'stable' };
    const waits = [
      storage.wait([position], { maxWaitMs: 10_000 }).then(() => events.push('woken')),
      shard.read(0, { maxBytes: 1, maxWaitMs: 10_000, isolation: 'stable' }).then(() => events.push('read')),
    ];
    await shard.append([plain('p')]);
    await shard.append([plain('p')]);
    events.push('written');
    await producer.end(shard, 'commit');
    await Promise.all(waits);
    expect(events[0]).toBe('written');
  });

  it('match a model across restarts, archiving and merging: open ones are not moved and aborted ones are not visible', async () => {
    for (let seed = 1; seed <= cases(12); seed++) {
      const random = new SeededRandom(seed);
      world = await ArchiveWorld.open({
        archive: { to: 'cold', after: 1, keepLocal: 0 },
        segment: { bytes: 1500, ms: 3_600_000 },
      });
      // each offset's value and transaction outcome
      const log = [];
      const producers = Array.from({ length: 4 }, (_, id) => new Producer(id));
      const open = new Map();
      for (let step = 0; step < 150; step++) {
        const shard = await world.shard();
        const producer = producers[Math.floor(random.next() * producers.length)];
        const chance = random.next();
        if (chance < 0.5) {
          const value = `${seed}.${step}`;
          await producer.send(shard, value);
          const entry = { value, ending: undefined };
          log.push(entry);
          open.set(producer.id, [...(open.get(producer.id) ?? []), entry]);
        } else if (chance < 0.8) {
          const ending = random.next() < 0.5 ? 'commit' : 'abort';
          await producer.end(shard, ending);
          for (const entry of open.get(producer.id) ?? []) entry.ending = ending;
          open.delete(producer.id);
        } else if (chance < 0.9) {
          await shard.append([plain(`p${step}`)]);
          log.push({ value: `p${step}`, ending: 'commit' });
        } else if (chance < 0.96) {
          world.clock.shift += 1000;
          await world.rounds(2);
        } else await world.restart();
        const undecided = log.findIndex(({ ending }) => ending === undefined);
        const decided = undecided < 0 ? log : log.slice(0, undecided);
        const expected = decided.filter(({ ending }) => ending === 'commit').map(({ value }) => value);
        expect(await readCommitted(await world.shard()), `seed ${seed}, step ${step}`).toEqual(expected);
      }
      await world.close();
    }
  }, 60_000);
});
