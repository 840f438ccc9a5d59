/** Tests core's checkpoints, which are stored in the log, in the store's own checkpoint, or in a file. */
import { readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { batch, create, open, snapshot, temporaryDirectory } from './harness.ts';

/**
 * Writes a segment with a checkpoint, then `logBytes` to another segment so that log files can be reused, and simulates
 * a kill.
 */
async function killedAfter(logBytes, stateBytes) {
  const dir = await temporaryDirectory();
  const { engine } = await open(dir);
  onTestFinished(() => engine.close());
  const writer = await create(engine, 'kept');
  await writer.append([batch(0, 500)], { base: 0 });
  await writer.append([batch(1, 500)], { base: 1 });
  const checkpoint = { at: 2, state: Buffer.alloc(stateBytes, 'state') };
  await writer.checkpoint(checkpoint);
  await writer.append([batch(2, 500)], { base: 2 });
  const other = await create(engine, 'other');
  for (let base = 0; base * 50_000 < logBytes; base++) {
    await other.ready(60_000);
    await other.append([batch(base, 50_000)], { base });
  }
  return { checkpoint, copy: await snapshot(dir) };
}

async function recovered(dir) {
  const { engine } = await open(dir);
  onTestFinished(() => engine.close());
  return await engine.recover('kept', { epoch: 2 });
}

test.each([
  ['small', 100],
  ['large', 100_000],
])('a %s checkpoint outlives the log that it was written to', async (_size, stateBytes) => {
  for (const logBytes of [0, 8_000_000]) {
    const { checkpoint, copy } = await killedAfter(logBytes, stateBytes);
    expect(await recovered(copy)).toEqual({ end: 3, checkpoint });
  }
});

test('a segment is recovered even if its checkpoint file is damaged', async () => {
  const { copy } = await killedAfter(8_000_000, 100_000);
  await writeFile(join(copy, 'segments', 'kept.snapshot'), 'damaged');
  expect(await recovered(copy)).toEqual({ end: 3 });
});

test('sealing or deleting a segment removes its checkpoint', async () => {
  const { copy } = await killedAfter(8_000_000, 100_000);
  const { engine } = await open(copy);
  await engine.recover('kept', { epoch: 2 });
  await engine.close();
  expect(await readdir(join(copy, 'segments'))).not.toContain('kept.snapshot');

  const { copy: another } = await killedAfter(8_000_000, 100_000);
  const { engine: next } = await open(another);
  await next.delete('kept');
  await next.close();
  expect((await readdir(join(another, 'segments'))).filter((name) => name.startsWith('kept'))).toEqual([]);
});

test("an open segment's state does not keep a larger buffer alive", async () => {
  const { engine } = await open(await temporaryDirectory());
  onTestFinished(() => engine.close());
  const state = await (await create(engine, 'small')).state();
  expect(state.buffer.byteLength).toBe('a fold'.length);
});
