import { SeededRandom } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { Tail } from '../src/segment/tail.ts';

test('a tail returns the appended bytes, for reads and for write-back, at any size', () => {
  const seed = 11;
  const random = new SeededRandom(seed);
  const randomBelow = (limit: number): number => Math.floor(random.next() * limit);
  const bytes = Buffer.from(Array.from({ length: 2_000_000 }, () => randomBelow(256)));
  const file = Buffer.alloc(bytes.length);
  const scratch = Buffer.alloc(64 * 1024);
  const tail = new Tail(0);
  while (tail.end < bytes.length) {
    // most appends are small; some are larger than a chunk, and some are larger than the buffer for one write
    const size = Math.min(1 + randomBelow(randomBelow(20) === 0 ? 150_000 : 3000), bytes.length - tail.end);
    tail.append(bytes.subarray(tail.end, tail.end + size));
    if (randomBelow(3) === 0) {
      const from = tail.start + randomBelow(tail.bytes);
      const into = Buffer.alloc(1 + randomBelow(tail.end - from));
      tail.copy(into, 0, from, into.length);
      expect(into.equals(bytes.subarray(from, from + into.length)), `seed ${seed}, at ${from}`).toBe(true);
    }
    if (randomBelow(20) > 0) continue;
    const piece = tail.oldest(scratch);
    // data appended while a piece is being written is not part of it
    const more = bytes.subarray(tail.end, tail.end + randomBelow(5000));
    tail.append(more);
    if (piece === undefined) throw new Error('nothing to write');
    expect(piece.position).toBe(tail.start);
    file.set(piece.bytes, piece.position);
    tail.written();
    expect(tail.start).toBe(piece.position + piece.bytes.length);
  }
  for (let piece = tail.oldest(scratch); piece !== undefined; piece = tail.oldest(scratch)) {
    file.set(piece.bytes, piece.position);
    tail.written();
  }
  expect(file.equals(bytes)).toBe(true);
  expect(tail).toMatchObject({ bytes: 0, held: 0 });
});

test('data appended while a piece is being written does not count as written, however small the piece', () => {
  const tail = new Tail(30);
  expect(tail.memoryStart).toBe(30);
  tail.append(Buffer.from('first'));
  const scratch = Buffer.alloc(2);
  expect(tail.oldest(scratch)).toMatchObject({ position: 30, bytes: Buffer.from('first') });
  tail.append(Buffer.from('second'));
  tail.written();
  expect([tail.start, tail.memoryStart, tail.bytes]).toEqual([35, 35, 6]);
  expect(tail.oldest(scratch)).toMatchObject({ position: 35, bytes: Buffer.from('second') });
});
