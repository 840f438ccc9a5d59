import { crc32c } from '@node-rs/crc32';
import { isStorageError } from '@robustmq/core';
import { describe, expect, test } from 'vitest';
import { bytePositions } from '../../../test/support/seeds.ts';
import { FOOTER_BYTES, HEADER_BYTES, type Placement } from '../src/image/format.ts';
import { writeImage } from '../src/image/image-writer.ts';
import { TAIL_BYTES } from '../src/image/index-cache.ts';
import { batch } from './batches.ts';
import { codeOf, ImageWorld, image, readAll, UID } from './image-world.ts';

const BATCHES = [0, 1, 2, 3].map((i) => batch({ base: i * 2, count: 2, payloadBytes: 40 }));
const ALL_BATCH_BYTES = Buffer.concat(BATCHES);
const SMALL_IMAGE = image(BATCHES, { base: 0, end: 9, blockBytes: 250 });

/** An image larger than the tail read, so that its index is fetched from the tail. */
function largeImage(): { readonly batches: readonly Buffer[]; readonly bytes: Uint8Array } {
  const batches = Array.from({ length: 1300 }, (_, i) => batch({ base: i, payloadBytes: 30 }));
  return { batches, ...image(batches, { base: 0, end: 1300, blockBytes: 1 }) };
}

async function codeOfReading(world: ImageWorld, place: Placement | undefined, wanted: Buffer): Promise<string> {
  try {
    const reader = await world.open(place, { expect: { uid: UID, base: 0 } });
    const read = await readAll(reader, 0, 1 << 20);
    expect(read.equals(wanted), 'wrong data').toBe(true);
    expect(Buffer.from(await reader.state()).toString(), 'wrong state').toBe('a fold');
    expect(await reader.offsetForTimestamp(1004), 'wrong offset for the timestamp').toBe(4);
    return 'nothing';
  } catch (error) {
    if (!isStorageError(error)) throw error;
    if (error.code === 'CORRUPT')
      expect(error).toMatchObject({ where: expect.stringContaining('k'), hint: expect.any(String) });
    return error.code;
  }
}

describe('a damaged image', () => {
  test.each([
    ['in one piece', 1 << 20],
    ['in small pieces', 64],
  ])('is CORRUPT whichever bit of it is flipped, %s', async (_, pieceBytes) => {
    for (const at of bytePositions(SMALL_IMAGE.bytes.length))
      for (let bit = 0; bit < 8; bit += at % 3 === 0 ? 1 : 3) {
        const bytes = Buffer.from(SMALL_IMAGE.bytes);
        bytes[at] = (bytes[at] ?? 0) ^ (1 << bit);
        const world = new ImageWorld({ pieceBytes });
        const [place] = world.place('k', { ...SMALL_IMAGE, bytes });
        expect(await codeOfReading(world, place, ALL_BATCH_BYTES), `byte ${at}, bit ${bit}`).toBe('CORRUPT');
      }
  });

  test('is CORRUPT when truncated, extended or replaced by other bytes', async () => {
    const { batches, bytes } = largeImage();
    const wanted = Buffer.concat(batches);
    expect(bytes.length).toBeGreaterThan(TAIL_BYTES * 2);
    for (const [image_, all] of [
      [SMALL_IMAGE.bytes, ALL_BATCH_BYTES],
      [bytes, wanted],
    ] as const)
      for (const other of [
        image_.subarray(0, image_.length - 1),
        image_.subarray(0, image_.length / 2),
        image_.subarray(1),
        Buffer.concat([image_, Buffer.alloc(1)]),
        Buffer.alloc(image_.length),
      ]) {
        const world = new ImageWorld();
        const [place] = world.place('k', { ...SMALL_IMAGE, bytes: image_ });
        world.store.objects.set('k', other);
        // an extra byte after a small image is harmless
        const harmless = image_ === SMALL_IMAGE.bytes && other.length > image_.length;
        expect(await codeOfReading(world, place, all)).toBe(harmless ? 'nothing' : 'CORRUPT');
      }
  });

  test('is CORRUPT when any footer field differs from the expected one', async () => {
    const other = image(BATCHES, { base: 0, end: 10, blockBytes: 250 });
    expect(other.bytes.length).toBe(SMALL_IMAGE.bytes.length);
    const world = new ImageWorld();
    const [place] = world.place('k', other);
    for (const expect_ of [{ end: 9 }, { epoch: 2 }, { base: 1 }, { uid: UID.replace('0', '1') }, { digest: 1 }])
      expect(await codeOf(world.open(place, { expect: expect_ }))).toBe('CORRUPT');
    const { end, epoch, digest } = (await world.open(place)).footer;
    expect(await codeOf(world.open(place, { expect: { uid: UID, base: 0, end, epoch, digest } }))).toBe('nothing');
  });

  test('is CORRUPT when its header belongs to another segment', async () => {
    const other = image(BATCHES, { base: 0, end: 9, blockBytes: 250 });
    const bytes = Buffer.from(other.bytes);
    bytes[8] = 0xff; // part of the uid
    bytes.writeUInt32LE(crc32c(bytes.subarray(0, 60)), 60);
    const world = new ImageWorld();
    const [place] = world.place('k', { ...other, bytes });
    expect(await codeOfReading(world, place, ALL_BATCH_BYTES)).toBe('CORRUPT');
  });

  test.each([
    ['footer', (bytes: Buffer) => bytes.length - FOOTER_BYTES, 120, 112],
    ['header', () => 0, 4, 60],
  ])('is FORMAT_TOO_NEW when its %s has a later version', async (_, start, versionAt, crcAt) => {
    const bytes = Buffer.from(SMALL_IMAGE.bytes);
    const at = start(bytes);
    bytes.writeUInt32LE(2, at + versionAt);
    const crc =
      at === 0 ? crc32c(bytes.subarray(0, 60)) : crc32c(bytes.subarray(at + 116), crc32c(bytes.subarray(at, at + 112)));
    bytes.writeUInt32LE(crc, at + crcAt);
    const world = new ImageWorld();
    const [place] = world.place('k', { ...SMALL_IMAGE, bytes });
    expect(await codeOfReading(world, place, ALL_BATCH_BYTES)).toBe('FORMAT_TOO_NEW');
  });

  test('is refetched once before being reported, and can be read after repair', async () => {
    const world = new ImageWorld();
    const { batches, bytes } = largeImage();
    const [place] = world.place('k', { ...SMALL_IMAGE, bytes });
    const reader = await world.open(place);
    const damaged = Buffer.from(bytes);
    damaged[HEADER_BYTES + 70] = 0xee;
    world.store.objects.set('k', damaged);
    const before = world.store.asked.length;
    expect(await codeOf(reader.read(0, { maxBytes: 1 }))).toBe('CORRUPT');
    expect(world.store.asked.length - before).toBe(2);
    // The first fetch gets damaged bytes and the second gets intact ones, as if the damage had happened in transit.
    world.store.gate = async () => {
      world.store.gate = async () => {
        world.store.objects.set('k', bytes);
      };
    };
    expect(Buffer.from((await reader.read(0, { maxBytes: 1 })).bytes).equals(batches[0] ?? Buffer.alloc(0))).toBe(true);
    expect(world.store.asked.length - before).toBe(4);
  });

  test('is SEGMENT_LOST when there is no such object', async () => {
    const world = new ImageWorld();
    const [place] = world.place('k', SMALL_IMAGE);
    world.store.objects.delete('k');
    expect(await codeOf(world.open(place))).toBe('SEGMENT_LOST');
    const { bytes } = largeImage();
    const [far] = world.place('far', { ...SMALL_IMAGE, bytes });
    const reader = await world.open(far);
    world.store.objects.delete('far');
    expect(await codeOf(reader.read(0, { maxBytes: 1 }))).toBe('SEGMENT_LOST');
  });

  test.each([
    { at: -1, bytes: 300, objectBytes: 300 },
    { at: 0, bytes: 301, objectBytes: 300 },
    { at: 0.5, bytes: 200, objectBytes: 300 },
  ])('is refused at an impossible placement: %o', async (place) => {
    expect(await codeOf(new ImageWorld().open({ key: 'k', ...place }))).toBe('INVALID_ARGUMENT');
  });

  test('is CORRUPT at a placement too small for an image', async () => {
    expect(await codeOf(new ImageWorld().open({ key: 'k', at: 0, bytes: 100, objectBytes: 300 }))).toBe('CORRUPT');
  });
});

describe('writing', () => {
  const write = async (options: object, chunks: readonly Uint8Array[]): Promise<void> => {
    async function* source(): AsyncGenerator<Uint8Array> {
      yield* chunks;
    }
    const image_ = writeImage({ uid: UID, base: 5, end: 8, epoch: 1, state: Buffer.alloc(0), ...options }, source());
    for await (const _ of image_.chunks);
  };

  test('refuses batches that do not belong in the segment', async () => {
    expect(await codeOf(write({}, [batch({ base: 5 }), batch({ base: 7 })]))).toBe('nothing');
    for (const bases of [[4], [8], [6, 6], [7, 5]])
      expect(
        await codeOf(
          write(
            {},
            bases.map((base) => batch({ base })),
          ),
        ),
        String(bases),
      ).toBe('BATCH_INVALID');
    expect(await codeOf(write({}, [batch({ base: 7, count: 2 })]))).toBe('BATCH_INVALID');
    expect(await codeOf(write({}, [batch({ base: 5 }).subarray(0, 100)]))).toBe('BATCH_INVALID');
  });

  test('refuses an invalid uid', async () => {
    expect(await codeOf(write({ uid: 'abc' }, []).catch((error) => Promise.reject(error)))).toBe('INVALID_ARGUMENT');
  });
});
