import { expect, test, vi } from 'vitest';
import { errorResponse } from '../support/bucket.ts';
import { lakeWorld } from '../year/lake-world.ts';
import { MINUTE } from '../year/skipping-clock.ts';

test('a node that starts without the right to write its lease serves reads, and says so until it has it', async () => {
  const world = await lakeWorld();
  await world.create('t', { engine: 'lake' });
  const told = await world.write('t', ['a']);
  const put = vi.spyOn(world.bucket, 'put').mockImplementation(() => {
    throw errorResponse('denied', 'AccessDenied', 403);
  });
  await world.restart();
  expect(await world.read('t')).toEqual(told);
  expect(world.storage().status().problems).toMatchObject([{ detail: expect.stringContaining('STORE_DENIED') }]);
  put.mockRestore();
  await world.skip(MINUTE);
  expect(world.storage().status().problems).toEqual([]);
  world.cluster.kill();
});
