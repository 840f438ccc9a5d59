import { expect, it } from 'vitest';
import { missingRanges } from '../../src/archive/missing-ranges.ts';

const segment = (seq, base, end, more = {}) => ({ id: `s${seq}`, seq, base, end, epoch: 1, place: { seq }, ...more });

function missing(stores, { logStart = 0, lost = [] } = {}) {
  const tiers = stores.map((segments, index) => ({
    instance: `store${index}`,
    reader: { objectOf: ({ seq }) => `object${seq}` },
    manifest: { writtenAt: 0, topics: [{ name: 't', id: 't', shards: [{ shard: 0, logStart, segments }] }] },
  }));
  return missingRanges(tiers, new Set(lost)).map(({ base, end, lostFrom }) =>
    [`${base}-${end}`, ...Object.values(lostFrom ?? {})].join(' '),
  );
}

it('nothing is missing if the stores together cover the log', () => {
  expect(missing([[segment(2, 5, 9)], [segment(1, 2, 5)]], { logStart: 3 })).toEqual([]);
});

it('offsets before and between the listed segments are missing', () => {
  expect(missing([[segment(1, 2, 5), segment(2, 7, 9)]], { logStart: 1 })).toEqual(['1-2', '5-7']);
});

it('a gap that the log already had is not missing', () => {
  expect(missing([[segment(1, 0, 5), segment(2, 9, 10, { gapFrom: 6 })]])).toEqual(['5-6']);
  // an older release wrote this manifest after a restore
  expect(missing([[segment(1, 0, 5), segment(2, 2 ** 21, 2 ** 21 + 1, { epoch: 10_002 })]])).toEqual([]);
});

it('a lost object is missing, except for the offsets that the sources of its move still have', () => {
  const stores = [[segment(2, 2, 4), segment(3, 4, 5)], [segment(4, 0, 9)]];
  expect(missing(stores, { lost: ['s4'] })).toEqual(['0-2 store1 object4', '5-9 store1 object4']);
  expect(missing(stores, { lost: ['s2', 's3'] })).toEqual([]);
});

it('an open segment is missing, unless another store lists it by now', () => {
  const tier = (instance, shard) => ({
    instance,
    manifest: { writtenAt: 0, topics: [{ name: 't', id: 't', shards: [{ shard: 0, logStart: 0, ...shard }] }] },
  });
  const hot = tier('hot', { reserved: 100, segments: [segment(1, 0, 5)], unsealedFrom: 5 });
  expect(missingRanges([hot])).toEqual([{ topic: 't', shard: 0, base: 5, end: 100, unsealedIn: 'hot' }]);
  expect(missingRanges([hot, tier('cold', { reserved: 100, segments: [segment(3, 5, 9)] })])).toEqual([]);
});
