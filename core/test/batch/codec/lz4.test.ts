import { SeededRandom } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { compressLz4, decompressLz4 } from '../../../src/batch/codec/lz4.ts';

const SEED = Number(process.env.SEED ?? 1);

test('literals and matches of any length and overlap round-trip, and corrupt input is rejected or stays within the limit', () => {
  const random = new SeededRandom(SEED);
  const randomBelow = (limit: number): number => Math.floor(random.next() * limit);
  for (let round = 0; round < 300; round++) {
    const bytes = [0];
    for (const size = randomBelow(6000); bytes.length < size;) {
      const distance = randomBelow(2) * (1 + randomBelow(Math.min(bytes.length, randomBelow(2) ? 9 : 3000)));
      for (let left = randomBelow(randomBelow(5) ? 30 : 600); left >= 0; left--)
        bytes.push(distance === 0 ? randomBelow(256) : bytes.at(-distance));
    }
    const plain = Buffer.from(bytes);
    const frame = Buffer.from(compressLz4(plain));
    expect(plain.equals(decompressLz4(frame, plain.length, true)), `seed ${SEED}, round ${round}`).toBe(true);
    frame[randomBelow(frame.length)] = randomBelow(256);
    let length = 0;
    try {
      length = decompressLz4(frame, plain.length).length;
    } catch (error) {
      expect(error, `seed ${SEED}, round ${round}`).toMatchObject({ code: 'BATCH_INVALID' });
    }
    expect(length).toBeLessThanOrEqual(plain.length);
  }
});
