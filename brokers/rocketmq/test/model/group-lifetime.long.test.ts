import { queryObjects } from 'node:v8';
import { Queues } from '@robustmq/broker-common/internal/queue';
import { expect, onTestFinished, test } from 'vitest';
import { DAY } from '../../../../engines/objects/test/year/skipping-clock.ts';
import { QueueWindow } from '../../../common/src/queue/queue-state.ts';
import { WINDOW_SIZE } from '../../../common/src/queue/window.ts';
import { VirtualNode } from '../../../common/test/virtual-node.ts';
import { closeTestNodes, message, modelOn } from './test-node.ts';

const RETRIES = WINDOW_SIZE + 200;

test('waiting retries, positions and pollers do not grow in four months', async () => {
  const node = await VirtualNode.open();
  const { clock, storage } = node;
  // without memory, the key index writes in every round, so that its topic levels off by the second month
  const context = { ...node.contextOf('rocketmq'), config: { keyIndexBytes: 1 } };
  const { model, caller, receive, ack, send } = await clock.run(modelOn(context));
  const queues = Queues.acquire({ storage });
  onTestFinished(() => clock.run(Promise.all([queues.release(), closeTestNodes()])));
  await clock.run(storage.createTopic('t', { overrides: { shards: 1, retention: { ms: 7 * DAY } } }));
  const windows = queryObjects(QueueWindow);
  await node.expectNoGrowth(async (round) => {
    const poll = (more) => receive({ max: 1000, clientId: `client-${round}`, maxWaitMs: 1000, ...more });
    // the previous round's retries are due: gRPC consumers finish some, and a commit finishes the rest
    await ack(...(await poll()));
    await model.commitOffset(caller, 'g', { topic: 't', queue: 0 }, round * RETRIES);
    await model.send(caller, 't', Array(RETRIES).fill(message(round)));
    for (let held = 0; held < RETRIES;) held += (await poll()).length;

    const [topic, group] = [`topic-${round}`, 'temporary'];
    await send('once', {}, topic);
    for (const each of ['g', group]) {
      await poll({ topic, group: each });
      await model.commitOffset(caller, each, { topic, queue: 0 }, 1);
    }
    await model.deleteGroup(caller, group);
    await model.deleteTopic(caller, topic);
    expect(await Array.fromAsync(queues.source.reports())).toMatchObject([
      { name: 'g', ready: 0, unacknowledged: RETRIES, consumers: 1 },
    ]);
    expect(await Array.fromAsync(model.source.reports())).toMatchObject([{ name: 'g' }]);
  });
  expect(queryObjects(QueueWindow) - windows).toBeLessThanOrEqual(1);
});
