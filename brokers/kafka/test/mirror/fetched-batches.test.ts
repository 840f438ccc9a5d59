import { expect, test } from 'vitest';
import { skipMarker } from '../../src/fetch/skip-marker.ts';
import { batchesOfResponse } from '../../src/mirror/fetched-batches.ts';
import { makeBatch } from '../support/batch.ts';

const first = makeBatch({ records: 3 });

test('the piece of a batch that ends a response is dropped', async () => {
  for (let length = 0; length < first.length; length++)
    expect(await batchesOfResponse(Buffer.concat([first, first.subarray(0, length)]), 0)).toMatchObject({
      batches: [first],
      end: 3,
    });
});

test('a skip marker moves the end, but is not copied', async () => {
  expect(await batchesOfResponse(Buffer.concat([first, skipMarker(100)]), 0)).toMatchObject({
    batches: [first],
    end: 100,
  });
});

test.each([
  ['a wrong magic', makeBatch().fill(1, 16, 17)],
  ['a negative length', makeBatch().fill(255, 8, 12)],
])('a batch with %s is reported once those before it are copied', async (_, invalid) => {
  expect((await batchesOfResponse(Buffer.concat([first, invalid]), 0)).end).toBe(3);
  expect(await batchesOfResponse(invalid, 3)).toMatchObject({ batches: [], damage: { from: 3, to: 4 } });
});
