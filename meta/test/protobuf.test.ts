import { expect, it } from 'vitest';
import { ETCD_MESSAGES } from '../src/etcd/schema.ts';
import { METHODS } from '../src/grpc/schema.ts';
import { codecOf } from '../src/protobuf.ts';

it.each([
  [150, '089601'],
  [-1, '08ffffffffffffffffff01'],
  [Number.MAX_SAFE_INTEGER, '08ffffffffffffff0f'],
])('the revision %s is encoded and decoded as a number', (after, hex) => {
  expect(METHODS.Watch.requestSerialize({ after }).toString('hex')).toBe(hex);
  expect(METHODS.Watch.requestDeserialize(Buffer.from(hex, 'hex'))).toEqual({ after });
});

it('a field has its default value, whether the sender wrote or omitted it', () => {
  const request = { prefix: '', after: '', limit: 0 };
  expect(METHODS.List.requestDeserialize(Buffer.from('0a0012001800', 'hex'))).toEqual(request);
  expect(METHODS.List.requestDeserialize(Buffer.alloc(0))).toEqual(request);
  expect(METHODS.Get.responseDeserialize(Buffer.alloc(0))).toEqual({ row: null });
});

it('half a surrogate pair in a key does not make a request unreadable', () => {
  const { requestSerialize, requestDeserialize } = METHODS.Get;
  expect(requestDeserialize(requestSerialize({ key: 'a\ud800b' }))).toEqual({ key: 'a\uFFFDb' });
});

it("a comparison with revision 0 is written, because etcd's field is part of a oneof", () => {
  const { encode } = codecOf(ETCD_MESSAGES.lookupType('Compare'));
  expect(encode({ target: 2, mod_revision: 0 }).toString('hex')).toBe('10023000');
});

it('a bigint keeps all 64 bits', () => {
  const { encode, decode } = codecOf(ETCD_MESSAGES.lookupType('LeaseGrantResponse'), BigInt);
  expect(decode(encode({ ID: 2n ** 64n - 1n }))).toEqual({ ID: 2n ** 64n - 1n });
});
