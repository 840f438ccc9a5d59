import { rowCodec } from '@robustmq/core/internal/meta';
import { expect, onTestFinished, test, vi } from 'vitest';
import { copyPrefix } from '../../src/chain/chain.ts';
import { OWNERS, ownerCodec, shardName } from '../../src/membership/rows.ts';
import { sweepCopies } from '../../src/shard/upkeep/rewrite.ts';
import { shardOf } from '../storage/harness.ts';
import { Nodes } from './nodes.ts';

test("a former owner's orphan sweep does not delete a copy that the next owner is making", async () => {
  const nodes = new Nodes();
  onTestFinished(() => nodes.close());
  const shard = await shardOf((await nodes.start(1, { tuning: { maintenanceIntervalMs: 3_600_000 } })).storage, 't');
  await shard.own();
  const { log, topic } = shard;
  const deleted = vi.spyOn(log.environment.engines.get('bucket').engine, 'delete');
  const intent = rowCodec('C', 1, (json) => json).encode({ id: 'copy', instance: 'bucket', uid: 'u' });
  const puts = [
    { key: OWNERS + shardName(topic.id, 0), value: ownerCodec.encode({ node: 2, epoch: 10 }) },
    { key: `${copyPrefix(topic.id, 0)}1`, value: intent },
  ];
  await nodes.meta.commit({ id: 'next-owner', puts });
  await expect(sweepCopies(log)).rejects.toThrow();
  expect(deleted).not.toHaveBeenCalled();
});
