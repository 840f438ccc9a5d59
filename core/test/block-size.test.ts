import { expect, test } from 'vitest';
import { blockBytesOf } from '../src/runtime/fs/block-size.ts';

test('blocks are counted in fragments, or in bsize where Node reports no fragment size', () => {
  expect(blockBytesOf({ bsize: 1024 * 1024, frsize: 4096 })).toBe(4096);
  expect(blockBytesOf({ bsize: 4096 })).toBe(4096);
  expect(blockBytesOf({ bsize: 4096, frsize: 0 })).toBe(4096);
});
