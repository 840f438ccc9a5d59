import { expect, onTestFinished, test } from 'vitest';
import { TwoStores } from '../../../../core/test/storage/two-stores.ts';
import { closeTestNodes, message, modelOn } from './test-node.ts';

test('commits for a store that hangs do not delay commits for another', async () => {
  const world = await new TwoStores().start();
  onTestFinished(async () => {
    world.heal();
    await world.within(20_000, closeTestNodes());
    await world.close();
  });
  const { model, caller, end, bodies } = await modelOn({ storage: world.storage, node: { id: 1 }, clock: world.clock });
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
