import { SeededRandom } from '@robustmq/core/testing';

/**
 * Some of what a power cut may undo: a write whole, not at all, or a part of its sectors. The same for the same seed.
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
