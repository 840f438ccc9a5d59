import { FramePool } from '@robustmq/core/internal/runtime';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { ADMISSION_BYTES, Frames } from '../src/frames.ts';

function frame(size: number, fill: number): Buffer {
  const bytes = Buffer.alloc(4 + size, fill);
  bytes.writeInt32BE(size);
  return bytes;
}

test.each([1, 3, 1000, 65_536, 200_000, 1_000_000])(
  'frames of any size are reassembled from chunks of %i bytes',
  (step) => {
    const sizes = [8, ADMISSION_BYTES, ADMISSION_BYTES + 1, 300_000, 9, 500_000, 8];
    // with tiny chunks, only the first small frame is sent
    const sent = sizes.slice(0, step < 1000 ? 1 : undefined).map((size, at) => frame(size, at + 1));
    const stream = Buffer.concat(sent);
    const frames = new Frames(1_000_000, new FramePool(0));
    const got: Buffer[] = [];
    for (let at = 0; at < stream.length; at += step) {
      frames.push(stream.subarray(at, at + step));
      for (let next = frames.next(() => true); next instanceof Buffer; next = frames.next(() => true)) got.push(next);
    }
    expect(got.map((one, at) => one.equals(sent[at]?.subarray(4) ?? Buffer.of()))).toEqual(sent.map(() => true));
    expect([frames.partial, frames.availableBytes, frames.expectedBytes]).toEqual([false, 0, 0]);
  },
);

test('no frame refers to borrowed memory, even if it has to wait for admission', () => {
  const random = new SeededRandom(1);
  const below = (limit: number): number => Math.floor(random.next() * limit);
  const sent = Array.from({ length: 600 }, (_, at) => frame(8 + below([100, 20_000, 150_000][below(3)] ?? 0), at));
  const stream = Buffer.concat(sent);
  const shared = Buffer.alloc(80_000);
  const frames = new Frames(1_000_000, new FramePool(0));
  const got: Buffer[] = [];
  const takeAll = (admit: () => boolean): void => {
    for (let next = frames.next(admit); next instanceof Buffer; next = frames.next(admit)) got.push(next);
  };
  for (let at = 0; at < stream.length;) {
    const bytes = stream.copy(shared, 0, at, at + 1 + below(below(2) === 0 ? 6 : shared.length));
    at += bytes;
    frames.push(shared.subarray(0, bytes), true);
    takeAll(() => below(4) > 0);
    frames.copyBorrowed();
    shared.fill(0xee);
  }
  takeAll(() => true);
  expect(got.map((one, at) => one.equals(sent[at]?.subarray(4) ?? Buffer.of()))).toEqual(sent.map(() => true));
});
