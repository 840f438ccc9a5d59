import { expect, it } from 'vitest';
import { FullDiskWorld, REMEDIES } from './full-disk-world.ts';

it.each(Object.keys(REMEDIES).map((name, seed) => [name, seed]))(
  'writes resume on full disks when %s',
  async (_name, seed) => {
    expect(await new FullDiskWorld(seed).run(), `npm run sim -- --only full-disks --seed ${seed}`).toEqual([]);
  },
);
