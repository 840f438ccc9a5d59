import { type ArchiveReader, systemClock, type Topic } from '@robustmq/core';
import { readManifest } from '@robustmq/core/internal/archive';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { describe, expect, it } from 'vitest';
import { ManifestUpdater } from '../../src/archive/manifest-updater.ts';
import { headCodec, headKey, segmentCodec, segmentId, segmentKey } from '../../src/chain/chain.ts';
import { topicKey } from '../../src/topics/table.ts';
import { DEFAULTS } from '../storage/harness.ts';

const random = new SeededRandom(1);
const topic: Topic = { name: 'big', id: 'b-1', shards: 3, internal: false, settings: DEFAULTS, origins: {} };

/** Creates a Meta with `counts[i]` archived segments in shard `i`. */
async function metaWith(counts: readonly number[]): Promise<MemoryMeta> {
  const meta = new MemoryMeta();
  for (const [shard, count] of counts.entries()) {
    const head = { epoch: 1, owner: 1, logStart: 0, reserved: 1 << 20, nextSeq: count + 1 };
    const rows = Array.from({ length: count }, (_, i) => ({
      key: segmentKey(topic.id, shard, i + 1),
      value: segmentCodec.encode({
        seq: i + 1,
        id: segmentId(topic.id, shard, i + 1),
        instance: 'cold',
        incarnation: 'i',
        state: 'SEALED',
        base: 10 * i,
        end: 10 * i + 10,
        epoch: 1,
        bytes: 1000,
        minTs: 0,
        maxTs: 0,
        appendMaxTs: 0,
        crc: i,
      }),
    }));
    const puts = [{ key: headKey(topic.id, shard), value: headCodec.encode(head) }, ...rows];
    for (let at = 0; at < puts.length; at += 100)
      await meta.commit({ id: random.uuid(), puts: puts.slice(at, at + 100) });
  }
  return meta;
}

/** An in-memory store with only the operations that manifests need. */
class Store {
  readonly documents = new Map<number, Uint8Array>();
  readonly shelf = {
    place: async (id: string) => ({ object: `somewhere in a bucket, under a name of usual length/${id}` }),
    putManifest: async (number: number, bytes: Uint8Array) => void this.documents.set(number, bytes),
    deleteManifest: async (number: number) => void this.documents.delete(number),
  };
  readonly reader = {
    cluster: 'c',
    manifests: async ({ after = 0, limit }: { after?: number; limit: number }) =>
      [...this.documents.keys()].filter((number) => number > after).slice(0, limit),
    readManifest: async (number: number) => this.documents.get(number) ?? new Uint8Array(0),
  } as unknown as ArchiveReader; // only the members needed to read manifests
}

function createUpdater(meta: MemoryMeta, store: Store): ManifestUpdater {
  return new ManifestUpdater({
    instance: 'cold',
    shelf: store.shelf,
    cluster: 'c',
    meta,
    clock: systemClock,
    random,
    intervalMs: 0,
    pageBytes: 20_000,
    written: { value: 0 },
    failures: { value: 0 },
    topics: () => [topic],
  });
}

describe('ManifestUpdater', () => {
  it('names an open segment once, and withdraws it if its row is deleted', async () => {
    const meta = await metaWith([2]);
    const key = segmentKey(topic.id, 0, 2);
    const open = { ...segmentCodec.decode((await meta.get(key)).value, key), state: 'OPEN', end: -1 } as const;
    await meta.commit({ id: random.uuid(), puts: [{ key, value: segmentCodec.encode(open) }] });
    const store = new Store();
    const updater = createUpdater(meta, store);
    const afterRound = async () => {
      await updater.round();
      const { number, topics } = await readManifest(store.reader);
      return [number, topics[0].shards[0].unsealedFrom];
    };
    expect(await afterRound()).toEqual([1, 10]);
    updater.touchAll();
    expect(await afterRound()).toEqual([1, 10]);
    await meta.commit({ id: random.uuid(), deletes: [key] });
    updater.rowDeleted(key);
    expect(await afterRound()).toEqual([2, undefined]);
  });

  it('allows no deletion after another node has written manifests, until it has caught up', async () => {
    const meta = await metaWith([1]);
    const store = new Store();
    const former = createUpdater(meta, store);
    await former.round();
    former.standBy();
    const { entries } = await (await metaWith([2])).list({ prefix: 'chain/', limit: 2 });
    await meta.commit({ id: random.uuid(), puts: entries });
    await createUpdater(meta, store).round();
    const added = segmentId(topic.id, 0, 2);
    expect(former.mayDelete(added)).toBe(false);
    expect(former.status().number).toBe(0);

    await meta.commit({ id: random.uuid(), deletes: [segmentKey(topic.id, 0, 2)] });
    await former.round();
    expect(former.mayDelete(added)).toBe(true);
    expect(former.status()).toMatchObject({ number: 3, segments: 1 });
  });

  it('keeps what another node has listed while it was frozen', async () => {
    const meta = await metaWith([1]);
    const store = new Store();
    const frozen = createUpdater(meta, store);
    await frozen.round();
    const { entries } = await (await metaWith([2])).list({ prefix: 'chain/', limit: 2 });
    await meta.commit({ id: random.uuid(), puts: entries });
    await createUpdater(meta, store).round();
    frozen.markTopicsChanged();
    await frozen.round();
    expect((await readManifest(store.reader)).topics[0].shards[0].segments).toHaveLength(2);
  });

  it('writes nothing until its watch has delivered all topics', async () => {
    const meta = await metaWith([1]);
    await meta.commit({ id: random.uuid(), puts: [{ key: topicKey('new'), value: new Uint8Array(0) }] });
    await expect(createUpdater(meta, new Store()).round()).rejects.toThrow('does not know all topics');
  });

  it('splits a large manifest into pages, reads them as one, and deletes them with the manifest', async () => {
    const meta = await metaWith([300, 10, 200]);
    const store = new Store();
    const updater = createUpdater(meta, store);
    await updater.round();
    expect(store.documents.size).toBeGreaterThan(1);
    const manifest = await readManifest(store.reader);
    expect(manifest).toMatchObject({ number: store.documents.size, pages: store.documents.size - 1 });
    expect(manifest.topics[0]?.shards.map(({ segments }) => segments.length)).toEqual([300, 10, 200]);
    expect(updater.status()).toMatchObject({ segments: 510, isBehind: false, number: manifest.number });
    expect(updater.mayDelete(segmentId(topic.id, 0, 300))).toBe(false);
    expect(updater.mayDelete(segmentId(topic.id, 0, 301))).toBe(true);

    await expect(readManifest(store.reader, 1)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });

    // Only one page of the next manifest is written, so readers ignore it.
    const next = store.documents.size + 1;
    const { putManifest } = store.shelf;
    store.shelf.putManifest = (number, bytes) =>
      number === next ? putManifest(number, bytes) : Promise.reject(new Error('the node is dead'));
    updater.markTopicsChanged();
    await meta.commit({ id: random.uuid(), deletes: [segmentKey(topic.id, 1, 10)] });
    updater.touch(`${topic.id}/1`);
    await expect(updater.round()).rejects.toThrow('the node is dead');
    expect(store.documents.has(next)).toBe(true);
    expect((await readManifest(store.reader)).number).toBe(manifest.number);

    // The retry writes a complete manifest, which readers use.
    store.shelf.putManifest = putManifest;
    await updater.round();
    const newest = await readManifest(store.reader);
    expect(newest.number).toBe(next + 2 * manifest.pages + 1);
    expect(newest.topics[0]?.shards.map(({ segments }) => segments.length)).toEqual([300, 9, 200]);

    for (let i = 0; i < 10; i++) {
      await meta.commit({ id: random.uuid(), deletes: [segmentKey(topic.id, 2, 200 - i)] });
      updater.touch(`${topic.id}/2`);
      await updater.round();
    }
    expect(store.documents.size).toBe(10 * (manifest.pages + 1));
  });

  it('allows no deletion before its first round', async () => {
    const updater = createUpdater(await metaWith([2]), new Store());
    expect(updater.mayDelete(segmentId(topic.id, 0, 1))).toBe(false);
    expect(updater.mayDelete('another')).toBe(false);
    await updater.round();
    expect(updater.mayDelete('another')).toBe(true);
  });

  it('reports a failed write and retries', async () => {
    const store = new Store();
    const updater = createUpdater(await metaWith([2]), store);
    const { putManifest } = store.shelf;
    store.shelf.putManifest = () => Promise.reject(new Error('the store is full'));
    await expect(updater.round()).rejects.toThrow('the store is full');
    expect(updater.status()).toMatchObject({
      number: 0,
      isBehind: true,
      error: { message: expect.stringContaining('the store is full') },
    });
    expect(updater.mayDelete('another')).toBe(false);
    store.shelf.putManifest = putManifest;
    await updater.round();
    expect(updater.status()).toMatchObject({ number: 2, isBehind: false });
    expect(updater.status().error).toBeUndefined();
    expect([...store.documents.keys()]).toEqual([2]);
  });
});
