import type { Random } from '@robustmq/core';

const BOUNDARY_VALUES = [0, 1, -1, -2, 0x7f, 0x7fff, 0x8000, 0x7fff_ffff, -0x8000_0000];
const MAX_PIECE = 40;

/** Applies one random mutation: flips a bit, or cuts, repeats, inserts, reorders or overwrites bytes. */
export function damage(bytes: Buffer, random: Random): Buffer {
  const randomBelow = (limit: number): number => Math.floor(random.next() * limit);
  const at = randomBelow(bytes.length);
  const end = Math.min(bytes.length, at + 1 + randomBelow(MAX_PIECE));
  const [before, piece, after] = [bytes.subarray(0, at), bytes.subarray(at, end), bytes.subarray(end)];
  switch (randomBelow(8)) {
    case 0:
      return before;
    case 1:
      return Buffer.concat([before, after]);
    case 2:
      return Buffer.concat([before, ...Array.from({ length: 2 + randomBelow(20) }, () => piece), after]);
    case 3:
      return Buffer.concat([before, Buffer.alloc(1 + randomBelow(300), randomBelow(256)), piece, after]);
    case 4:
      return Buffer.concat([piece, before, after]);
    case 5: {
      const number = Buffer.alloc(4);
      number.writeInt32BE(BOUNDARY_VALUES[randomBelow(BOUNDARY_VALUES.length)] ?? 0);
      const width = 1 + randomBelow(4);
      return Buffer.concat([before, number.subarray(4 - width), bytes.subarray(at + width)]);
    }
    default: {
      const flipped = Buffer.from(bytes);
      if (flipped.length > 0) flipped[at] = (flipped[at] ?? 0) ^ (1 << randomBelow(8));
      return flipped;
    }
  }
}
