import { systemClock } from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import { afterEach, expect, test } from 'vitest';
import { freePort } from '../../../../test/support/free-port.ts';
import { closeWorlds, World } from '../../../common/test/state/world.ts';
import { bridgesSchema } from '../../src/bridges/settings.ts';
import { startOn } from '../start-broker.ts';

afterEach(closeWorlds);

const defaultsOf = ({ properties }) =>
  Object.fromEntries(Object.entries(properties).map(([name, schema]) => [name, schema.default]));

test('a removed bridge keeps its session for seven days, and then leaves nothing', async () => {
  const { storage } = (await new World().host()).node;
  const meta = new MemoryMeta();
  const topics = [{ ...defaultsOf(bridgesSchema.items.properties.topics.items), pattern: '#' }];
  const bridge = { ...defaultsOf(bridgesSchema.items), name: 'hub', address: `127.0.0.1:${await freePort()}`, topics };
  const start = async (bridges, days) => {
    const clock = { ...systemClock, wall: () => systemClock.wall() + days * 86_400_000 };
    return (await startOn(storage, { bridges }, { meta, clock })).broker;
  };
  const sessionsOf = async ({ clients }) =>
    (await clients.sessions({ most: 9, search: '' })).map((one) => one.clientId);
  await (await start([bridge], 0)).close();
  for (const days of [0, 6]) {
    const broker = await start([], days);
    await expect.poll(() => broker.clients.bridges()).toMatchObject([{ name: 'hub', state: 'removed' }]);
    expect(await sessionsOf(broker)).toEqual(['$bridge/mqtt/hub']);
    await broker.close();
  }
  const last = await start([], 8);
  await expect.poll(async () => (await meta.list({ prefix: '' })).entries).toEqual([]);
  await expect.poll(() => last.clients.bridges()).toEqual([]);
  expect(await sessionsOf(last)).toEqual([]);
});
