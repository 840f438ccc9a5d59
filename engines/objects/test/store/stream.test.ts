import { setImmediate as later } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { PartBuffers } from '../../src/store/part-buffers.ts';
import { putStream } from '../../src/store/stream.ts';

const PART_BYTES = 1000;

async function* source(chunks: number, bytes: number): AsyncGenerator<Uint8Array> {
  // reuses its buffer, as a source may
  const chunk = Buffer.alloc(bytes);
  for (let i = 0; i < chunks; i++) yield chunk.fill(i);
}

const expectedBytes = (chunks: number, bytes: number): Buffer =>
  Buffer.concat(Array.from({ length: chunks }, (_, i) => Buffer.alloc(bytes, i)));

/** Returns the part buffers, and a copy of each taken when it was uploaded. */
async function put(canReuseBuffers: boolean, expectedBytes?: number) {
  const bodies: Uint8Array[] = [];
  const copies: Buffer[] = [];
  await putStream(source(37, 270), {
    partBytes: PART_BYTES,
    expectedBytes,
    partsAtOnce: 3,
    buffers: new PartBuffers(),
    canReuseBuffers: () => canReuseBuffers,
    whole: () => Promise.reject(new Error('it is larger than a part')),
    begin: async () => 'upload',
    part: async (_, part, [body = new Uint8Array(0)]) => {
      bodies[part - 1] = body;
      // the second part is slower than later ones
      for (let turn = 0; turn < (part === 2 ? 20 : 2); turn++) await later();
      copies[part - 1] = Buffer.from(body);
      return String(part);
    },
    complete: async () => {},
    abort: async () => {},
  });
  return { bodies, copies };
}

describe('a multipart stream', () => {
  test('reuses only the buffers of uploaded parts', async () => {
    const { bodies, copies } = await put(true);
    expect(Buffer.concat(copies)).toEqual(expectedBytes(37, 270));
    const buffers = new Set(bodies.map(({ buffer }) => buffer));
    expect(bodies.length).toBe(10);
    // three in flight, and one being filled
    expect(buffers.size).toBeLessThanOrEqual(4);
  });

  test.each([0, 270, 999])('is uploaded in whole parts, although only %i bytes were expected', async (bytes) => {
    const { copies } = await put(true, bytes);
    expect(Buffer.concat(copies)).toEqual(expectedBytes(37, 270));
    expect(copies.slice(0, -1).map(({ length }) => length)).toEqual(Array(9).fill(PART_BYTES));
  });

  test('reuses no buffer if an earlier attempt may still be sending it', async () => {
    const { bodies } = await put(false);
    expect(Buffer.concat(bodies)).toEqual(expectedBytes(37, 270));
    expect(new Set(bodies.map(({ buffer }) => buffer)).size).toBe(bodies.length);
  });
});
