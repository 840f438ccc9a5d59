import { describe, expect, test, vi } from 'vitest';
import { BLOCK_ENTRY_BYTES, FOOTER_BYTES } from '../src/image/format.ts';
import { TAIL_BYTES } from '../src/image/index-cache.ts';
import { batch } from './batches.ts';
import { codeOf, ImageWorld, image, readAll, type TestImage } from './image-world.ts';

function imageWithBlocks(count: number, payloadBytes = 30): TestImage {
  const batches = Array.from({ length: count }, (_, i) => batch({ base: i, payloadBytes }));
  return image(batches, { base: 0, end: count, blockBytes: 1 });
}

describe('the index of an image', () => {
  test("is fetched with one tail request, which also returns the object's size", async () => {
    const world = new ImageWorld();
    const [place] = world.place('k', imageWithBlocks(1000));
    const getTail = vi.spyOn(world.store, 'getTail');
    await world.open(place);
    await world.open(place);
    const { objectBytes = 0 } = place ?? {};
    expect(world.store.asked).toEqual([{ key: 'k', at: objectBytes - TAIL_BYTES, bytes: TAIL_BYTES }]);
    expect(getTail).toHaveBeenCalledWith('k', TAIL_BYTES, expect.objectContaining({ expectedSize: objectBytes }));
    expect(world.pieces.stats().bytes).toBe(0);
  });

  test('holds no more memory than the cache counts for it', async () => {
    const world = new ImageWorld();
    const [place] = world.place('k', imageWithBlocks(1));
    const { index } = await world.indexes.load(place, {});
    const read = vi.spyOn(DataView.prototype, 'getUint32');
    index.block(0);
    const [{ buffer }] = read.mock.contexts;
    read.mockRestore();
    expect(buffer.byteLength).toBeLessThan(world.indexes.bytes);
  });

  test('takes one more request if it is longer than the tail', async () => {
    const world = new ImageWorld();
    const [place] = world.place('k', imageWithBlocks(3000));
    const reader = await world.open(place);
    expect(world.store.asked.map(({ bytes }) => bytes)).toEqual([
      TAIL_BYTES,
      3000 * BLOCK_ENTRY_BYTES + FOOTER_BYTES - TAIL_BYTES,
    ]);
    expect((await readAll(reader, 0, 1 << 20)).length).toBe(3000 * 91);
  });

  test('is fetched as pieces for a small image, together with its neighbours', async () => {
    const world = new ImageWorld();
    const places = world.place('k', imageWithBlocks(5), imageWithBlocks(7), imageWithBlocks(9));
    for (const place of places) {
      const reader = await world.open(place);
      expect((await readAll(reader, 0, 100)).length).toBe(reader.offsets().end * 91);
      await reader.state();
    }
    expect(world.store.asked.length).toBe(1);
  });

  test('is fetched once for concurrent callers, even if the first aborts', async () => {
    const world = new ImageWorld();
    const [place] = world.place('k', imageWithBlocks(1000), imageWithBlocks(1));
    let openGate = (): void => {};
    const gate = new Promise<void>((resolve) => {
      openGate = resolve;
    });
    world.store.gate = () => gate;
    const first = new AbortController();
    const opened = [world.open(place, { signal: first.signal }), world.open(place), world.open(place)];
    first.abort();
    openGate();
    expect((await Promise.all(opened)).length).toBe(3);
    expect(world.store.asked.length).toBe(1);
  });

  test('is fetched again after a failure', async () => {
    const world = new ImageWorld();
    const [place] = world.place('k', imageWithBlocks(1000));
    const object = world.store.objects.get('k') ?? Buffer.alloc(0);
    world.store.objects.delete('k');
    expect(await codeOf(world.open(place))).toBe('SEGMENT_LOST');
    world.store.objects.set('k', object);
    expect(await codeOf(world.open(place))).toBe('nothing');
  });

  test('is cached, with LRU eviction', async () => {
    const one = imageWithBlocks(1000);
    const world = new ImageWorld({ indexBytes: 200_000 });
    const [a, b, c] = ['a', 'b', 'c'].map((key) => world.place(key, one)[0]);
    for (const place of [a, b, a, c, a]) await world.open(place);
    expect(world.store.asked.map(({ key }) => key)).toEqual(['a', 'b', 'c']);
    expect(world.indexes.bytes).toBeLessThan(200_000);
    await world.open(b);
    expect(world.store.asked.map(({ key }) => key)).toEqual(['a', 'b', 'c', 'b']);
    world.indexes.drop('a');
    world.indexes.drop('b');
    expect(world.indexes.bytes).toBe(0);
  });

  test('is usable but not cached when it is too large for the cache', async () => {
    const world = new ImageWorld({ indexBytes: 10 });
    const [place] = world.place('k', imageWithBlocks(1000));
    const reader = await world.open(place);
    expect(world.indexes.bytes).toBe(0);
    expect((await reader.read(999, { maxBytes: 1 })).next).toBe(1000);
  });
});

describe('a reader', () => {
  test('verifies a block only once while it is cached', async () => {
    const world = new ImageWorld({ pieceBytes: 1 << 20 });
    const [place] = world.place('k', imageWithBlocks(1000));
    const reader = await world.open(place);
    const { bytes } = await reader.read(0, { maxBytes: 1 });
    // a cached block is not verified again, so this change to the cached buffer goes unnoticed
    bytes[70] = 0xee;
    expect((await reader.read(0, { maxBytes: 1 })).bytes[70]).toBe(0xee);
    world.pieces.drop('k');
    expect((await reader.read(0, { maxBytes: 1 })).bytes[70]).not.toBe(0xee);
  });

  test('returns bytes within one piece without copying', async () => {
    const world = new ImageWorld({ pieceBytes: 1 << 20 });
    const [place] = world.place('k', imageWithBlocks(1000));
    const reader = await world.open(place);
    const [one, two] = [await reader.read(0, { maxBytes: 500 }), await reader.read(500, { maxBytes: 500 })];
    expect(one.bytes.buffer).toBe(two.bytes.buffer);
  });

  test('refuses calls after close or abort', async () => {
    const world = new ImageWorld();
    const [place] = world.place('k', imageWithBlocks(3));
    const reader = await world.open(place);
    const signal = AbortSignal.abort();
    expect(await codeOf(reader.read(0, { maxBytes: 1, signal }))).toBe('ABORTED');
    await reader.close();
    await reader.close();
    for (const call of [reader.read(0, { maxBytes: 1 }), reader.state(), reader.offsetForTimestamp(0)])
      expect(await codeOf(call)).toBe('CLOSED');
  });

  test('of an empty segment returns no data and skips to the end', async () => {
    const world = new ImageWorld();
    const [place] = world.place('k', image([], { base: 5, end: 9, state: Buffer.alloc(0) }));
    const reader = await world.open(place);
    expect(reader.offsets()).toEqual({ base: 5, committed: 9, end: 9, sealed: true });
    expect(await reader.read(5, { maxBytes: 100 })).toEqual({ bytes: new Uint8Array(0), next: 9 });
    expect(await reader.offsetForTimestamp(0)).toBeUndefined();
    expect((await reader.state()).length).toBe(0);
    expect(reader.footer).toMatchObject({ minTs: -1, maxTs: -1, blocks: 0, digest: 0 });
  });
});
