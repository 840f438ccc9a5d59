import { SeededRandom } from '@robustmq/core/internal/testing';

/**
 * Selects what survives a power cut: each write survives fully, not at all, or in some of its sectors. Deterministic
 * for a given seed.
 */
export function survivors(seed) {
  const draw = (a, b) => {
    const random = new SeededRandom(
      Math.imul(seed, 0x9e3779b1) ^ Math.imul(a + 1, 0x85ebca6b) ^ Math.imul(b + 1, 0xc2b2ae35),
    );
    random.next();
    return random.next();
  };
  return {
    names: (count) => Math.floor(draw(1, count) * (count + 1)),
    sector: (write, sector) => {
      const share = draw(write, -1);
      return share < 0.25 || (share < 0.75 && draw(write, sector) < 0.5);
    },
    resized: (write) => draw(write, -2) < 0.5,
  };
}
