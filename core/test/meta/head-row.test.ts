import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, onTestFinished, test } from 'vitest';
import { HeadRow } from '../../src/meta/head-row.ts';
import { rowCodec } from '../../src/meta/row.ts';
import { silentLogger } from '../../src/runtime/system.ts';

const TIMEOUT_MS = 1000;
const codec = rowCodec<object>('t', 1, (json) => json);

async function open() {
  const [meta, clock, random] = [new MemoryMeta(), new VirtualClock(), new SeededRandom(1)];
  const counts = { reads: 0 };
  const read = () => {
    counts.reads++;
    return meta.get('0');
  };
  const head = new HeadRow({ key: '0', clock, timeoutMs: TIMEOUT_MS, read });
  const rows = await head.follow({ meta, prefix: '', codec, clock, random, logger: silentLogger });
  onTestFinished(() => rows.close());
  const put = (key: string) =>
    meta.commit({ id: random.uuid(), puts: ['0', key].map((one) => ({ key: one, value: codec.encode({}) })) });
  return { head, rows, clock, counts, put };
}

test('concurrent callers catch up with earlier commits through one read', async () => {
  const { head, rows, counts, put } = await open();
  await put('a');
  expect(await Promise.all([head.catchUp(), head.catchUp()])).toEqual([true, true]);
  expect(head.revision).toBeGreaterThan(0);
  expect(rows.revisionOf('a')).toBe(head.revision);
  expect(counts.reads).toBe(1);
});

test('a wait for a revision ends when the watch delivers it', async () => {
  const { head, clock, put } = await open();
  const reached = head.reach(head.revision + 1);
  await put('a');
  expect(await reached).toBe(true);
  expect(clock.pending).toBe(0);
});

test('a wait for a revision that never arrives fails at the timeout, or when closed', async () => {
  const { head, clock } = await open();
  const timedOut = head.reach(100);
  await clock.advance(TIMEOUT_MS);
  expect(await timedOut).toBe(false);
  const closed = head.reach(100);
  head.close();
  expect(await closed).toBe(false);
});
