import { expect, onTestFinished, test } from 'vitest';
import { CODES, RemotingWire } from '../../../../test/support/remoting-wire.ts';
import { portOf } from '../../support/node-fixture.ts';
import { recordsOf, Site } from './site.ts';

const [HALF, COMMIT] = [4, 8];
const QUEUE = { topic: 'orders', queueId: 0 };

function clientOf(node) {
  const wire = new RemotingWire(portOf(node, 'rocketmq-remoting'));
  onTestFinished(() => wire.close());
  const half = (id) => {
    const properties = `UNIQ_KEY\u0001${id}\u0002TRAN_MSG\u0001true\u0002PGROUP\u0001p\u0002`;
    return wire.must(
      CODES.send,
      { ...QUEUE, producerGroup: 'p', sysFlag: HALF, bornTimestamp: 1, flag: 0, properties },
      id,
    );
  };
  const commit = (id) =>
    wire.must(CODES.endTransaction, { producerGroup: 'p', msgId: id, transactionId: id, commitOrRollback: COMMIT });
  return { wire, half, commit };
}

test("a restored node has RocketMQ's open transactions and offsets, and commits none twice", async () => {
  const ports = ['brokers.rocketmq.port=0', 'brokers.rocketmq.remoting.port=0'];
  const site = await Site.open(['snapshots.dir=./snapshots', ...ports]);
  const old = await site.start();
  const before = clientOf(old);
  for (const id of ['done', 'open']) await before.half(id);
  await before.commit('done');
  await before.wire.must(CODES.commitOffset, { ...QUEUE, consumerGroup: 'g', commitOffset: 1 });

  const restored = await site.restored((await site.create(old)).name);
  const after = clientOf(restored);
  expect((await after.wire.must(CODES.queryOffset, { ...QUEUE, consumerGroup: 'g' })).extFields).toEqual({
    offset: '1',
  });
  for (const id of ['done', 'open']) await after.commit(id);
  const bodies = async () => (await recordsOf(restored, 'orders')).map((record) => record.split(' ')[1]);
  await expect.poll(bodies, { timeout: 30_000 }).toEqual(['done', 'open']);
});
