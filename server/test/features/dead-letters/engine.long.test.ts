import { expect, test } from 'vitest';
import { modelOn } from '../../../../brokers/rocketmq/test/model/test-node.ts';
import { urlOf, withNode } from '../../support/node-fixture.ts';
import { queueClient } from '../../support/queue-client.ts';

const sets = ['access.anonymous=admin', 'topics=[{match: "*", engine: memory}]'];

test('a rule does not put a dead-letter topic in memory', () =>
  withNode({ sets }, async (node) => {
    const { cli, publish, workOff, untilDead } = queueClient(() => urlOf(node));
    await cli('topic create jobs --dead-letter-topic failed');
    await publish('jobs', 'bad');
    await workOff('work', 'jobs', 'reject');
    await untilDead('failed', 1);
    expect(enginesOf(node, 'jobs', 'failed')).toEqual(['memory', 'local']);
  }));

test("a rule does not put a RocketMQ group's retries or dead letters in memory", () =>
  withNode({ sets }, async (node) => {
    const { send, close } = await modelOn({ storage: node.storage, node: { id: 1 } });
    try {
      await send('a');
      await send('again', { retries: 1 }, '%RETRY%g');
      await send('dead', { retries: 16 }, '%RETRY%g');
      expect(enginesOf(node, 't', '.RETRY.g', '.DLQ.g')).toEqual(['memory', 'local', 'local']);
    } finally {
      await close();
    }
  }));

function enginesOf({ storage }, ...names) {
  return names.map((name) => storage.topic(name).settings.engine);
}
