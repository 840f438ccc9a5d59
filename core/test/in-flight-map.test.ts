import { InFlightMap } from '@robustmq/core/internal/runtime';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';

test('it answers as a Map does, and keeps the same order', () => {
  const random = new SeededRandom(1);
  const maps = [new InFlightMap(), new Map()];
  for (let step = 0; step < 2000; step++) {
    const [key, choice] = [Math.floor(random.next() * 12), random.next()];
    const [ours, theirs] = maps.map((map) => {
      if (choice < 0.5) map.set(key, step);
      else if (choice < 0.51) map.clear();
      return [
        choice > 0.7 && map.delete(key),
        map.has(key),
        map.get(key),
        map.size,
        [...map.keys()],
        [...map.values()],
      ];
    });
    expect(ours).toEqual(theirs);
  }
});
