import { SeededRandom } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { Tail } from '../src/segment/tail.ts';
import { appendTo, newBuffer, ringIn, takePiece } from './buffers.ts';

const BLOCK = 1000;

function copyOf(tail, from, to = tail.end) {
  const into = Buffer.alloc(to - from);
  tail.copy(into, 0, from, into.length);
  return into;
}

test.each([1, 2, 3, 4, 5])('tails that share a small buffer return their own bytes or none: seed %i', async (seed) => {
  const random = new SeededRandom(seed);
  const below = (limit) => Math.floor(random.next() * limit);
  const buffer = newBuffer(BLOCK, 40, { keptBytes: below(20 * BLOCK) });
  const ring = ringIn(buffer);
  const source = Buffer.from(Array.from({ length: 300_000 }, () => below(256)));
  const create = () => ({ tail: new Tail(0), bytes: Buffer.alloc(1_000_000, source.subarray(below(100_000))) });
  const segments = Array.from({ length: 5 }, create);
  const seen = { kept: 0, overwritten: 0 };
  for (let step = 0; step < 5000; step++) {
    const at = below(segments.length);
    const { tail, bytes } = segments[at];
    const size = 1 + below(below(10) === 0 ? 3 * BLOCK : 200);
    if (ring.fits(size + 48)) {
      ring.skip(48);
      appendTo(tail, bytes.subarray(tail.end, tail.end + size), ring);
    }
    const from = tail.keptStart + below(tail.end - tail.keptStart);
    if (tail.holds(from)) {
      expect(copyOf(tail, from).equals(bytes.subarray(from, tail.end)), `step ${step}`).toBe(true);
      if (from < tail.start) seen.kept++;
    } else {
      expect(() => copyOf(tail, from)).toThrow('does not hold');
      seen.overwritten++;
    }
    if (below(8) === 0) {
      const { start } = tail;
      const ranges = tail.rangesOf(tail.pieceBytes(2500));
      const runs = Array.from({ length: ranges.length / 2 }, (_, i) =>
        buffer.blocks.bytes.subarray(ranges[2 * i], ranges[2 * i + 1]),
      );
      const gathered = Buffer.concat(runs);
      expect(gathered.equals(await takePiece(tail, 2500, below(3) === 0 ? undefined : from))).toBe(true);
      expect(gathered.equals(bytes.subarray(start, tail.start))).toBe(true);
    } else if (below(200) === 0) {
      tail.drop();
      segments[at] = create();
    }
  }
  expect(Math.min(seen.kept, seen.overwritten)).toBeGreaterThan(10);
  for (const { tail } of segments) tail.drop();
  expect([buffer.pinnedBytes, buffer.keptBytes, buffer.availableBytes]).toEqual([0, 0, 39 * BLOCK]);
});

test('data appended while a piece is being written does not count as written', () => {
  const tail = new Tail(30);
  appendTo(tail, Buffer.from('first'));
  expect(tail.pieceBytes(2)).toBe(5);
  appendTo(tail, Buffer.from('second'));
  tail.written(35);
  expect([tail.start, tail.memoryStart, tail.bytes, tail.holds(34)]).toEqual([35, 35, 6, false]);
  expect(copyOf(tail, 35).toString()).toBe('second');
  tail.drop();
  expect(() => copyOf(tail, 35)).toThrow('does not hold');
});

test('a load that is written back in time touches few blocks', async () => {
  const buffer = newBuffer(BLOCK, 1000);
  const [ring, tail] = [ringIn(buffer), new Tail(0)];
  for (let round = 0; round < 500; round++) {
    appendTo(tail, Buffer.alloc(1700), ring);
    await takePiece(tail, 1700);
  }
  expect(buffer.residentBytes).toBe(3 * BLOCK);
});

test('a reader that has stopped pins nothing, and makes only the share for readers resident', async () => {
  const buffer = newBuffer(BLOCK, 1000, { keptBytes: 10 * BLOCK });
  const [ring, tail] = [ringIn(buffer), new Tail(0)];
  for (let round = 0; round < 500; round++) {
    appendTo(tail, Buffer.alloc(BLOCK), ring);
    await takePiece(tail, BLOCK, 0);
  }
  expect([buffer.pinnedBytes, buffer.residentBytes]).toEqual([0, 12 * BLOCK]);
  expect([tail.holds(0), tail.holds(tail.end - 10 * BLOCK)]).toEqual([false, true]);
});

test('unwritten bytes are never overwritten', () => {
  const [ring, tail] = [ringIn(newBuffer(BLOCK, 3)), new Tail(0)];
  appendTo(tail, Buffer.alloc(3 * BLOCK - 1), ring);
  expect(ring.fits(1)).toBe(false);
  expect(() => ring.skip(1)).toThrow('no free block');
});
