import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { frame } from '../../src/codec/byte-writer.ts';
import { Framer } from '../../src/codec/framer.ts';

function collect(framer: Framer, chunk: Uint8Array): string[] {
  framer.push(chunk);
  const found: string[] = [];
  for (let body = framer.next(); body !== undefined; body = framer.next())
    found.push(`${framer.firstByte.toString(16)} ${Buffer.from(body).toString('hex')}`);
  return found;
}

/** Creates a framer that has already seen its CONNECT. */
function connectedFramer(maxPacketBytes: number): Framer {
  const framer = new Framer(maxPacketBytes);
  framer.onlyConnect = false;
  return framer;
}

describe('the framer', () => {
  test('yields the same packets however the stream is split', async () => {
    const body = fc.uint8Array({ maxLength: 400 });
    const packet = fc.tuple(fc.integer({ min: 0x10, max: 0xff }), body);
    await fc.assert(
      fc.property(fc.array(packet, { maxLength: 8 }), fc.array(fc.integer({ min: 1, max: 300 })), (packets, cuts) => {
        const stream = Buffer.concat(packets.map(([first, bytes]) => frame(first, bytes)));
        const framer = connectedFramer(1_000_000);
        const found: string[] = [];
        let at = 0;
        for (const cut of [...cuts, stream.length]) {
          found.push(...collect(framer, stream.subarray(at, at + cut)));
          at = Math.min(stream.length, at + cut);
        }
        expect(found).toEqual(
          packets.map(([first, bytes]) => `${first.toString(16)} ${Buffer.from(bytes).toString('hex')}`),
        );
      }),
    );
  });

  test('buffers only the bytes received, whatever length a packet declares', () => {
    const framer = connectedFramer(268_435_460);
    expect(collect(framer, Buffer.of(0x30, 0xff, 0xff, 0xff, 0x7f, 1, 2, 3))).toEqual([]);
    expect(framer.pending).toBe(3);
  });

  test('copies each byte a bounded number of times when a packet comes byte by byte', () => {
    const framer = connectedFramer(1_000_000);
    const stream = frame(0x30, new Uint8Array(200_000));
    const sizes = new Set<number>();
    for (let at = 0; at < stream.length; at++) {
      framer.push(stream.subarray(at, at + 1));
      if (framer.next() === undefined) sizes.add(framer.capacity);
    }
    expect(sizes.size).toBeLessThan(12); // the buffer multiplies rather than growing with each chunk
  });

  test('[MQTT-3.1.0-1] detects from the first byte that a stream does not begin with a CONNECT', () => {
    const framer = new Framer(1000);
    framer.push(Buffer.from('GET / HTTP/1.1'));
    expect(() => framer.next()).toThrow(expect.objectContaining({ reason: 0x82 }));
  });

  test.each([
    ['a reserved packet type, from the first byte alone', [0x00], 0x82],
    ['a length of five bytes', [0x30, 0xff, 0xff, 0xff, 0xff], 0x81],
    ['a length encoded in more bytes than necessary', [0x30, 0x80, 0x00], 0x81],
    ['a packet above the limit, before its body arrives', [0x30, 0x80, 0x08], 0x95],
  ])('refuses %s', (_what, bytes, reason) => {
    const framer = connectedFramer(1000);
    framer.push(Uint8Array.from(bytes));
    expect(() => framer.next()).toThrow(expect.objectContaining({ reason }));
  });
});
