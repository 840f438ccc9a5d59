import { expect, test } from 'vitest';
import { at, committedOf } from './source-log.ts';
import { openWorld } from './world.ts';

test("a promoted topic acknowledges a retry, but not another producer's batch with the same id", async () => {
  const world = await openWorld();
  await world.promote();
  const now = Date.now();
  const send = (values, timestamp = now) => world.shard.append([at(0, values, { id: 5, timestamp })]);
  await send('ab');
  expect(await send('ab')).toEqual({ base: 0, next: 2, duplicate: true });
  await expect(send('ac')).rejects.toMatchObject({ code: 'SEQUENCE_GAP' });
  await expect(send('ab', now + 1)).rejects.toMatchObject({ code: 'SEQUENCE_GAP' });
  expect(await committedOf(world.shard)).toBe('0:a 1:b');
  await world.shard.trim(2);
  await expect(send('cd')).rejects.toMatchObject({ code: 'SEQUENCE_GAP' });
});
