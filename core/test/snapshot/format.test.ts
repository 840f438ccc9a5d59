import { createHash } from 'node:crypto';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { decodeManifest, encodeManifest } from '../../src/snapshot/format.ts';

const page = { sha256: 'ab'.repeat(32), bytes: 7 };
const MANIFEST = {
  name: 'one',
  cluster: 'c',
  server: '0.1.0',
  takenAt: 1000,
  topicCount: 1,
  bytes: 9,
  newBytes: 9,
  rows: [page],
  topics: [page],
};

/** Appends a valid checksum, in the format that the manual describes. */
function withChecksum(line: string): Buffer {
  return Buffer.from(`${line}\n{"sha256":"${createHash('sha256').update(`${line}\n`).digest('hex')}"}\n`);
}

function decodeOutcome(bytes: Uint8Array): string {
  try {
    decodeManifest(bytes, 'here');
    return 'taken';
  } catch (error) {
    return error.code;
  }
}

const lineWith = (overrides: object): string =>
  JSON.stringify({ magic: 'robustmq snapshot', version: 1, ...MANIFEST, ...overrides });

test('a manifest with a format has version 3, and a higher format is rejected', () => {
  const bytes = encodeManifest({ ...MANIFEST, format: 2 });
  expect(Buffer.from(bytes)).toEqual(withChecksum(lineWith({ version: 3, format: 2 })));
  expect(decodeManifest(bytes, 'here').format).toBe(2);
  expect(decodeOutcome(encodeManifest({ ...MANIFEST, format: 3 }))).toBe('FORMAT_TOO_NEW');
});

test('a manifest has the documented format; a newer version or a file name that is not a hash is rejected', () => {
  expect(Buffer.from(encodeManifest(MANIFEST))).toEqual(withChecksum(lineWith({})));
  expect(decodeManifest(withChecksum(lineWith({})), 'here')).toEqual(MANIFEST);
  expect(decodeOutcome(withChecksum(lineWith({ version: 4, topics: 'otherwise' })))).toBe('FORMAT_TOO_NEW');
  expect(decodeOutcome(withChecksum(lineWith({ rows: [{ ...page, sha256: '../other' }] })))).toBe('SNAPSHOT_DAMAGED');
});

test('a truncated or modified manifest is reported as damaged, and no input causes an untyped error', () => {
  const encoded = encodeManifest(MANIFEST);
  const random = new SeededRandom(1);
  const randomBelow = (bound: number): number => Math.floor(random.next() * bound);
  for (let at = 0; at < encoded.length; at++) {
    expect(decodeOutcome(encoded.subarray(0, at))).toBe('SNAPSHOT_DAMAGED');
    expect(decodeOutcome(encoded.with(at, encoded[at] ^ (1 << randomBelow(8))))).toBe('SNAPSHOT_DAMAGED');
  }
  const line = lineWith({});
  const pieces = ['', 'null', '[]', '{}', '"', ',', '-1', '1e99', '0'];
  for (let round = 0; round < 2000; round++) {
    const at = randomBelow(line.length);
    const changed = line.slice(0, at) + pieces[randomBelow(pieces.length)] + line.slice(at + randomBelow(12));
    expect(['taken', 'SNAPSHOT_DAMAGED', 'FORMAT_TOO_NEW']).toContain(decodeOutcome(withChecksum(changed)));
  }
});
