import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, it, vi } from 'vitest';
import { liveKey } from '../../src/chain/chain.ts';
import { ownerCodec } from '../../src/membership/rows.ts';
import { ChainStore } from '../../src/shard/chain-store.ts';

// Such a commit used to carry the revision -1, which no member could decode. Its retries cut the broker off from Meta.
it('a change after a handover fails without a commit', async () => {
  const meta = new MemoryMeta();
  const puts = [
    { key: liveKey('t'), value: new Uint8Array(0) },
    { key: 'owner/t/0', value: ownerCodec.encode({ node: 1, epoch: 1 }) },
  ];
  await meta.commit({ id: 'topic', puts });
  const world = { meta, clock: new VirtualClock(), random: new SeededRandom(1) };
  const store = new ChainStore({ ...world, topicId: 't', shard: 0, cluster: { node: 1 }, state: {} });
  await store.load();
  await store.commit({ owner: 2 });
  const commit = vi.spyOn(meta, 'commit');
  await expect(store.commit({ head: { logStart: 1 } })).rejects.toMatchObject({ code: 'NOT_OWNER' });
  expect(commit).not.toHaveBeenCalled();
});
