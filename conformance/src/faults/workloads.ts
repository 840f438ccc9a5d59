import { encodeBatch, type SegmentWriter, systemClock } from '@robustmq/core';
import { BASE_TIMESTAMP, batch, withBaseOffset } from '../batches.ts';
import type { Stage } from './recording.ts';

/**
 * Exercises every kind of write: concurrent appends of many sizes, a seal, an ingest and a deletion. Then the process
 * dies, a second one recovers, writes and is closed, and a third one continues.
 */
export function mixedWorkload(appends: boolean): (stage: Stage) => Promise<void> {
  return async (stage) => {
    const { actor } = stage;
    await stage.start();
    if (appends) {
      const a = await actor.create('a', { base: 0, epoch: 1 });
      const b = await actor.create('b', { base: 1000, epoch: 1 });
      await actor.append('a', a, [batch({ tag: 'first', base: 0 })]);
      const running: Promise<void>[] = [];
      for (const [i, valueBytes] of [10, 700, 5000, 300].entries()) {
        const { end: atA } = a.offsets();
        running.push(actor.append('a', a, consecutiveBatches(`a${i}`, atA, 1 + (i % 3), valueBytes)));
        running.push(actor.append('b', b, consecutiveBatches(`b${i}`, b.offsets().end, 2, 200)));
        if (i === 1) {
          await Promise.all(running);
          await actor.checkpoint('a', a, 40);
        }
      }
      await Promise.all(running);
      await actor.seal('b', b);
      await actor.checkpoint('a', a, 6000);
      await actor.append('a', a, [batch({ tag: 'large', base: a.offsets().end, valueBytes: 80_000 })]);
    }
    await actor.ingest('c', { base: 50, end: 60, epoch: 1, uid: 'c-1' }, ingestBatches('c', 50));
    if (appends) {
      const d = await actor.create('d', { base: 7, epoch: 1 });
      await actor.append('d', d, consecutiveBatches('d', 7, 2, 100));
      await actor.delete('d');
      // usually still being written out when the process dies
      const a = await actor.create('a2', { base: 0, epoch: 1 });
      await actor.append('a2', a, consecutiveBatches('a2', 0, 2, 3000));
    }
    await stage.abandon();

    await stage.start();
    if (appends) {
      const end = await actor.recover('a', 2);
      const e = await actor.create('e', { base: end, epoch: 2 });
      await Promise.all(
        [0, 1, 2].map((i) => actor.append('e', e, consecutiveBatches(`e${i}`, e.offsets().end, 1, 400 * i))),
      );
      await actor.checkpoint('e', e, 6000);
      await actor.recover('a2', 2);
      // already sealed, so only the epoch changes
      await actor.recover('b', 2);
    }
    await actor.delete('c');
    await actor.ingest('f', { base: 0, end: 10, epoch: 1, uid: 'f-1' }, ingestBatches('f', 0));
    await stage.close();

    await stage.start();
    if (appends) {
      await actor.recover('e', 3);
      const g = await actor.create('g', { base: 5, epoch: 3 });
      await actor.append('g', g, consecutiveBatches('g', 5, 2, 50));
      await actor.seal('g', g);
      await actor.delete('b');
    }
    await stage.close();
  };
}

/** Some sequential appends, then two concurrent ones with values of `valueBytes`. Then the process dies. */
export function appendUntilKilled(valueBytes: number): (stage: Stage) => Promise<void> {
  return async ({ actor, start, abandon }) => {
    await start();
    const a = await actor.create('a', { base: 0, epoch: 1 });
    const b = await actor.create('b', { base: 100, epoch: 1 });
    await actor.append('a', a, consecutiveBatches('a', 0, 2, 100));
    await actor.append('b', b, consecutiveBatches('b', 100, 1, 300));
    const last = [
      consecutiveBatches('last', a.offsets().end, 1, valueBytes),
      consecutiveBatches('last', b.offsets().end, 1, valueBytes),
    ] as const;
    await Promise.all([actor.append('a', a, last[0]), actor.append('b', b, last[1])]);
    await abandon();
  };
}

/** Writes identical sealed segments and closes the engine. */
export function identicalSealedSegments(count: number, appends: boolean): (stage: Stage) => Promise<void> {
  return async ({ actor, start, close }) => {
    await start();
    for (let i = 0; i < count; i++) {
      const id = `s${i}`;
      if (!appends || i === 0)
        await actor.ingest(id, { base: 50, end: 60, epoch: 1, uid: id }, ingestBatches(id, 50, 300));
      else {
        const writer = await actor.create(id, { base: 50, epoch: 1 });
        for (let n = 0; n < 3; n++)
          await actor.append(id, writer, consecutiveBatches(`${id}-${n}`, writer.offsets().end, 1, 60));
        await actor.seal(id, writer);
      }
    }
    // long enough to be read through an index; filled with zeros, which are not flipped
    await actor.ingest('long', { base: 0, end: ZERO_BATCHES, epoch: 1, uid: 'long' }, zeroBatches());
    await close();
  };
}

const ZERO_BATCHES = 6;

function zeroBatches(): Uint8Array[] {
  return Array.from({ length: ZERO_BATCHES }, (_, i) =>
    withBaseOffset(
      i,
      encodeBatch([{ key: null, value: Buffer.alloc(70_000), headers: [], timestamp: BASE_TIMESTAMP + i }]),
    ),
  );
}

/** Ingests and deletes with no segment open, so the engine's log can only hold the deletion. Then the process dies. */
export async function ingestAndDelete({ actor, start, abandon }: Stage): Promise<void> {
  await start();
  for (const id of ['x', 'y']) await actor.ingest(id, { base: 50, end: 60, epoch: 1, uid: id }, ingestBatches(id, 50));
  await actor.delete('x');
  await abandon();
}

/** Open segments whose appends were acknowledged one by one. The process dies after a short idle period. */
export async function idleOpenSegments({ actor, start, abandon }: Stage): Promise<void> {
  await start();
  const ids = ['a', 'b', 'c'];
  const writers = new Map<string, SegmentWriter>();
  for (const id of ids) writers.set(id, await actor.create(id, { base: 20, epoch: 1 }));
  for (let n = 0; n < 3; n++)
    for (const [id, writer] of writers)
      await actor.append(id, writer, consecutiveBatches(`${id}-${n}`, writer.offsets().end, 1, 60));
  // an engine marks the end of its durable data within 50 ms
  await new Promise<void>((resolve) => systemClock.timer(IDLE_MS, resolve));
  await abandon();
}

const IDLE_MS = 300;

/** Consecutive batches of one or two records. */
export function consecutiveBatches(tag: string, base: number, count: number, valueBytes: number): Uint8Array[] {
  let next = base;
  return Array.from({ length: count }, (_, i) => {
    const records = 1 + (i % 2);
    const made = batch({
      tag: `${tag}-${i}`,
      base: next,
      records,
      valueBytes: valueBytes + 40,
      timestamps: [BASE_TIMESTAMP + next],
    });
    next += records;
    return made;
  });
}

/** Ten offsets in three chunks. */
export function ingestBatches(tag: string, base: number, valueBytes = 9000): Uint8Array[] {
  return [
    batch({ tag: `${tag}0`, base, records: 4, valueBytes: 100 }),
    batch({ tag: `${tag}1`, base: base + 4, records: 2, valueBytes }),
    batch({ tag: `${tag}2`, base: base + 6, records: 4, valueBytes: 40 }),
  ];
}
