import type { SegmentWriter, StorageEngine } from '@robustmq/core';
import { expect, test, vi } from 'vitest';
import { isFullRun } from '../../../test/support/seeds.ts';
import { batch } from './batches.ts';
import { errorWithCode, MemoryDisk } from './memory-disk.ts';
import { openInMemory } from './memory-engine.ts';

vi.mock('../src/wal/wal-worker.ts', () => import('./inline-wal-worker.ts'));

/** Large enough to be stored in its own file. */
const STATE = Buffer.alloc(700, 3);
const CONFIG = { writeBackBytes: 4096, checkpointBytes: 16_384 };

/** The acknowledged state of a segment. */
interface Acked {
  readonly payloadBytes: number;
  end: number;
  epoch: number;
  isSealed: boolean;
  /** `undefined` if a deletion was requested and its outcome is unknown. */
  isDeleted: boolean | undefined;
}

/** Runs a workload on several segments, continuing past any failure. */
async function runWorkload(engine: StorageEngine): Promise<Map<string, Acked>> {
  const all = new Map<string, Acked>();
  const fill = async (id: string, count: number, payloadBytes: number): Promise<SegmentWriter | undefined> => {
    const writer = await engine.create(id, { base: 0, epoch: 1, config: {}, state: STATE }).catch(ignoreCodedError);
    if (writer === undefined) return undefined;
    const acked: Acked = { payloadBytes, end: 0, epoch: 1, isSealed: false, isDeleted: false };
    all.set(id, acked);
    for (let i = 0; i < count; i++) {
      const base = acked.end;
      const appended = await writer.append([batch(base, payloadBytes)], { base }).catch(ignoreCodedError);
      if (appended !== undefined) acked.end = appended.next;
    }
    return writer;
  };
  const recover = async (id: string, epoch: number): Promise<void> => {
    const recovered = await engine.recover(id, { epoch }).catch(ignoreCodedError);
    const acked = all.get(id);
    if (recovered !== undefined && acked !== undefined) Object.assign(acked, { epoch, isSealed: true });
  };
  await fill('a', 6, 1000);
  const b = await fill('b', 3, 3000);
  if ((await b?.seal().catch(ignoreCodedError)) !== undefined) Object.assign(all.get('b') ?? {}, { isSealed: true });
  await fill('c', 2, 5000);
  const c = all.get('c');
  if (c !== undefined) {
    c.isDeleted = undefined;
    await engine.delete('c').then(() => {
      c.isDeleted = true;
    }, ignoreCodedError);
  }
  await fill('d', 2, 200);
  await recover('d', 4);
  await fill('e', 4, 9000);
  await recover('b', 6);
  await fill('f', 3, 9000);
  for (let i = 0; i < 10; i++) await new Promise((resolve) => setImmediate(resolve));
  return all;
}

function ignoreCodedError(error: unknown): undefined {
  if ((error as { code?: unknown }).code === undefined) throw error;
  return undefined;
}

async function expectAcknowledgedData(all: ReadonlyMap<string, Acked>, disk: MemoryDisk, when: string): Promise<void> {
  const { engine } = await openInMemory(disk, { config: CONFIG });
  for (const [id, { payloadBytes, end, epoch, isSealed, isDeleted }] of all) {
    const what = `${id}, ${when}`;
    if (isDeleted === undefined) continue;
    if (isDeleted) {
      await expect(engine.openReader(id), what).rejects.toMatchObject({ code: 'SEGMENT_UNKNOWN' });
      continue;
    }
    if (isSealed) expect((await engine.openReader(id)).offsets().sealed, what).toBe(true);
    if (epoch > 1)
      await expect(engine.recover(id, { epoch: epoch - 1 }), what).rejects.toMatchObject({ code: 'FENCED' });
    const found = await engine.recover(id, { epoch: 9 });
    expect(found.end, what).toBeGreaterThanOrEqual(end);
    const reader = await engine.openReader(id);
    const expected = Buffer.concat(Array.from({ length: found.end }, (_, base) => batch(base, payloadBytes)));
    expect(expected.equals((await reader.read(0, { maxBytes: 1 << 24 })).bytes), what).toBe(true);
    expect(STATE.equals(await reader.state()), what).toBe(true);
  }
  await engine.close();
  expect(disk.openHandles, when).toBe(0);
}

// Injects the failure at every seventh step, or at every fourteenth in `npm test`, to save time.
test.each([
  ['EIO', 1, 0],
  ['EIO', 3, 0],
  ['ENOSPC', 1, 0],
  ['EIO', 2, 4096],
  ['ENOSPC', 2, 4096],
])(
  'whichever step fails with %s (%i times in a row, directWriteBytes %i), acknowledged data survives a crash and a close',
  async (code, times, directWriteBytes) => {
    for (let failing = times; ; failing += isFullRun ? 7 : 14) {
      const disk = new MemoryDisk();
      const { engine } = await openInMemory(disk, { config: { ...CONFIG, directWriteBytes } });
      let steps = 0;
      let failed: string | undefined;
      disk.fault = (call) => {
        const step = steps++;
        if (step < failing || step >= failing + times) return undefined;
        failed ??= call;
        return errorWithCode(code);
      };
      const all = await runWorkload(engine);
      disk.fault = () => undefined;
      const left = disk.copy();
      await engine.close();
      if (failed === undefined) break;
      await expectAcknowledgedData(all, left, `crashed after step ${failing}, ${failed}`);
      await expectAcknowledgedData(all, disk, `closed after step ${failing}, ${failed}`);
    }
  },
);
