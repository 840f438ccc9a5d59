import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, it, vi } from 'vitest';
import { liveKey, type SegmentRow } from '../../src/chain/chain.ts';
import { ChainStore } from '../../src/shard/chain-store.ts';

it('rolls that outpace Meta share commits, so that a move does not wait for each of them', async () => {
  const { store, commit } = await openStore();
  await Promise.all(
    Array.from({ length: 60 }, (_, seq) => store.commit({ puts: [row(seq, 'SEALED'), row(seq + 1, 'OPEN')] })),
  );
  expect((await store.readRows()).map(({ state }) => state)).toEqual([...Array(60).fill('SEALED'), 'OPEN']);
  expect(commit).toHaveBeenCalledTimes(4);
});

it('a roll joins neither a commit that was sent, nor one in front of another change', async () => {
  const { store, commit } = await openStore();
  await store.commit({ puts: [row(1, 'SEALED')] });
  await Promise.all([
    store.commit({ puts: [row(2, 'OPEN')] }),
    store.commit({ deletes: [2] }),
    store.commit({ puts: [row(2, 'SEALED')] }),
  ]);
  expect(await store.readRows()).toEqual([row(1, 'SEALED'), row(2, 'SEALED')]);
  expect(commit).toHaveBeenCalledTimes(4);
});

async function openStore() {
  const meta = new MemoryMeta();
  await meta.commit({ id: 'topic', puts: [{ key: liveKey('t'), value: new Uint8Array(0) }] });
  const store = new ChainStore({
    state: {},
    meta,
    clock: new VirtualClock(),
    random: new SeededRandom(1),
    topicId: 't',
    shard: 0,
  });
  await store.load();
  return { store, commit: vi.spyOn(meta, 'commit') };
}

function row(seq: number, state: SegmentRow['state']): SegmentRow {
  const stats = { bytes: 1, minTs: 0, maxTs: 0, appendMaxTs: 0, crc: 0 };
  return {
    seq,
    id: `s${seq}`,
    instance: 'local',
    incarnation: 'a',
    state,
    base: seq,
    end: seq + 1,
    epoch: 1,
    ...stats,
  };
}
