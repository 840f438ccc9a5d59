import { expect, test } from 'vitest';
import { skipMarker } from '../../src/fetch/skip-marker.ts';
import { splitBatches } from '../../src/mirror/fetched-batches.ts';
import { makeBatch } from '../support/batch.ts';

const first = makeBatch({ records: 3 });

test('the piece of a batch that ends a response is dropped', () => {
  for (let length = 0; length < first.length; length++)
    expect(splitBatches(Buffer.concat([first, first.subarray(0, length)]), 0)).toMatchObject({
      batches: [first],
      end: 3,
    });
});

test('a skip marker moves the end, but is not copied', () => {
  expect(splitBatches(Buffer.concat([first, skipMarker(100)]), 0)).toMatchObject({ batches: [first], end: 100 });
});

test.each([
  ['an old format', makeBatch().fill(1, 16, 17)],
  ['a negative length', makeBatch().fill(255, 8, 12)],
])('a batch with %s is refused once those before it are copied', (_, invalid) => {
  expect(splitBatches(Buffer.concat([first, invalid]), 0).end).toBe(3);
  expect(() => splitBatches(invalid, 3)).toThrow('offset 3 is not in message format 2');
});
