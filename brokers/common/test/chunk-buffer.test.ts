import { expect, test } from 'vitest';
import { ChunkBuffer } from '../src/net/chunk-buffer.ts';

const INPUT = Buffer.from(Array.from({ length: 60 }, (_, index) => index));

test.each([0, 1])('returns the same frames for every chunk size (reading lags: %i)', (lags) => {
  for (let chunkBytes = 1; chunkBytes <= INPUT.length; chunkBytes++)
    for (const frameBytes of [1, 4, 15, 60]) {
      const buffer = new ChunkBuffer();
      const frames: (Buffer | undefined)[] = [];
      const read = (): void => {
        while (buffer.length >= frameBytes) frames.push(buffer.take(frameBytes));
      };
      for (let at = 0; at < INPUT.length; at += chunkBytes) {
        buffer.push(INPUT.subarray(at, at + chunkBytes));
        if (!lags) read();
      }
      read();
      expect(Buffer.concat(frames.flatMap((frame) => frame ?? []))).toEqual(INPUT);
      expect(buffer.take(1)).toBeUndefined();
    }
});

test('copies only a frame that spans chunks', () => {
  const chunks = [Buffer.alloc(6, 1), Buffer.alloc(6, 2), Buffer.alloc(4, 3)];
  const buffer = new ChunkBuffer();
  for (const chunk of chunks) buffer.push(chunk);
  const frames = Array.from({ length: 4 }, () => buffer.take(4));
  expect(frames.map((frame) => chunks.findIndex((chunk) => chunk.buffer === frame?.buffer))).toEqual([0, -1, 1, 2]);
});
