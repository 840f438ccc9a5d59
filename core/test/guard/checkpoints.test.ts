import { expect, test } from 'vitest';
import { batch, guarded, openWriter, outcome } from './scripted-engine.ts';

const state = new Uint8Array([1, 2, 3]);

/** Opens a writer whose committed offset is 5, on an engine that records the checkpoints it receives. */
async function checkpointingWriter() {
  const received = [];
  const { inner, engine } = guarded();
  inner.answers = { checkpoint: async (checkpoint) => void received.push(checkpoint) };
  const writer = await openWriter(engine);
  const append = writer.append([batch(0, 5)], { base: 0 });
  inner.appends[0].succeed();
  await append;
  return { given: received, inner, writer };
}

test("a guarded writer supports checkpoints only if the engine's writer does", async () => {
  const { engine } = guarded();
  expect((await openWriter(engine)).checkpoint).toBeUndefined();
  const { given: received, writer } = await checkpointingWriter();
  await writer.checkpoint({ at: 5, state });
  expect(received).toEqual([{ at: 5, state }]);
});

test("a guarded writer has the checkpoint delay of the engine's writer", async () => {
  const { inner, writer } = await checkpointingWriter();
  inner.answers = { checkpointDelayMs: 2000 };
  expect(writer.checkpointDelayMs).toBe(2000);
});

test.each([
  ['past the committed offset', { at: 6, state }],
  ['at a fractional offset', { at: 1.5, state }],
  ['without a state', { at: 5 }],
  ['with a state that is too large', { at: 5, state: new Uint8Array(1024 * 1024 + 1) }],
])('a checkpoint %s never reaches the engine', async (_what, checkpoint) => {
  const { given: received, writer } = await checkpointingWriter();
  expect(await outcome(writer.checkpoint(checkpoint))).toMatchObject({ code: 'INVALID_ARGUMENT' });
  expect(received).toEqual([]);
});

test('a writer continues after a failed checkpoint', async () => {
  const { inner, writer } = await checkpointingWriter();
  inner.answers = { checkpoint: () => Promise.reject(new Error('no')) };
  expect(await outcome(writer.checkpoint({ at: 5, state }))).toMatchObject({ code: 'WRITER_FAILED' });
  const append = writer.append([batch(5)], { base: 5 });
  inner.appends[1].succeed();
  expect(await append).toEqual({ next: 6 });
});

test.each([
  ['past the end offset', { at: 8, state }],
  ['at a negative offset', { at: -1, state }],
  ['with a state that is not a Uint8Array', { at: 3, state: 'x' }],
])('recovery ignores an invalid checkpoint: %s', async (_what, checkpoint) => {
  const corrected = [];
  const { inner, engine } = guarded({ onCorrected: (what) => corrected.push(what) });
  inner.answers = { recover: async () => ({ end: 7, checkpoint }) };
  expect(await engine.recover('s-1', { epoch: 2 })).toEqual({ end: 7 });
  expect(corrected).toHaveLength(1);
});
