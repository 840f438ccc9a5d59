import { expect, test } from 'vitest';
import { tierLookup } from '../../src/archive/join-tiers.ts';

test('segments that a node and its copy gave the same id are each found in their own tier', () => {
  const segments = [0, 10].map((base) => ({ id: 't-0-00000007', base }));
  const tiers = segments.map((segment) => ({ manifest: { topics: [{ shards: [{ segments: [segment] }] }] } }));
  expect(segments.map(tierLookup(tiers))).toEqual(tiers);
});
