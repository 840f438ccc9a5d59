import { ANNOUNCEMENT, raiseFormat } from '@robustmq/core/internal/cluster';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, test } from 'vitest';
import { admit } from '../../src/raft/join.ts';
import { formatRefusal } from '../../src/raft/join-format.ts';

const NEW = { disk: 'new', address: 'new:1' };
const FORMAT_1 = { ...NEW, format: 0, features: ANNOUNCEMENT.features };

test('a node of format 1 joins until the format has risen', async () => {
  const world = { meta: new MemoryMeta(), random: new SeededRandom(1) };
  expect(await formatRefusal(world.meta, FORMAT_1)).toBeUndefined();
  await raiseFormat(world, 2);
  expect(await formatRefusal(world.meta, FORMAT_1)).toMatchObject({
    refused: { code: 'JOIN_REFUSED', message: expect.stringContaining('the cluster has format 2') },
  });
  expect(await formatRefusal(world.meta, { ...NEW, ...ANNOUNCEMENT })).toBeUndefined();
});

test.each([[[]], [['tables', 'mirrors']]])(
  'a node with the features %j is told to stop all nodes',
  async (features) => {
    expect(await formatRefusal(new MemoryMeta(), { ...NEW, features })).toMatchObject({
      refused: { code: 'JOIN_REFUSED', hint: expect.stringContaining('Stop all nodes') },
    });
  },
);

test('a member announces a new address without a format', async () => {
  const world = { meta: new MemoryMeta(), random: new SeededRandom(1) };
  await admit(world.meta, world.random, NEW);
  await raiseFormat(world, 2);
  expect(await formatRefusal(world.meta, { ...NEW, address: 'moved:1' })).toBeUndefined();
});
