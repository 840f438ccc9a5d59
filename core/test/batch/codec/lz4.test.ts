import { SeededRandom } from '@robustmq/core/testing';
import { expect, test } from 'vitest';
import { compressLz4, decompressLz4 } from '../../../src/batch/codec/lz4.ts';

const SEED = Number(process.env.SEED ?? 1);

test('literals and matches of any length and overlap round-trip, and corrupt input is rejected or stays within the limit', () => {
  const random = new SeededRandom(SEED);
  const below = (most: number): number => Math.floor(random.next() * most);
  for (let round = 0; round < 300; round++) {
    const bytes = [0];
    for (const size = below(6000); bytes.length < size; ) {
      const distance = below(2) * (1 + below(Math.min(bytes.length, below(2) ? 9 : 3000)));
      for (let left = below(below(5) ? 30 : 600); left >= 0; left--)
        bytes.push(distance === 0 ? below(256) : bytes.at(-distance));
    }
    const plain = Buffer.from(bytes);
    const frame = Buffer.from(compressLz4(plain));
    expect(plain.equals(decompressLz4(frame, plain.length, true)), `seed ${SEED}, round ${round}`).toBe(true);
    frame[below(frame.length)] = below(256);
    let length = 0;
    try {
      length = decompressLz4(frame, plain.length).length;
    } catch (error) {
      expect(error, `seed ${SEED}, round ${round}`).toMatchObject({ code: 'BATCH_INVALID' });
    }
    expect(length).toBeLessThanOrEqual(plain.length);
  }
});
