import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { CONTROL } from '../src/wal/channel.ts';
import { type Progress, Ring } from '../src/wal/ring.ts';
import { newBuffer, newRing } from './buffers.ts';

const load = Atomics.load as (ints: Int32Array, index: number) => number; // selects the one overload used here

function setUp(bytes: number, maxBytes?: number) {
  const ring = newRing(bytes, maxBytes);
  const ints = new Int32Array(ring.control);
  const progress: Progress = { turn: 0, behind: 0, sequence: 0, offset: 0 };
  const markWorkerAsleep = (): void => {
    ints[CONTROL.sleeping] = 1;
  };
  return { ring, ints, progress, asleep: markWorkerAsleep };
}

let woken = 0;
beforeEach(() => {
  woken = 0;
  vi.spyOn(Atomics, 'notify').mockImplementation((_, index) => {
    if (index === CONTROL.wake) woken++;
    return 1;
  });
});
afterEach(() => {
  vi.restoreAllMocks();
});

test('writes continue in the block that was freed last', () => {
  const ring = new Ring(newBuffer(4, 5), 10);
  const text = (): string => ring.buffer.blocks.bytes.toString('latin1');
  ring.write(Buffer.from('abcde'));
  ring.skip(2);
  expect([ring.free, ring.mark()]).toEqual([3, { published: 7, address: 7 }]);
  ring.consumed(2);
  expect(ring.free).toBe(8);
  // this write ends exactly at the end of a block
  ring.write(Buffer.from('fghij'));
  expect([text().slice(0, 9), ring.address]).toEqual(['ghije\0\0f\0', 8]);
});

test('a large write is intact at any source and destination alignment', () => {
  const ring = new Ring(newBuffer(7001, 40), 200_000);
  const { blocks } = ring.buffer;
  const source = Uint8Array.from({ length: 150_010 }, (_, at) => at % 251);
  for (let start = 0; start < 10; start++) {
    let { address } = ring;
    ring.write(source.subarray(start));
    for (let at = start, run = 0; at < source.length; at += run, address = blocks.after(address, run)) {
      run = blocks.runAt(address, source.length - at);
      expect(blocks.bytes.subarray(address, address + run).equals(source.subarray(at, at + run))).toBe(true);
    }
    ring.consumed(0);
  }
});

test('the ring grows for an oversized entry once it is empty', () => {
  const { ring } = setUp(10, 16);
  ring.write(Buffer.from('abcdefgh'));
  expect([ring.fits(2), ring.fits(3), ring.fits(12)]).toEqual([true, false, false]);
  ring.consumed(0);
  expect([ring.fits(17), ring.fits(10), ring.free]).toEqual([false, true, 10]);
  expect([ring.fits(12), ring.free]).toEqual([true, 16]);
});

test('published data wakes the worker, or keeps it from sleeping', () => {
  const { ring, ints, asleep } = setUp(100);
  ring.write(Buffer.from('abc'));
  expect(ints[CONTROL.published]).toBe(0);
  const before = ints[CONTROL.wake];
  ring.publish();
  expect(ints[CONTROL.published]).toBe(3);
  // the worker may be about to wait on the old value
  expect(ints[CONTROL.wake]).not.toBe(before);
  asleep();
  ring.write(Buffer.from('d'));
  ring.publish();
  expect([ints[CONTROL.published], woken]).toEqual([4, 1]);
});

test('a message wakes the worker, and increments the mail counter', () => {
  const { ring, ints, asleep } = setUp(100);
  asleep();
  ring.mailSent();
  expect([ints[CONTROL.mail], ints[CONTROL.wake], woken]).toEqual([1, 1, 1]);
});

test('an early publish is wanted only when the worker sleeps and much data is pending', () => {
  const { ring, ints, asleep } = setUp(1024 * 1024);
  const largeBytes = 64 * 1024;
  ring.skip(largeBytes);
  expect(ring.isWaitedFor).toBe(false);
  asleep();
  expect(ring.isWaitedFor).toBe(true);
  ring.publish();
  expect(ring.isWaitedFor).toBe(false);
  ring.skip(1000);
  expect(ring.isWaitedFor).toBe(false);
  ring.skip(largeBytes);
  expect(ring.isWaitedFor).toBe(true);
  ints[CONTROL.sleeping] = 0;
  expect(ring.isWaitedFor).toBe(false);
});

test('a poll sees nothing while the worker is updating the counters', async () => {
  const { ring, ints, progress } = setUp(1000);
  expect(ring.look(progress)).toBe(false);
  ints[CONTROL.turn] = 1;
  expect(ring.look(progress)).toBe(false);
  ints.set([2, 30, 4, 4096], CONTROL.turn);
  ring.skip(50);
  expect(ring.look(progress)).toBe(true);
  expect(progress).toEqual({ turn: 2, behind: 20, sequence: 4, offset: 4096 });
  expect(ring.look(progress)).toBe(false);
});

test('a poll during which the counters change sees nothing, and the next sees everything', () => {
  const { ring, ints, progress } = setUp(1000);
  ring.skip(50);
  ints.set([2, 30, 4, 4096], CONTROL.turn);
  let late = true;
  vi.spyOn(Atomics, 'load').mockImplementation(((_: Int32Array, index: number): number => {
    // the worker completes a group between two loads
    if (late && index === CONTROL.sequence) {
      late = false;
      ints.set([4, 50, 5, 8192], CONTROL.turn);
    }
    return load(ints, index);
  }) as never);
  expect(ring.look(progress)).toBe(false);
  expect(progress).toEqual({ turn: 0, behind: 0, sequence: 0, offset: 0 });
  expect(ring.look(progress)).toBe(true);
  expect(progress).toEqual({ turn: 4, behind: 0, sequence: 5, offset: 8192 });
});
