import { expect, test } from 'vitest';
import { countWhile } from '../src/runtime/search.ts';

test('countWhile finds any boundary in a logarithmic number of probes', () => {
  for (let length = 0; length <= 40; length++)
    for (let end = 0; end <= length; end++) {
      let probes = 0;
      const found = countWhile(length, (index) => {
        probes++;
        return index < end;
      });
      expect([found, probes <= Math.ceil(Math.log2(length + 1))]).toEqual([end, true]);
    }
});
