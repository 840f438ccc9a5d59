import { describe, expect, test } from 'vitest';
import { ReadAhead } from '../src/read/read-ahead.ts';
import { batch } from './batches.ts';
import { ImageWorld, image } from './image-world.ts';

const BATCH_BYTES = 1000;
/** 100 batches of 1000 bytes each, so a piece of 4096 bytes holds slightly more than four batches. */
const IMAGE = image(
  Array.from({ length: 100 }, (_, i) => batch({ base: i, payloadBytes: BATCH_BYTES - 61 })),
  { base: 0, end: 100, blockBytes: BATCH_BYTES },
);

async function openReader(options: { ahead: number; cacheBytes?: number }) {
  const world = new ImageWorld({ pieceBytes: 4096, cacheBytes: options.cacheBytes ?? 1 << 20, mergePieces: 8 });
  const places = world.place('k', IMAGE, IMAGE);
  const reader = await world.open(places[0], { readAheadPieces: options.ahead });
  world.store.asked.length = 0;
  /** Reads a batch, and returns the pieces requested as a result. */
  const read = async (offset: number): Promise<number[]> => {
    await reader.read(offset, { maxBytes: BATCH_BYTES });
    await new Promise((resolve) => setImmediate(resolve));
    return world.store.asked
      .splice(0)
      .flatMap(({ at, bytes }) => Array.from({ length: Math.ceil(bytes / 4096) }, (_, i) => at / 4096 + i));
  };
  return { world, reader, read };
}

describe('read-ahead', () => {
  test('starts with one piece, doubles with each piece consumed, and stops at the end of the image', async () => {
    const { read, reader } = await openReader({ ahead: 4 });
    const asked: number[][] = [];
    for (let i = 0; i < 100; i++) asked.push(await read(i));
    const flat = asked.flat();
    // each piece once, and none past the end of the image
    expect(flat).toEqual(Array.from({ length: 25 }, (_, i) => i));
    expect(asked[0]).toEqual([0]);
    expect(asked[1]).toEqual([1]);
    expect(asked.find((pieces, i) => i > 1 && pieces.length > 0)).toEqual([2, 3]);
    // fetched half a window at a time, so pieces share requests
    expect(asked.filter((pieces) => pieces.length > 0).length).toBe(13);
    await reader.close();
  });

  test('continues when a batch that did not fit is read again', async () => {
    const { reader, world } = await openReader({ ahead: 4 });
    // like Kafka's fetch: two batches fit, then a read for the remaining space returns a batch that is too large
    for (let i = 0; i < 100; i += 2) {
      expect((await reader.read(i, { maxBytes: 2.5 * BATCH_BYTES })).next).toBe(i + 2);
      await reader.read(i + 2, { maxBytes: BATCH_BYTES / 2 });
      await new Promise((resolve) => setImmediate(resolve));
    }
    const { asked } = world.store;
    const pieces = asked.flatMap(({ at, bytes }) =>
      Array.from({ length: Math.ceil(bytes / 4096) }, (_, i) => at / 4096 + i),
    );
    expect(pieces).toEqual(Array.from({ length: 25 }, (_, i) => i));
    expect(asked.some(({ options }) => options?.signal?.aborted)).toBe(false);
    // pieces share requests
    expect(asked.length).toBeLessThan(15);
  });

  test('restarts after a seek', async () => {
    const { read, world } = await openReader({ ahead: 8 });
    for (let i = 0; i < 30; i++) await read(i);
    expect(await read(88)).toEqual([21]);
    expect(await read(10)).toEqual([]);
    expect(await read(70)).toEqual([17]);
    expect(await read(71)).toEqual([18]);
    // two sequential readers count as active until they have been idle for a while
    expect(world.pieces.readAheadLimit).toBe(Math.floor((1 << 20) / 2 / 4096 / 2));
    await world.clock.advance(11_000);
    expect(world.pieces.readAheadLimit).toBe(Math.floor((1 << 20) / 2 / 4096));
  });

  test('continues for two interleaved readers at different positions in one segment', async () => {
    const { read, world } = await openReader({ ahead: 4 });
    const asked: number[][] = [];
    for (let i = 0; i < 40; i++) asked.push(await read(i), await read(i + 50));
    // each piece once, in shared requests, as for a single reader
    const flat = asked.flat();
    expect(new Set(flat).size).toBe(flat.length);
    expect(asked.filter((pieces) => pieces.length > 1).length).toBeGreaterThan(5);
    expect(world.store.asked.some(({ options }) => options?.signal?.aborted)).toBe(false);
  });

  test('continues for a sequential reader while others seek', async () => {
    const { reader, read, world } = await openReader({ ahead: 4 });
    await read(0);
    let late = 0;
    for (let i = 1; i < 45; i++) {
      for (const jump of [50 + ((i * 7) % 50), 50 + ((i * 11) % 50)]) await reader.read(jump, { maxBytes: 10 });
      world.store.asked.length = 0;
      // the piece it needs has already been fetched
      if ((await read(i)).includes(Math.floor(((i + 1) * BATCH_BYTES) / 4096))) late++;
    }
    expect(late).toBe(0);
  });

  test('continues across many segments, even if too many of their readers are open for each to have a share of the cache', async () => {
    const world = new ImageWorld({ pieceBytes: 4096, cacheBytes: 4096 * 32, mergePieces: 8 });
    const keys = Array.from({ length: 40 }, (_, i) => `k${i}`);
    let requests = 0;
    for (const key of keys) {
      const reader = await world.open(world.place(key, IMAGE)[0], { readAheadPieces: 8 });
      world.store.asked.length = 0;
      for (let i = 0; i < 100; i++) {
        await reader.read(i, { maxBytes: BATCH_BYTES });
        await new Promise((resolve) => setImmediate(resolve));
      }
      requests = world.store.asked.length;
    }
    // 25 pieces; without read-ahead each would take a request
    expect(requests).toBeLessThan(12);
  });

  test.each([
    ['many pieces', 4096, true],
    ['one piece', 128 * 1024, true],
    ['one piece, and readers that are opened for each read', 128 * 1024, false],
  ])('downloads no piece again and again if the cache is too small: images of %s', async (_, pieceBytes, staysOpen) => {
    const world = new ImageWorld({ pieceBytes, cacheBytes: pieceBytes * 8 });
    const places = Array.from({ length: 20 }, (_, i) => world.place(`k${i}`, IMAGE)[0]);
    const open = (place) => world.open(place, { readAheadPieces: 8 });
    const readers = await Promise.all(places.map(open));
    world.store.asked.length = 0;
    for (let i = 0; i < 100; i++)
      for (const [at, place] of places.entries()) {
        const reader = staysOpen ? readers[at] : await open(place);
        expect((await reader.read(i, { maxBytes: BATCH_BYTES })).next).toBe(i + 1);
      }
    const downloaded = world.store.asked.reduce((sum, { bytes }) => sum + bytes, 0);
    expect(downloaded).toBeLessThan(2.2 * places.length * IMAGE.bytes.length);
  });

  test('is skipped for random reads and when disabled', async () => {
    const { read } = await openReader({ ahead: 8 });
    for (const offset of [0, 50, 21, 88]) expect((await read(offset)).length).toBe(1);
    const none = await openReader({ ahead: 0 });
    for (let i = 0; i < 20; i++) expect((await none.read(i)).length).toBeLessThan(2);
  });

  test('by many readers uses at most half of the cache', async () => {
    const { world } = await openReader({ ahead: 8, cacheBytes: 4096 * 16 });
    const object = { key: 'k', objectBytes: IMAGE.bytes.length * 2 };
    expect(world.pieces.readAheadLimit).toBe(8);
    const all = Array.from({ length: 4 }, () => new ReadAhead(world.pieces, object, 100_000, 8, {}));
    for (const one of all) {
      one.moved(10, false);
      one.moved(20, true);
    }
    expect(world.pieces.readAheadLimit).toBe(2);
    for (const one of all) one.close();
    for (const one of all) one.close();
    expect(world.pieces.readAheadLimit).toBe(8);
  });

  test('is cancelled when the reader is closed', async () => {
    const { world, read, reader } = await openReader({ ahead: 8 });
    await read(0);
    world.store.gate = () => new Promise(() => {});
    const signals = world.store.asked;
    await reader.read(1, { maxBytes: BATCH_BYTES });
    await new Promise((resolve) => setImmediate(resolve));
    expect(signals.map(({ options }) => options?.signal?.aborted)).toEqual([false]);
    await reader.close();
    expect(signals.map(({ options }) => options?.signal?.aborted)).toEqual([true]);
  });
});
