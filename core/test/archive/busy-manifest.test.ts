import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, it } from 'vitest';
import { ManifestUpdater } from '../../src/archive/manifest-updater.ts';
import { type SegmentRow, segmentCodec, segmentKey } from '../../src/chain/chain.ts';

const SHARDS = 12;

it('a manifest does not wait for segments that are sealed while it is being written', async () => {
  const meta = new MemoryMeta();
  const random = new SeededRandom(1);
  let seq = 0;
  const sealEverywhere = async () => {
    seq++;
    const sizes = { seq, base: seq - 1, end: seq, epoch: 1, bytes: 1, minTs: 0, maxTs: 0, appendMaxTs: 0, crc: 0 };
    const puts = Array.from({ length: SHARDS }, (_, shard) => {
      const row: SegmentRow = { ...sizes, id: `${shard}-${seq}`, instance: 'lake', incarnation: '', state: 'SEALED' };
      return { key: segmentKey('topic', shard, seq), value: segmentCodec.encode(row) };
    });
    await meta.commit({ id: random.uuid(), puts });
  };
  await sealEverywhere();
  const located: string[] = [];
  const place = async (id: string) => {
    located.push(id);
    await sealEverywhere();
    return { object: id, at: 0, bytes: 1, objectBytes: 1, uid: id };
  };
  await new ManifestUpdater({
    instance: 'lake',
    shelf: { place, putManifest: async () => {}, deleteManifest: async () => {} },
    cluster: '',
    meta,
    clock: new VirtualClock(),
    random,
    intervalMs: 60_000,
    written: { value: 0 },
    failures: { value: 0 },
    topics: () => [],
  }).round();
  expect(located).toHaveLength(SHARDS);
});
