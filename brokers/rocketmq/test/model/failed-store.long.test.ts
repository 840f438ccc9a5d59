import { shardOf } from '@robustmq/broker-common/internal/topics';
import { expect, onTestFinished, test } from 'vitest';
import { TwoStores } from '../../../../core/test/storage/two-stores.ts';
import { closeTestNodes, message, modelOn } from './test-node.ts';

async function start() {
  const world = await new TwoStores().start();
  onTestFinished(async () => {
    world.heal();
    await world.within(20_000, closeTestNodes());
    await world.close();
  });
  return { world, ...(await modelOn({ storage: world.storage, node: { id: 1 }, clock: world.clock })) };
}

test('commits for a store that hangs do not delay commits for another', async () => {
  const { world, model, caller, end, bodies } = await start();
  // enough transactions that some share a coordinator shard
  const idsOf = (topic: string) => Array.from({ length: 12 }, (_, i) => `${topic}${i}`).sort();
  const commit = (topic: string) => Promise.all(idsOf(topic).map((id) => end(id, 'commit')));
  for (const topic of ['bad', 'good'] as const) {
    await world.topic(topic);
    for (const id of idsOf(topic))
      await world.within(5000, model.send(caller, topic, [message(id, { id, transaction: {} })]));
  }
  world.fault = 'hangs';
  const stuck = commit('bad');
  await world.within(1000, commit('good'));
  world.heal();
  await world.within(1000, stuck);
  await world.pass(100);
  for (const topic of ['bad', 'good']) expect((await world.within(1000, bodies(topic))).sort()).toEqual(idsOf(topic));
});

test('commits for a store that hangs leave room for the half messages of another', async () => {
  const { world, model, caller, end } = await start();
  for (const topic of ['bad', 'good'] as const) await world.topic(topic);
  const ids = Array.from({ length: 1000 }, (_, i) => `t${i}`).filter((id) => shardOf(Buffer.from(id), 16) === 0);
  const send = (topic: string, id: string) =>
    world.within(5000, model.send(caller, topic, [message('x'.repeat(900_000), { id, transaction: {} })]));
  const waiting = ids.splice(0, 18);
  for (const id of waiting) await send('bad', id);
  world.fault = 'hangs';
  const stuck = Promise.all(waiting.map((id) => end(id, 'commit')));
  await expect(send('bad', ids[0])).rejects.toThrow(/transaction/);
  await send('good', ids[1]);
  await world.within(1000, end(ids[1], 'commit'));
  world.heal();
  await world.within(5000, stuck);
  await send('bad', ids[0]);
});
