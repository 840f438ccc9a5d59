import { RobustError } from '@robustmq/core';
import { MemoryShare } from '@robustmq/core/internal/runtime';
import { VirtualClock } from '@robustmq/core/internal/testing';
import * as fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { FrameReader } from '../../../../brokers/common/src/protocol/frame-reader.ts';
import {
  decodeFrame,
  encodeFrame,
  type Frame,
  frameLength,
  StompError,
} from '../../../../examples/robust-broker-stomp/src/frame.ts';

const RUNS = { seed: 61_613, numRuns: 300 };
const text = fc.string({ unit: fc.constantFrom(...'ac:\\\r\n é😀'), minLength: 1 });
const message = fc.tuple(
  fc.uniqueArray(fc.tuple(text, text), { selector: ([name]) => name, maxLength: 3 }),
  fc.uint8Array(),
);
const chunkSize = fc.integer({ min: 1, max: 60 });

function open() {
  const ctx = { clock: new VirtualClock(), memory: new MemoryShare('requests', 1_000_000) };
  const stalled = vi.fn();
  return { ...ctx, stalled, reader: new FrameReader(ctx, { frameLength, maxBytes: () => 200_000, stalled }) };
}

async function parse(bytes: Buffer, size: number, reader = open().reader): Promise<Frame[]> {
  const frames: Buffer[] = [];
  for (let at = 0; at < bytes.length; at += size)
    for await (const frame of reader.read(bytes.subarray(at, at + size))) frames.push(frame);
  return frames.flatMap((frame) => decodeFrame(frame) ?? []);
}

test('frames survive encoding, heart-beats and any chunk size', () =>
  fc.assert(
    fc.property(fc.array(message, { maxLength: 3 }), chunkSize, async (sent, size) => {
      const bytes = Buffer.concat(sent.flatMap((one) => [encodeFrame('SEND', ...one), Buffer.from('\r\n')]));
      const frames = await parse(bytes, size);
      expect(frames.map(({ headers, body }) => [[...headers].slice(1), Uint8Array.from(body)])).toEqual(sent);
    }),
    RUNS,
  ));

test('malformed input gives the same frames or typed error at any chunk size', () => {
  const unit = fc.constantFrom('SEND', '\ncontent-length:', '\na:', '\n\n', '\n\n\0', '9999', ...'\0\r\n:\\-1é');
  const typed = (error: unknown): string => {
    if (error instanceof StompError || error instanceof RobustError) return error.message;
    throw error;
  };
  return fc.assert(
    fc.property(fc.string({ unit, size: 'medium', maxLength: 30 }), chunkSize, async (input, size) => {
      const bytes = Buffer.from(input);
      expect(await parse(bytes, size).catch(typed)).toEqual(await parse(bytes, bytes.length).catch(typed));
    }),
    RUNS,
  );
});

test('CONNECT has no escapes, lines may end with CRLF, and the first of repeated headers counts', async () => {
  const [frame] = await parse(Buffer.from('CONNECT\r\npasscode:a\\t:b\r\npasscode:c\r\n\r\n\0'), 1);
  expect([...frame.headers]).toEqual([['passcode', 'a\\t:b']]);
});

test('a large partial frame holds reserved memory and has a deadline', async () => {
  const { reader, memory, clock, stalled } = open();
  const partial = Buffer.from(`SEND\n\n${'x'.repeat(100_000)}`);
  await parse(Buffer.concat([partial, Buffer.of(0)]), 9000, reader);
  await clock.advance(20_000);
  expect([memory.used, stalled.mock.calls.length]).toEqual([0, 0]);
  await parse(partial, 9000, reader);
  await clock.advance(20_000);
  expect([memory.used, stalled.mock.calls.length]).toEqual([200_000, 1]);
  reader.close();
  expect(memory.used).toBe(0);
});
