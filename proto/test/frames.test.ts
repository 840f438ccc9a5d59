import { SeededRandom } from '@robustmq/core/internal/testing';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { encodeHeader, HEADER_BYTES, joined, KIND } from '../src/frame.ts';
import { FrameReader } from '../src/frame-reader.ts';

const frame = (correlation, body, { kind = KIND.request, more = false } = {}) =>
  Buffer.concat([encodeHeader({ bytes: body.length, kind, more, version: 1, correlation }), body]);

function framesIn(chunks, limit = 1024) {
  const reader = new FrameReader(limit);
  const found = [];
  for (const chunk of chunks) {
    reader.add(chunk);
    for (let next = reader.next(); next !== undefined; next = reader.next())
      found.push([next.correlation, Buffer.from(joined(next.body))]);
  }
  return found;
}

describe('Frames', () => {
  it('decode the same however they are split into chunks', async () => {
    await fc.assert(
      fc.property(fc.array(fc.uint8Array({ maxLength: 200 })), fc.integer({ min: 1, max: 300 }), (bodies, size) => {
        const bytes = Buffer.concat(bodies.map((body, at) => frame(at, body)));
        const chunks = [];
        for (let at = 0; at < bytes.length; at += size) chunks.push(bytes.subarray(at, at + size));
        expect(framesIn(chunks)).toEqual(bodies.map((body, at) => [at, Buffer.from(body)]));
      }),
      { numRuns: 200 },
    );
  });

  it('are rejected if any header bit is flipped', () => {
    const whole = frame(7, Buffer.from('body'));
    for (let bit = 0; bit < 8 * HEADER_BYTES; bit++) {
      const bytes = Buffer.from(whole);
      bytes[bit >> 3] ^= 1 << (bit & 7);
      expect(() => framesIn([bytes])).toThrow(/not a valid frame/);
    }
  });

  it('that are too large or of an unknown kind are rejected before the body arrives', () => {
    const header = { bytes: 1025, kind: KIND.request, more: false, version: 1, correlation: 1 };
    expect(() => framesIn([encodeHeader(header)])).toThrow('a frame of 1025 bytes, the limit is 1024');
    expect(() => framesIn([encodeHeader({ ...header, kind: 99 })])).toThrow(/limit/);
    expect(() => framesIn([encodeHeader({ ...header, bytes: 0, kind: 99 })])).toThrow('unknown kind 99');
  });

  it('are never decoded from random bytes', () => {
    const random = new SeededRandom(1);
    for (let round = 0; round < 2000; round++) {
      const noise = Buffer.from(Array.from({ length: 64 }, () => Math.floor(random.next() * 256)));
      expect(() => framesIn([noise])).toThrow();
    }
  });
});
