import { expect, onTestFinished, test } from 'vitest';
import { DAY } from '../../../../engines/objects/test/year/skipping-clock.ts';
import { VirtualNode } from '../../../common/test/virtual-node.ts';
import { closeTestNodes, modelOn } from './test-node.ts';

test("the built-in retention waits for a group's retries and dead letters, but not for its other topics", async () => {
  const node = await VirtualNode.open(undefined, { retention: { ms: 7 * DAY, bytes: -1 } });
  const { clock } = node;
  const { model, caller, send } = await clock.run(modelOn(node.contextOf('rocketmq')));
  onTestFinished(() => clock.run(closeTestNodes()));
  const commit = (group, topic, offset) => clock.run(model.commitOffset(caller, group, { topic, queue: 0 }, offset));
  const startsAfter = async (days) => {
    for (let day = 0; day < days; day++) {
      await clock.skipTo(clock.monotonic() + DAY);
      await clock.advance(120_000);
    }
    const names = ['t', '.RETRY.behind', '.RETRY.new', '.RETRY.done', '.DLQ.behind'];
    return await clock.run(Promise.all(names.map(async (name) => (await node.shard(name).offsets()).logStart)));
  };
  await clock.run(send('a'));
  for (const group of ['behind', 'new', 'done']) {
    await commit(group, 't', 0);
    await clock.run(send('again', { retries: 1 }, `%RETRY%${group}`));
  }
  await clock.run(send('dead', { retries: 16 }, '%RETRY%behind'));
  await commit('behind', '%RETRY%behind', 0);
  await commit('done', '%RETRY%done', 1);
  expect(await startsAfter(9)).toEqual([1, 0, 0, 1, 0]);
  await commit('behind', '%RETRY%behind', 1);
  await clock.run(model.deleteGroup(caller, 'new'));
  expect(await startsAfter(1)).toEqual([1, 1, 1, 1, 0]);
});
