import { encodeBatch } from '@robustmq/core';
import { expect, it, onTestFinished } from 'vitest';
import { openNode, shardOf } from './harness.ts';

const batchOf = (sequence: number): Uint8Array =>
  encodeBatch([{ timestamp: 1, key: null, value: null }], {
    producer: { id: 1, epoch: 0, sequence },
    transactional: true,
  });

async function shardWithOpenTransaction() {
  const node = await openNode();
  onTestFinished(() => node.close());
  const shard = await shardOf(node.storage, 't');
  await shard.append([batchOf(0)], { transaction: 1 });
  return shard;
}

it.each([
  { producerEpoch: 0, code: 'TRANSACTION_STATE' },
  { producerEpoch: 1, code: 'PRODUCER_FENCED' },
])(
  "a batch queued right after its transaction's end marker opens no new transaction: $code",
  async ({ producerEpoch, code }) => {
    const shard = await shardWithOpenTransaction();
    const ended = shard.endTransaction({ producerId: 1, producerEpoch, outcome: 'abort', transaction: 1 });
    await expect(shard.append([batchOf(1)], { transaction: 1 })).rejects.toMatchObject({ code });
    await ended;
    expect(await shard.offsets()).toMatchObject({ committed: 2, lastStable: 2 });
  },
);

it('a producer continues after a duplicate of a stored batch was rejected', async () => {
  const shard = await shardWithOpenTransaction();
  shard.expectAgain(batchOf(0));
  expect(await shard.append([batchOf(1)], { transaction: 1 })).toMatchObject({ base: 1 });
});
