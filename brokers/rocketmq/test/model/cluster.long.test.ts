import { shardOf } from '@robustmq/broker-common/internal/topics';
import { StorageError, systemClock } from '@robustmq/core';
import { LocalNodes } from '@robustmq/core/internal/testing';
import { afterEach, expect, test } from 'vitest';
import { Nodes } from '../../../../core/test/cluster/nodes.ts';
import { STATE_TOPIC } from '../../src/model/state/commands.ts';
import { closeTestNodes, modelOn } from './test-node.ts';

let cluster: Nodes;

afterEach(async () => {
  await closeTestNodes();
  await cluster.close();
});

/** Starts three nodes. With `losesAnswers`, every third response between nodes is lost. */
async function start({ losesAnswers = false } = {}) {
  cluster = new Nodes();
  const links = new LocalNodes(systemClock);
  const all = [];
  let calls = 0;
  for (const id of [1, 2, 3]) {
    const { storage } = await cluster.start(id);
    const processState = { crashed: false };
    const nodeLinks = links.of(id);
    const call = async (...request) => {
      if (processState.crashed) throw new StorageError('NODE_DOWN', 'this node has crashed');
      const answer = await nodeLinks.call(...request);
      if (losesAnswers && ++calls % 3 === 0)
        throw new StorageError('TIMEOUT', 'the response was lost', { outcome: 'unknown' });
      return answer;
    };
    const kill = async () => {
      processState.crashed = true;
      links.stop(id);
      await cluster.kill(id);
    };
    const config = { transactionCheckMs: 20, maxTransactionChecks: 1e6 };
    all.push({
      id,
      kill,
      ...(await modelOn({ storage, node: { id }, nodes: { ...nodeLinks, call }, config }, processState)),
    });
  }
  await all[0].model.setTopic(all[0].caller, 't', 1);
  await expect
    .poll(() => all.every(({ storage }) => storage.topic('t') && storage.placement.nodes().length === 3))
    .toBe(true);
  return all;
}

test('any node serves any call', async () => {
  const [one, two, three] = await start();
  await one.send('a');
  expect(await three.ack(...(await two.receive({ maxWaitMs: 30_000 })))).toEqual([true]);
  await two.model.commitOffset(two.caller, 'g', { topic: 't', queue: 0 }, 1);
  expect(await three.model.offsets(three.caller, 'g', 't')).toEqual([{ topic: 't', queue: 0, offset: 1 }]);

  const members = async () => (await two.model.members(two.caller, 'g')).map(({ clientId }) => clientId);
  let changes = 0;
  await one.model.join(one.caller, 'g', { clientId: 'y', about: '' }, () => changes++);
  const other = await three.model.join(three.caller, 'g', { clientId: 'x', about: '' }, () => {});
  expect(await members()).toEqual(['x', 'y']);
  other.leave();
  await expect.poll(() => changes).toBe(3);
  expect(await members()).toEqual(['y']);
}, 120_000);

test('when the node with a half message dies, a producer on another node gets the check, and lost responses cause no duplicates', async () => {
  const all = await start({ losesAnswers: true });
  const ids = [...'abcdef'];
  const retryUntilSuccess = (call) =>
    expect
      .poll(() =>
        call().then(
          () => true,
          () => false,
        ),
      )
      .toBe(true);
  for (const id of ids) await retryUntilSuccess(() => all[0].half(id));
  const { storage } = all[0];
  const owner = storage.ownerOf(storage.topic(STATE_TOPIC), shardOf(Buffer.from('a'), 16)).node;
  const [producer, reader] = all.filter(({ id }) => id !== owner);
  await all[owner - 1].kill();
  const check = ({ id }) => producer.end(id, 'commit').catch(() => {});
  producer.model.addProducer({ caller: producer.caller, serves: () => true, check });
  await expect.poll(() => reader.bodies()).toEqual(expect.arrayContaining(ids));
  for (const id of ids) await retryUntilSuccess(() => reader.end(id, 'commit'));
  await retryUntilSuccess(() => reader.send('last'));
  await expect.poll(() => reader.bodies()).toContain('last');
  expect((await reader.bodies()).sort()).toEqual([...ids, 'last']);
}, 120_000);
