import { expect, it } from 'vitest';
import { Protobuf } from '../src/protobuf.ts';

const protobuf = new Protobuf({ Numbers: { small: 'int32 1', large: 'int64 2', unsigned: 'uint64 3' } });

it.each([
  ['small', -2, '08feffffffffffffffff01'],
  ['small', 150, '089601'],
  ['large', -1, '10ffffffffffffffffff01'],
  ['large', Number.MIN_SAFE_INTEGER, '1081808080808080f0ff01'],
  ['unsigned', 2n ** 64n - 1n, '18ffffffffffffffffff01'],
])('encodes and decodes the %s number %s', (field, value, hex) => {
  expect(protobuf.encode('Numbers', { [field]: value }).toString('hex')).toBe(hex);
  expect(protobuf.decode('Numbers', Buffer.from(hex, 'hex'))[field]).toBe(value);
});
