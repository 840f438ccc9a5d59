import { expect, test } from 'vitest';
import { decodeValue, encodeValue } from '../../src/state/values.ts';

test('A message without a value has no bytes, and differs from null', () => {
  expect(encodeValue(undefined)).toHaveLength(0);
  expect(decodeValue(new Uint8Array(0))).toBeUndefined();
  expect(decodeValue(encodeValue(null))).toBeNull();
});

test('A value is a version, the length of its JSON, the JSON and its bytes', () => {
  const json = '{"body":{"$bytes":[0,2]}}';
  const encoded = Buffer.from([1, 0, 0, 0, json.length, ...Buffer.from(json), 7, 8]);
  expect(encodeValue({ body: Buffer.of(7, 8) })).toEqual(encoded);
  expect(decodeValue(encoded)).toEqual({ body: Buffer.of(7, 8) });
});
