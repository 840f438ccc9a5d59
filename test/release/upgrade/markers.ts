/** a633bc55 replays commit markers with the headers of this release to the same state. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { encodeBatch } from '@robustmq/core';
import { encodeEnd, type Link } from '../../../core/src/batch/transactions/control-batch.ts';
import { requireRelease } from './release.ts';

const source = join(requireRelease('a633bc55'), '../../core/src');
const { ShardState } = await import(join(source, 'producer-state/shard-state.ts'));
const { forEachBatch } = await import(join(source, 'batch/check.ts'));

for (const length of [0, 1, 116]) {
  const links = Array.from({ length }, (_, shard): Link => ({ topicId: `topic-${shard}`, shard, end: 2 ** 40 }));
  const producer = { id: 1, epoch: 0, sequence: 0 };
  const state = new ShardState();
  const replay = (batch: Uint8Array): void =>
    forEachBatch(batch, (header: unknown) => assert.equal(state.apply(header, batch, 0, 1), undefined, 'aborted'));
  replay(encodeBatch([{ timestamp: 1, key: null, value: null }], { producer, transactional: true }));
  assert.equal(state.transactions.size, 1);
  replay(encodeEnd({ producerId: 1, producerEpoch: 0, ending: 'commit', transaction: 7, links }, 1));
  assert.deepEqual([state.transactions.size, state.producers.lastEndedTransactionOf(1)], [0, 7]);
}
console.log('ok: a633bc55 reads commit markers with links');
