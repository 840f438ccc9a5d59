import { encodeBatch } from '@robustmq/core';
import { expect, onTestFinished, test } from 'vitest';
import { TestMetrics } from '../../../../core/test/guard/scripted-engine.ts';
import { DAY } from '../../../../engines/objects/test/year/skipping-clock.ts';
import { countReads } from '../../../common/test/count-reads.ts';
import { VirtualNode } from '../../../common/test/virtual-node.ts';
import { bodyOf, closeTestNodes, expectRefusal, modelOn } from './test-node.ts';

const MEMORY_BYTES = 2 ** 20;
/** With this many keys in each message, one round fills a run. */
const FILLER = Array.from({ length: 170 }, (_, at) => at).join(' ');

test('nothing grows in four months, and lookups follow retention', async () => {
  const { node, write, find, gauge } = await start();
  await node.clock.run(node.storage.alterTopic('t', { retention: { ms: 7 * DAY } }));
  await node.expectNoGrowth(async (round) => {
    await write(round);
    expect(await find(`round-${round}`)).toEqual([`${round}`]);
    if (round > 0) expect(await find(`round-${round - 1}`)).toEqual([`${round - 1}`]);
    expect(await find(`round-${round - 6}`)).toEqual([]);
    expect(gauge('robust_memory_pool_used_bytes')).toBeLessThanOrEqual(MEMORY_BYTES);
  });
});

test.each(['read', 'append'])('the index lags while each %s of the store hangs, and then catches up', async (call) => {
  const { node, write, find, gauge, expectIndexed } = await start();
  const { clock } = node;
  await clock.run(write(0));
  await expectIndexed(['0']);
  await clock.run(write(1));
  const recover = node.hang(call);
  await clock.advance(120_000);
  expect(gauge('robust_rocketmq_key_index_lag_seconds')).toBeGreaterThan(100);
  if (call === 'read') await expectRefusal(clock.run(find('all')), 'BUSY');
  else expect(await clock.run(find('all'))).toEqual(['1', '0']);
  recover();
  await clock.advance(60_000);
  expect(gauge('robust_rocketmq_key_index_lag_seconds')).toBe(0);
  await expectIndexed(['1', '0']);
});

test('after a restore, the index is rebuilt and covers old and new messages', async () => {
  const old = await start();
  for (const round of [0, 1]) await old.node.clock.run(old.write(round));
  await old.expectIndexed(['1', '0']);
  const restored = await old.node.restored();
  await old.node.clock.run(closeTestNodes());
  const { write, expectIndexed } = await start(restored);
  await restored.clock.skipTo(DAY);
  await restored.clock.run(write(2));
  await expectIndexed(['2', '1', '0']);
});

async function start(given?) {
  const node = given ?? (await VirtualNode.open());
  const { clock } = node;
  const metrics = new TestMetrics();
  const context = { ...node.contextOf('rocketmq'), metrics, config: { keyIndexBytes: MEMORY_BYTES } };
  const { model, caller } = await clock.run(modelOn(context));
  onTestFinished(() => clock.run(closeTestNodes()));
  await clock.run(model.setTopic(caller, 't', 1));
  const reads = countReads(node.shard('t'));
  const find = async (value) =>
    (await model.lookUp(caller, { topic: 't', by: 'key', value, from: 0, to: 1e15, max: 64 })).map(bodyOf);
  return {
    node,
    find,
    gauge: (name) => metrics.gauges.get(name)(),
    write(round) {
      const record = (key) => ({ timestamp: clock.wall(), key: Buffer.from(key), value: Buffer.from(`${round}`) });
      return node
        .shard('t')
        .append([encodeBatch([record(`all round-${round}`)]), encodeBatch(Array(100).fill(record(FILLER)))]);
    },
    async expectIndexed(bodies) {
      expect(await clock.run(find('all'))).toEqual(bodies);
      reads.bytes = 0;
      expect(await clock.run(find('all'))).toEqual(bodies);
      expect(reads.bytes).toBeLessThan(10_000);
    },
  };
}
