import { expect, test } from 'vitest';
import { observe, SETTLE_MS } from '../../src/values/version-in-force.ts';
import { jsonEncoder, openWorld } from '../world.ts';

test('a version applies to the offsets after it has settled, also for the next writer', async () => {
  const world = await openWorld();
  const subject = { name: 'readings', erased: 0, versions: [{ version: 1, id: 1, guid: 'first' }] };
  const json = jsonEncoder();
  let inForce = observe(undefined, subject, 0);
  const encode = async (request) => {
    inForce = observe(request.inForce, subject, world.clock.wall());
    return { ...(await json.encode(request)), inForce };
  };
  const write = async (ms = 2000) => {
    await world.append('readings', ['value']);
    await world.clock.advance(ms);
    return inForce;
  };
  const tables = await world.start({ encoder: { ...json, encode } });
  await world.create('readings', { shards: 2 });
  for (const ms of [2000, SETTLE_MS, 2000]) expect((await write(ms)).from).toEqual([]);
  await Promise.all([tables.close(), world.clock.advance(1000)]);
  await world.start({ encoder: { ...json, encode } });
  expect(await write()).toMatchObject({ guid: 'first', from: [3, 0] });

  subject.versions = [{ version: 1, id: 2, guid: 'second' }];
  expect(await write(2 * SETTLE_MS)).toMatchObject({ guid: 'second', from: [], followsLostSchema: true });
  await write();
  expect(await write()).toMatchObject({ from: [6, 0], followsLostSchema: false });
});
